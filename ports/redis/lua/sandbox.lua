-- The environment of scripts. Scripts get only what is listed here, and can change none of it.
local native = ...
local caught, note_line, spend, next_match = native.caught, native.note_line, native.spend, native.next_match
local error, load, pcall, rawget, setfenv, setmetatable = error, load, pcall, rawget, setfenv, setmetatable
local tonumber, tostring, type, unpack, xpcall = tonumber, tostring, type, unpack, xpcall
local sort, sub = table.sort, string.sub

local function refuse_write()
  error("Attempt to modify a readonly table", 2)
end

-- Lua 5.1 has no read-only tables, so scripts get an empty one. The native `rawset` and `insert` know its mark.
local function readonly(contents)
  return setmetatable({}, { __index = contents, __newindex = refuse_write, __metatable = native.readonly })
end

local function picked(library, names)
  local contents = {}
  for name in string.gmatch(names, "%S+") do
    contents[name] = assert(native[name] or library[name], name)
  end
  return contents
end

-- Takes the results of `pcall`, and raises the errors again that no script may catch.
local function checked(is_ok, ...)
  if is_ok then
    return true, ...
  end
  local may_catch, value = caught((...))
  if not may_catch then
    error((...), 0)
  end
  return false, value
end

-- As in Redis, `pcall` gives the text of an error reply.
local function with_text(is_ok, ...)
  if not is_ok and type((...)) == "table" and type(rawget((...), "err")) == "string" then
    return false, rawget((...), "err")
  end
  return is_ok, ...
end

-- The handler runs after the stack has unwound: the real `xpcall` would run it inside the hook, where nothing counts.
local function handled(handler, is_ok, ...)
  if is_ok then
    return true, ...
  end
  local _, value = checked(pcall(handler, (...)))
  return false, value
end

local globals = picked(_G, [[
  _VERSION assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable tonumber tostring type
]])

function globals.pcall(...)
  return with_text(checked(pcall(...)))
end

function globals.xpcall(run, handler)
  return handled(handler, checked(pcall(run)))
end

-- The real function computes the number of results in an `int`.
function globals.unpack(...)
  local _, first, last = ...
  local low, high = tonumber(first) or 1, tonumber(last) or 1
  if not (low > -2 ^ 29 and low < 2 ^ 29 and high > -2 ^ 29 and high < 2 ^ 29) then
    native.fail("too many results to unpack")
  end
  return unpack(...)
end

local strings = picked(string, "byte find gsub len lower match rep reverse sub upper")

-- These functions convert any number of strings to numbers within one instruction, and all may be one long string.
local char, format, max, min, check_lengths = string.char, string.format, math.max, math.min, native.check_lengths

function strings.char(...)
  check_lengths(...)
  return char(...)
end

function strings.format(...)
  check_lengths(...)
  return format(...)
end

function native.max(...)
  check_lengths(...)
  return max(...)
end

function native.min(...)
  check_lengths(...)
  return min(...)
end

-- A bad argument is reported under the name of this variable.
local gmatch = native.check_strings

function strings.gmatch(...)
  local text, pattern = gmatch(...)
  local position = 0
  local function advance(next_position, ...)
    position = next_position or position
    return ...
  end
  return function()
    return advance(next_match(text, pattern, position))
  end
end

local tables = picked(table, "concat getn insert maxn remove")

local function is_less(one, other)
  return one < other
end

-- Each comparison runs Lua code, which the hook counts.
function tables.sort(list, precedes)
  if precedes == nil then
    return sort(list, is_less)
  elseif type(precedes) ~= "function" then
    return sort(list, precedes)
  end
  return sort(list, function(one, other)
    return precedes(one, other)
  end)
end

globals.string = readonly(strings)
globals.table = readonly(tables)
globals.math = readonly(picked(math, [[
  abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge ldexp log log10 max min mod modf pi pow rad
  random randomseed sin sinh sqrt tan tanh
]]))
globals.cjson = readonly(picked(native, "decode encode null"))
globals.redis = readonly(native.redis)
globals.server = globals.redis

local environment = readonly(globals)
globals._G = environment
setmetatable(globals, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})

local of_strings = getmetatable("")
of_strings.__index = strings
of_strings.__metatable = native.readonly

-- The parser gets the code in pieces, between which its time is counted.
local function compile(code, name)
  local position = 1
  local script, cause = load(function()
    spend(1)
    position = position + 128
    return sub(code, position - 128, position - 1)
  end, name)
  return script and setfenv(script, environment), cause
end

local function execute(script, keys, arguments)
  globals.KEYS, globals.ARGV = keys, arguments
  local is_ok, result = xpcall(script, note_line)
  globals.KEYS, globals.ARGV = false, false
  return is_ok, result
end

local function replacement(source, ...)
  if type(source) == "table" then
    return source[(...)]
  end
  return (source(...))
end

local function replace(...)
  return checked(pcall(replacement, ...))
end

return compile, execute, replace
