"""Reads how far the sequence of a serial or identity column has come."""

from typing import Final

from adapters.database.connection.rounds import ask
from adapters.database.connection.session import Session
from adapters.database.rows.catalog import Table
from adapters.database.settings import quoted

# A default depends on its sequence, whereas an identity's sequence depends on the column, or on that of the root table.
_SEQUENCE: Final = """
WITH me AS (
  SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = $2
), used AS (
  SELECT refobjid AS oid FROM me
  JOIN pg_attribute ON attrelid = me.oid AND attname = $3
  JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum
  JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
  UNION
  SELECT objid FROM me
  JOIN pg_attribute ON attrelid IN (me.oid, pg_partition_root(me.oid)) AND attname = $3
  JOIN pg_depend ON classid = 'pg_class'::regclass AND refclassid = classid AND deptype = 'i'
    AND refobjid = attrelid AND refobjsubid = attnum
)
SELECT start_value, increment_by, min_value, max_value, CASE
  WHEN has_sequence_privilege(c.oid, 'USAGE, SELECT') THEN last_value
  WHEN increment_by > 0 THEN {highest} ELSE {lowest} END
FROM used JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
JOIN pg_sequences ON schemaname = nspname AND sequencename = relname
"""


async def coming_numbers(session: Session, table: Table, column: str) -> range:
    """Return the span of the numbers that the column's sequence can still give out.

    `last_value` is null until the first use after a creation or a restart. All numbers from the start then count.
    The writer has no right to the sequence of an identity that a migration has added, so the stored IDs stand in.
    """
    query = _SEQUENCE.format(highest=_stored_end(table, column, "max"), lowest=_stored_end(table, column, "min"))
    rows = (await ask(session, query, [table.schema, table.name, column])).rows
    if not rows:
        return range(0)
    start, increment, lowest, highest = map(int, rows[0][:4])
    last = rows[0][4]
    if increment > 0:
        return range(start if last is None else int(last) + 1, highest + 1)
    return range(lowest, start + 1 if last is None else int(last))


def _stored_end(table: Table, column: str, end: str) -> str:
    if not table.columns[column].is_serial or "select" not in table.rights or table.has_row_security:
        return "NULL"
    return f"(SELECT {end}({quoted(column)}) FROM {table.sql})"  # noqa: S608 - the names are quoted
