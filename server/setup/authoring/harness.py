"""`remit.testing.Harness`: one worker with an in-memory journal, a clock that skips waits, and injected faults."""

import sys
import traceback
import warnings
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final, Self

from pydantic import BaseModel

from capabilities import base64url
from capabilities.keys import generate_operator_key, sign_approval
from execution.admin.operations import OperationRefused, Operations
from execution.admission.intake import Intake
from execution.articles.hooks import STANDARD_HOOKS
from execution.audit import Auditor
from execution.audit.report import AuditScope
from execution.catalog import Catalog, CatalogEntry, Place
from execution.core.calls.attachments import unsealed_saga
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.outcomes import LookupResult, WriteOutcome
from execution.core.request import Prepared
from execution.core.saga_outcome import StepOutcome, command_outcome
from execution.core.states import SKIPPED, Blocker, CommandKind, EffectClass, Verdict
from execution.engine.observer import Observer
from execution.engine.orchestrator import run_saga
from execution.intents.calls import AnyContext, Hooks
from execution.intents.clients import Clients
from execution.intents.compiler import compile_intent
from execution.intents.faults import CONNECTION_LOST, InjectedFault, InterceptedRequest, Send
from execution.intents.model import Intent, Result
from execution.intents.redaction import mask_secrets, secrets_of
from execution.policy import signed_acts
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver
from execution.ports import Ports
from execution.proposal import CommandView, Proposer
from execution.settings import EngineSettings
from execution.store.batches.executors import InlineExecutor
from execution.store.commands.registry import load_saga
from execution.store.incarnation import establish_identity
from execution.store.opening import open_store
from execution.views.status import StatusReader
from execution.worker import Worker
from server.intents.ports import StoredArtifacts
from server.machine import SystemClock, SystemJitter, UlidGenerator

_TEST: Final = "test"
_OPERATOR: Final = "operator:tester"
_AGENT: Final = Proposer(
    principal="agent:test", client_id=_TEST, tenant=_TEST, issuer=_TEST, token_id=_TEST, key_id=_TEST, decision_id=_TEST
)
_ROUNDS_MAX: Final = 10_000


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """The state of a command.

    Attributes:
        state: SUCCESS, FAILED, COMPENSATED, AWAITING_APPROVAL, NEEDS_REVIEW, or else RUNNING or COMPENSATING.
        verified: Whether a lookup confirmed the pivot. The status is `verified` only if no other step is missing.
        error: The code of the open review or of the failure.
        steps: The state of each step and compensation, by name. It is SKIPPED if `run_if` returned False.
        results: Their results.
        reviews: The kinds of the open reviews.
        not_run: The steps that never started because the command ended first. They are FAILED in `steps`.
        extent: How much of its change the command has made: open, whole, partial, without_effect or unknown.
        step_outcomes: What happened to each step: waiting, running, unknown, standing, skipped, not_run, failed,
            rolled_back or gone.
    """

    command_id: str
    state: str
    verified: bool
    error: str | None
    steps: Mapping[str, str]
    results: Mapping[str, Result]
    reviews: tuple[str, ...]
    not_run: tuple[str, ...] = ()
    extent: str = "open"
    step_outcomes: Mapping[str, str] = field(default_factory=dict)


class Harness:
    """One worker, one operator and an in-memory journal. Use it with `async with`.

    At the end of that block, it warns of injected faults that never fired.

    Args:
        intent: The intent to test.
        settings: An instance of its settings model.
        client: Replaces what `connect` would return.
        hooks: Wraps each write and lookup, for faults of your own.
        on_wait: Awaited with the number of seconds before the clock skips them.
        place: The value of `ctx.place`.
        print_tracebacks: Whether to print each new traceback of a step or check to stderr, where pytest shows it.
    """

    def __init__(
        self,
        intent: Intent,
        settings: BaseModel | None = None,
        client: object = None,
        hooks: Hooks | None = None,
        on_wait: Callable[[float], Awaitable[object]] | None = None,
        place: str = _TEST,
        *,
        print_tracebacks: bool = True,
    ) -> None:
        self.clock = _SkippingClock()
        self._jitter = SystemJitter()
        self._place = place
        self._intent, self._settings, self._client, self._on_wait = intent, settings, client, on_wait
        self._faults = _Faults(hooks or Hooks(), print_tracebacks=print_tracebacks)
        self._ids, self._key = UlidGenerator(), generate_operator_key("tester")
        self._operators = {_OPERATOR: Approver(key=self._key.public_key(), may=frozenset({signed_acts.RULE}))}

    async def __aenter__(self) -> Self:
        async with AsyncExitStack() as stack:
            self.store = open_store(":memory:", executor=InlineExecutor())
            stack.push_async_callback(self.store.close)
            self._clients = await stack.enter_async_context(Clients())
            self._operations = Operations(self.store, self.clock)
            new, now_ms = self._ids.new, self.clock.now_ms()
            self._identity = await establish_identity(
                self.store, installation=new("inst"), incarnation=new("inc"), now_ms=now_ms
            )
            self.restart()
            self._stack = stack.pop_all()
        return self

    async def __aexit__(self, *error: object) -> None:
        await self._stack.aclose()
        unfired = ", ".join(f'"{step}"' for step, faults in self._faults.pending.items() if faults)
        if unfired and not any(error):
            warnings.warn(f"An injected fault never fired, because no request was left for {unfired}.", stacklevel=2)

    @property
    def tracebacks(self) -> Mapping[str, str]:
        """The latest undeclared exception of each step, compensation or check, without the intent's secrets."""
        return dict(self._faults.tracebacks)

    def restart(self, intent: Intent | None = None) -> None:
        """Replace the worker, optionally with one that runs a new version of the intent."""
        intent = self._intent = intent or self._intent
        if self._client is not None:
            older = [replace(each, connect=lambda _: self._client) for each in intent.older]
            intent = replace(intent, connect=lambda _: self._client, older=older)
        self._compiled = self._compile(intent)
        self._env = Worker(
            hooks=STANDARD_HOOKS,
            store=self.store,
            catalog=Catalog([self._compiled]),
            ports=Ports(
                artifacts=StoredArtifacts(self.store), journal=self.store, intents={self._compiled.name: self._clients}
            ),
            clock=self.clock,
            ids=self._ids,
            chance=self._jitter,
            settings=EngineSettings(),
            owner=self._ids.new("worker"),
            installation=self._identity.installation,
            incarnation=self._identity.incarnation,
            approvers=self._operators,
            operators=self._operators,
        ).env

    def lose_request(self, step: str) -> None:
        """Drop the step's next request. Name a compensation as `undo_STEP`."""
        self._queue_fault_for_step(step, InjectedFault.LOST_REQUEST)

    def lose_response(self, step: str) -> None:
        """Run the step's next request and drop its response."""
        self._queue_fault_for_step(step, InjectedFault.LOST_RESPONSE)

    def crash_before(self, step: str) -> None:
        """Crash the worker after it has journaled the step's next attempt, but before it sends it."""
        self._queue_fault_for_step(step, InjectedFault.KILL_BEFORE)

    def crash_after(self, step: str) -> None:
        """Crash the worker after the step's next request, before it records the response."""
        self._queue_fault_for_step(step, InjectedFault.KILL_AFTER)

    def clear_faults(self) -> None:
        """Drop the injected faults that have not fired, if your test expects some."""
        self._faults.pending.clear()

    async def run(self, /, **arguments: Any) -> Outcome:
        """Propose, approve, and run until the command ends or needs an operator."""
        outcome = await self.settle(await self.propose(**arguments))
        return await self.approve(outcome.command_id) if outcome.state == "AWAITING_APPROVAL" else outcome

    async def propose(self, /, **arguments: Any) -> str:
        """Return the ID of the new or duplicate command. Raises pydantic's ValidationError, or IntakeRefused."""
        tool = self._compiled.tool
        assert tool is not None
        intake = Intake(self.store, self._env.catalog, self.clock, self._ids, self._env.settings)
        return (await intake.propose(tool.proposal(self._place, tool.arguments(**arguments)), _AGENT)).command_id

    async def settle(self, command_id: str, *, within_s: float = 3_600.0) -> Outcome:
        """Do all of the command's work that falls due within that many simulated seconds."""
        until_ms = self.clock.now_ms() + within_s * 1000
        for _ in range(_ROUNDS_MAX):
            saga = await self.saga(command_id)
            root, due_ms = saga.root, saga.root.next_check_at_ms
            if self._env.catalog.find(root.command_type, root.definition_version) is None:
                raise LookupError(f"{command_id} needs an earlier version of the intent. Add it to older=[...].")
            if due_ms is None or (due_ms := max(due_ms, root.lease_until_ms or 0)) > until_ms:
                return _outcome_of_saga(unsealed_saga(saga))
            if self._on_wait is not None and due_ms > self.clock.now_ms():
                await self._on_wait((due_ms - self.clock.now_ms()) / 1000)
            self.clock.skip(max(0, due_ms + 1 - self.clock.now_ms()) / 1000)
            try:
                async with self._env.slots:
                    await run_saga(self._env, command_id)
            except _Crash:
                self.restart()
        raise RuntimeError(f"{command_id} did not settle in {_ROUNDS_MAX} rounds")

    async def approve(self, command_id: str) -> Outcome:
        """Approve the command and settle it. Raises OperationRefused if it does not ask for approval."""
        await self.settle(command_id, within_s=0)
        _, approval = await self._operations.pending(command_id)
        await self._operations.approve(
            command_id,
            content_hash=approval.content_hash,
            operator=_OPERATOR,
            signature=base64url.encode(sign_approval(self._key, approval_statement(approval, _OPERATOR))),
            approvers=self._operators,
        )
        return await self.settle(command_id)

    async def cancel(self, command_id: str, *, keep_done: bool = False) -> Outcome:
        """Cancel the command and settle it. Raises OperationRefused after the pivot.

        With `keep_done`, stop a command that is paused or in review after its pivot. It ends as SUCCESS with the error
        `stopped_early`, which its status shows as PARTLY_DONE.
        """
        end = self._operations.stop_here if keep_done else self._operations.cancel
        await end(command_id, operator=_OPERATOR, reason=_TEST)
        return await self.settle(command_id)

    async def hold(self, command_id: str, *, after: str | None = None) -> None:
        """Pause the command before its next write, or once the step that `after` names has ended."""
        if after is None:
            await self._operations.hold(command_id, operator=_OPERATOR, reason=_TEST)
        else:
            await self._operations.hold_after(command_id, after, operator=_OPERATOR, reason=_TEST)

    async def resume(self, command_id: str) -> Outcome:
        """End the command's pause and settle it."""
        await self._operations.resume(command_id, operator=_OPERATOR)
        return await self.settle(command_id)

    async def rule(self, command_id: str, verdict: str) -> Outcome:
        """Rule on the first open review and settle. A ruling that the lookup contradicts leaves the review open."""
        review = next((each for each in (await self.saga(command_id)).reviews if each.closed_at_ms is None), None)
        if review is None:
            raise OperationRefused("unknown_review", f"{command_id} has no open review")
        now_ms, answer = self.clock.now_ms(), signed_acts.ruling_payload(review, verdict=verdict, reason=_TEST)
        act = signed_acts.signed_act(
            signed_acts.ruling_act(review.review_id, by=_OPERATOR, at_ms=now_ms, **answer), self._key
        )
        await self._operations.request_ruling(
            act.act_id,
            verdict=Verdict(verdict),
            operator=_OPERATOR,
            reason=_TEST,
            at_ms=now_ms,
            signature=act.signature,
        )
        return await self.settle(command_id)

    async def audit(self) -> list[str]:
        """Run `remit audit` and return the codes of its findings."""
        env = self._env
        observer = Observer(performer=env.performer, clock=self.clock, pace=env.pace, installation=env.installation)
        auditor = Auditor(
            store=self.store, catalog=env.catalog, ports=env.performer.ports, looker=observer, clock=self.clock
        )
        return [finding.code for finding in (await auditor.audit(AuditScope(tenant=_TEST, pace_s=0))).findings]

    async def status(self, command_id: str) -> CommandView:
        """Return what the agent is told, including `say_to_user`, `results` and the systems' `messages`."""
        view = await StatusReader(self.store, self._env.catalog, self.clock).view(command_id)
        if view is None:
            raise LookupError(f"There is no command {command_id}.")
        return view

    async def saga(self, command_id: str) -> SagaState:
        """Return the command's rows in the journal."""
        return await self.store.hot(lambda conn: load_saga(conn, command_id))

    def _compile(self, intent: Intent) -> CatalogEntry:
        return compile_intent(intent, {self._place: Place(settings=self._settings)}, hooks=self._faults)

    def _queue_fault_for_step(self, step: str, fault: InjectedFault) -> None:
        steps = self._compiled.definition.steps
        names = [name.lower() for each in steps for name in (each.name, each.compensation_type) if name]
        if step not in names:
            raise ValueError(f'There is no step "{step}". Use one of: {", ".join(names)}.')
        self._faults.pending[step].append(fault)


def _outcome_of_saga(saga: SagaState) -> Outcome:
    root, outcome = saga.root, command_outcome(saga)
    rows = {row.command_type.lower(): row for row in saga.members if row.kind is not CommandKind.GATE}
    reviews = [review for review in saga.reviews if review.closed_at_ms is None]
    state = "AWAITING_APPROVAL" if Blocker.AWAITING_APPROVAL in root.blocked_by else root.state.value
    return Outcome(
        command_id=root.command_id,
        state="NEEDS_REVIEW" if reviews and not root.is_terminal else state,
        verified=any(row.effect_class is EffectClass.PIVOT and row.verified_at_ms for row in rows.values()),
        error=reviews[0].cause if reviews else root.error_code,
        steps={name: _state_of_step(row) for name, row in rows.items()},
        results={name: Result.of(parse_receipt(row.receipt)) for name, row in rows.items() if row.receipt},
        reviews=tuple(review.kind.value for review in reviews),
        not_run=tuple(row.command_type.lower() for row in outcome.steps_that_are(StepOutcome.NOT_RUN)),
        extent=outcome.extent.value,
        step_outcomes={row.command_type.lower(): each.value for row, each in outcome.steps},
    )


def _state_of_step(row: Command) -> str:
    if row.is_skipped:
        return SKIPPED
    return "RUNNING" if row.is_pending else row.state.value


class _SkippingClock(SystemClock):
    _skipped_s = 0.0

    def skip(self, seconds: float) -> None:
        self._skipped_s += seconds

    def now_ms(self) -> int:
        return super().now_ms() + int(self._skipped_s * 1000)

    def awake_s(self) -> float:
        return super().awake_s() + self._skipped_s

    def boot_s(self) -> float:
        return super().boot_s() + self._skipped_s


class _Crash(BaseException):
    """Passes the engine's handlers, so that nothing more is journaled."""


class _Faults(Hooks):
    def __init__(self, inner: Hooks, *, print_tracebacks: bool) -> None:
        self._inner = inner
        self._print_tracebacks = print_tracebacks
        self.tracebacks: dict[str, str] = {}
        self.threads = inner.threads
        self.pending = defaultdict[str, deque[InjectedFault]](deque)

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        return InterceptedRequest(self._inner.write(ctx, prepared), partial(self._send_with_next_fault, ctx.step))

    async def lookup(self, ctx: AnyContext, read: Callable[[], Awaitable[LookupResult]]) -> LookupResult:
        return await self._inner.lookup(ctx, read)

    def on_exception(self, ctx: AnyContext, error: BaseException) -> None:
        text = mask_secrets("".join(traceback.format_exception(error)), secrets_of(ctx.settings))
        if self._print_tracebacks and text != self.tracebacks.get(ctx.step):
            sys.stderr.write(f'"{ctx.step}" raised an exception:\n{text}')
        self.tracebacks[ctx.step] = text
        self._inner.on_exception(ctx, error)

    async def _send_with_next_fault(self, step: str, send: Send, deadline_s: float) -> WriteOutcome:
        if not self.pending[step]:
            return await send(deadline_s)
        fault = self.pending[step].popleft()
        if fault in (InjectedFault.LOST_RESPONSE, InjectedFault.KILL_AFTER):
            await send(deadline_s)
        if fault in (InjectedFault.KILL_BEFORE, InjectedFault.KILL_AFTER):
            raise _Crash
        return CONNECTION_LOST
