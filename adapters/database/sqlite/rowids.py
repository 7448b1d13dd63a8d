"""The rowids of tables whose key is something else. An external full-text index finds its rows by them."""

from typing import Final

from adapters.database.connection.session import Session
from adapters.database.rows.catalog import Table
from adapters.database.statement.text import fold

_NAMES: Final = ("rowid", "_rowid_", "oid")
_HAS_ROWID: Final = "SELECT NOT wr FROM pragma_table_list(?1) WHERE schema = 'main'"


async def rowid_name(session: Session, table: Table) -> str:
    """Return a name for the table's rowid that no column has, or an empty string."""
    taken = set(map(fold, table.columns))
    name = next((name for name in _NAMES if name not in taken), "")
    return name if name and (await session.run(_HAS_ROWID, [table.name])).rows[0][0] else ""


async def separate_rowid(session: Session, table: Table) -> str:
    """Like `rowid_name`, but empty if a column is the rowid."""
    return "" if any(column.is_serial for column in table.columns.values()) else await rowid_name(session, table)
