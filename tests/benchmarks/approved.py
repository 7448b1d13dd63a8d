"""Compares an approved write through MCP with a DBOS workflow that waits for an approval and makes the same write.

A caller proposes a note, has it approved at once, and waits for the result. Both systems take turns, and the median
round is reported. BENCH_JOURNALS=postgresql selects one journal.

Each load is measured in two ways. "The write alone" leaves out the approver's page, which only Remit has, and neither
system polls for the approval. "With the page" includes it, and DBOS polls every few milliseconds on SQLite.

The note is posted to an HTTP API and read back, and the section checks that each was written once. A round has 15
writes with one caller and 96 with 32. CPU time includes the callers and the API, but not PostgreSQL. Round trips
include background polls.

Remit has a gateway and a worker, and only its daily quota is changed. It checks a token and returns a full status for
both calls, and the benchmark's process signs and records the approval. Before the write it verifies the signature,
checks revocations and looks for an earlier write. DBOS has one process, with WAL mode on SQLite. Its two calls start
the workflow and wait for its handle, and the approval is an HTTP request that calls `DBOS.send`.

For the write alone, the callers propose, load the page and approve in step, and the clock stops in between. On SQLite,
the approver's route wakes the workflow through a private attribute of DBOS, which then polls once a second, like Remit.
With the page, the callers do not wait for each other, and DBOS polls every 5 ms, or 50 ms with 32 callers. On
PostgreSQL, `NOTIFY` wakes both.
"""

import asyncio
import itertools
import os
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial
from unittest.mock import patch

import httpx2

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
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
    """`dbos_poll_s` applies when DBOS is not woken. Its default of a second would then decide the comparison."""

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


@dataclass(frozen=True)
class Writer:
    """The stages of a write. Each is an async function of what the one before returned."""

    propose: Callable
    load_page: Callable
    finish: Callable

    async def __call__(self, note_id):
        await self.finish(await self.load_page(await self.propose(note_id)))


class Meter:
    """Adds up what one system uses. The CPU time includes this process, because Remit's approver runs here."""

    def __init__(self, pids, proxy):
        self._pids = pids
        self._proxy = proxy
        self._totals = [0, 0, 0]

    @contextmanager
    def running(self):
        before = self._counters()
        yield
        changes = zip(self._totals, before, self._counters(), strict=True)
        self._totals = [total + end - start for total, start, end in changes]

    def round(self, seconds):
        """Return the cost of each write, given how long each took."""
        wall_s, used_s, round_trips = (total / len(seconds) for total in self._totals)
        return Round(1 / wall_s, statistics.median(seconds) * 1000, used_s * 1000, round_trips)

    def _counters(self):
        round_trips = self._proxy.round_trips if self._proxy else 0
        return time.perf_counter(), cpu_s(self._pids) + time.process_time(), round_trips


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

            async def propose(note_id):
                status = await agent("propose_note", note_id=note_id, wait_seconds=WAIT_S)
                return await wait_for_state(agent, status, "AWAITING_APPROVAL")

            async def load_page(status):
                return status, await approvals.load_pending_approval(at, status["command_id"])

            async def finish(loaded):
                status, shown = loaded
                signature = approvals.sign_with_local_key(shown, self._key)
                await approvals.approve(at, shown, shown.approval.content_hash, self._key.name, signature)
                await wait_for_state(agent, status, "SUCCESS")

            yield Writer(propose, load_page, finish)


async def wait_for_state(agent, status, state):
    while status.get("state") != state:
        assert status.get("done") is False, status
        status = await agent("query_command_status", command_id=status["command_id"], wait_seconds=WAIT_S)
    return status


class Dbos:
    name = "DBOS"

    def __init__(self, folder, api, stack, database, poll_s=None):
        self._port = free_port()
        command = [peers_python(), SCRIPTS / "dbos_approval.py", database, api.url, self._port]
        if poll_s is not None:
            command.append(poll_s)
        server = stack.enter_context(running(command, folder / "dbos"))
        server.wait_for(lambda: governed.is_listening(self._port))
        self.pids = [server.pid]

    @asynccontextmanager
    async def writer(self):
        approver = httpx2.AsyncClient(base_url=f"http://127.0.0.1:{self._port}", trust_env=False, timeout=60)
        async with approver, governed.connected(self._port, "none") as agent:

            async def propose(note_id):
                await agent("propose", note_id=note_id)
                return note_id

            async def has_no_page(note_id):
                return note_id

            async def finish(note_id):
                (await approver.post(f"/approve/{note_id}")).raise_for_status()
                assert await agent("result", note_id=note_id) == {"id": note_id}

            yield Writer(propose, has_no_page, finish)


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
    note_ids = (f"note-{number}" for number in itertools.count())
    with governed.notes_api() as api, ExitStack() as stack:
        remit = Remit(folder, api, stack)

        def rounds_beside_dbos(measure, load, poll_s=None):
            with ExitStack() as peer:
                dbos = Dbos(folder, api, peer, dbos_database, poll_s)
                return asyncio.run(take_turns(remit, dbos, measure, load, note_ids, proxies))

        for load in LOADS:
            ours, theirs = rounds_beside_dbos(measure_apart, load)
            print(f" {load.callers} at once, the write alone")
            print_comparison([write for write, _ in ours], [write for write, _ in theirs])
            print_median("Page", [page for _, page in ours])
            print(f" {load.callers} at once, with the page")
            print_comparison(*rounds_beside_dbos(measure_whole, load, load.dbos_poll_s))
        systems_and_ways = 4
        expected = systems_and_ways * sum(WARM_UP + ROUNDS * load.writes for load in LOADS)
        assert list(api.writes.values()) == [1] * expected, "a note is missing, or was written twice"


async def take_turns(remit, dbos, measure, load, note_ids, proxies):
    rounds = {remit: [], dbos: []}
    async with remit.writer() as ours, dbos.writer() as theirs:
        for write in (ours, theirs):
            await write_all(write, itertools.islice(note_ids, WARM_UP), load.callers)
        for _ in range(ROUNDS):
            for system, write in ((remit, ours), (dbos, theirs)):
                new_meter = partial(Meter, system.pids, proxies.get(system.name))
                notes = itertools.islice(note_ids, load.writes)
                rounds[system].append(await measure(write, notes, load.callers, new_meter))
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


async def measure_whole(writer, note_ids, callers, new_meter):
    meter = new_meter()
    with meter.running():
        seconds = await write_all(writer, note_ids, callers)
    return meter.round(seconds)


async def measure_apart(writer, note_ids, callers, new_meter):
    """Return the rounds of the write and of the page. The callers go through each stage together, so none overlap."""
    writes = new_meter()
    pages = new_meter()
    write_seconds = []
    page_seconds = []
    async with asyncio.timeout(ROUND_MAX_S):
        while wave := list(itertools.islice(note_ids, callers)):
            proposals, proposing = await run_stage(writer.propose, wave, writes)
            loaded, loading = await run_stage(writer.load_page, proposals, pages)
            _, finishing = await run_stage(writer.finish, loaded, writes)
            write_seconds += map(sum, zip(proposing, finishing, strict=True))
            page_seconds += loading
    return writes.round(write_seconds), pages.round(page_seconds)


async def run_stage(stage, inputs, meter):
    """Run the stage for all inputs at once. Return their results, and the seconds that each took."""

    async def timed(given):
        began = time.perf_counter()
        return await stage(given), time.perf_counter() - began

    with meter.running():
        done = await asyncio.gather(*map(timed, inputs))
    return zip(*done, strict=True)


def print_comparison(ours, theirs):
    print_ratio(Dbos.name, print_median(Remit.name, ours) / print_median(Dbos.name, theirs))


def print_median(name, rounds):
    """Print the median round, and return its writes per second."""
    middle = statistics.median_low(rounds)
    speed = f"{middle.per_second:5.1f}/s ({min(rounds).per_second:.1f} to {max(rounds).per_second:.1f})"
    trips = f", {middle.round_trips:.0f} round trips" if middle.round_trips else ""
    print(f"  {name:6}{speed}, each {middle.median_ms:.0f} ms, CPU {middle.cpu_ms:.0f} ms{trips}")
    return middle.per_second
