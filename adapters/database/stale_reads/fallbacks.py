"""Tells an expression that builds on a column's present value from one that only falls back on it."""

from collections.abc import Callable

from sqlglot import exp

from adapters.database.statement.syntax import Node, function_call


def always_uses(expression: Node, is_column: Callable[[Node], bool]) -> bool:
    """Whether the column has a part in the result for every row, as an operand or in a test that chooses the result.

    A test for inequality only spares the rows that have the new value already, so it does not count.
    """
    pending = [expression]
    while pending:
        node = pending.pop()
        if isinstance(node, exp.Column) and is_column(node):
            return True
        if isinstance(node, exp.Case | exp.If):
            if _choice_uses(node, is_column):
                return True
        elif isinstance(node, exp.Coalesce | exp.Nullif):
            pending.append(node.this)
        elif not isinstance(node, exp.NEQ | exp.NullSafeNEQ) and function_call(node)[0] != "values":
            pending += node.iter_expressions()
    return False


def _choice_uses(choice: Node, is_column: Callable[[Node], bool]) -> bool:
    """A row that meets one branch's test never reaches the later ones."""
    is_case = isinstance(choice, exp.Case)
    if is_case and choice.this and always_uses(choice.this, is_column):
        return True
    for branch in choice.args["ifs"] if is_case else [choice]:
        if always_uses(branch.this, is_column):
            return True
        if not always_uses(branch.args["true"], is_column):
            return False
    otherwise = choice.args.get("default" if is_case else "false")
    return otherwise is not None and always_uses(otherwise, is_column)
