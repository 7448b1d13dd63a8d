"""Checks that the reader can neither write nor see what is left out. Setup and `remit doctor` both use it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

from adapters._database.connection.client import Database
from adapters._database.settings import MARKER_TABLE, Settings
from adapters._database.setup.survey import USER_SCHEMAS
from remit import Rejected

_NAMES_MAX: Final = 8
# A query can switch to any role of which its login is a member, with set_config.
READER_RIGHTS: Final = f"""
WITH roles AS (SELECT * FROM pg_roles WHERE pg_has_role($1::name, oid, 'MEMBER')),
tables AS (
  SELECT c.oid, n.nspname, c.relname, r.oid AS role
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, roles r
  WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND {USER_SCHEMAS} AND has_schema_privilege(r.oid, n.oid, 'USAGE')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'))
SELECT 'server', rolname::text, '', '' FROM roles WHERE rolsuper OR rolreplication
  OR rolname IN ('pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program', 'pg_signal_backend')
UNION SELECT 'write', nspname, relname, '' FROM tables
  WHERE has_table_privilege(role, oid, 'DELETE, TRUNCATE') OR has_any_column_privilege(role, oid, 'INSERT, UPDATE')
UNION SELECT 'read', nspname, relname, attname FROM tables JOIN pg_attribute ON attrelid = oid
  WHERE attnum > 0 AND NOT attisdropped AND has_column_privilege(role, oid, attnum, 'SELECT')
ORDER BY 1, 2, 3, 4
"""  # noqa: S608 - only a constant is inserted


def reader_problem(settings: Settings, rights: Sequence[tuple[Any, ...]]) -> Rejected | None:
    """Judge the rows of `READER_RIGHTS`."""
    reader = f'The reader "{settings.reader}"'
    if any(kind == "server" for kind, *_ in rights):
        problem = f"{reader} has rights over the server, such as those of a superuser, so it can write."
        return Rejected("reader_can_write", problem)
    if tables := [f"{schema}.{table}" for kind, schema, table, _ in rights if kind == "write"]:
        return Rejected("reader_can_write", f"{reader} can write to {name_list(tables)}.")
    hidden = [name[:2] if settings.hides(*name[:2]) else name for _, *name in rights if settings.hides(*name)]
    if hidden:
        names = name_list(dict.fromkeys(map(".".join, hidden)))
        return Rejected("reader_sees_left_out", f"{reader} can read {names}, which agents must not see.")
    return None


async def check(client: Database) -> None:
    """Raise Rejected or Unavailable unless both logins work and have the right grants."""
    settings = client.settings
    async with client.writing() as session:
        try:
            await session.run(f"SELECT key FROM {settings.marker} LIMIT 0")  # noqa: S608 - the name is quoted
        except Rejected as error:
            fix = "Run `remit wrap NAME --database URL` again."
            raise Rejected(
                "marker_missing", f"The table {MARKER_TABLE} cannot be used: {error.message} {fix}"
            ) from None
    if not settings.is_sqlite:
        async with client.reading() as session:
            columns = await session.run(READER_RIGHTS, [settings.reader])
        if problem := reader_problem(settings, columns.rows):
            raise Rejected(problem.code, f"{problem.message} Revoke those rights.")


def name_list(names: Iterable[str]) -> str:
    """Join the first few names, and count the rest."""
    listed = list(names)
    more = f" and {len(listed) - _NAMES_MAX} more" if len(listed) > _NAMES_MAX else ""
    return ", ".join(listed[:_NAMES_MAX]) + more
