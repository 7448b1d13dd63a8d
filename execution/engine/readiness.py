"""Checks on stored writes, and journals whether they became ready, got stuck or were reverted.

A check only reads. It needs no lease, because its commit fails if the command changed after it was loaded. Only a
change of state is journaled, and the journal alone tells a new worker which commands to check.
"""

import asyncio
import logging
import math
from dataclasses import asdict
from functools import partial
from typing import Final

from execution.core.calls.attachments import AttachmentKind, is_erased
from execution.core.command import SagaState
from execution.core.events import FactType
from execution.core.outcomes import CannotTell
from execution.core.plans.readiness import FOLLOW_MS, Observation, ReadinessState, next_observation, write_step
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.engine.observer import step_context
from execution.store.approvals.readiness import load_observation, recent_writes
from execution.store.batches.idle_poll import IdlePoll
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, Stale, StoreError
from execution.store.objects.undone import undone_by

_LOG: Final = logging.getLogger("remit.worker")
TICK_S: Final = 1.0
CHECKS_PER_TICK_MAX: Final = 8
_UNSETTLED_POLL_MAX_MS: Final = 15_000
_POLL_MAX_MS: Final = 300_000
_HOUR_MS: Final = 3_600_000


def is_followed(env: WorkerContext, saga: SagaState) -> bool:
    """Whether the command's connector can report its readiness."""
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    return definition is not None and env.catalog.intents[definition.intent].readiness is not None


async def observe_readiness(env: WorkerContext, saga: SagaState) -> Observation | CannotTell:
    """Ask the connector about a successful command that `is_followed`, and journal a change."""
    root, step = saga.root, write_step(saga)
    definition = env.catalog.definition(root.command_type, root.definition_version)
    read = env.catalog.intents[definition.intent].readiness
    assert read is not None
    known = await env.store.hot(partial(load_observation, root_id=root.command_id))
    context = step_context(saga, definition, step.command_id, installation=env.installation, plan={})
    found = await env.performer.read(read(env.performer.ports, context), context)
    if isinstance(found, CannotTell):
        return found
    now_ms = env.clock.now_ms()
    seen = next_observation(known, found, now_ms)
    if known and (known.since_ms, known.readiness.state) == (seen.since_ms, seen.readiness.state):
        return seen
    draft = UnitOfWork(saga, actor=env.owner, now_ms=now_ms)
    verdict = seen.readiness.state.name
    body = {"source": step.target_system, "asked_at": now_ms, "query": "readiness", "verdict": verdict}
    draft.note(step.command_id, FactType.OBSERVED, body)
    attach_observation(draft, step.command_id, seen)
    try:
        await env.store.commit(draft.unit())
    except Stale:
        return CannotTell(code="command_changed")
    env.signals.send(root.command_id)
    return seen


def attach_observation(draft: UnitOfWork, command_id: str, seen: Observation) -> None:
    """Store the observation with the command."""
    draft.attach(command_id, AttachmentKind.READINESS, asdict(seen))


class Follower:
    """Checks on each recent write, less often as it gets older."""

    def __init__(self, env: WorkerContext, tenant: str, idle: IdlePoll) -> None:
        self._env = env
        self._tenant = tenant
        self._due_ms: dict[str, float] = {}
        self._idle = idle
        self._systems = {each.object_kind for each in env.catalog.intents.values() if each.readiness is not None}

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            await asyncio.sleep(TICK_S)
            try:
                await self.check_due()
            except StoreError as error:
                if not self._env.store.outage.explains(error):
                    _LOG.warning("the check of recent writes was interrupted: %s", error.code)

    async def check_due(self) -> None:
        """Find new writes, and check on those that are due."""
        now_ms = self._env.clock.now_ms()
        if not self._idle.can_skip():
            find = partial(recent_writes, tenant=self._tenant, systems=self._systems, since_ms=now_ms - FOLLOW_MS)
            self._due_ms = {each: self._due_ms.get(each, 0) for each in await self._env.store.read(find)}
            self._idle.found_nothing()
        due = sorted((each for each, at_ms in self._due_ms.items() if at_ms <= now_ms), key=self._due_ms.__getitem__)
        checks = map(self._check, due[:CHECKS_PER_TICK_MAX])
        for result in await asyncio.gather(*checks, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result

    async def _check(self, root_id: str) -> None:
        env = self._env
        saga, is_in_running_plan = await env.store.read(partial(_load_unless_finished, root_id))
        if saga is None or not is_followed(env, saga):
            self._due_ms[root_id] = math.inf
            return
        seen = None if is_in_running_plan else await observe_readiness(env, saga)
        now_ms = env.clock.now_ms()
        age_ms = now_ms - (saga.root.completed_at_ms or 0)
        is_ready = isinstance(seen, Observation) and seen.readiness.state is ReadinessState.READY
        limit_ms = _POLL_MAX_MS if is_ready or age_ms > _HOUR_MS else _UNSETTLED_POLL_MAX_MS
        self._due_ms[root_id] = now_ms + min(age_ms / 10, limit_ms)


def _load_unless_finished(root_id: str, conn: Connection) -> tuple[SagaState | None, bool]:
    """Return the command if it still needs checks, and whether its plan is running and so makes its own."""
    try:
        saga = registry.load_saga(conn, root_id)
    except CommandNotFound:
        return None, False
    known = load_observation(conn, root_id)
    if is_erased(saga) or (known and known.is_last) or undone_by(conn, saga.root):
        return None, False
    return saga, registry.is_in_unfinished_plan(conn, saga.root)
