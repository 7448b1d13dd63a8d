"""The tool `query_NAME_sql`."""

from __future__ import annotations

from typing import Any

from pydantic import BaseModel

from adapters._database.connection import Database
from execution.api._connector import Call, Read


class Query(BaseModel):
    """A query."""

    sql: str


async def _query(call: Call[Query, Database]) -> dict[str, Any]:
    async with call.client.reading() as session:
        result = await session.run(call.args.sql)
    return {"columns": result.columns, "rows": result.rows}


SQL_READ = Read("sql", _query, summary="Run one SELECT.", arguments=Query)
