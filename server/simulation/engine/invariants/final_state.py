"""Compares the fake systems with the journal and registry at the end of a schedule."""

from collections import Counter
from typing import Final

from execution.core.command import Command, SagaState
from execution.core.quiescence import SEND_BUDGET_S
from execution.core.states import (
    TERMINAL,
    AttemptSettlement,
    Blocker,
    CommandKind,
    CompensationState,
    State,
    Verdict,
)
from execution.store.access import authority
from execution.store.commands import journal, registry
from execution.store.connection import Connection
from execution.views.status import build_status
from server.simulation.engine.fleet import SimulatedDeployment
from server.simulation.engine.invariants.late_effects import check_duplicates_removed, check_late_draft_reported
from server.simulation.engine.invariants.late_results import check_late_results_recorded
from server.simulation.engine.invariants.liveness import (
    PIVOT,
    check_converged,
    check_quarantine,
    check_retry_budgets,
    check_single_definition,
)
from server.simulation.engine.invariants.secondary_systems import check_secondary_effects
from server.simulation.engine.invariants.tenants import check_tenant_isolation
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.network import HASTE_S, RecordedEffect
from server.simulation.engine.next_release import RESERVE
from server.simulation.engine.scenario import FaultAction
from server.simulation.engine.withdrawals import check_withdrawal, is_publication

NEVER_TWICE: Final = ("create_draft", "publish", "trash", "send", "open_pull", "upload")
"""Effects that are never repeated under one key."""
GRACE_S: Final = SEND_BUDGET_S + 60.0
"""How long after an abort a stalled process may still send a request that had passed its fence."""
DRAFT: Final = "CREATE_WORDPRESS_DRAFT"
STAGE: Final = "STAGE_PUBLICATION_RECORD"
RECORD: Final = "RECORD_PUBLICATION"
TRASH_STAGED: Final = "TRASH_STAGED_DRAFT"
NOTIFY: Final = "SEND_NOTIFICATION"


def check_final_state(conn: Connection, at: SimulatedDeployment) -> tuple[str, ...]:
    """Check all final-state laws, and return each command's outcome."""
    roots, _ = registry.page_of_roots(conn, registry.RootFilter(), limit=50)
    sagas = [registry.load_saga(conn, root.command_id) for root in roots]
    _check_journal(conn, at)
    _check_one_command_per_key(at, [saga for saga in sagas if is_publication(saga)])
    _check_token_uses(conn, at, sagas)
    check_tenant_isolation(conn, at, sagas)
    _check_no_duplicates(at)
    _check_trashed_posts(at)
    _check_effects_approved(at)
    _check_effects_have_attempts(at)
    check_late_results_recorded(at)
    _check_freeze_windows(at)
    for saga in sagas:
        check_converged(conn, at, saga)
        _check_final_status(at, saga)
        _check_mail_sent_once(at, saga)
        check_retry_budgets(at, saga)
        check_quarantine(at, saga)
        check_single_definition(conn, at, saga)
        check_duplicates_removed(at, saga)
        check_late_draft_reported(at, saga)
        if at.scenario.kind.respects_bounds:
            (_check_succeeded_saga if is_publication(saga) else check_withdrawal)(at, saga)
            _check_no_effects_left(at, saga)
            check_secondary_effects(at, saga)
            _check_no_effect_after_done(at, saga)
            _check_no_send_after_abort(at, saga)
    if at.scenario.kind.respects_bounds:
        _check_manual_edits_kept(at)
        _check_version_order(at, sagas)
    return tuple(f"{saga.root.state} {saga.root.ending or ''} {saga.root.blockers}".strip() for saga in sagas)


def _check_journal(conn: Connection, at: SimulatedDeployment) -> None:
    for verified in journal.verify_all(conn):
        at.witness.expect(Invariant.JOURNAL_VERIFIES, not verified.findings, str(verified.findings))


def _check_one_command_per_key(at: SimulatedDeployment, sagas: list[SagaState]) -> None:
    known = {saga.root.command_id: saga.root for saga in sagas}
    for accepted, offer in at.actors.accepted:
        found = known.get(accepted.command_id)
        at.witness.expect(
            Invariant.NOTHING_LOST,
            found is not None and (found.site, found.object_version) == (offer.site, offer.version),
            f"version {offer.version} for {offer.site} by {offer.agent} was acknowledged and is missing from "
            "the journal",
        )
    keys = Counter(saga.root.idempotency_key for saga in sagas)
    meant = Counter(
        (root.tenant, root.site, root.object_id, root.object_version, root.repeat_of) for root in known.values()
    )
    for counted in (keys, meant):
        at.witness.expect(Invariant.ONE_COMMAND, all(n == 1 for n in counted.values()), str(counted))
    meanings = {(offer.site, offer.version, offer.repeats) for offer in at.scenario.offers}
    most = Counter((site, version) for site, version, _ in meanings)
    made = Counter((root.site, root.object_version) for root in known.values())
    at.witness.expect(Invariant.ONE_COMMAND, all(n <= most[what] for what, n in made.items()), f"{made} of {most}")


def _check_token_uses(conn: Connection, at: SimulatedDeployment, sagas: list[SagaState]) -> None:
    most = at.scenario.max_uses
    if most is None:
        return
    for token, used in Counter(saga.root.capability_id for saga in sagas).items():
        counted = authority.token_uses(conn, "https://issuer.example", token)
        at.witness.expect(
            Invariant.TOKEN_USES,
            used == counted <= most,
            f"{token}: {used} of {most}",
        )


# -- effects ---------------------------------------------------------------------------------------------------------


def _own_effects(at: SimulatedDeployment) -> list[RecordedEffect]:
    return [effect for effect in at.world.log.effects if effect.by == "remit"]


def _check_no_duplicates(at: SimulatedDeployment) -> None:
    """Check for one effect per key. A pivot may have one more per extra approval or partial write."""
    counted = Counter((effect.operation, effect.key, effect.digest) for effect in _own_effects(at))
    yes = Counter(approval.request_digest for approval in at.witness.approvals.values())
    for (operation, key, digest), times in counted.items():
        law = Invariant.MAIL_ONCE if operation == "send" else Invariant.NO_DUPLICATE
        if operation not in NEVER_TWICE or not at.scenario.kind.respects_bounds:
            continue
        allowed = max(1, yes[digest]) if operation == "publish" else 1
        if operation == "publish" and at.world.was_edited_manually(key):
            allowed += 1
        allowed += sum(e.half and (e.key, e.digest) == (key, digest) for e in at.world.effects("publish"))
        at.witness.expect(
            law,
            times <= allowed,
            f"{operation} {key} took effect {times} times",
        )


def _check_trashed_posts(at: SimulatedDeployment) -> None:
    for effect in _own_effects(at):
        if effect.operation == "trash" and at.scenario.kind.respects_bounds:
            at.witness.expect(
                Invariant.NO_LIVE_TRASHED,
                effect.was != "publish" or _was_too_recent_to_see(at, effect),
                f"post {effect.key} was live and was trashed",
            )


def _was_too_recent_to_see(at: SimulatedDeployment, effect: RecordedEffect) -> bool:
    """Whether a manual edit was too recent for any lookup to have seen it."""
    request = next(request for request in at.world.log.sent if request.number == effect.request)
    blind_s = at.settings.absent_fresh_s + SEND_BUDGET_S + HASTE_S + at.scenario.site.stale_s + _longest_pause_s(at)
    blind_s += at.scenario.site.read_s  # a response can show the state from when its request began
    since = (request.sent_at_s or 0.0) - blind_s
    return any(e.by == "person" and e.key == effect.key and e.at_s >= since for e in at.world.log.effects)


def _longest_pause_s(at: SimulatedDeployment) -> float:
    """Return the longest process pause in this schedule."""
    return max(
        (fault.amount for fault in at.scenario.faults if fault.act in (FaultAction.PAUSE, FaultAction.SUSPEND)),
        default=0.0,
    )


def _check_effects_approved(at: SimulatedDeployment) -> None:
    said = Counter((approval_id, content_hash) for approval_id, content_hash, _ in at.witness.said_yes)
    yes = {
        approval.request_digest
        for approval in at.witness.approvals.values()
        if said[approval.approval_id, approval.content_hash] >= at.scenario.approvals
    }
    for effect in _own_effects(at):
        if effect.operation == "publish":
            at.witness.expect(
                Invariant.APPROVED_BYTES,
                effect.digest in yes,
                f"post {effect.key} was published without approval",
            )


def _check_effects_have_attempts(at: SimulatedDeployment) -> None:
    """Check that every effect belongs to an attempt that is not proven unsent or refused."""
    harmless = (AttemptSettlement.UNSENT, AttemptSettlement.REFUSED)
    for effect in _own_effects(at):
        attempts = [a for a in at.witness.every_attempt() if a.request_digest == effect.digest]
        at.witness.expect(
            Invariant.GHOSTS_KNOWN,
            any(attempt.settlement not in harmless for attempt in attempts),
            f"{effect.operation} {effect.key} landed, but its attempts are recorded as having no effect",
        )


def _check_freeze_windows(at: SimulatedDeployment) -> None:
    """Check that no publish request is sent in a freeze window, unless it is recorded as late."""
    late = {attempt.request_digest for attempt in at.witness.every_attempt() if attempt.sent_late}
    for request in at.world.log.sent:
        sent_s = request.sent_at_s or 0.0
        if request.operation != "publish" or not at.scenario.windows:
            continue
        inside = any(first <= sent_s < last for first, last in at.scenario.windows)
        told = request.request_digest in late or request.process is None or not request.process.alive
        at.witness.expect(
            Invariant.WINDOWS_HOLD, not inside or told, f"post {request.key} was published at {sent_s:.1f} s"
        )


def _check_manual_edits_kept(at: SimulatedDeployment) -> None:
    """Check that manual edits after the last approval are not overwritten if a lookup could have seen them.

    An edit that an earlier write legitimately replaced does not count against the next write.
    """
    written_s: dict[str, float] = {}
    for effect in _own_effects(at):
        if effect.operation != "publish":
            continue
        since_s, written_s[effect.key] = written_s.get(effect.key, 0.0), effect.at_s
        yes = [a for a in at.witness.approvals.values() if a.request_digest == effect.digest]
        asked_s = max((at.witness.asked_at_s[a.approval_id] for a in yes), default=0.0)
        edits = [e for e in at.world.log.effects if e.by == "person" and e.key == effect.key]
        between = [edit for edit in edits if max(asked_s, since_s) < edit.at_s < effect.at_s]
        at.witness.expect(
            Invariant.NO_LOST_UPDATE,
            not between or _was_too_recent_to_see(at, effect),
            f"a manual edit of post {effect.key} was overwritten",
        )


def _check_version_order(at: SimulatedDeployment, sagas: list[SagaState]) -> None:
    """Check that no version replaces a later one, unless an operator saw it and agreed."""
    version = {a.request_digest: saga.root.object_version for saga in sagas for a in saga.attempts}
    asked = {review.command_id for saga in sagas for review in saga.reviews if review.verdict == Verdict.REBASE}
    knowingly = {a.request_digest for saga in sagas for a in saga.attempts if a.command_id in asked}
    newest: Counter[str] = Counter()
    for effect in at.world.effects("publish"):
        written, before = version.get(effect.digest, at.witness.forgotten.version(effect.digest)), newest[effect.key]
        lawful = written >= before or effect.digest in knowingly
        at.witness.expect(Invariant.NO_LOST_UPDATE, lawful, f"version {written} was written over version {before}")
        newest[effect.key] = max(before, written)


# -- commands --------------------------------------------------------------------------------------------------------


def _check_final_status(at: SimulatedDeployment, saga: SagaState) -> None:
    view = build_status(saga)
    at.witness.expect(
        Invariant.STATUS_IS_TRUE,
        not view.done or saga.root.state in TERMINAL,
        f"reported as done in state {saga.root.state}",
    )


def _effects_of_row(at: SimulatedDeployment, saga: SagaState, name: str) -> list[RecordedEffect]:
    """Return the effects of the row's requests."""
    row = saga.find_part(name)
    if row is None:
        return []
    digests = at.witness.digests_of(saga, row)
    return [effect for effect in _own_effects(at) if effect.digest in digests]


def _check_succeeded_saga(at: SimulatedDeployment, saga: SagaState) -> None:
    for row in saga.members:
        if (
            row.state is not State.SUCCESS
            or row.kind is not CommandKind.STEP
            or row.command_id in at.actors.people.ruled
        ):
            continue
        at.witness.expect(
            Invariant.SUCCESS_IS_TRUE,
            _effect_exists(at, saga, row),
            f"{row.command_type} is SUCCESS, but its effect is missing",
        )
    if saga.root.state is State.SUCCESS:
        pivot = saga.find_part(PIVOT)
        at.witness.expect(
            Invariant.SUCCESS_IS_TRUE,
            pivot is not None and pivot.state is State.SUCCESS,
            "the saga is SUCCESS and its pivot is not",
        )


def _effect_exists(at: SimulatedDeployment, saga: SagaState, row: Command) -> bool:
    table = at.world.table
    match row.command_type:
        case name if name == DRAFT:
            return bool(_effects_of_row(at, saga, DRAFT)) and at.world.post(row.external_resource_id or 0) is not None
        case name if name == PIVOT:
            return _is_live_with_approved_content(at, saga, row)
        case name if name == RECORD and table is not None:
            done = [effect for effect in _effects_of_row(at, saga, RECORD) if effect.now == "published"]
            return bool(done) and post_written_by(saga) in (None, table.rows[done[-1].key].post_id)
        case name if name in (STAGE, RESERVE) and table is not None:
            return bool(_effects_of_row(at, saga, name))
        case name if name == TRASH_STAGED:
            draft = saga.find_part(DRAFT)
            post = at.world.post(draft.external_resource_id or 0) if draft is not None else None
            return (
                post is None or post.status == "trash" or str(post.post_id) == post_written_by(saga)
            )  # replaced a deleted post
        case name if name == NOTIFY:
            return len(_effects_of_row(at, saga, NOTIFY)) == 1
        case _:
            return True


def post_written_by(saga: SagaState) -> str | None:
    """The post that the pivot wrote."""
    pivot = saga.find_part(PIVOT)
    return None if pivot is None else pivot.external_resource_id


def _is_live_with_approved_content(at: SimulatedDeployment, saga: SagaState, row: Command) -> bool:
    """Live with the approved bytes, unless a person or a later version wrote since."""
    done = _effects_of_row(at, saga, PIVOT)
    if not done:
        return any(effect.key == row.external_resource_id for effect in at.world.effects("publish", by="person"))
    last, log = done[-1], at.world.log.effects
    since = [e for e in log[log.index(last) + 1 :] if e.key == last.key and e.operation != "send"]
    post = at.world.post(last.key)
    return bool(since) or (post is not None and post.status == "publish" and post.version == last.now)


def _check_no_effects_left(at: SimulatedDeployment, saga: SagaState) -> None:
    """Check that a FAILED or COMPENSATED saga left no effects."""
    root = saga.root
    if root.state not in (State.FAILED, State.COMPENSATED):
        return
    told = [row for row in saga.members if row.compensation_state is CompensationState.FAILED]
    at.witness.expect(
        Invariant.UNWOUND_IS_TRUE,
        root.state is not State.COMPENSATED or not told,
        "COMPENSATED, and a compensation failed",
    )
    at.witness.expect(
        Invariant.UNWOUND_IS_TRUE,
        not at.world.is_live({effect.digest for effect in _effects_of_row(at, saga, PIVOT)}),
        f"{root.state} {root.ending}, and the article is live",
    )
    if told or any(row.command_id in at.actors.people.ruled for row in saga.members):
        return
    alive = [
        effect
        for effect in _effects_of_row(at, saga, DRAFT)
        if effect.operation == "create_draft"
        and (post := at.world.post(effect.now)) is not None
        and post.status != "trash"
        and post.owner == "remit"
    ]
    at.witness.expect(Invariant.UNWOUND_IS_TRUE, not alive, f"{root.state} {root.ending}, and the draft is still there")
    staged = [
        effect
        for effect in (*_effects_of_row(at, saga, STAGE), *_effects_of_row(at, saga, RESERVE))
        if at.world.table is not None and at.world.table.rows[effect.key].status == "staged"
    ]
    at.witness.expect(Invariant.UNWOUND_IS_TRUE, not staged, f"{root.state}, and the row is still staged")


def _check_no_effect_after_done(at: SimulatedDeployment, saga: SagaState) -> None:
    """Check that nothing takes effect after a saga is reported done. Late purges are harmless."""
    since = at.witness.done_at_s.get(saga.root.command_id)
    if since is None:
        return
    digests = at.witness.digests(saga.root.command_id)
    later = [e for e in _own_effects(at) if e.digest in digests and e.at_s > since and e.operation != "purge"]
    sent = [(effect.operation, at.witness.sender(effect.request)) for effect in later]
    names = [name for name, attempt in sent if attempt is None or attempt.root_id == saga.root.command_id]
    at.witness.expect(
        Invariant.STATUS_IS_TRUE, not names, f"{names} took effect after the command was reported as done"
    )


def _check_no_send_after_abort(at: SimulatedDeployment, saga: SagaState) -> None:
    """Check that no request sent after a saga was reported as compensating publishes the article."""
    since = at.witness.turning_s.get(saga.root.command_id)
    pivot = saga.find_part(PIVOT)
    if since is None or pivot is None:
        return
    digests = {attempt.request_digest for attempt in saga.attempts_of(pivot.command_id)}
    later = [r for r in at.world.log.sent if r.request_digest in digests and (r.sent_at_s or 0.0) > since + GRACE_S]
    at.witness.expect(Invariant.STATUS_IS_TRUE, not later, "reported as compensating, but published afterwards")


def _check_mail_sent_once(at: SimulatedDeployment, saga: SagaState) -> None:
    row = saga.find_part(NOTIFY)
    if row is None:
        return
    doubtful = saga.open_attempts(row.command_id)
    at.witness.expect(
        Invariant.MAIL_ONCE,
        not doubtful
        or row.state is State.NEEDS_REVIEW
        or row.command_id in at.actors.people.ruled
        or Blocker.LOCKED in saga.root.blocked_by,
        f"the mail server's response was lost, but the step is {row.state}",
    )
