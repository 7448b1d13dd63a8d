"""Compares an approved write through MCP with a DBOS workflow that waits for an approval and makes the same write.

A caller proposes a note, has it approved at once, and waits for the result. Both systems take turns, and the median
round is reported. BENCH_JOURNALS=postgresql selects one journal.
"""

import asyncio
import itertools
import os
import statistics
import sys
import time
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from unittest.mock import patch

import httpx2

from capabilities.keys import load_operator_key
from server._approvals import approvals
from server.app import open_installation
from server.configuration.loader import load_config
from tests.benchmarks import governed
from tests.benchmarks.baselines import SCRIPTS, Unavailable, peers_python, print_ratio
from tests.benchmarks.daily import cpu_s
from tests.support.services import free_port
from tests.testbeds.child import Child
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import private_postgres, program

DELAY_S = 0.002
ROUNDS = 3
WARM_UP = 5
ROUND_MAX_S = 300
WAIT_S = 20


@dataclass(frozen=True)
class Load:
    """On SQLite, DBOS polls for each awaited approval. Its default of a second would decide the comparison."""

    callers: int
    writes: int
    dbos_poll_s: float


LOADS = (Load(callers=1, writes=15, dbos_poll_s=0.005), Load(callers=32, writes=96, dbos_poll_s=0.05))


@dataclass(frozen=True, order=True)
class Round:
    per_second: float
    median_ms: float
    cpu_ms: float
    round_trips: float


class Remit:
    """A gateway and a worker. The approver loads, signs and records each request as `remit approve` does."""

    name = "Remit"

    def __init__(self, folder, api, stack):
        self._home = governed.NotesHome(folder / "home", api.url, governed.CALLS)
        gateway = stack.enter_context(running(self._home.command("serve", "--http", "--no-worker"), folder / "gateway"))
        worker = stack.enter_context(running(self._home.command("worker"), folder / "worker"))
        gateway.wait_for(lambda: governed.is_listening(self._home.port))
        worker.wait_for(lambda: "worker is up" in worker.log.read_text())
        self.pids = [gateway.pid, worker.pid]
        self._key = load_operator_key(next(self._home.path.glob("operators/*.pem")))

    @asynccontextmanager
    async def writer(self):
        connection = self._home.connect("--intent", "note", "--open", max(load.callers for load in LOADS))
        async with connection as agent, open_installation(load_config(self._home.path)) as at:

            async def write(note_id):
                status = await agent("propose_note", note_id=note_id, wait_seconds=WAIT_S)
                status = await wait_for_state(agent, status, "AWAITING_APPROVAL")
                shown = await approvals.load_pending_approval(at, status["command_id"])
                signature = approvals.sign_with_local_key(shown, self._key)
                await approvals.approve(at, shown, shown.approval.content_hash, self._key.name, signature)
                await wait_for_state(agent, status, "SUCCESS")

            yield write


async def wait_for_state(agent, status, state):
    while status.get("state") != state:
        assert status.get("done") is False, status
        status = await agent("query_command_status", command_id=status["command_id"], wait_seconds=WAIT_S)
    return status


class Dbos:
    name = "DBOS"

    def __init__(self, folder, api, stack, database, poll_s):
        self._port = free_port()
        command = [peers_python(), SCRIPTS / "dbos_approval.py", database, api.url, self._port, poll_s]
        server = stack.enter_context(running(command, folder / "dbos"))
        server.wait_for(lambda: governed.is_listening(self._port))
        self.pids = [server.pid]

    @asynccontextmanager
    async def writer(self):
        approver = httpx2.AsyncClient(base_url=f"http://127.0.0.1:{self._port}", trust_env=False, timeout=60)
        async with approver, governed.connected(self._port, "none") as agent:

            async def write(note_id):
                await agent("propose", note_id=note_id)
                (await approver.post(f"/approve/{note_id}")).raise_for_status()
                assert await agent("result", note_id=note_id) == {"id": note_id}

            yield write


@contextmanager
def running(command, name, **options):
    child = Child(command, name.with_suffix(".log"), **options)
    try:
        yield child
    finally:
        child.stop()


def report(folder):
    if sys.platform != "linux":
        raise Unavailable("this needs Linux's /proc")
    journals = {"sqlite": on_sqlite, "postgresql": on_postgresql}
    for name in os.environ.get("BENCH_JOURNALS", "").split() or journals:
        if name not in journals:
            raise Unavailable(f"there is no journal {name}; choose from {', '.join(journals)}")
        (folder / name).mkdir()
        journals[name](folder / name)


def on_sqlite(folder):
    print("an approved write through MCP, SQLite")
    compare(folder, folder / "dbos.db", proxies={})


def on_postgresql(folder):
    print(f"an approved write through MCP, PostgreSQL with {DELAY_S * 1000:g} ms added to each round trip")
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with (
        private_postgres(fsync="on") as server,
        delay_proxy(server.port, DELAY_S) as ours,
        delay_proxy(server.port, DELAY_S) as theirs,
        patch.dict(os.environ, REMIT_DATABASE_URL=ours.url(server.create_database("remit"))),
    ):
        compare(folder, theirs.url(server.create_database("dbos")), proxies={Remit.name: ours, Dbos.name: theirs})


def compare(folder, dbos_database, proxies):
    with governed.notes_api() as api, ExitStack() as stack:
        remit = Remit(folder, api, stack)
        for load in LOADS:
            with ExitStack() as peer:
                dbos = Dbos(folder, api, peer, dbos_database, load.dbos_poll_s)
                ours, theirs = asyncio.run(take_turns(remit, dbos, load, proxies))
            print(f" {load.callers} at once")
            print_ratio(dbos.name, print_median(remit.name, ours) / print_median(dbos.name, theirs))
        expected = 2 * sum(WARM_UP + ROUNDS * load.writes for load in LOADS)
        assert list(api.writes.values()) == [1] * expected, "a note is missing, or was written twice"


async def take_turns(remit, dbos, load, proxies):
    note_ids = (f"note-{load.callers}-{number}" for number in itertools.count())
    rounds = {remit: [], dbos: []}
    async with remit.writer() as ours, dbos.writer() as theirs:
        for write in (ours, theirs):
            await write_all(write, itertools.islice(note_ids, WARM_UP), load.callers)
        for _ in range(ROUNDS):
            for system, write in ((remit, ours), (dbos, theirs)):
                work = write_all(write, itertools.islice(note_ids, load.writes), load.callers)
                rounds[system].append(await measure(work, system.pids, proxies.get(system.name)))
    return rounds.values()


async def write_all(write, note_ids, callers):
    """Return the seconds that each write took."""
    seconds = []

    async def caller():
        for note_id in note_ids:
            began = time.perf_counter()
            await write(note_id)
            seconds.append(time.perf_counter() - began)

    async with asyncio.timeout(ROUND_MAX_S):
        await asyncio.gather(*(caller() for _ in range(callers)))
    return seconds


async def measure(work, pids, proxy):
    """The CPU time includes this process, because Remit's approver runs here."""

    def counters():
        return time.perf_counter(), cpu_s(pids) + time.process_time(), proxy.round_trips if proxy else 0

    before = counters()
    seconds = await work
    wall_s, used_s, round_trips = ((end - start) / len(seconds) for start, end in zip(before, counters(), strict=True))
    return Round(1 / wall_s, statistics.median(seconds) * 1000, used_s * 1000, round_trips)


def print_median(name, rounds):
    """Print the median round, and return its writes per second."""
    middle = statistics.median_low(rounds)
    speed = f"{middle.per_second:5.1f}/s ({min(rounds).per_second:.1f} to {max(rounds).per_second:.1f})"
    trips = f", {middle.round_trips:.0f} round trips" if middle.round_trips else ""
    print(f"  {name:6}{speed}, each {middle.median_ms:.0f} ms, CPU {middle.cpu_ms:.0f} ms{trips}")
    return middle.per_second
