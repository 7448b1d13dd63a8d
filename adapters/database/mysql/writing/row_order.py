"""Finds the violations that arise because InnoDB checks keys after each row, and by their collations."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, known
from adapters.database.rows.display import row_name, shown_values
from adapters.database.rows.source import RowSource
from remit import ErrorCode, Rejected


async def require_valid_order(source: RowSource, table: Table, changes: Sequence[RowChange]) -> None:
    """Raises Rejected if a statement's own changes cannot be written one after another."""
    if len(changes) < 2:
        return
    triggers = table.fired_by(changes[0].action)
    for key in table.uniques.values():
        if set(key) <= set(table.visible) and not any(each.may_set(name) for each in triggers for name in key):
            altered = [change for change in changes if change.after and change.alters(key)]
            await _require_distinct(source, table, key, altered)
            if early := _too_early(altered, [each.after for each in altered], key, key):
                raise _violation(source, early, f"would get a value of ({', '.join(key)}) that another row still has")
    deleted = [change for change in changes if change.after is None]
    for link in table.referenced_by:
        if link.child != link.parent or link.on_delete != "restrict":
            continue
        if early := _too_early(deleted, [each.before for each in deleted], link.parent_columns, link.columns):
            raise _violation(source, early, "would be deleted while another row still refers to it")


def _values(row: Row | None, columns: Sequence[str]) -> tuple[str, ...] | None:
    return known(map(row.get, columns)) if row else None


def _too_early(
    changes: Sequence[RowChange], rows: Sequence[Row | None], columns: Sequence[str], held_in: Sequence[str]
) -> RowChange | None:
    """Return a change whose row has values in `columns` that a later change's old row has in `held_in`."""
    holders = {_values(change.before, held_in): position for position, change in enumerate(changes)}
    for position, row in enumerate(rows):
        values = _values(row, columns)
        if values and holders.get(values, 0) > position:
            return changes[position]
    return None


def _violation(source: RowSource, change: RowChange, problem: str) -> Rejected:
    name = row_name(source.dialect, change.table, change.before or change.row)
    advice = "The database checks each row in turn, so add ORDER BY or write several statements."
    return Rejected(ErrorCode.CONSTRAINT_VIOLATED, f"{name} {problem}. {advice}")


async def _require_distinct(source: RowSource, table: Table, key: Sequence[str], changes: Sequence[RowChange]) -> None:
    """Raises Rejected for new values such as `Bob` and `bob`, if the key's collation makes them equal."""
    columns = [table.columns[name] for name in key]
    rows = [values for change in changes if (values := _values(change.after, key))]
    if len(rows) < 2 or not any(column.collation for column in columns):
        return
    grouped = ", ".join(f"column{index + 1}" for index in range(len(key)))
    query = (
        f"SELECT min(column{len(key) + 1}) FROM ({source.dialect.numbered(columns, rows)}) AS v "
        f"GROUP BY {grouped} HAVING count(*) > 1 LIMIT 1"
    )
    repeated = await source.session.run(await source.dialect.exact(source.session, query, columns, rows))
    if repeated.rows:
        shown = shown_values(source.dialect, table, key, rows[int(repeated.rows[0][0])])
        raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, f"Two rows of {table.label} would have {shown}.")
