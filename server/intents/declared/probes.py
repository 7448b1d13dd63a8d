"""Tests whether a system is up before a write that could be neither repeated nor looked up if it were lost."""

from server.intents.declared.expressions import Scope
from server.intents.declared.outcomes import is_found
from server.intents.declared.schema import WriteTable
from server.intents.declared.systems import SystemConnection


async def is_up(connection: SystemConnection, write: WriteTable, scope: Scope) -> bool:
    """Use the system's `probe`, or else a request that cannot change anything. Raises Unprepared without a response."""
    if probe := connection.system.probe:
        response = await connection.read(probe, scope)
        return is_found(probe, connection.system, response.add_to_template_scope(scope), response, one_object=False)
    return await connection.is_up(write, scope)
