"""The types by which columns are screened."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

TableName = tuple[str, str]
Types = dict[TableName, dict[str, str]]


def types_by_table(rows: Iterable[Sequence[Any]]) -> Types:
    """Group rows of schema, table, column and type."""
    types: Types = defaultdict(dict)
    for schema, table, column, type_name in rows:
        types[schema, table][column] = type_name
    return dict(types)
