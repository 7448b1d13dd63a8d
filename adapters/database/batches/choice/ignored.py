"""The columns whose changes a DELETE was told not to count."""

from collections.abc import Iterator, Sequence

from adapters.database.batches.target import Target
from adapters.database.rows.catalog import Table
from remit import ErrorCode, Rejected


def ignored_columns(target: Target, given: Sequence[str]) -> list[str]:
    """Return the columns as `table.column`, given the agent's `ignore_changes_in`. Raises Rejected."""
    if given and target.action != "delete":
        raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, "Only a DELETE can have `ignore_changes_in`.")
    found = set()
    for name in given:
        table, column = _find(target, name)
        if column in table.key:
            message = f"`ignore_changes_in` cannot name {table.label}.{column}, because it identifies the row."
            raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, message)
        found.add(f"{table.label}.{column}")
    return sorted(found)


def _find(target: Target, given: str) -> tuple[Table, str]:
    folded = target.source.dialect.name
    for name, table, column in _spellings(target):
        if folded(name) == folded(given):
            return table, column
    raise Rejected(
        ErrorCode.INVALID_SQL,
        f"`ignore_changes_in` names {given}, which is not a column of {target.table.label}. "
        "For a table in which a cascade deletes rows, write `table.column`.",
    )


def _spellings(target: Target) -> Iterator[tuple[str, Table, str]]:
    for column in target.table.columns:
        yield column, target.table, column
    for table in (target.table, *(link.child for link in target.links if link.action == "delete")):
        for column in table.columns:
            yield f"{table.label}.{column}", table, column
