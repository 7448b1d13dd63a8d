"""Checks that every command finishes or waits for a named person, and stays within its retry budget."""

import json
from typing import Final

from execution.core.command import Attempt, Command, SagaState
from execution.core.decisions.apply import action_of
from execution.core.decisions.outage import is_outage
from execution.core.reviews.verdicts import FINDINGS, is_untried_compensation
from execution.core.states import (
    IN_DOUBT,
    AttemptCause,
    AttemptSettlement,
    Blocker,
    CommandKind,
    EffectClass,
    Phase,
    ReviewKind,
    State,
)
from execution.store.commands import journal, registry
from execution.store.connection import Connection
from execution.views.status import build_status
from server.simulation.engine.fleet import SimulatedDeployment
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.next_release import UNRESERVED
from server.simulation.engine.operators import RULINGS_MAX
from server.simulation.engine.scenario import ApprovalBehaviour

BLOCKERS: Final = frozenset(Blocker) - {Blocker.FINDING_OPEN}
WAITS: Final = frozenset({Blocker.HELD, Blocker.AWAITING_APPROVAL, Blocker.AWAITING_AUTHORIZATION})
RESUME_MAX_S: Final = 60.0
OVERDUE_MS: Final = 30_000
PIVOT: Final = "PUBLISH_WORDPRESS_POST"


def check_converged(conn: Connection, at: SimulatedDeployment, saga: SagaState) -> None:
    root = saga.root
    _check_recovered_from_outage(at, saga)
    open_reviews = [review for review in saga.reviews if review.closed_at_ms is None]
    at.witness.expect(
        Invariant.CONVERGES,
        root.is_terminal or bool(open_reviews) or _is_blocked_on_resolvable_cause(conn, saga),
        f"{root.state} {root.phase} {root.blockers!r} is stuck with nothing to wait for; steps {_describe_steps(saga)}",
    )
    turning = root.ending is not None and root.state is State.RUNNING and root.phase is Phase.PRE_PIVOT
    at.witness.expect(
        Invariant.CONVERGES,
        not turning or bool(open_reviews),
        f"{root.ending}, but compensation is not running (blockers: {root.blockers!r})",
    )
    ruled = [review.kind for review in open_reviews if review.verdict is not None]
    at.witness.expect(Invariant.CONVERGES, not ruled, f"the ruling on {ruled} was never applied")
    in_vain = [f"{r.kind} {r.cause}" for r in open_reviews if r.review_id in at.actors.people.in_vain]
    at.witness.expect(Invariant.CONVERGES, not in_vain, f"no ruling closes the review {in_vain}")
    for row in saga.members:
        asked = any(review.command_id == row.command_id for review in open_reviews)
        at.witness.expect(
            Invariant.CONVERGES,
            row.state not in (State.NEEDS_REVIEW, State.CONFLICT) or asked or root.is_terminal,
            f"{row.command_type} is in review, but has no open review",
        )
        at.witness.expect(
            Invariant.CONVERGES,
            row.is_terminal
            or row.kind is CommandKind.COMPENSATION
            or not root.is_terminal
            or row.state is State.NEEDS_REVIEW,
            f"{row.command_type} is {row.state} in a saga that ended {root.state} {root.ending}",
        )
        at.witness.expect(
            Invariant.CONVERGES,
            row.state not in IN_DOUBT or asked or not _is_lookup_overdue(at, row) or Blocker.LOCKED in root.blocked_by,
            f"{row.command_type} has an unknown outcome, but is not being reconciled (blockers: {root.blockers!r})",
        )
    for review in open_reviews:
        row = saga.member(review.command_id)
        at.witness.expect(
            Invariant.CONVERGES,
            row.state is State.NEEDS_REVIEW
            or row.is_root
            or review.kind in FINDINGS
            or is_untried_compensation(review, row),
            f"{row.command_type} has an open review, but no ruling can be applied in state {row.state}",
        )
    at.witness.expect(
        Invariant.CONVERGES,
        not (root.is_terminal and root.blocked_by & BLOCKERS)
        or (saga.is_removing_duplicate and _is_blocked_on_resolvable_cause(conn, saga)),
        f"{root.state} and still {root.blockers}",
    )
    pivot = saga.find_part(PIVOT)
    if pivot is not None and pivot.state is State.SUCCESS:
        forward = root.phase in (Phase.POST_PIVOT, Phase.COMPLETED)
        at.witness.expect(Invariant.FORWARD_ONLY, forward, f"the pivot succeeded and the phase is {root.phase}")
    if root.state is State.SUCCESS:
        left = [a for a in saga.attempts if a.settlement is AttemptSettlement.OPEN and a.quiescent_after_s is not None]
        at.witness.expect(Invariant.CONVERGES, not left, "an attempt is left on the watch list forever")


def _check_recovered_from_outage(at: SimulatedDeployment, saga: SagaState) -> None:
    """An outage does not change how a command ends. The exception is a message whose delivery cannot be looked up."""
    if at.scenario.outage is None:
        return
    messages = [row.command_id for row in saga.members if row.effect_class is EffectClass.IRREVERSIBLE]
    if saga.reviews and all(r.command_id in messages and saga.open_attempts(r.command_id) for r in saga.reviews):
        return
    rejected = at.scenario.answer is ApprovalBehaviour.REJECT
    expected = (State.COMPENSATED, "rejected") if rejected else (State.SUCCESS, "completed")
    at.witness.expect(
        Invariant.OUTAGES_HEAL,
        (saga.root.state, saga.root.ending) == expected and not saga.reviews,
        f"{saga.root.state} {saga.root.ending}, reviews {[r.cause for r in saga.reviews]}; "
        f"steps {_describe_steps(saga)}",
    )
    for wire in (wire for wire in at.world.wires if wire.down_until_s):
        later = (t for t, system in at.world.log.exchanges if system == wire.system and t >= wire.down_until_s)
        idle_s = min(later, default=0.0) - wire.down_until_s
        at.witness.expect(
            Invariant.OUTAGES_HEAL, idle_s <= RESUME_MAX_S, f"{wire.system} was left idle for {idle_s:.0f} s"
        )


def _is_lookup_overdue(at: SimulatedDeployment, row: Command) -> bool:
    """Whether a lookup is 30 seconds overdue. Lookups need no authority, so no blocker excuses this."""
    return row.next_check_at_ms is not None and row.next_check_at_ms < at.clock.now_ms() - OVERDUE_MS


def _is_blocked_on_resolvable_cause(conn: Connection, saga: SagaState) -> bool:
    """Whether the saga is blocked on something that someone can resolve."""
    blocked = saga.root.blocked_by
    if blocked & WAITS:
        view = build_status(saga)
        return view.waiting_for is not None and view.waiting_for.needs_person
    if Blocker.LOCKED in blocked:
        owners = (
            registry.lock_owner(conn, saga.root.tenant, resource)
            for resource in json.loads(saga.root.params)["resources"]
        )
        held = [registry.load_saga(conn, owner) for owner in owners if owner not in (None, saga.root.command_id)]
        return any(not other.root.is_terminal or _has_unbounded_attempt(other) for other in held)
    return False


def _has_unbounded_attempt(saga: SagaState) -> bool:
    return any(a.settlement is AttemptSettlement.OPEN and a.quiescent_after_s is None for a in saga.attempts)


def _describe_steps(saga: SagaState) -> str:
    return ", ".join(f"{row.command_type}={row.state}/{row.compensation_state}" for row in saga.members)


def check_retry_budgets(at: SimulatedDeployment, saga: SagaState) -> None:
    """Check possibly sent attempts against the retry budget, which each ruling to continue resets.

    Attempts merely presumed after a restore do not count.
    """
    definition = at.catalog.definition(saga.root.command_type, saga.root.definition_version)
    for row in saga.members:
        if row.kind not in (CommandKind.STEP, CommandKind.COMPENSATION):
            continue
        made = [a for a in at.witness.attempts.values() if a.command_id == row.command_id]
        tried = [a for a in made if a.code != "send_budget" and a.cause is not AttemptCause.RECOVERY]
        # Failures in an outage are limited by the retry window; all others, and any after the window, by count.
        window_ends_ms = min((a.fenced_at_ms for a in tried), default=0) + at.settings.retry_window_s * 1000
        tried = [a for a in tried if not (_attempt_hit_outage(a) and a.fenced_at_ms < window_ends_ms)]
        most = action_of(definition, saga, row).retry.attempts_max * (1 + at.witness.anew[row.command_id])
        at.witness.expect(
            Invariant.BUDGETS_HOLD,
            len(tried) <= most,
            f"{row.command_type} was tried {len(tried)} times; the limit is {most}",
        )


def _attempt_hit_outage(attempt: Attempt) -> bool:
    return (
        attempt.settlement is AttemptSettlement.UNSENT or is_outage(attempt.code) or attempt.code == "message_refused"
    )


def check_quarantine(at: SimulatedDeployment, saga: SagaState) -> None:
    """Check that a few crashes cause no quarantine, and that a command that crashes every worker is stopped."""
    asked = any(review.kind is ReviewKind.POISON for review in saga.reviews)
    enough = at.fleet.kills >= at.settings.claims_max
    at.witness.expect(Invariant.QUARANTINE, not asked or enough, f"quarantined after {at.fleet.kills} worker crashes")
    most = (at.settings.claims_max + 1) * (2 + len(saga.reviews) * (RULINGS_MAX + 1))
    endless = at.scenario.deadly is not None and at.fleet.kills > most
    at.witness.expect(
        Invariant.QUARANTINE, not endless, f"{at.fleet.kills} worker crashes, {len(saga.reviews)} reviews"
    )


def check_single_definition(conn: Connection, at: SimulatedDeployment, saga: SagaState) -> None:
    """Check that a saga runs entirely on the definition version that was current at acceptance."""
    if len(at.releases) == 1:
        return
    root, catalogs = saga.root, at.fleet.catalogs
    named = root.command_type, root.definition_version
    definition, plan = at.catalog.definition(*named), json.loads(root.params)["plan"]
    steps = [(row.command_type, row.definition_version) for row in saga.members if row.compensates is None]
    whole = steps == [(part.name, definition.version) for part in definition.parts if part.when(plan)]
    events = journal.saga_chain(conn, root.command_id)
    lacking = {name for name, catalog in catalogs.items() if named not in catalog.known_definitions}
    strangers = lacking & {event.actor for event in events}
    mixed = any(UNRESERVED in event.body for event in events)
    at.witness.expect(
        Invariant.ONE_DEFINITION,
        whole and not strangers and not mixed and definition.version in _expected_versions(at, root),
        f"version {definition.version}, proposed with {_expected_versions(at, root)}: {_describe_steps(saga)}; "
        f"continued by {strangers}",
    )


def _expected_versions(at: SimulatedDeployment, root: Command) -> set[int]:
    """Return the expected starting version, or both if accepted in the millisecond of the upgrade."""
    changed = at.fleet.changed_at_ms
    later = {False} if changed is None else {root.created_at_ms > changed, root.created_at_ms >= changed}
    return {at.releases[is_later].intents["propose_publish"].definition.version for is_later in later}
