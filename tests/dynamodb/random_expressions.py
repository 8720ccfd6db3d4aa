"""Random valid expressions, and the legacy parameters in their place."""

from random_values import ATTRIBUTES, KEY_TYPES, MEMBERS, SET_TYPES, TYPES, bounds, key_value, value

COMPARISONS = {"EQ": "=", "LT": "<", "LE": "<=", "GT": ">", "GE": ">="}
TOP = [((name,), tag) for name, tag in ATTRIBUTES.items()]
NESTED = [(("m", name), tag) for name, tag in MEMBERS.items()] + [
    (("l", 0), "M"),
    (("l", 1), "N"),
    (("l", 2), "SS"),
    (("l", 7), "S"),
    (("l", 0, "s"), "S"),
    (("l", 0, "n"), "N"),
    (("m", "l", 0), "S"),
    (("m", "m", "n"), "N"),
]
PATHS = 2 * TOP + NESTED


class Expressions:
    """Adds the placeholders that it uses to a request."""

    def __init__(self, random, request):
        self.random = random
        self.request = request

    def placeholder(self, member, prefix, meaning):
        known = self.request.setdefault(member, {})
        placeholder = f"{prefix}{len(known)}"
        known[placeholder] = meaning
        return placeholder

    def constant(self, constant):
        return self.placeholder("ExpressionAttributeValues", ":v", constant)

    def value(self, tag=None):
        return self.constant(value(self.random, tag))

    def path(self, path):
        text = ""
        for element in path:
            if isinstance(element, int):
                text += f"[{element}]"
            elif element in ("name", "a.b") or self.random.random() < 0.2:
                text += "." + self.placeholder("ExpressionAttributeNames", "#n", element)
            else:
                text += "." + element
        return text[1:]

    def disjoint_paths(self, more=()):
        chosen = []
        for path, tag in self.random.sample([*PATHS, *more], self.random.randint(1, 4)):
            if all(path[: len(other)] != other[: len(path)] for other, _ in chosen):
                chosen.append((path, tag))
        return chosen

    def projection(self, avoided):
        paths = [path for path, _ in self.disjoint_paths([(("pk",), None)]) if path[0] not in avoided]
        return ", ".join(map(self.path, paths)) or "pk"

    def condition(self, depth=2):
        random = self.random
        text = self.factor(depth)
        while random.random() < 0.3:
            text += random.choice([" AND ", " OR ", " or "]) + self.factor(depth)
        return text

    def factor(self, depth):
        negation = "NOT " if self.random.random() < 0.3 else ""
        if depth and self.random.random() < 0.15:
            return f"{negation}({self.test()} {self.random.choice(['AND', 'OR'])} {self.condition(depth - 1)})"
        return negation + self.test()

    def test(self):
        random = self.random
        path, tag = random.choice(PATHS)
        text = self.path(path)
        scalar = tag[0] if tag[0] in KEY_TYPES else random.choice(KEY_TYPES)
        operator = random.choice(["=", "<>", "<", "<=", ">", ">="])
        forms = [
            lambda: f"{text} {random.choice(['=', '<>'])} {self.value(tag)}",
            lambda: f"{text} {operator} {self.value(scalar)}",
            lambda: f"{self.value(scalar)}{operator}{text}",
            lambda: f"{text} {operator} {self.path(random.choice([other for other, _ in PATHS if other != path]))}",
            lambda: f"{text} BETWEEN {' AND '.join(map(self.constant, bounds(random, scalar)))}",
            lambda: f"{text} IN ({self.value(tag)}, {self.value(tag)}, {self.value()})",
            lambda: f"attribute_exists({text})",
            lambda: f"attribute_not_exists ({text})",
            lambda: f"attribute_type({text}, {self.constant({'S': random.choice([tag, random.choice(TYPES)])})})",
            lambda: f"begins_with({text}, {self.value('B' if tag == 'B' else 'S')})",
            lambda: f"contains({text}, {self.value(scalar)})",
            lambda: f"size({text}) {operator} {self.constant({'N': str(random.randrange(4))})}",
        ]
        return random.choice(forms)()

    def key_condition(self, name, condition):
        path = self.path([name])
        values = [self.constant(constant) for constant in condition["AttributeValueList"]]
        match condition["ComparisonOperator"]:
            case "BETWEEN":
                return f"{path} BETWEEN {values[0]} AND {values[1]}"
            case "BEGINS_WITH":
                return f"begins_with({path}, {values[0]})"
            case operator:
                form = self.random.choice(["{0} {1} {2}", "({0} {1} {2})", "{2} {1} {0}"])
                return form.format(path, COMPARISONS[operator], values[0])

    def operand(self, target, tag):
        draw = self.random.random()
        if draw < 0.6:
            return self.value(tag)
        # Documents stay in their places, so that items stay shallow.
        sources = [target] if tag in ("L", "M") else [path for path, usual in PATHS if usual == tag]
        path = self.path(self.random.choice(sources))
        return path if draw < 0.7 else f"if_not_exists({path}, {self.value(tag)})"

    def edit(self, path, tag):
        """A section, and what follows the path in it."""
        draw = self.random.random()
        if draw < 0.2:
            return "REMOVE", ""
        if draw < 0.5 and tag in ("N", *SET_TYPES):
            return "ADD", " " + self.value(tag)
        if draw < 0.8 and tag in SET_TYPES:
            return "DELETE", " " + self.value(tag)
        if draw < 0.8 and tag == "N":
            return "SET", f" = {self.operand(path, tag)} {self.random.choice('+-')} {self.operand(path, tag)}"
        if draw < 0.7 and tag == "L":
            return "SET", f" = list_append({self.operand(path, tag)}, {self.operand(path, tag)})"
        return "SET", " = " + self.operand(path, tag)

    def update(self, index_keys):
        sections = {}
        for path, tag in self.disjoint_paths():
            section, rest = self.edit(path, tag)
            sections.setdefault(section, []).append(self.path(path) + rest)
        for name, tag in index_keys.items():
            draw = self.random.random()
            if draw < 0.15:
                sections.setdefault("SET", []).append(f"{name} = {self.constant(key_value(self.random, tag, 4))}")
            elif draw < 0.2:
                sections.setdefault("REMOVE", []).append(name)
        return " ".join(f"{section} {', '.join(edits)}" for section, edits in sections.items())


def comparison(operator, *values):
    return {"ComparisonOperator": operator, "AttributeValueList": list(values)}


def sort_comparison(random, tag):
    operator = random.choice([*COMPARISONS, "BETWEEN", "EQ" if tag == "N" else "BEGINS_WITH"])
    return comparison(operator, *(bounds(random, tag) if operator == "BETWEEN" else [key_value(random, tag)]))


def legacy_conditions(random, member):
    conditions = {}
    for name in random.sample(list(ATTRIBUTES), random.randint(1, 3)):
        tag = ATTRIBUTES[name]
        scalar = tag[0] if tag[0] in KEY_TYPES else "S"
        forms = [
            sort_comparison(random, scalar),
            comparison(random.choice(["EQ", "NE", "NE"]), value(random, tag)),
            comparison(random.choice(["CONTAINS", "NOT_CONTAINS"]), key_value(random, scalar)),
            comparison("IN", *bounds(random, scalar)),
            {"ComparisonOperator": random.choice(["NULL", "NOT_NULL"])},
        ]
        if member == "Expected":
            forms += [{"Exists": False}, {"Value": value(random, tag)}]
        conditions[name] = random.choice(forms)
    if len(conditions) > 1 and random.random() < 0.8:
        return {member: conditions, "ConditionalOperator": random.choice(["AND", "OR", "OR"])}
    return {member: conditions}


def legacy_updates(random):
    updates = {}
    for name in random.sample(list(ATTRIBUTES), random.randint(0, 3)):
        tag = ATTRIBUTES[name]
        new = {"Value": value(random, tag)}
        forms = [new, {"Action": "PUT", **new}, {"Action": "DELETE"}]
        if tag in ("N", "L", *SET_TYPES):
            forms += 2 * [{"Action": "ADD", **new}]
        if tag in SET_TYPES:
            forms += 2 * [{"Action": "DELETE", **new}]
        updates[name] = random.choice(forms)
    return updates
