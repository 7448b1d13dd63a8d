"""Proposes a change for each ticket, and ends without waiting for approvals.

pip install "pydantic-ai-slim[mcp,openai]"
MODEL=openai:NAME python pydantic_ai_job.py tickets.json
"""

import asyncio
import json
import sys
from os import environ
from pathlib import Path
from typing import Any
from uuid import uuid4

from mcp.client.oauth import ClientCredentialsAuth
from pydantic_ai import Agent, RunContext
from pydantic_ai.mcp import CallToolFunc, MCPToolset, ToolResult

SESSION = uuid4().hex
"""Lets Remit tell the reads of this run from those of other copies of the job."""


async def name_the_ticket(run: RunContext[str], call: CallToolFunc, tool: str, arguments: dict[str, Any]) -> ToolResult:
    """The program sends the ID, so the model can neither forget nor invent it."""
    metadata = {"remit/session": SESSION}
    if tool.startswith("propose_"):
        metadata["remit/request_id"] = run.deps
    return await call(tool, arguments, metadata=metadata)


async def main(tickets: dict[str, str]) -> None:
    auth = ClientCredentialsAuth(
        environ["REMIT_URL"],
        issuer=environ["REMIT_ISSUER"],
        client_id=environ["REMIT_CLIENT_ID"],
        client_secret=environ["REMIT_CLIENT_SECRET"],
        scopes=[],
    )
    remit = MCPToolset(
        environ["REMIT_URL"],
        auth=auth,
        init_timeout=60,
        process_tool_call=name_the_ticket,
        tool_error_behavior="failed",  # by default, the second refusal in a row ends the run
        prefer_tasks=False,  # a task would keep the run open until someone approves
    )
    agent = Agent(
        environ["MODEL"], instructions="Resolve the ticket with one proposal.", deps_type=str, toolsets=[remit]
    )
    async with agent:
        for ticket_id, text in tickets.items():
            result = await agent.run(text, deps=ticket_id)
            print(ticket_id, result.output)


asyncio.run(main(json.loads(Path(sys.argv[1]).read_bytes())))
