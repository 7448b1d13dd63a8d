"""Each ticket is a thread that stops at an interrupt until Remit's webhook resumes it. Threads survive a restart.

pip install "langchain[mcp,openai]" langgraph-checkpoint-sqlite standardwebhooks
MODEL=openai:NAME python langgraph_job.py tickets.json
"""

import asyncio
import json
import sys
from os import environ
from pathlib import Path
from uuid import uuid4

import uvicorn
from fastmcp import Client
from fastmcp.client.elicitation import ElicitResult
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain.mcp import MCPAdapter
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.graph.state import CompiledStateGraph
from langgraph.types import Command, interrupt
from mcp.client.oauth import ClientCredentialsAuth
from standardwebhooks import Webhook, WebhookVerificationError
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

SESSION = uuid4().hex
"""Lets Remit tell the reads of this run from those of other copies of the job."""
running = asyncio.Lock()
"""An outcome can arrive before its thread has reached the interrupt."""


class Ticket(MessagesState):
    handled_commands: list[str]
    last_event_ms: int


class SessionClient(Client):
    async def call_tool(self, name, arguments=None, **options):
        return await super().call_tool(name, arguments, **options | {"meta": {"remit/session": SESSION}})


async def decline(*_):
    """Without a handler for a server's questions, the adapter would bypass `call_tool`."""
    return ElicitResult(action="decline")


@wrap_tool_call
async def name_the_ticket(request, call):
    """The program sends the ID, so the model can neither forget nor invent it."""
    if request.tool_call["name"].startswith("propose_"):
        request.tool_call["args"]["request_id"] = request.runtime.config["configurable"]["thread_id"]
    return await call(request)


def wait_for_outcome(ticket: Ticket) -> Command:
    event = interrupt("Waiting for Remit")
    print(event["request_id"], event["outcome"], flush=True)
    update = {
        "handled_commands": [*ticket["handled_commands"], event["command_id"]],
        "last_event_ms": event["occurred_at_ms"],
    }
    if event["outcome"] == "changes_requested":
        update["messages"] = [("user", f"The approver asks for a change: {event['comment']}")]
        return Command(update=update, goto="propose")
    return Command(update=update, goto=END)


async def receive(request: Request) -> Response:
    try:
        event = Webhook(environ["REMIT_WEBHOOK_SECRET"]).verify(await request.body(), request.headers)["data"]
    except WebhookVerificationError:
        return Response(status_code=401)
    # An undo has the request ID of the command that it reverses, but is not the outcome of that ticket's proposal.
    if event["done"] and event["request_id"] and not event["undoes"]:
        await resume(request.app.state.graph, event)
    return Response(status_code=204)


async def resume(graph: CompiledStateGraph, event: dict) -> None:
    thread = {"configurable": {"thread_id": event["request_id"]}}
    async with running:
        state = await graph.aget_state(thread)
        if state.next and not state.interrupts:  # the last run failed or was killed
            await graph.ainvoke(None, thread)
        if state.next and is_news(event, state.values):
            await graph.ainvoke(Command(resume=event), thread)


def is_news(event: dict, ticket: Ticket) -> bool:
    """An event can arrive twice, and an attempt that Remit gave up on can arrive after a later event."""
    is_duplicate = event["command_id"] in ticket["handled_commands"]
    return not is_duplicate and event["occurred_at_ms"] >= ticket.get("last_event_ms", 0)


async def start(graph: CompiledStateGraph, tickets: dict[str, str]) -> None:
    for ticket_id, text in tickets.items():
        thread = {"configurable": {"thread_id": ticket_id}}
        async with running:
            is_new = not (await graph.aget_state(thread)).values
            await graph.ainvoke({"messages": [("user", text)], "handled_commands": []} if is_new else None, thread)


async def main(tickets: dict[str, str]) -> None:
    auth = ClientCredentialsAuth(
        environ["REMIT_URL"],
        issuer=environ["REMIT_ISSUER"],
        client_id=environ["REMIT_CLIENT_ID"],
        client_secret=environ["REMIT_CLIENT_SECRET"],
        scopes=[],
    )
    tools = await MCPAdapter(SessionClient(environ["REMIT_URL"], auth=auth, elicitation_handler=decline)).list_tools()
    prompt = "Resolve the ticket with one proposal."
    steps = StateGraph(Ticket)
    steps.add_node("propose", create_agent(environ["MODEL"], tools, system_prompt=prompt, middleware=[name_the_ticket]))
    steps.add_node("wait", wait_for_outcome)
    steps.add_edge(START, "propose")
    steps.add_edge("propose", "wait")

    app = Starlette(routes=[Route("/remit", receive, methods=["POST"])])
    server = uvicorn.Server(uvicorn.Config(app, port=int(environ.get("PORT", 9000)), log_level="warning"))
    async with AsyncSqliteSaver.from_conn_string("threads.db") as checkpoints:
        app.state.graph = steps.compile(checkpointer=checkpoints)
        await asyncio.gather(server.serve(), start(app.state.graph, tickets))


asyncio.run(main(json.loads(Path(sys.argv[1]).read_bytes())))
