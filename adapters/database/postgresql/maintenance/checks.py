"""Whether each connector's login can do its work."""

from typing import Final

from adapters.database.postgresql.maintenance.functions import NAMES
from adapters.database.postgresql.maintenance.server import Server, value_of

_CALLABLE: Final = """
SELECT count(*) FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
WHERE nspname = $1::name AND proname = ANY ($2::name[]) AND has_schema_privilege(n.oid, 'USAGE')
  AND has_function_privilege(p.oid, 'EXECUTE')
"""


async def check_functions(server: Server) -> None:
    """Raise Unavailable unless the login can call all functions."""
    async with server.transaction() as connection:
        count = await value_of(connection, _CALLABLE, server.settings.marker_schema, list(NAMES))
    if count != len(NAMES):
        raise server.needs_setup("The functions for maintenance are missing, or Remit may not call them.")


async def check_maintainer(server: Server) -> None:
    """Raise Rejected or Unavailable unless the login gets a session of its own."""
    async with server.session():
        pass
