"""Makes MySQL warn when it compares a TEXT column with a number.

It reads `abc` as 0. For a VARCHAR column or a function's result it warns of that, but for TEXT and BLOB it is silent.
"""

from collections.abc import Collection
from typing import Final

from adapters.database.rows.catalog import Table
from adapters.database.statement.text import Fragment, fold

_COMPARISONS: Final = ("=", "<=>", "<>", "!=", "<", "<=", ">", ">=", "in", "between")
_BEFORE_NUMBER: Final = ("(", "-", "+", ".")


def with_conversion_warnings(condition: Fragment, tables: Collection[Table]) -> str:
    """Return a condition with CONCAT around each such column. No index could serve that comparison anyway."""
    columns = [column for table in tables for column in table.columns.values()]
    names = {fold(column.name) for column in columns if column.base.endswith(("text", "blob"))}
    names -= {fold(column.name) for column in columns if not (column.is_text or column.base.endswith("blob"))}
    parts = []
    for index, token in enumerate(condition.tokens):
        if not token.is_name or token.text not in names or condition.at(index + 1) in ("(", "."):
            continue
        start = index
        while condition.at(start - 1) == ".":
            start -= 2
        follows_number = condition.at(start - 1) in _COMPARISONS and _is_number(condition.at(start - 2))
        if follows_number or _compares_with_number(condition, index + 1):
            column = condition[start : index + 1]
            parts.append((column, f" CONCAT({column})"))
    return condition.substituting(parts) if parts else str(condition)


def _compares_with_number(text: Fragment, position: int) -> bool:
    if text.at(position) == "not":
        position += 1
    if text.at(position) not in _COMPARISONS:
        return False
    position += 1
    while text.at(position) in _BEFORE_NUMBER:
        position += 1
    return _is_number(text.at(position))


def _is_number(word: str) -> bool:
    return word[:1].isdigit() or word in ("true", "false")
