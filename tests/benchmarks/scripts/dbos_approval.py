"""Serves a DBOS workflow that waits for an approval and adds a note. Arguments: DATABASE API_URL PORT.

It runs in the peers' environment. One process has the MCP tools, the approver's route and the workflows, which is the
fastest way to deploy DBOS.

On SQLite, DBOS polls for each awaited approval once a second. So the approver's route wakes the workflow, as Remit's
bus does and as DBOS does by itself on PostgreSQL.
"""

import asyncio
import sqlite3
import sys
from contextlib import closing

import httpx2
from dbos import DBOS, SetWorkflowID
from mcp.server import MCPServer
from starlette.responses import Response

APPROVAL_S = 600
database, api_url, port = sys.argv[1:]
server = MCPServer("dbos", log_level="ERROR")
api = httpx2.AsyncClient(base_url=api_url, trust_env=False, timeout=60)
handles = {}


@DBOS.step()
async def add_note(note_id):
    (await api.post("/notes", json={"id": note_id})).raise_for_status()
    return (await api.get(f"/notes/{note_id}")).json()


@DBOS.workflow()
async def add_approved_note(note_id):
    assert await DBOS.recv_async(timeout_seconds=APPROVAL_S) == "approved"
    return await add_note(note_id)


@server.tool()
async def propose(note_id: str) -> dict:
    with SetWorkflowID(note_id):
        handles[note_id] = await DBOS.start_workflow_async(add_approved_note, note_id)
    return {"id": note_id}


@server.tool()
async def result(note_id: str) -> dict:
    """The kept handle waits in memory. One that is retrieved by its ID would poll the database."""
    return await handles.pop(note_id).get_result()


@server.custom_route("/approve/{note_id}", methods=["POST"])
async def approve(request):
    note_id = request.path_params["note_id"]
    await DBOS.send_async(note_id, "approved")
    if "://" not in database:
        wake_workflow(note_id)
    return Response()


def wake_workflow(workflow_id):
    """Do what DBOS's poll does when it finds a message. There is no public call for it."""
    for _, (awaiting_id, *_), signal in dbos._sys_db.notifications_map.snapshot():
        if awaiting_id == workflow_id:
            signal.set()


def database_url():
    if "://" in database:
        return database
    with closing(sqlite3.connect(database)) as conn:
        conn.execute("PRAGMA journal_mode=WAL")  # as for Remit; DBOS keeps the file's mode
    return f"sqlite:///{database}"


async def main():
    DBOS.launch()
    await server.run_streamable_http_async(host="127.0.0.1", port=int(port), json_response=True)


config = {"name": "bench", "system_database_url": database_url(), "log_level": "ERROR"}
dbos = DBOS(config=config)
asyncio.run(main())
