"""Random values and items, from pools so small that they often meet again."""

import base64

SCALARS = {
    "S": ["a", "ab", "abc", "b", "B", "10", "9", "é", 'q"\\\n', "日本", "a\0"],
    "N": ["1", "2", "-1", "10", "0", "3", "0.5", "-2.25", "100", "0.001", "12345678901234567890.123456789"],
    "B": [base64.b64encode(b).decode() for b in (b"a", b"ab", b"\0", b"\xff", b"a\0", b"\xff\xff", b"\x80a", b"\0\0")],
}
RARE = {
    "S": ["", "😀", "x" * 1500, "y" * 5000],
    "N": ["1.50", "-0", "007", "2E2", "15e-1", ".5", "9" * 38, "1e125"],
    "B": [""],
}
KEY_TYPES = ["S", "N", "B"]
SET_TYPES = ["SS", "NS", "BS"]
TYPES = [*KEY_TYPES, *SET_TYPES, "BOOL", "NULL", "L", "M"]
# The type that an attribute mostly has. Some names need a placeholder.
ATTRIBUTES = {
    "s": "S",
    "name": "S",
    "n": "N",
    "a.b": "N",
    "b": "B",
    "ss": "SS",
    "ns": "NS",
    "bs": "BS",
    "l": "L",
    "m": "M",
    "ok": "BOOL",
}
MEMBERS = {"s": "S", "n": "N", "ss": "SS", "l": "L", "m": "M"}


def key_value(random, tag, choices=None):
    return {tag: random.choice(SCALARS[tag][:choices])}


def order(value):
    [(tag, text)] = value.items()
    return {"S": str.encode, "N": float, "B": base64.b64decode}[tag](text)


def bounds(random, tag):
    return sorted((key_value(random, tag), key_value(random, tag)), key=order)


def value(random, tag=None, depth=2):
    tag = tag or random.choice(TYPES)
    if tag in SCALARS:
        return {tag: random.choice((RARE if random.random() < 0.08 else SCALARS)[tag])}
    if tag in SET_TYPES:
        return {tag: random.sample(SCALARS[tag[0]][:4], random.randint(1, 3))}
    if tag == "L":
        return {"L": [value(random, None, depth - 1) for _ in range(random.randint(0, 2 * depth))]}
    if tag == "M":
        return {"M": attributes(random, MEMBERS, depth - 1) if depth else {}}
    return {tag: tag == "NULL" or random.random() < 0.5}


def attributes(random, usual=ATTRIBUTES, depth=2):
    chosen = [name for name in usual if random.random() < 0.7]
    return {name: value(random, usual[name] if random.random() < 0.93 else None, depth) for name in chosen}
