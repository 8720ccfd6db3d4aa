"""Takes apart the conditions and updates that random_expressions.py has made. It evaluates none."""

import re

OPERAND = r"[#:a-z][#\w.\[\]]*"


def path_of(request, text):
    names = request.get("ExpressionAttributeNames", {})
    return tuple(int(part) if part.isdigit() else names.get(part, part) for part in re.findall(r"#?\w+", text))


def value_of(request, operand, item):
    """{} if it is missing."""
    if operand.startswith(":"):
        return request.get("ExpressionAttributeValues", {}).get(operand, {})
    value = {"M": item}
    for part in path_of(request, operand):
        value = (value.get("M") or dict(enumerate(value.get("L", [])))).get(part, {})
    return value


def legacy_tests(request):
    return request.get("Expected") or request.get("QueryFilter") or request.get("ScanFilter") or {}


def expression_tests(request):
    """Each operator or function of the condition or filter, with the texts of its operands."""
    text = str(request.get("ConditionExpression") or request.get("FilterExpression"))
    for left, operator, right in re.findall(rf"({OPERAND}) ?([<=>]+|IN|BETWEEN) ?({OPERAND}|\(.*?\))", text):
        yield operator, [left, *re.findall(OPERAND, right)]
    for function, operands in re.findall(r"(attribute_\w+|begins_with|contains|size) ?\((.*?)\)", text):
        yield function, operands.split(", ")


def tests_on(request, item):
    """Each test of either style: its operator, its first operand's value for an item, and those of the others."""
    for name, test in legacy_tests(request).items():
        others = test.get("AttributeValueList", [test.get("Value", {})])
        yield test.get("ComparisonOperator", "EQ"), item.get(name, {}), others
    for operator, operands in expression_tests(request):
        first, *others = (value_of(request, operand, item) for operand in operands)
        yield operator, first, others


def tested_names(request):
    paths = [text for _, operands in expression_tests(request) for text in operands if not text.startswith(":")]
    return {*legacy_tests(request), *(path_of(request, text)[0] for text in paths)}


def selected_paths(request):
    texts = re.findall(OPERAND, request.get("ProjectionExpression", ""))
    return [(name,) for name in request.get("AttributesToGet", [])] + [path_of(request, text) for text in texts]


def selected_names(request):
    return {path[0] for path in selected_paths(request)}


def edits(update):
    """The section and the path of each edit of an UpdateExpression, and the paths that it reads."""
    for section, text in re.findall(r"(SET|REMOVE|ADD|DELETE) ([^A-Z]+)", update.get("UpdateExpression", "")):
        for target, source in re.findall(rf"({OPERAND})( = .*?(?=, {OPERAND} = |$)| :\w+|)", text):
            operands = re.findall(OPERAND, re.sub(r"\w+\(|:\w+", "", source))
            yield section, path_of(update, target), [path_of(update, operand) for operand in operands]
