"""A home whose journal grows cheaply, by copies of one approved change of a database row.

Each copy has its own IDs, title, reason, request ID, trace and saved values, and is a minute older than the one before.
Its events and signatures are the original's, so they do not verify.
"""

import asyncio
import hashlib
import json
import random
import sqlite3
from contextlib import asynccontextmanager, closing
from functools import partial
from unittest.mock import patch

import sqlalchemy as sa

from execution.bus.memory import MemoryBus
from execution.core.calls.attachments import sealed_digest
from execution.core.events import canonical
from execution.store import schema
from execution.store.commands import registry
from execution.store.commands.search_query import storable
from execution.store.objects.search import text_of_command
from execution.worker import Worker
from server.app import open_installation
from server.gateway.callers import TokenFile
from server.gateway.tools import IncomingToolCall
from server.hosting.processes import processes
from server.jobs import schedule
from server.jobs.journal import name_index
from server.jobs.journal.checkpoints import CheckpointExporter
from server.jobs.journal.search_blocks import build_search_blocks
from server.observability.logs import JsonFormatter
from server.operations.history.names import resolve_id
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import connected

CUSTOMERS = """
CREATE TABLE customer (id integer PRIMARY KEY, name text, note text, password_hash text);
INSERT INTO customer VALUES (1, 'Ann Lee', NULL, NULL);
"""
ACTIONS = (
    "Correct the address of",
    "Close the account of",
    "Raise the limit of",
    "更新客户的送货地址",
    "Straße ändern für",
)
REASONS = (
    "The customer asked by phone",
    "Reported twice by the billing team",
    "客户来电要求修改",
    "A parcel came back",
)
SYLLABLES = (
    "an",
    "bel",
    "cho",
    "da",
    "er",
    "fi",
    "gus",
    "ha",
    "ito",
    "jo",
    "ka",
    "lee",
    "mül",
    "ni",
    "os",
    "ra",
    "son",
)
ID_CHARACTERS = "0123456789abcdefghjkmnpqrstvwxyz"
COPIES_PER_TRANSACTION = 500
COPIES = sa.Table(
    "copies",
    sa.MetaData(),
    sa.Column("age_ms", sa.BigInteger),
    *(sa.Column(name, sa.Text) for name in ("id_start", "object_id", "sealed", "trace", "text")),
    prefixes=["TEMPORARY"],
)
ID_COLUMNS = ("command_id", "root_id", "parent_id", "attempt_id", "approval_id")
ID_START_CHARS = 16


def note_change(note, title="Add a note"):
    return {"title": title, "statements": [{"sql": f"UPDATE customer SET note = '{note}' WHERE id = 1", "rows": 1}]}


def support_ticket(chance):
    """Return a title, a reason and a request ID, as a support desk's agent might write them."""
    name = " ".join("".join(chance.choices(SYLLABLES, k=count)).title() for count in (2, 3))
    ticket = f"TICKET-{chance.randrange(10**6)}"
    title = f"{chance.choice(ACTIONS)} {name} (customer {chance.randrange(10**5)})"
    return title, f"{chance.choice(REASONS)}, see {ticket}.", ticket


def add_copies(root_id, numbers, wording, conn):
    root = registry.find(conn, root_id)
    attached = schema.ATTACHMENTS.c
    with_content = schema.ATTACHMENTS.join(schema.ARTIFACTS, attached.sha256 == schema.ARTIFACTS.c.sha256)
    documents = conn.execute(sa.select(with_content).where(attached.root_id == root_id)).all()
    rows = {COPIES: [], schema.ARTIFACTS: [], schema.ATTACHMENTS: []}
    for number in numbers:
        _draw_copy(root, documents, number, wording, rows)
    COPIES.create(conn)
    for table, of_table in rows.items():
        conn.execute(table.insert(), of_table)
    steps = list(conn.scalars(sa.select(registry.C.command_id).where(registry.C.root_id == root_id)))
    for name in ("commands", "events", "attempts", "approvals", "grants", "outbox", "search_texts"):
        table = schema.METADATA.tables[name]
        is_original = table.c.command_id.in_(steps) if name == "events" else table.c.root_id == root_id
        columns = [column for column in table.c if column is not table.autoincrement_column]
        values = sa.select(*(_copied_value(column, root) for column in columns))
        conn.execute(table.insert().from_select(columns, values.select_from(COPIES.join(table, is_original))))
    COPIES.drop(conn)


def _draw_copy(root, documents, number, wording, rows):
    chance = random.Random(number)
    copy = {
        "age_ms": number * 60_000,
        "id_start": f"{number:06}" + "".join(chance.choices(ID_CHARACTERS, k=ID_START_CHARS - 6)),
        "object_id": root.object_id[:-24] + chance.randbytes(12).hex(),
        "trace": f"00-{trace_of_copy(number)}-00f067aa0ba902b7-01",
    }
    rows[COPIES].append(copy)
    for document in documents:
        values = json.loads(document.content) | {"copy": number}
        is_arguments = document.sha256 == sealed_digest(root.params)
        if is_arguments:
            values["plan"]["title"], values["agent_reason"], values["request_id"] = wording(chance)
            copy["text"] = storable(text_of_command(copy["object_id"], values))
        content = canonical(values).encode()
        sha256 = hashlib.sha256(content).hexdigest()
        if is_arguments:
            copy["sealed"] = sha256
        stored = {"sha256": sha256, "content": content, "size": len(content), "media_type": document.media_type}
        rows[schema.ARTIFACTS].append(stored | {"created_at_ms": document.created_at_ms - copy["age_ms"]})
        if document.kind == "sealed" and not is_arguments:
            sha256 = document.sha256  # the copied receipts and approval name the original's
        attachment = {"sha256": sha256, "kind": document.kind, "seq": document.seq}
        for name in ("root_id", "command_id"):
            attachment[name] = f"cmd_{copy['id_start']}{getattr(document, name)[4 + ID_START_CHARS :]}"
        rows[schema.ATTACHMENTS].append(attachment)


def _copied_value(column, root):
    copy = COPIES.c
    if column.name in ID_COLUMNS:
        part = partial(sa.func.substr, column, type_=sa.Text)
        return part(1, 4) + copy.id_start + part(5 + ID_START_CHARS)
    if column.name == "sent_at_ms":  # the original's worker may have stopped before it relayed the entry
        return sa.literal(root.created_at_ms, sa.BigInteger)
    if column.name.endswith("at_ms"):
        return column - copy.age_ms
    if column.name in ("params", "payload_ref", "subject"):
        return sa.func.replace(column, sealed_digest(root.params), copy.sealed)
    if column.name in ("workflow_id", "idempotency_key", "correlation_id"):
        return column + copy.id_start
    own = {"object_id": copy.object_id, "object_name": copy.object_id, "trace_id": copy.trace, "text": copy.text}
    return (own | {"block": sa.literal(0)}).get(column.name, column)


def trace_of_copy(number):
    return hashlib.sha256(str(number).encode()).hexdigest()[:32]


class LargeJournal:
    """No worker is running. `operator` is logged in to the console."""

    def __init__(self, desk, operator, original_id, caller):
        self.desk = desk
        self.operator = operator
        self.at = operator.at
        self.original_id = original_id
        self.size = 1
        self._tools = self.at.tools()
        self._caller = caller

    async def grow(self, size, wording=support_ticket):
        """Add copies up to that many commands, and leave no indexing for a worker to do."""
        store = self.at.store
        for first in range(self.size, size, COPIES_PER_TRANSACTION):
            numbers = range(first, min(first + COPIES_PER_TRANSACTION, size))
            await store.transact(partial(add_copies, self.original_id, numbers, wording))
        self.size = size
        await build_search_blocks(store)
        # The copies are left out of the index of changed objects, which would take minutes to build.
        now_ms = self.at.clock.now_ms()
        indexed = {"created_at_ms": now_ms, "command_id": "", "unfinished": {}}
        job = f"{name_index.JOB} {self.at.tenant}"
        await store.transact(partial(schedule.save_state, name=job, state=indexed, now_ms=now_ms))

    async def agent_search(self, text, **more):
        given = {"search": text, **more}
        call = IncomingToolCall(name="query_command_status", arguments=given, caller=self._caller, envelope=given)
        return (await self._tools.call(call)).result

    async def start_worker(self):
        """Open the home, run a worker with its jobs until its first sweep, and stop it."""
        stop = asyncio.Event()
        sweep = Worker.sweep

        async def sweep_and_stop(worker):
            result = await sweep(worker)
            stop.set()
            return result

        with patch.object(Worker, "sweep", sweep_and_stop):
            async with open_installation(self.at.config) as at:
                await processes._run_worker_and_jobs(at, stop, JsonFormatter(), MemoryBus(), grace_s=1)

    async def check_checkpoints(self):
        """Compare all events with the checkpoints, as a worker does in the background after its start."""
        await CheckpointExporter(self.at).export_new()

    def searches(self):
        """Return a function for each way to search. Each one checks its result."""

        async def page(path):
            assert "No matching" in (await self.operator.get(path)).text

        async def agent(text):
            assert not (await self.agent_search(text)).commands

        async def history():
            assert (await self.desk.asks("history", "adress")).document["changes"] == []

        async def trace(number, expected_start):
            assert (await resolve_id(self.at, "cmd", trace_of_copy(number))).startswith(expected_start)

        return {
            "commands, a mistyped word": partial(page, "/commands?q=adress"),
            "commands, a ticket": partial(page, "/commands?q=TICKET-4711047"),
            "commands, Chinese": partial(page, "/commands?q=退款"),
            "commands, one character": partial(page, "/commands?q=茶"),
            "commands, a trace ID": partial(page, f"/commands?q={trace_of_copy(0)}"),
            "objects": partial(page, "/objects?q=adress"),
            "history page": partial(page, "/history?q=adress"),
            "remit history": history,
            "an agent's search": partial(agent, "adress"),
            "an unknown trace as ID": partial(trace, 0, trace_of_copy(0)),
            "a known trace as ID": partial(trace, 7, "cmd_000007"),
        }


@asynccontextmanager
async def large_journal_at(folder, database_url=None):
    folder.mkdir(exist_ok=True)
    with closing(sqlite3.connect(folder / "shop.db")) as shop:
        shop.executescript(CUSTOMERS)
    desk = WrapDesk(folder / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")).code == 0
    async with connected(desk) as agent:
        original = await agent.run("shop_sql", note_change("Moved"), reason="She asked.", request_id="TICKET-1")
        assert original["state"] == "SUCCESS"
    if database_url:
        moved = await desk.asks("move-to-postgresql", database_url)
        assert moved.code == 0, moved.stdout
    async with operating(desk) as operator:
        caller = TokenFile(path=desk.home / "tokens/writer", verifier=operator.at.verifier(), clock=operator.at.clock)
        yield LargeJournal(desk, operator, original["command_id"], caller)
