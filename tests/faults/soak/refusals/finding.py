"""Finds the refusals in a module's syntax tree, and wraps each in a call of a probe.

A refusal is a branch that raises, skips a candidate, or returns False, None or a reason. A function returns a reason if
its name has a word such as `problem`, `refusal` or `reason`. Conditions are removed, and not the calls of the functions
that hold them. `--parts` also removes each operand of a condition or a predicate alone. Not all of those have a test,
and many are implied by their neighbors.
"""

import ast
import re
from collections import Counter
from dataclasses import dataclass

PROBE = "__refusal_probe__"
RETURNS_A_REASON = re.compile(r"problem|refusal|reason|mismatch|objection|violation|needs?_person|why_|lapse_")
"""Functions with these names return why they refuse, or None. Others return what they grant, or None."""
REFUSES_IF_TRUE = re.compile(r"withdrawn|lacks_|has_left")
NAMES_A_REFUSAL = re.compile(
    r"RuleState\.(?!ACTIVE)|_?[A-Z_]*(MISSING|ENDED)|_error_response\(|json_response\(4|_redirect_to_login\(|\(\[\], "
)
NOTHING = ("None", "False", "(None, None)")


@dataclass(frozen=True)
class Refusal:
    """`key` has no line number, so that a result outlives edits elsewhere in the file."""

    key: str
    path: str
    line: int
    is_part: bool


def instrument(path, source):
    """Return the module's syntax tree with its probes, and its refusals."""
    finder = RefusalFinder(path)
    tree = finder.visit(ast.parse(source))
    return ast.fix_missing_locations(tree), sorted(finder.refusals, key=lambda refusal: refusal.line)


class RefusalFinder(ast.NodeTransformer):
    def __init__(self, path):
        self.path = path
        self.refusals = []
        self.functions = []
        self.key_counts = Counter()

    def visit_FunctionDef(self, node):
        self.functions.append(node)
        self.generic_visit(node)
        self.functions.pop()
        return node

    visit_AsyncFunctionDef = visit_FunctionDef

    def visit_If(self, node):
        last = node.body[-1]
        if not self.functions:
            return self.generic_visit(node)
        if self.is_refusing_statement(last):
            node.body.pop()  # its condition stands for it
            self.generic_visit(node)
            node.body.append(last)
            node.test = self.probe_condition(node.test, refuses_if=True)
            return node
        self.generic_visit(node)
        if isinstance(last, ast.Return) and self.refuses_by_default():
            node.test = self.probe_condition(node.test, refuses_if=False)
        return node

    def refuses_by_default(self):
        """Whether the function grants in its branches, and refuses what reaches its end."""
        last = self.functions[-1].body[-1]
        is_computed = isinstance(last, ast.Return) and isinstance(last.value, ast.Call | ast.BoolOp | ast.IfExp)
        return self.is_refusing_statement(last) and not is_computed

    def visit_Raise(self, node):
        return self.probe_statement(node) if self.is_refusing_statement(node) else node

    visit_Expr = visit_Raise

    def visit_ExceptHandler(self, node):
        self.generic_visit(node)
        last = node.body[-1]
        if isinstance(last, ast.Return) and self.is_refusing_statement(last):
            node.body[-1] = self.probe_statement(last, otherwise=[ast.Raise()])
        return node

    def visit_Return(self, node):
        if self.returns_a_reason() and isinstance(node.value, ast.Constant | ast.JoinedStr | ast.Name | ast.Attribute):
            is_variable = isinstance(node.value, ast.Name) and not node.value.id.isupper()
            if self.is_refusing_value(node.value) and not is_variable:
                return self.probe_statement(node)
        if self.return_type().startswith(("bool", "TypeGuard")) and isinstance(node.value, ast.BoolOp | ast.Compare):
            node.value = self.probe_parts(node.value, refuses_if=False)
        elif node.value is not None:
            self.probe_choices(node.value)
        return node

    def visit_Assign(self, node):
        if self.functions and assigns_a_reason(node):
            self.probe_choices(node.value)
        elif self.functions and has_parts(node.value, refuses_if=False):
            node.value = self.probe_parts(node.value, refuses_if=False)
        return node

    def probe_choices(self, value):
        """Probe the conditions of a value such as `None if is_covered else OUTSIDE_LIMITS`."""
        if isinstance(value, ast.BoolOp):
            self.probe_choices(value.values[-1])
        if isinstance(value, ast.IfExp):
            refuses_if_true = self.is_refusing_value(value.body)
            if refuses_if_true != self.is_refusing_value(value.orelse):
                value.test = self.probe_condition(value.test, refuses_if=refuses_if_true)

    def return_type(self):
        annotation = self.functions[-1].returns
        return ast.unparse(annotation) if annotation else ""

    def returns_a_reason(self):
        return self.return_type() == "str | None" and RETURNS_A_REASON.search(self.functions[-1].name)

    def is_refusing_statement(self, node):
        if isinstance(node, ast.Raise):
            return node.exc is not None
        if isinstance(node, ast.Return):
            return node.value is not None and self.is_refusing_value(node.value)
        if isinstance(node, ast.Expr):
            return ast.unparse(node).startswith("_raise_")
        if isinstance(node, ast.Assign):
            return assigns_a_reason(node) and isinstance(node.value, ast.Constant) and bool(node.value.value)
        return isinstance(node, ast.Continue)

    def is_refusing_value(self, node):
        text = ast.unparse(node)
        if isinstance(node, ast.IfExp):
            return self.is_refusing_value(node.body) and self.is_refusing_value(node.orelse)
        if self.returns_a_reason():
            return text != "None"
        if REFUSES_IF_TRUE.search(self.functions[-1].name):
            return text == "True"
        return text in NOTHING or bool(NAMES_A_REFUSAL.match(text))

    def probe_statement(self, node, otherwise=()):
        condition = self.probe(ast.Constant(True), ast.unparse(node), node.lineno, refuses_if=True)
        return ast.copy_location(ast.If(condition, [node], list(otherwise)), node)

    def probe_condition(self, node, *, refuses_if):
        text = f"{'if' if refuses_if else 'unless'} {ast.unparse(node)}"
        if has_parts(node, refuses_if):
            node = self.probe_parts(node, refuses_if=refuses_if)
        return self.probe(node, text, node.lineno, refuses_if=refuses_if)

    def probe_parts(self, node, *, refuses_if):
        """Probe each part of a condition that is enough to refuse, such as `a` and `b` in `if a or b: raise`."""
        if not has_parts(node, refuses_if):
            text = f"part: {'if' if refuses_if else 'unless'} {ast.unparse(node)}"
            return self.probe(node, text, node.lineno, refuses_if=refuses_if, is_part=True)
        if isinstance(node, ast.UnaryOp):
            node.operand = self.probe_parts(node.operand, refuses_if=not refuses_if)
        else:
            node.values = [self.probe_parts(value, refuses_if=refuses_if) for value in node.values]
        return node

    def probe(self, value, text, line, *, refuses_if, is_part=False):
        function = ".".join(function.name for function in self.functions)
        key = f"{self.path} {function}: {text}"
        self.key_counts[key] += 1
        if self.key_counts[key] > 1:
            key += f" #{self.key_counts[key]}"
        self.refusals.append(Refusal(key, self.path, line, is_part))
        call = ast.Call(ast.Name(PROBE, ast.Load()), [ast.Constant(key), value, ast.Constant(refuses_if)], [])
        return ast.copy_location(call, value)


def assigns_a_reason(assignment):
    return bool(RETURNS_A_REASON.search(f"{ast.unparse(assignment.targets[0])}_"))


def has_parts(condition, refuses_if):
    if isinstance(condition, ast.UnaryOp) and isinstance(condition.op, ast.Not):
        return has_parts(condition.operand, not refuses_if)
    return isinstance(condition, ast.BoolOp) and isinstance(condition.op, ast.Or if refuses_if else ast.And)
