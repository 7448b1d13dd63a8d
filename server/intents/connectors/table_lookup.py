"""The read with which the console has a worker look up tables. No agent has a tool for it."""

from functools import partial
from typing import Any

from pydantic import BaseModel, Field

from capabilities.details import TABLES_MAX
from execution.core.calls.tools import TABLE_LOOKUP
from execution.intents.connectors.definition import Call, Connector, Read
from execution.intents.user_code import call_user_code


class _Names(BaseModel):
    names: list[str] = Field(max_length=TABLES_MAX)


def table_lookup_reads(connector: Connector) -> list[Read]:
    """Return the read, if the connector has `find_tables`."""
    find_tables = connector.find_tables
    if find_tables is None:
        return []

    async def run(call: Call[_Names, Any]) -> dict[str, Any]:
        lookup = partial(find_tables, call.client, call.args.names)
        return {"tables": await call_user_code("the lookup of tables", lookup, threads=True)}

    return [Read(TABLE_LOOKUP, run, summary="Look up tables.", arguments=_Names)]
