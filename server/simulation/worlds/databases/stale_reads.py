"""Workers read one balance, think, and write what they computed from it, while someone else edits it too."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import Any, Final, cast

from execution.admission.reads import ReadQuotas
from execution.core.calls.refusals import CHANGED_SINCE_READ
from execution.core.calls.requests import NamedRequest
from execution.core.command import SagaState
from execution.core.states import State
from execution.proposal import Proposer
from execution.store.connection import Connection
from execution.store.reads import reads
from execution.store.writer import Store
from server.gateway.queries.reads import ReadService
from server.gateway.repeats.repeated_calls import RepeatedCalls
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import SIM
from server.simulation.engine.intents.schedule import IntentSchedule
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.shop import Commit
from server.simulation.worlds.databases.turns import TurnSchedule, TurnWorld

_ACCOUNT: Final = ("account", 1)
_EXACT_READ: Final = "SELECT balance FROM account WHERE id = 1"
_VAGUE_READ: Final = "SELECT -1 AS balance FROM account LIMIT 1"
_UPDATE: Final = "UPDATE account SET balance = {} WHERE id = 1"
_JOBS: Final = ("count", "count", "reset", "add count", "count count")
"""`count` writes the known balance plus one, `reset` a fixed balance, and `add` is a relative update."""
_PAUSES_S: Final = (0.01, 0.01, 0.1, 1.0, 3.0)
_EDIT_RATE: Final = 0.15
_TRIES_MAX: Final = 3
_EDITOR: Final = 0


class StaleReadWorld(TurnWorld):
    """The workers have their own names, or share one and say which read each write is based on."""

    name = "database-reads"
    has_request_ids = True

    def __init__(self, rng: Random) -> None:
        self.shares_name = rng.random() < 0.3
        self.proposals = [{"worker": number, "job": rng.choice(_JOBS)} for number in range(1, rng.randint(2, 3) + 1)]
        self.budget = 100

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return StaleReadSchedule(bench, cls, seed)


@dataclass
class _Worker:
    """known: the balance as it believes it to be. read_at: how many changes there had been at its last read."""

    number: int
    agent: Proposer
    known: int = 0
    read_id: str = ""
    read_at: int = 0


class StaleReadSchedule(TurnSchedule):
    """One seed of that world. Its operator approves whatever the rule does not, without reading it."""

    _world: StaleReadWorld

    def __init__(self, bench: SimulationDatabase, world: type[StaleReadWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        self._edit_at = set()
        self._authors: list[int] = []
        self._workers_by_command: dict[str, _Worker] = {}

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        """The world of turns checks the order of attempts."""

    def _on_database_commit(self, commit: Commit) -> None:
        worker = self._workers_by_command[commit.command_id]
        self._written.append(commit.command_id)
        self._authors.append(worker.number)
        if "balance +" not in commit.sql:
            # A write of the present value changes no cell.
            found = commit.before.get(_ACCOUNT, self._shop.cells()[_ACCOUNT])
            what = f"{commit.sql} replaced {found}, but its worker knew {worker.known}"
            self._check_invariant(Invariant.READS_HOLD, found == worker.known, what)

    async def _propose(self, store: Store, arguments: Mapping[str, Any]) -> None:
        """Do one worker's job."""
        number = arguments["worker"]
        name = "agent:pipeline" if self._world.shares_name else f"agent:worker{number}"
        worker = _Worker(number, replace(self._agent(name), may_repeat=True))
        for position, kind in enumerate(arguments["job"].split()):
            if not position or self._world.shares_name:
                await self._read(store, worker)
            await self._do_step(store, worker, kind, f"job-{number}-{position}")

    async def _do_step(self, store: Store, worker: _Worker, kind: str, request_id: str) -> None:
        refused = None
        for _ in range(_TRIES_MAX):
            await self._think()
            value = -10 * worker.number if kind == "reset" else worker.known + 1
            sql = _UPDATE.format("balance + 1" if kind == "add" else value)
            saga = await self._write(store, worker, sql, request_id)
            is_new = saga.root.command_id != refused
            self._check_invariant(Invariant.READS_HOLD, is_new, f"{sql} stayed refused after a new read")
            if saga.root.state is State.SUCCESS:
                worker.known = value
                return
            if saga.root.error_code != CHANGED_SINCE_READ:  # an edit came after the preview
                await self._read(store, worker)
                return
            is_due = kind != "add" and set(self._authors[worker.read_at :]) - {worker.number}
            self._check_invariant(Invariant.READS_HOLD, bool(is_due), f"{sql} was refused, but would lose nothing")
            refused = saga.root.command_id
            await self._read(store, worker)

    async def _think(self) -> None:
        await asyncio.sleep(self._rng.choice(_PAUSES_S))
        if self._rng.random() < _EDIT_RATE:
            self._shop.edit(self._rng, _ACCOUNT)
            self._authors.append(_EDITOR)

    async def _read(self, store: Store, worker: _Worker) -> None:
        """A second read has the column's name, but shows nothing of its value."""
        await asyncio.sleep(self._rng.choice(_PAUSES_S))
        worker.known = cast("int", self._shop.cells()[_ACCOUNT])
        worker.read_at = len(self._authors)
        worker.read_id = await self._record_read(store, worker, _EXACT_READ, worker.known)
        await asyncio.sleep(_PAUSES_S[0])
        await self._record_read(store, worker, _VAGUE_READ, -1)

    async def _record_read(self, store: Store, worker: _Worker, sql: str, balance: int) -> str:
        """No worker serves it, because polling for reads would slow every schedule."""
        now_ms = self._clock.now_ms()
        agent = worker.agent
        read = reads.ReadRecord(
            command_id=self._ids.new("cmd"),
            tenant=agent.tenant,
            principal=agent.principal,
            client_id=agent.client_id,
            issuer=agent.issuer,
            token_id=agent.token_id,
            key_id=agent.key_id,
            decision_id=agent.decision_id,
            intent=self._intent.grant,
            place=SIM,
            operation="sql",
            scopes="",
            created_at_ms=now_ms,
            deadline_at_ms=now_ms + 1,
            size=0,
            arguments=json.dumps({"sql": sql}),
        )
        result = json.dumps({"columns": ["balance"], "rows": [[str(balance)]]})

        def record(conn: Connection) -> None:
            reads.add(conn, read)
            reads.finish(conn, read.command_id, now_ms, result=result)

        await store.transact(record, locks=reads.LOCKS)
        return read.command_id

    async def _write(self, store: Store, worker: _Worker, sql: str, request_id: str) -> SagaState:
        """Propose as the gateway does, and wait for the end."""
        tool = self._intent.tool
        assert tool is not None
        arguments = {"title": "Job", "statements": [{"sql": sql, "rows": 1}]}
        proposal = replace(
            tool.proposal(SIM, tool.arguments(arguments=arguments)),
            request=NamedRequest.of(SIM, "sql", request_id),
            based_on=(worker.read_id,) if self._world.shares_name else (),
        )
        service = ReadService(
            gateway=cast("Any", None),  # the review of a request checks no token, and reads no system
            store=store,
            catalog=self._catalog,
            clock=self._clock,
            ids=self._ids,
            quotas=ReadQuotas(reads_per_hour=1, bytes_per_hour=1),
        )
        proposal, _ = await RepeatedCalls(service).review(proposal, worker.agent)
        command_id = await self._admit(store, proposal, worker.agent)
        self._workers_by_command[command_id] = worker
        await self._until(lambda: command_id in self._sagas and self._sagas[command_id].root.is_terminal)
        return self._sagas[command_id]

    def _check_endings(self) -> None:
        for root_id, saga in self._sagas.items():
            is_true = (saga.root.state is State.SUCCESS) == (root_id in self._written)
            self._check_invariant(Invariant.SUCCESS_IS_TRUE, is_true, f"{root_id} ended as {saga.root.state}")
