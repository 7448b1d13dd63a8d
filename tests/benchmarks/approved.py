"""Compares an approved write through MCP with a DBOS workflow that waits for an approval and makes the same write.

A caller proposes a note, has it approved at once, waits for the result, and goes on to its next note. Remit, Remit with
the approver's page and DBOS take turns in one run, and each figure is the median of its rounds. A ratio is the median
of the rounds' ratios. BENCH_JOURNALS=postgresql selects one journal.

The note is posted to an HTTP API and read back, and the section checks that each was written once. A round has 15
writes with one caller and 96 with 32. CPU time includes the callers and the API, but not PostgreSQL. Round trips
include background polls.

Remit has a gateway and a worker, and only its daily quota is changed. It checks a token and returns a full status for
both calls. The benchmark's process loads the request, with or without its page, and signs and records the approval.
Before the write Remit verifies the signature, checks revocations and looks for an earlier write. DBOS has one process,
with WAL mode on SQLite. Its two calls start the workflow and wait for its handle, and the approval is an HTTP request
that calls `DBOS.send`.

Neither system waits for a poll. On SQLite, the approver's route wakes the workflow through a private attribute of DBOS.
On PostgreSQL, `NOTIFY` wakes both.
"""

import asyncio
import itertools
import operator
import os
import statistics
import sys
import time
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from functools import partial
from typing import NamedTuple
from unittest.mock import patch

import httpx2

from capabilities.keys import load_operator_key
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import registry
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from server.operations.approvals.request import RequestScreen
from tests.benchmarks import governed
from tests.benchmarks.baselines import SCRIPTS, Unavailable, peers_python, print_ratio
from tests.benchmarks.daily import cpu_s
from tests.support.services import free_port
from tests.testbeds.child import Child
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import private_postgres, program

DELAY_S = 0.002
ROUNDS = 5
WARM_UP = 5
TOKENS = 4
"""The rounds have more calls than one token may make."""
ROUND_MAX_S = 300
WAIT_S = 20
WRITES_BY_CALLERS = {1: 15, 32: 96}
WITH_PAGE = "with page"


class Round(NamedTuple):
    per_second: float
    median_ms: float
    cpu_ms: float
    round_trips: float


class Remit:
    """A gateway and a worker. The approver loads, signs and records each request as `remit approve` does."""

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
        options = ("--intent", "note", "--open", max(WRITES_BY_CALLERS))
        connections = [self._home.connect(*options) for _ in range(TOKENS)]
        async with AsyncExitStack() as stack:
            agents = itertools.cycle([await stack.enter_async_context(each) for each in connections])
            at = await stack.enter_async_context(open_installation(load_config(self._home.path)))

            async def write(note_id, load_request=approvals.load_pending_approval):
                agent = next(agents)
                status = await agent("propose_note", note_id=note_id, wait_seconds=WAIT_S)
                status = await wait_for_state(agent, status, "AWAITING_APPROVAL")
                shown = await load_request(at, status["command_id"])
                signature = approvals.sign_with_local_key(shown, self._key)
                await approvals.approve(at, shown, shown.approval.content_hash, self._key.name, signature)
                await wait_for_state(agent, status, "SUCCESS")

            yield write


async def load_without_page(at, command_id):
    """Load only what a signature needs."""
    saga = await at.store.read(PrefetchingWork(partial(registry.load_saga, root_id=command_id)))
    return RequestScreen(approval=saga.approvals[-1], subject={}, proposed="", live=None, saga=saga)


async def wait_for_state(agent, status, state):
    while status.get("state") != state:
        assert status.get("done") is False, status
        status = await agent("query_command_status", command_id=status["command_id"], wait_seconds=WAIT_S)
    return status


class Dbos:
    def __init__(self, folder, api, stack, database):
        self._port = free_port()
        command = [peers_python(), SCRIPTS / "dbos_approval.py", database, api.url, self._port]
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
    compare(folder, folder / "dbos.db")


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
        compare(folder, theirs.url(server.create_database("dbos")), ours, theirs)


def compare(folder, dbos_database, our_proxy=None, their_proxy=None):
    with governed.notes_api() as api, ExitStack() as stack:
        remit = Remit(folder, api, stack)
        dbos = Dbos(folder, api, stack, dbos_database)
        note_ids = (f"note-{number}" for number in itertools.count())
        for callers in WRITES_BY_CALLERS:
            rounds = asyncio.run(take_turns(remit, dbos, callers, note_ids, our_proxy, their_proxy))
            print(f" {callers} at once")
            print_comparison(rounds)
        expected = len(rounds) * sum(max(WARM_UP, callers) + ROUNDS * n for callers, n in WRITES_BY_CALLERS.items())
        assert list(api.writes.values()) == [1] * expected, "a note is missing, or was written twice"


async def take_turns(remit, dbos, callers, note_ids, our_proxy, their_proxy):
    async with remit.writer() as ours, dbos.writer() as theirs:
        turns = {
            "Remit": partial(measure, partial(ours, load_request=load_without_page), remit.pids, our_proxy),
            WITH_PAGE: partial(measure, ours, remit.pids, our_proxy),
            "DBOS": partial(measure, theirs, dbos.pids, their_proxy),
        }
        for turn in turns.values():
            await turn(itertools.islice(note_ids, max(WARM_UP, callers)), callers)
        rounds = {name: [] for name in turns}
        for _ in range(ROUNDS):
            for name, turn in turns.items():
                rounds[name].append(await turn(itertools.islice(note_ids, WRITES_BY_CALLERS[callers]), callers))
    return rounds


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


async def measure(write, pids, proxy, note_ids, callers):
    """Return the cost of each write. The CPU time includes this process, because Remit's approver runs here."""

    def counters():
        return time.perf_counter(), cpu_s(pids) + time.process_time(), proxy.round_trips if proxy else 0

    before = counters()
    seconds = await write_all(write, note_ids, callers)
    wall_s, used_s, round_trips = ((end - start) / len(seconds) for start, end in zip(before, counters(), strict=True))
    return Round(1 / wall_s, statistics.median(seconds) * 1000, used_s * 1000, round_trips)


def print_comparison(rounds):
    speeds = {name: [each.per_second for each in taken] for name, taken in rounds.items()}
    for name, taken in rounds.items():
        middle = Round(*map(statistics.median, zip(*taken, strict=True)))
        speed = f"{middle.per_second:5.1f}/s ({min(speeds[name]):.1f} to {max(speeds[name]):.1f})"
        trips = f", {middle.round_trips:.0f} round trips" if middle.round_trips else ""
        print(f"  {name:10}{speed}, each {middle.median_ms:.0f} ms, CPU {middle.cpu_ms:.0f} ms{trips}")
    for name, label in (("Remit", "DBOS"), (WITH_PAGE, f"DBOS, {WITH_PAGE} ")):
        print_ratio(label, statistics.median(map(operator.truediv, speeds[name], speeds["DBOS"])))
