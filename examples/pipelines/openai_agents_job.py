"""Proposes a change for each ticket, and ends without waiting for approvals.

pip install openai-agents
python openai_agents_job.py tickets.json
"""

import asyncio
import json
import sys
from os import environ
from pathlib import Path
from uuid import uuid4

from agents import Agent, Runner
from agents.mcp import MCPServerStreamableHttp, MCPToolMetaContext
from mcp.client.oauth import ClientCredentialsAuth

SESSION = uuid4().hex
"""Lets Remit tell the reads of this run from those of other copies of the job."""


def name_the_ticket(call: MCPToolMetaContext) -> dict[str, str]:
    """The program sends the ID, so the model can neither forget nor invent it."""
    meta = {"remit/session": SESSION}
    if call.tool_name.startswith("propose_"):
        meta["remit/request_id"] = call.run_context.context
    return meta


async def main(tickets: dict[str, str]) -> None:
    auth = ClientCredentialsAuth(
        environ["REMIT_URL"],
        issuer=environ["REMIT_ISSUER"],
        client_id=environ["REMIT_CLIENT_ID"],
        client_secret=environ["REMIT_CLIENT_SECRET"],
        scopes=[],
    )
    async with MCPServerStreamableHttp(
        {"url": environ["REMIT_URL"], "auth": auth},
        client_session_timeout_seconds=60,  # a read of a large table can take longer than the default of 5
        tool_meta_resolver=name_the_ticket,
    ) as remit:
        agent = Agent("Support", instructions="Resolve the ticket with one proposal.", mcp_servers=[remit])
        for ticket_id, text in tickets.items():
            result = await Runner.run(agent, text, context=ticket_id)
            print(ticket_id, result.final_output)


asyncio.run(main(json.loads(Path(sys.argv[1]).read_bytes())))
