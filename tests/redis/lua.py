"""Scripts that touch no key, and depend neither on chance, nor on addresses, nor on the order of `pairs`."""

import json
import random

from commands import sha1

# Replies lose fractions, nil and named fields, which `show` keeps.
SHOW = (
    "local function show(v) "
    "if type(v) == 'number' then return ('%.17g'):format(v) end "
    "if type(v) == 'string' then return '<' .. v .. '>' end "
    "if type(v) ~= 'table' then return type(v) == 'boolean' and tostring(v) or type(v) end "
    "local t = {} for k, item in pairs(v) do t[#t + 1] = show(k) .. '=' .. show(item) end "
    "table.sort(t) return '{' .. table.concat(t, ' ') .. '}' end "
    "local function all(...) return show({n = select('#', ...), ...}) end "
)
NUMBERS = ["0", "1", "-1", "2", "3", "42", "0.1", "-0.5", "2.5", "3.99", "-3.99", "1/3", "1e-7", "1e14", "1e15"]
NUMBERS += ["123456789012345678", "2^53", "2^31", "1798761600.123"]
EXTREMES = ["2^63", "-2^63", "1e100", "1e308", "5e-324", "math.huge", "-math.huge", "tonumber('-0')"]
TEXTS = [
    *["''", "'a'", "'b'", "'12'", "'1.5'", "' 0x10 '", "'OK'", "'Hello World'", "'MY own error'", "'-ERR dash'"],
    *[r"'a\r\nb'", r"'a\0b'", r"'\255\127\1'", r"""'"/\\\t'""", "'é€'"],
]
CONVERSIONS = [
    *["return $"] * 6,
    "return $, $",
    "return {$, $, $}",
    "return redis.call('echo', $)",
    "return {redis.pcall('echo', $)}",
    "return redis.status_reply($)",
    "return redis.error_reply($)",
    "return {redis.error_reply($).err}",
    "return redis.sha1hex($)",
]
FIELDS = ["ok", "err", "double", "other"]

LETTERS = [*"aaaabbbc", *"AZ019f _-.,()[]%^$\n\t\v\0\x7f\xe9"]
CLASSES = [f"%{letter}" for letter in "acdlpsuwxzACDLPSUWXZ"]
ESCAPES = ["%.", "%%", "%(", "%)", "%[", "%]", "%-", "%^", "%$", "%g", "%y"]
RANGES = ["a-c", "b-a", "0-9", "A-z", "a-", "-", "]", "^", "%a-z", "a-%%", "\x80-\xff", "(-)"]
MALFORMED = ["%", "[", "[^", "[]", "[^]", "[a", "[%", "[a-", "(", ")", "%b", "%ba", "%f", "%fa", "%f[a", "%0", "%9"]
REPLACEMENTS = ["", "x", "%0", "%1", "%1", "%2", "<%1|%0>", "%2%1", "%%", "%", "a%", "%a", "%9", "\0"]
# The arguments are a subject, a pattern, a number or nothing, and a replacement.
MATCHERS = [
    *["return {s:find(p)}", "return {string.find(s, p, n)}", "return {string.find(s, p, n, false)}"],
    *["return {string.match(s, p)}", "return {s:match(p, n)}", "return {string.find(s, p, n, true)}"],
    *["local t = {} for a, b, c in string.gmatch(s, p) do t[#t + 1] = {a, b, c} end return t"] * 2,
    *["return {string.gsub(s, p, r)}", "return {s:gsub(p, r, n)}", "return {s:gsub(p, n or 0.5)}"],
    "return {s:gsub(p, {a = 'A', b = false, ab = 7, c = {}, [''] = '%1', [1] = 'one', [2] = true}, n)}",
    "local t = {} return {t, s:gsub(p, function(...) t[#t + 1] = {...} if #t % 2 == 1 then return #t end end, n)}",
    "return {pcall(string.match, s, p)}",
]

JSON_SCALARS = [
    *["null", "true", "false", "0", "-0", "1", "-12", "0.1", "2.50", "1e3", "1E-7", "1e400", "3.14159265358979"],
    *["123456789012345678", "9007199254740993"],
    *['""', '"a"', '"é€"', r'"\"\\\/\b\f\n\r\t"', r'"\u0000\u001f\u007f\u00e9\u20AC"', r'"\ud83d\ude00"'],
]
JSON_JUNK = [
    *"{}[],:\"'\\-+.ex",
    *["01", "+1", "1.", ".5", "nan", "inf", "-inf", "Infinity", "nul", "True"],
    *["", " ", "\n", "\0", r'"\x"', r'"\u12"', r'"\ud83d"', r'"\ude00"', '"\t"'],
]

STATEMENTS = [
    *["return", "", "return KEYS, ARGV", "return {#KEYS, #ARGV, ...}", "return _VERSION", "-- a comment"],
    *["return (", "return 1 +", "x ==", "return 'a", "\n\nend", "goto a", "return 7 // 2", "break", "return 1e"],
    *["return nosuch", "nosuch()", "x = 1", "function f() end", "_G.x = 1", "redis = nil", "redis.call = nil"],
    *["string.x = 1", "cjson.encode = nil", "math.pi = 3", "rawset(_G, 'x', 1)"],
    *["return print", "return io", "return require", "return dofile", "return loadfile", "return package"],
    *["KEYS[1] = 'a' ARGV[2] = 'b' return {KEYS, ARGV[2]}", "return rawget(_G, 'nosuch')", "return redis.nosuch"],
    *["error('plain')", "error('MY code', 0)", "\n\nerror('third line')", "error('two\\r\\nlines')", "error('')"],
    *["error()", "error(12)", "error(true)", "error({})", "error({err = 'MY code'})", "error({err = 'word'})"],
    *["error(redis.error_reply('MY code'))", "local function f() error('up', 2) end\nf()"],
    *["assert(false)", "assert(nil, 'why')", "return assert(1, 2)", "return 1 + {}", "return 'a' .. nil"],
    *["local t return t.x", "local t = {} t.f()", "return 1 < 'a'", "return #1", "local t = {} t[nil] = 1"],
    *["return {pcall(error, 'a')}", "return {pcall(error)}", "return {pcall(error, {err = 'MY code'})}"],
    *["return {pcall(error, {1})}", "return {pcall(function() return 1, 2 end)}"],
    *["return {xpcall(function() error('a') end, function(e) return e .. '!' end)}"],
    *["return redis.call()", "return redis.pcall()", "return redis.call('nosuch')", "return redis.pcall('nosuch')"],
    *["return redis.call('get')", "return redis.pcall('get').err", "return {pcall(redis.call, 'get')}"],
    *["local function f()\nredis.call('get')\nend\nf()", "error(redis.pcall('get'))", "return redis.call('PiNg').ok"],
    *["return {xpcall(function() redis.call('get') end, function(e) return {type(e), e.err} end)}"],
    *[f"return redis.call({words})" for words in ("'multi'", "'exec'", "'watch', 'a'", "'eval', 'return', 0")],
    *[f"return redis.pcall({words})" for words in ("'subscribe', 'a'", "'auth', 'a'", "'script', 'flush'", "'hello'")],
    *["local t = redis.call('time') return {#t, type(t[1]), #t[1], tonumber(t[2]) < 1e6}"],
    *["return redis.sha1hex()", "return redis.sha1hex('a', 'b')", "return redis.replicate_commands()"],
    *["return redis.status_reply()", "return redis.error_reply()", "return redis.error_reply('a', 'b')"],
    *["return {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING}"],
    *[f"return redis.log({words})" for words in ("", "0", "redis.LOG_DEBUG, 'a', 1", "9, 'a'", "'a', 'b'")],
    *["return {ok = 'a', err = 'MY b'}", "return {1, ok = 'a'}", "return {1, 2, nil, 4}", "return {[2] = 1}"],
    *["return setmetatable({}, {__index = function(_, k) if k == 1 or k == 'ok' then return 'a' end end})"],
    *["return {map = {}}", "return {set = {}}"],
    *["return cjson.encode()", "return cjson.encode(1, 2)", "return cjson.decode()", "return cjson.decode({})"],
    *["return cjson.encode(0/0)", "return cjson.decode(12)"],
    *["return {type(cjson.null), cjson.decode('null') == cjson.null}"],
    *["return string.find()", "return ('a'):find({})", "return ('a'):find('a', 'b')", "return string.match('a')"],
    *["return ('a'):gsub('a')", "return ('a'):gsub('a', true)", "return ('a'):gsub(1, 2, {})"],
    *["return {string.find(12345, 34)}", "return {string.gsub(1.5, '%.', 0)}", "return {('abc'):find('c', '2.9')}"],
    *["return {('a'):find(('()'):rep(32))}", "return {('a'):find(('()'):rep(33))}", "return {('a'):find('(a%1)')}"],
    *["return {('a'):gsub('a', function() error('inside') end)}", "return {('ab'):gsub('.', string.upper)}"],
    *["return {('ab'):gsub('.', setmetatable({}, {__index = function(_, k) return k .. k end}))}"],
    *["local f = ('ab'):gmatch('.') return {f(), f(), select('#', f()), select('#', f())}"],
    *["return #('a'):rep(5000):match('^(a-)$')", "return {('ab'):rep(2000):gsub('(a)(b)', '%2%1')}"],
]
FIXED = [["EVAL", statement, 0] for statement in STATEMENTS] + [
    *(["EVAL", "return {KEYS, ARGV}", count, "a", b"\xff"] for count in (0, 1, 2, 3, -1, "junk", "", "01", 2**63)),
    *([name, *rest] for name in ("EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "SCRIPT") for rest in ([], ["junk"])),
    *(["EVALSHA", digest, count] for digest in ("junk", "0" * 40) for count in (0, 1, "junk")),
    *(["SCRIPT", *rest] for rest in (["LOAD"], ["LOAD", "return ("], ["LOAD", "a", "b"], ["EXISTS"], ["FLUSH", "a"])),
    ["SCRIPT", "LOAD", "return 'loaded'"],
    ["SCRIPT", "EXISTS", sha1("return 'loaded'"), "0" * 40, "junk"],
    ["EVALSHA", sha1("return 'loaded'").upper(), 0],
]


class Lua:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.choice = self.random.choice

    def some(self, draw, most):
        return [draw() for _ in range(self.random.randint(0, most))]

    def fill(self, template, draw):
        first, *rest = template.split("$")
        return first + "".join(draw() + part for part in rest)

    def scalar(self):
        others = ["nil", "true", "false", "cjson.null", "type"]
        return self.choice(self.choice([NUMBERS, NUMBERS, EXTREMES, TEXTS, TEXTS, TEXTS, others]))

    def value(self, tables, depth=3):
        """A table has either items or one field, so that its order is defined."""
        if depth == 0 or self.random.random() < 0.5:
            return self.scalar()
        return self.fill(
            self.choice(["{}", "{$}", "{$, $}", "{$, $, $}", *tables]), lambda: self.value(tables, depth - 1)
        )

    def conversion(self):
        tables = ["{map = {a = $}}", "{set = {a = true}}", *(f"{{{name} = {self.scalar()}}}" for name in FIELDS)]
        # Cartwheel's statuses and errors are UTF-8.
        return ["EVAL", self.fill(self.choice(CONVERSIONS), lambda: self.value(tables)).replace(r"\255", "é"), 0]

    def set(self):
        items = self.some(lambda: self.choice(self.choice([LETTERS, CLASSES, ESCAPES, RANGES])), 2)
        return "".join([self.choice(["[", "[", "[^"]), *items, self.choice(["a", "b", "%w", "-"]), "]"])

    def item(self, depth):
        kind = self.random.choices(["single", "capture", "special", "malformed"], [26, 7 * (depth > 0), 6, 1])[0]
        if kind == "single":
            single = self.choice(self.choice(["ab.", "ab.", LETTERS, CLASSES, CLASSES, ESCAPES, [self.set()] * 2]))
            return single + self.choice(["", "", "", "*", "*", "+", "-", "?"])
        if kind == "capture":
            return f"({self.pattern(depth - 1, 2)})" + self.choice(["", "", "", "", "%1", ".-%1", "%2", "*"])
        specials = ["()", "()", "%b()", "%b[]", "%bab", "%baa", "%f[%w]", "%f[%W]", "%f[%z]", f"%f{self.set()}"]
        return self.choice(specials if kind == "special" else [*MALFORMED, "%1"])

    def pattern(self, depth, most):
        return "".join(self.item(depth) for _ in range(self.random.randint(1, most)))

    def patterns(self):
        """Subjects and patterns are short, so backtracking stays cheap."""
        letters = self.choice([LETTERS, LETTERS, "ab", "aab ()", "ab1 []"])
        subject = "".join(self.some(lambda: self.choice(letters), 12))
        usual = (
            self.choice(["", "", "", "^"]) + self.pattern(2, self.choice([1, 2, 4])) + self.choice(["", "", "", "$"])
        )
        soup = "".join(self.some(lambda: self.choice("ab1%%[]()^$*+-?.f"), 6))
        pattern = self.random.choices([usual, soup, subject[2 : self.choice([2, 3, 5])]], [16, 2, 2])[0]
        number = self.choice(["", "", 0, 1, 2, 3, 5, -1, -3, -100, 100, len(subject), len(subject) + 1])
        script = "local s, p, n, r = ARGV[1], ARGV[2], tonumber(ARGV[3]), ARGV[4] " + self.choice(MATCHERS)
        texts = [text.encode("latin-1") for text in (subject, pattern)]
        return ["EVAL", script, 0, *texts, number, self.choice(REPLACEMENTS)]

    def document(self, names, depth=3):
        kind = self.choice("ssao" if depth else "s")
        if kind == "s":
            return self.choice(JSON_SCALARS)
        if kind == "a":
            return (
                "[" + self.choice([",", ", ", " ,\n"]).join(self.some(lambda: self.document(names, depth - 1), 3)) + "]"
            )
        fields = self.some(lambda: f"{json.dumps(self.choice(names))}:{self.document(names, depth - 1)}", 3)
        return "{" + ",".join(fields) + "}"

    def json(self):
        kind = self.choice(["encode", "decode", "spoil", "both"])
        if kind == "encode":
            keys = ["'a'", r"'\n/'", "0", "2", "10", "11", "-1", "1.5", "true"]
            return ["EVAL", f"return cjson.encode({self.value([f'{{[{self.choice(keys)}] = $}}'] * 3)})", 0]
        if kind == "both":
            return ["EVAL", "return cjson.encode(cjson.decode(ARGV[1]))", 0, self.document(["a"])]
        text = self.document(["a", "b", "", "1", "é"])
        if kind == "spoil":
            at = self.random.randint(0, len(text))
            text = text[:at] + self.choice(JSON_JUNK) + text[at + self.choice([0, 1, 1000]) :]
        return ["EVAL", SHOW + "return show(cjson.decode(ARGV[1]))", 0, text]

    def tables(self):
        items = self.choice([NUMBERS, NUMBERS, TEXTS, TEXTS, NUMBERS + TEXTS, [*NUMBERS, "true", "{}"]])
        calls = [
            *[f"table.insert(t, {self.choice(items)})", f"table.insert(t, $, {self.choice(items)})"],
            *["table.remove(t)", "table.remove(t, $)", "table.sort(t)", "table.maxn(t), table.getn(t)"],
            *["table.sort(t, function(a, b) return a > b end)", "table.concat(t)", "table.concat(t, ', ', $)"],
            *["table.concat(t, $, $, $)", "unpack(t)", "unpack(t, $)", "unpack(t, $, $)", "select($, unpack(t))"],
        ]
        wrong = ["table.insert(t)", "table.insert(t, 1, 2, 3)", "table.sort(t, 1)", "table.concat(t, {})", "unpack()"]
        call = self.choice(calls if self.random.random() < 0.95 else wrong)
        call = self.fill(call, lambda: self.choice(["1", "1", "2", "3", "#t", "#t + 1", "0", "-1", "9", "1.5", "'2'"]))
        table = ", ".join(self.some(lambda: self.choice(items), 7))
        return ["EVAL", f"{SHOW}local t = {{{table}}} return {{all({call}), show(t)}}", 0]

    def strings(self):
        text, number = self.choice(TEXTS), self.choice(NUMBERS)
        calls = [
            *[f"string.{name}({text})" for name in ("upper", "lower", "reverse", "len")],
            *[f"string.sub({text}, $, $)", f"string.byte({text}, $, $)", f"string.rep({text}, $)", "string.char($, $)"],
            *[
                f"string.format('{form}', {number})"
                for form in ("%d", "%5.2f", "%.0f", "%g", "%e", "%s", "%+05i", "%y")
            ],
            *[f"string.format('{form}', {text})" for form in ("%q", "%s", "%-8s|", "%.2s", "%d", "%s %s", "%% %100s")],
            *[
                f"tonumber({text})",
                f"tonumber({text}, 16)",
                f"tostring({number})",
                f"{number} .. {text}",
                f"{text} + 1",
            ],
            *[f"math.{name}({number})" for name in ("floor", "ceil", "abs", "modf", "frexp")],
            *[f"math.{name}({number}, $)" for name in ("min", "max")],
            *[f"({number}) % 7, math.fmod({number}, -3)", f"{text} < {self.choice(TEXTS)}"],
        ]
        call = self.fill(self.choice(calls), lambda: self.choice(["0", "1", "2", "5", "-1", "-3", "97", "256", "nil"]))
        return ["EVAL", f"{SHOW}return all({call})", 0]
