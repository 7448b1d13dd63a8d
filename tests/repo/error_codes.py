"""Finds the error codes in the source, without importing it.

A code is a text in one of these places: a parameter, field, variable or key named `code` or `..._code`, a table named
`..._CODES`, an enum named `...Code`, or the result of a function named `..._code` or `..._refusal`. Constants and their
tables are followed. In a formatted text, `*` stands for each computed part. A member of `ErrorCode` counts where it is
used, like the text that it stands for.

Functions are matched by name, and a code that travels only under other names is not found.
"""

import ast
import re
from collections import defaultdict

CODE_NAME = re.compile(r"(^|_)code$")
CODE = re.compile(r"(?=.*[a-z])[a-z*][a-z0-9_*]+")
FUNCTIONS = ast.FunctionDef | ast.AsyncFunctionDef
ASSIGNMENTS = ast.Assign | ast.AnnAssign


def name_of(node):
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
        case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
            return name_of(target)
    return ""


def is_member(node):
    return isinstance(node, ast.Attribute) and name_of(node.value) == "ErrorCode"


def parameters(definition):
    if isinstance(definition, FUNCTIONS):
        arguments = definition.args.posonlyargs + definition.args.args
        return [one.arg for one in arguments if one.arg not in ("self", "cls")]
    for member in definition.body:
        if isinstance(member, FUNCTIONS) and member.name == "__init__":
            return parameters(member)
    return [name_of(member) for member in definition.body if isinstance(member, ast.AnnAssign)]


class Definitions:
    """What a name can mean in a file: that file's own definitions, or else those of all files."""

    def __init__(self):
        self.by_name = defaultdict(list)

    def add(self, name, path, node):
        self.by_name[name].append((path, node))

    def find(self, name, path):
        everywhere = self.by_name[name]
        return [one for one in everywhere if one[0] == path] or everywhere


class CodeFinder:
    def __init__(self, nodes_by_path):
        self.callables = Definitions()
        self.constants = Definitions()
        self.nodes_by_path = nodes_by_path
        for path, nodes in nodes_by_path.items():
            for node in nodes:
                if isinstance(node, FUNCTIONS | ast.ClassDef):
                    self.callables.add(node.name, path, node)
                elif isinstance(node, ASSIGNMENTS) and node.col_offset == 0:
                    self.constants.add(name_of(node), path, node.value)

    def uses(self, path):
        """Yield each code of a file with its line, and the name of the function or class that is given it."""
        for node in self.nodes_by_path[path]:
            for expression in self.code_expressions(path, node):
                receiver = name_of(node.func) if isinstance(node, ast.Call) else ""
                for code in filter(CODE.fullmatch, self.texts(path, expression)):
                    yield code, expression.lineno, receiver

    def code_expressions(self, path, node):
        match node:
            case ast.Call():
                positions = set(self.code_positions(path, name_of(node.func)))
                yield from (argument for index, argument in enumerate(node.args) if index in positions)
                yield from (keyword.value for keyword in node.keywords if CODE_NAME.search(keyword.arg or ""))
            case ast.Assign() | ast.AnnAssign() if CODE_NAME.search(name_of(node)):
                yield node.value
            case ast.Assign(value=ast.Dict()) | ast.AnnAssign(value=ast.Dict()) if name_of(node).endswith("_CODES"):
                yield node.value
            case ast.Dict():
                pairs = zip(node.keys, node.values, strict=True)
                yield from (value for key, value in pairs if isinstance(key, ast.Constant) and key.value == "code")
            case ast.ClassDef() if node.name.endswith("Code") and node.name != "ErrorCode":
                yield from (member.value for member in node.body if isinstance(member, ast.Assign))
            case ast.FunctionDef() if CODE_NAME.search(node.name) or node.name.endswith("_refusal"):
                yield from (inner.value for inner in ast.walk(node) if isinstance(inner, ast.Return))
            case ast.ClassDef():
                yield from self.codes_given_to_bases(path, node)

    def codes_given_to_bases(self, path, definition):
        for base in definition.bases:
            for index in set(self.code_positions(path, name_of(base))):
                for inner in ast.walk(definition):
                    if isinstance(inner, ast.Call) and name_of(inner.func) == "__init__":
                        yield from inner.args[index : index + 1]

    def code_positions(self, path, name):
        if name == "__init__":
            return
        for origin, definition in self.callables.find(name, path):
            names = parameters(definition)
            yield from (index for index, one in enumerate(names) if CODE_NAME.search(one))
            if isinstance(definition, ast.ClassDef) and not names:
                for base in set(map(name_of, definition.bases)) - {name}:
                    yield from self.code_positions(origin, base)

    def texts(self, path, expression):
        alternatives = []
        match expression:
            case ast.Constant(value=str(text)):
                yield text
            case ast.JoinedStr(values=parts):
                yield "".join(part.value if isinstance(part, ast.Constant) else "*" for part in parts)
            case ast.Attribute(attr=member) if is_member(expression):
                yield member.lower()
            case ast.Name(id=name) | ast.Attribute(attr=name) if name.isupper():
                for origin, value in self.constants.find(name, path):
                    if is_member(value) or name_of(value) != name:
                        yield from self.texts(origin, value)
            case ast.IfExp():
                alternatives = [expression.body, expression.orelse]
            case ast.BoolOp() | ast.Dict():
                alternatives = expression.values
            case ast.Subscript():
                alternatives = [expression.value]
            case ast.Call(func=ast.Attribute(attr="get", value=table)):
                alternatives = [table, *expression.args[1:]]
        for alternative in alternatives:
            yield from self.texts(path, alternative)
