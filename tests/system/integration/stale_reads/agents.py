"""Two ways to run a drawn session: through a whole installation, or much faster without its journal."""

import contextlib
import json
from dataclasses import dataclass
from itertools import count
from types import SimpleNamespace

from adapters.database.preview.forecast import forecast
from adapters.database.rows.changes import Overlay
from adapters.database.stale_reads.replacements import replacements_of
from adapters.database.tools import SQL_READ, SqlStatement
from execution.core.stale_reads.own_writes import OwnWrite, pack_changes, unpack_changes
from execution.core.stale_reads.planned_writes import PlannedWrites
from execution.engine.stale_reads import history
from execution.engine.stale_reads.search import ReadSearch
from execution.store.reads.agent_reads import KeptRead
from remit import Rejected
from tests.adapters.database.writing import arguments
from tests.support.connectors import call, message
from tests.support.database.reads import query
from tests.support.stale_reads import forget_reads, rows, sessions_of

SESSIONS = 3


@dataclass
class Ending:
    """`state` is "written", "refused" or "held", which is for a person to decide."""

    state: str
    text: str = ""


class Installed:
    """Calls go through the gateway, the journal and a worker."""

    ways = ("single", "batches", "statements", "plan", "batches")

    def __init__(self, chats):
        self._chats = chats
        self._requests = count()

    def forget(self):
        forget_reads(self._chats[0].agent.desk)

    async def read(self, session, sql):
        """Return the error, if there is one."""
        result = await self._chats[session].agent.read("shop_sql", sql=sql)
        return None if "rows" in result.get("untrusted", {}) else str(result)

    async def write(self, session, way, writes):
        agent = self._chats[session].agent
        statements = [(each.sql, each.rows) for each in writes]
        request_id = f"job-{next(self._requests)}"
        if way == "plan":
            calls = [call("shop_sql", **arguments(each)) for each in statements]
            status = await agent.plan(*calls, request_id=request_id)
        else:
            given = arguments(*statements) | ({"in_batches": True} if way == "batches" else {})
            status = await agent.propose("shop_sql", given, request_id=request_id)
        if status.get("error_code") == "changed_since_read":
            return Ending("refused", message(status))
        if status["state"] == "AWAITING_APPROVAL":
            if "since the agent read" in str(status) and "skips" not in str(status):
                return Ending("held", str(status))
            status = await agent.approve(status)
        assert status["state"] == "SUCCESS", status
        return Ending("written")


@contextlib.asynccontextmanager
async def installed(desk, db, schema):
    async with rows(desk, db, schema=schema) as system, sessions_of(system, SESSIONS) as chats:
        yield Installed(chats)


class Unjournalled:
    """Reads, forecasts and the search are the real ones. Two lists replace the journal, and writes run natively."""

    ways = ("single", "single", "statements", "plan")

    def __init__(self, db, schema, monkeypatch):
        db.sql(schema)
        self._db = db
        self._client = db.connect()
        self._ticks = count(1)
        self._reads = []
        self._writes = {}
        self._env = SimpleNamespace(store=SimpleNamespace(read=self._load), catalog=SimpleNamespace(reads={}))
        for name in ("page_of_reads", "other_sessions", "writers_since", "load_own_write"):
            monkeypatch.setattr(history, name, getattr(self, f"_{name}"))

    async def _load(self, load):
        return load(None)

    def _page_of_reads(self, _, reader, **__):
        return [read for session, read in reversed(self._reads) if session == reader.session]

    def _other_sessions(self, _, reader, **__):
        sessions = dict.fromkeys(session for session, _ in reversed(self._reads) if session != reader.session)
        return [reader._replace(session=each) for each in sessions]

    def _writers_since(self, _, since_ms, **__):
        return [name for name, write in reversed(self._writes.items()) if not write.ended_before(since_ms)]

    def _load_own_write(self, _, command_id):
        return self._writes[command_id]

    def forget(self):
        self._reads.clear()
        self._writes.clear()

    async def read(self, session, sql):
        try:
            result = await query(self._client, sql)
        except Rejected as error:
            return error.message
        tick = next(self._ticks)
        read = KeptRead(str(tick), SQL_READ.name, json.dumps({"sql": sql}), json.dumps(result), tick, "", "", "", None)
        self._reads.append((str(session), read))
        return None

    async def write(self, session, way, writes):
        statements = [SqlStatement(sql=each.sql, rows=each.rows) for each in writes]
        overlay = Overlay()
        order = PlannedWrites()
        calls = []
        for each in [[each] for each in statements] if way == "plan" else [statements]:
            calls.append(replacements_of(self._client, await forecast(self._client, each, overlay)))
            for comparison in order.add(calls[-1]):
                if ending := await self._compare(str(session), comparison):
                    return ending
        self._db.sql("; ".join(each.sql for each in writes))
        for replacements in calls:
            self._record(str(session), replacements)
        return Ending("written")

    async def _compare(self, session, comparison):
        root = SimpleNamespace(tenant="", principal="agent:writer", created_at_ms=next(self._ticks))
        where = {"session": session, "system": "", "place": "", "arguments": None}
        agent = history.AgentHistory(env=self._env, root=root, replacements=comparison.replacements, **where)
        found = await ReadSearch(agent, None).run(comparison.values)
        if found.changed:
            names = ", ".join(map(comparison.replacements.name, found.changed))
            return Ending("refused", f"{names}. {found.advice}")
        return Ending("held", found.doubt) if found.doubt or found.is_cut_short else None

    def _record(self, session, replacements):
        packed = pack_changes(replacements.values)
        tick = next(self._ticks)
        self._writes[str(tick)] = OwnWrite(
            changes=unpack_changes(packed) if packed else {},
            arguments=None,
            has_landed=True,
            ended_at_ms=tick,
            session=session,
            record=json.dumps(replacements.record),
        )
