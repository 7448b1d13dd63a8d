"""Checks recovery from systems that exceed their declared time bounds.

An audit must find a late duplicate and open a review. After the ruling, only the object named in the receipt may
remain.
"""

from typing import Final

from execution.audit import Auditor, AuditReport, AuditScope, ReviewOpener
from execution.core.command import Command, SagaState
from execution.core.decisions.duplicates import must_keep_own_object
from execution.core.states import AttemptSettlement, ReviewKind, State, Verdict
from execution.engine.observer import Observer
from execution.engine.performer import Performer
from execution.engine.scheduling.throttle import Throttle
from execution.store.writer import Store
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.scenario import TENANT, FaultAction
from server.simulation.engine.seeded_machine import EPOCH_MS, VirtualClock

HUNTS_MAX: Final = 6
DRAFT: Final = "CREATE_WORDPRESS_DRAFT"
SLACK_S: Final = 40.0
"""Time for a worker to restart and process everything that is due."""
_FOR_EVER_S: Final = 1e12
"""Disables reviews of stalled commands, which another law covers."""


class LateEffectAudit:
    """Audits a schedule whenever it goes idle. `clear` holds the commands with no new findings in the last audit."""

    def __init__(self, schedule: ScheduleEnvironment) -> None:
        self._at = schedule
        self._hunts = 0
        self.clear: frozenset[str] = frozenset()

    async def finds(self, process: SimulatedProcess, store: Store) -> bool:
        """Whether the audit opened new reviews."""
        self._hunts += 1
        reports = {root_id: await self._run_audit(process, store, root_id) for root_id in self._at.actors.roots}
        self.clear = frozenset(root_id for root_id, report in reports.items() if _audit_found_nothing(report))
        return self._hunts < HUNTS_MAX and any(report.new_findings for report in reports.values())

    async def _run_audit(self, process: SimulatedProcess, store: Store, root_id: str) -> AuditReport:
        at = self._at
        clock, ports = VirtualClock(at.loop, at.wall, process), at.world.ports(store)
        performer = Performer(ports=ports, observe_deadline_s=at.settings.observe_deadline_s)
        auditor = Auditor(
            store=store,
            catalog=at.releases[-1],
            ports=ports,
            looker=Observer(performer=performer, clock=clock, pace=Throttle(clock), installation="inst_simulation"),
            clock=clock,
            files=ReviewOpener(store=store, clock=clock, ids=at.ids, actor=process.name),
        )
        wanted = AuditScope(
            tenant=TENANT, command_id=root_id, pace_s=0.0, stuck_s=_FOR_EVER_S, review_old_s=_FOR_EVER_S
        )
        return await at.loop.spawn(process, auditor.audit(wanted))


def _audit_found_nothing(report: AuditReport) -> bool:
    return not report.new_findings and not report.in_motion


def check_duplicates_removed(at: ScheduleEnvironment, saga: SagaState) -> None:
    """Check that only the receipt's object remains after an operator had duplicates removed."""
    row = saga.find_part(DRAFT)
    if row is None or saga.root.command_id not in at.hunt.clear or not saga.root.is_terminal:
        return
    asked = [review for review in saga.reviews if review.command_id == row.command_id]
    doubled = [review for review in asked if review.kind is ReviewKind.DUPLICATE]
    open_ones = any(review.closed_at_ms is None for review in saga.reviews)
    removed = all(removal.state is State.SUCCESS for removal in saga.removals)
    if not doubled or open_ones or not removed or any(r.verdict != Verdict.COMPENSATE for r in doubled):
        return
    left = _remaining_posts(at, saga, row)
    kept = {row.external_resource_id or ""} if must_keep_own_object(row) else set()
    at.witness.expect(Invariant.ONE_IS_LEFT, left <= kept, f"posts {sorted(left)} remain; expected {kept}")


def check_late_draft_reported(at: ScheduleEnvironment, saga: SagaState) -> None:
    """Check that a duplicate draft that arrives while approval is pending is reported within twice its delay."""
    row = saga.find_part(DRAFT)
    if row is None or any(fault.act is FaultAction.WALL for fault in at.scenario.faults):
        return
    attempts = saga.attempts_of(row.command_id)
    doubted = [a for a in attempts if a.settlement in (AttemptSettlement.OPEN, AttemptSettlement.QUIET)]
    quiet_s = [a.quiescent_after_s for a in doubted if a.quiescent_after_s is not None]
    digests = at.witness.digests_of(saga, row)
    made = [effect for effect in at.world.effects("create_draft") if effect.digest in digests]
    if len(made) < 2 or not doubted or len(quiet_s) < len(doubted):
        return
    first_s = (min(attempt.fenced_at_ms for attempt in attempts) - EPOCH_MS) / 1000
    told = [r for r in saga.reviews if r.command_id == row.command_id and r.kind is ReviewKind.DUPLICATE]
    for approval in saga.approvals:
        asked_s = at.witness.asked_at_s[approval.approval_id]
        answered_ms = approval.decided_at_ms or approval.expires_at_ms
        late_s = 2 * max(asked_s, made[1].at_s) - first_s
        due_s = max(late_s, at.scenario.faults_until_s + max(quiet_s)) + SLACK_S
        if due_s > asked_s + (answered_ms - approval.requested_at_ms) / 1000:
            continue
        gone = {effect.key for effect in at.world.log.effects if effect.now == "trash" and effect.at_s <= due_s}
        stood = [effect for effect in made if effect.at_s <= due_s and effect.now not in gone]
        in_time = any(at.witness.asked_at_s[review.review_id] <= due_s for review in told)
        what = f"{len(stood)} drafts existed at {due_s:.0f} s, but were not reported"
        at.witness.expect(Invariant.FOUND_WAITING, in_time or len(stood) < 2, what)


def _remaining_posts(at: ScheduleEnvironment, saga: SagaState, row: Command) -> set[str]:
    """The posts that requests of that row made, that are not in the trash and that nobody else has written."""
    digests = at.witness.digests_of(saga, row)
    made = {effect.now for effect in at.world.effects("create_draft") if effect.digest in digests}
    posts = [(number, at.world.post(number)) for number in made]
    return {number for number, post in posts if post is not None and post.status != "trash" and post.owner == "remit"}
