"""MySQL assigns from left to right, so in `SET a = a + 1, b = a` the second `a` is the new value."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from adapters.database.mysql.dialect import RANDOM_FUNCTIONS
from adapters.database.mysql.values.types import type_of
from adapters.database.rows.catalog import Column
from adapters.database.statement.clauses import Assignment, Statement
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Rejected


def from_old_values(
    statement: Statement, assignments: Sequence[Assignment], columns: Mapping[str, Column]
) -> list[Assignment]:
    """Return assignments with the same results that read only the row's old values. Raises Rejected."""
    earlier: dict[str, Assignment] = {}
    for assignment in assignments:
        value = assignment.value
        parts = []
        for use, is_in_subquery in _uses(value, statement.alias or statement.table, earlier):
            name = use.tokens[-1].text
            if is_in_subquery or statement.joined or not _can_repeat(earlier[name].value, columns[name]):
                raise Rejected(
                    ErrorCode.UNSUPPORTED_STATEMENT,
                    f"The value of {assignment.column} may use {name}, which the statement has just assigned. "
                    f"To use the old value, assign {name} last. To use the new one, write two statements.",
                )
            parts.append((use, _converted(earlier[name].value, columns[name])))
        if parts:
            value = tokenize(value.substituting(parts), "mysql")
        earlier[assignment.column] = replace(assignment, value=value)
    return list(earlier.values())


def _can_repeat(value: Fragment, column: Column) -> bool:
    return not (column.is_hidden or value.at(0) == "default" or value.calls & RANDOM_FUNCTIONS)


def _converted(value: Fragment, column: Column) -> str:
    kind = type_of(column)
    convert = kind.parsed if column.collation else kind.assigned
    return f"({convert(f'({value})')})"


def _is_type_or_unit(value: Fragment, index: int) -> bool:
    """Whether a word is used as in `CAST(x AS date)` or `INTERVAL 1 year`, where it names no column."""
    before = value.at(index - 1)
    return before in (")", "as") or before.isdigit()


def _uses(value: Fragment, table: str, names: Collection[str]) -> Iterator[tuple[Fragment, bool]]:
    """Yield each mention of these columns of the table, and whether it is in a subquery."""
    query_depth = None
    for index, token in enumerate(value.tokens):
        if query_depth is not None and token.depth < query_depth:
            query_depth = None
        if query_depth is None and value.at(index) == "select":
            query_depth = token.depth
        if not token.is_name or token.text not in names or value.at(index + 1) in ("(", "."):
            continue
        if _is_type_or_unit(value, index):
            continue
        start = index
        while value.at(start - 1) == ".":
            start -= 2
        if start == index or value.tokens[index - 2].text == table:
            yield value[start : index + 1], query_depth is not None
