"""Drives a schedule from outside: sends the agents' proposals and injects the scenario's faults."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

from execution.admin.operations import OperationRefused
from execution.articles.publishing.params import artifact_ref
from execution.core.command import SagaState
from execution.proposal import AcceptedProposal, CommandView, IntakeRefused, Proposal, Proposer
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.views.status import build_status
from server.simulation.engine.fakes.git_cache_webhook import HOOK
from server.simulation.engine.fleet import SimulatedDeployment
from server.simulation.engine.monitors.status import StatusSample
from server.simulation.engine.operators import OPERATOR, SimulatedOperators
from server.simulation.engine.participants import SimulatedGateway
from server.simulation.engine.scenario import (
    ARTICLE,
    BLOG,
    IMAGE,
    OTHER,
    TENANT,
    FaultAction,
    ScheduledFault,
    ScheduledProposal,
)
from server.simulation.engine.seeded_machine import EPOCH_MS, seeded_random
from server.simulation.engine.withdrawals import is_publication, withdraw

ISSUER: Final = "https://issuer.example"
ANSWER_S: Final = 15.0
"""The timeout for gateway calls."""
TRIES: Final = 8
SAMPLES_S: Final = 9.0
FREEZES: Final = (
    "freeze:all",
    f"freeze:tenant:{TENANT}",
    f"freeze:site:{BLOG}",
    "freeze:system:wordpress",
    "freeze:system:publications",
    "freeze:system:mail",
)
OWN: Final = (f"freeze:tenant:{TENANT}", f"freeze:site:{BLOG}")
"""Restrictions that affect no other tenant."""
REVOCATIONS: Final = (
    f"revoked:token:{ISSUER} tok_writer",
    "revoked:agent:agent:writer",
    "revoked:decision:dec_1",
    "revoked:client:client_writer",
    "revoked:key:key_1",
)


class SimulatedActors:
    """Drives agents, operators and faults.

    `accepted` and `withdrawals` hold the commands acknowledged to agents and to operators.
    """

    def __init__(self, schedule: SimulatedDeployment) -> None:
        self._at = schedule
        self._rng = seeded_random(f"{schedule.scenario.seed} actors")
        self._faults = sorted(
            (fault for fault in schedule.scenario.faults if fault.at_step is not None),
            key=lambda fault: fault.at_step or 0,
        )
        self._busy = 0
        self._calm = False
        self.accepted: list[tuple[AcceptedProposal, ScheduledProposal]] = []
        self.withdrawals: list[str] = []
        self.refused: list[str] = []
        self._asked_at = (0, 0)
        self.people = SimulatedOperators(schedule, self)

    @property
    def roots(self) -> tuple[str, ...]:
        """The ids of all acknowledged commands."""
        return tuple(dict.fromkeys((*(accepted.command_id for accepted, _ in self.accepted), *self.withdrawals)))

    @property
    def idle(self) -> bool:
        """Whether no actor has work pending."""
        return self._busy == 0

    def start(self) -> None:
        loop = self._at.loop
        loop.at_step = self._trigger_due_faults
        self.people.start()
        for offer in self._at.scenario.offers:
            self.do(offer.at_s, partial(self._submit_proposal, offer))
        for fault in self._at.scenario.faults:
            if fault.at_s is not None:
                loop.schedule_external(fault.at_s, self._apply_fault, fault)
        loop.schedule_external(self._rng.random() * SAMPLES_S, self._sample_statuses)

    def stop_faults(self) -> None:
        """Stop injecting faults. This may lift a restriction or renew a grant."""
        self._calm = True
        if self._rng.random() < 0.7:
            for scope in FREEZES:
                self.do(0.0, partial(self._transact_until_acknowledged, partial(self._lift_restriction, scope)))
        if self._at.scenario.grant_s is not None and self._rng.random() < 0.5:
            self.do(1.0, self._reauthorize_all)

    def do(self, delay: float, work: Callable[[], Awaitable[Any]]) -> None:
        """Schedule an actor's action."""
        self._busy += 1
        self._at.loop.schedule_external(delay, self._start_action, work)

    def _start_action(self, work: Callable[[], Awaitable[Any]]) -> None:
        self._at.loop.create_task(self._run_action(work), context=self._at.loop.world.context)

    async def _run_action(self, work: Callable[[], Awaitable[Any]]) -> None:
        try:
            await work()
        finally:
            self._busy -= 1

    async def ask(self, make: Callable[[SimulatedGateway], Any]) -> Any:
        """Return the gateway's result or refusal, or None if it does not respond."""
        gateway = self._at.fleet.gateway
        task: asyncio.Task[Any] = self._at.loop.spawn(gateway.process, make(gateway))
        done, _ = await asyncio.wait({task}, timeout=ANSWER_S)
        if not done:
            return None
        try:
            return task.result()
        except (IntakeRefused, OperationRefused) as refused:
            return refused
        except StoreError:
            return None

    async def insist(self, make: Callable[[SimulatedGateway], Any]) -> Any:
        """Retry until the gateway responds."""
        for _ in range(TRIES):
            answer = await self.ask(make)
            if answer is not None:
                return answer
            await asyncio.sleep(2.0)
        return None

    # -- agents ----------------------------------------------------------------------------------------------------

    async def _submit_proposal(self, offer: ScheduledProposal) -> None:
        proposal, proposer, history = self._proposal(offer), self._build_proposer(offer), self._at.fleet.incarnation
        for _ in range(TRIES):
            if history != self._at.fleet.incarnation:
                return  # tokens issued before a restore are refused
            answer = await self.ask(lambda gateway: gateway.intake.propose(proposal, proposer))
            if isinstance(answer, AcceptedProposal):
                self.accepted.append((answer, offer))
                return
            if isinstance(answer, IntakeRefused):
                self.refused.append(answer.code)
                if not answer.retryable:
                    return
            await asyncio.sleep(3.0)

    def _proposal(self, offer: ScheduledProposal) -> Proposal:
        content = f"<p>{offer.title}, version {offer.version}</p>".encode()
        image = artifact_ref(hashlib.sha256(IMAGE).hexdigest())
        if offer.inline_image:
            content += f'<img src="{image}" alt="Tea {offer.version}">'.encode()
        arguments: dict[str, Any] = {
            "title": offer.title,
            "slug": "tea",
            "content_format": "html",
            "content_sha256": hashlib.sha256(content).hexdigest(),
        }
        if offer.notify and self._at.world.relay is not None:
            arguments["notify"] = ["team", *([HOOK] if self._at.world.edge is not None else [])]
        if offer.image:
            arguments["featured_image"] = image
        if offer.tags:
            arguments["tags"] = list(offer.tags)
        if offer.publish_after_s is not None:
            moment = datetime.fromtimestamp(EPOCH_MS / 1000 + offer.at_s + offer.publish_after_s, UTC)
            arguments["publish_at"] = moment.isoformat()
        return Proposal(
            intent="propose_publish",
            site=offer.site,
            object_id=ARTICLE,
            version=offer.version,
            arguments=arguments,
            content=content,
            content_media_type="text/html",
            repeat_of=self._command_to_repeat(offer) if offer.repeats else None,
        )

    def _command_to_repeat(self, offer: ScheduledProposal) -> str | None:
        """The command that is to be repeated."""
        same = (known for known, made in self.accepted if (made.site, made.version) == (offer.site, offer.version))
        return next((known.command_id for known in same), None)

    def _build_proposer(self, offer: ScheduledProposal) -> Proposer:
        grant_s = self._at.scenario.grant_s
        return Proposer(
            principal=f"agent:{offer.agent}",
            client_id=f"client_{offer.agent}",
            tenant=offer.tenant,
            issuer=ISSUER,
            token_id=f"tok_{offer.agent}",
            key_id="key_1",
            decision_id="dec_1" if offer.tenant != OTHER else "dec_other",
            max_uses=self._at.scenario.max_uses,
            may_repeat=offer.repeats,
            approvals_required=self._at.scenario.approvals,
            details=({"actions": ["propose_publish"], "resources": [f"site/{offer.site}/*"]},),
            grant_until_s=None if grant_s is None else int(EPOCH_MS / 1000 + offer.at_s + grant_s),
        )

    # Status queries

    def _sample_statuses(self) -> None:
        self.ask_status()
        self._at.loop.schedule_external(self._rng.random() * SAMPLES_S, self._sample_statuses)

    def ask_status(self) -> None:
        """Query the status of every command, unless nothing has changed since the last query."""
        happened = (self._at.witness.commits, len(self._at.world.log.effects))
        if happened == self._asked_at or self._at.fleet.is_down:
            return
        self._asked_at = happened

        def load_sagas(conn: Any) -> list[SagaState]:
            return [registry.load_saga(conn, root_id) for root_id in self.roots]

        for saga in self._at.bench.read(load_sagas):
            view, ruled, forgotten = self._status_view(saga), self.people.ruled, self._at.witness.forgotten.digests
            asked = StatusSample(view=view, saga=saga, world=self._at.world, ruled=ruled, forgotten=forgotten)
            self._at.witness.check_status(asked)

    def _status_view(self, saga: SagaState) -> CommandView:
        if is_publication(saga):
            return build_status(saga)
        return build_status(saga, self._at.catalog.definition(saga.root.command_type, saga.root.definition_version))

    # Faults

    def _trigger_due_faults(self, steps: int) -> None:
        while self._faults and steps >= (self._faults[0].at_step or 0):
            self._apply_fault(self._faults.pop(0))

    def _apply_fault(self, fault: ScheduledFault) -> None:
        if self._calm:
            return
        match fault.act:
            case FaultAction.KILL | FaultAction.PAUSE | FaultAction.SUSPEND:
                self._fault_last_worker(fault)
            case FaultAction.KILL_GATEWAY:
                self._at.fleet.kill_gateway()
            case FaultAction.WALL:
                self._at.wall.offset_s += fault.amount
            case FaultAction.FREEZE:
                self._impose_restrictions(
                    OWN if self._at.scenario.is_shared else FREEZES, fault, lifted=fault.pick < 0.8
                )
            case FaultAction.REVOKE:
                self._impose_restrictions(REVOCATIONS, fault, lifted=fault.pick < 0.2)
            case FaultAction.CANCEL:
                self.do(0.0, partial(self.people.cancel, fault.pick))
            case FaultAction.WITHDRAW:
                self.do(0.0, partial(withdraw, self._at, fault.pick))
            case FaultAction.RESTORE:
                self._at.loop.schedule_external(fault.amount, self._restore_journal, self._at.bench.backup())
            case FaultAction.UPGRADE:
                self._at.fleet.upgrade(fault.amount)
            case (
                FaultAction.EDIT
                | FaultAction.TRASH
                | FaultAction.SQUAT
                | FaultAction.PUBLISH
                | FaultAction.PUSH
                | FaultAction.MERGE
                | FaultAction.CLOSE
            ):
                self.people.make_manual_change(fault)

    def _restore_journal(self, backup: bytes) -> None:
        """Restore the journal from a backup. External effects since then remain."""
        self._at.fleet.restore_journal(backup)
        roots = {row.root_id for row in self._at.witness.rows.values()}
        self.accepted = [one for one in self.accepted if one[0].command_id in roots]

    def _fault_last_worker(self, fault: ScheduledFault) -> None:
        """Apply a fault to the worker that ran last, if any, since it has work in progress."""
        fleet, loop = self._at.fleet, self._at.loop
        member = next((m for m in fleet.members.values() if m.process is loop.last), None) or fleet.pick_running_worker(
            fault.pick
        )
        if member is None:
            return
        if fault.act is FaultAction.KILL:
            fleet.kill(member, back_s=min(fault.amount, 15.0))
            return
        longest = self._at.world.unbounded_pause(member.process)
        seconds = fault.amount if longest is None else min(fault.amount, longest)
        if fault.act is FaultAction.SUSPEND:
            member.process.asleep_s += seconds
        loop.pause(member.process, seconds)

    def _impose_restrictions(self, scopes: tuple[str, ...], fault: ScheduledFault, *, lifted: bool) -> None:
        scope = scopes[int(self._rng.random() * len(scopes))]
        self.do(0.0, partial(self._transact_until_acknowledged, partial(self._store_restriction, scope)))
        if lifted:
            self.do(fault.amount, partial(self._transact_until_acknowledged, partial(self._lift_restriction, scope)))

    def _store_restriction(self, scope: str, conn: Connection) -> None:
        at_ms = self.people.signs("freeze on" if scope in FREEZES else "revoke", scope, conn)
        authority.restrict(conn, scope, reason="simulated", by=OPERATOR, now_ms=at_ms)

    def _lift_restriction(self, scope: str, conn: Connection) -> None:
        self.people.signs("freeze off" if scope in FREEZES else "reinstate", scope, conn)
        authority.lift(conn, scope)

    async def _transact_until_acknowledged(self, work: Callable[[Any], Any]) -> None:
        await self.insist(lambda gateway: _transact_acknowledged(gateway, work))

    async def _reauthorize_all(self) -> None:
        """Have an operator reauthorize every command."""
        for root_id in self.roots:
            await self.people.reauthorize(root_id)


async def _transact_acknowledged(gateway: SimulatedGateway, work: Callable[[Any], Any]) -> bool:
    await gateway.store.transact(work)
    return True
