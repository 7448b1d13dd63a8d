"""A unit of work collects one commit: guarded rows, chained events, and nothing that was not touched."""

from dataclasses import replace

import pytest

from execution.core.command import Approval, Attempt, Review
from execution.core.events import GENESIS, FactType
from execution.core.states import (
    ApprovalState,
    AttemptCause,
    AttemptSettlement,
    Blocker,
    CommandKind,
    Phase,
    ReviewKind,
    State,
)
from execution.core.transitions import IllegalTransition, Trigger
from execution.core.unit_of_work import Fence, UnitOfWork
from tests.execution.core.rows import row, saga

ATTEMPT = Attempt(
    attempt_id="att_1",
    command_id="cmd_1",
    root_id="cmd_root",
    number=1,
    idempotency_key="k",
    resource="site/blog/article-0028",
    cause=AttemptCause.FIRST,
    lease_epoch=1,
    request_digest="d",
    deadline_s=20.0,
    fenced_at_ms=5,
    terms="{}",
    quiescent_after_s=60.0,
    incarnation="i",
)
APPROVAL = Approval(
    approval_id="apr_1",
    root_id="cmd_root",
    command_id="cmd_1",
    content_hash="h",
    request_digest="d",
    subject="{}",
    state=ApprovalState.PENDING,
    requested_at_ms=1,
    expires_at_ms=9,
)
REVIEW = Review(
    review_id="rev_1",
    root_id="cmd_root",
    command_id="cmd_1",
    kind=ReviewKind.CONFLICT,
    facts="{}",
    verdicts="",
    opened_at_ms=1,
    owner="operators",
)
FENCE = Fence(
    root_id="cmd_root",
    scopes=("tenant:acme",),
    finish_only=False,
    approval_id="apr_1",
    request_digest="d",
    policy_hash="p",
    now_ms=5,
    action="propose_publish",
    resources=("site/blog/article-1",),
)


def draft(**root: object) -> UnitOfWork:
    return UnitOfWork(saga(**root), actor="worker-1", now_ms=5)  # type: ignore[arg-type]  # columns of the root


def test_empty_unit_of_work_still_increments_the_root_version() -> None:
    made = draft()
    assert not made.has_events
    unit = made.unit()
    assert [(written.command_id, written.version, expected) for written, expected in unit.cas] == [("cmd_root", 2, 1)]
    assert unit.events == ()
    assert made.committed().root.version == 2


def test_changed_rows_are_guarded_by_the_version_they_were_read_at() -> None:
    made = UnitOfWork(saga(version=7), actor="worker-1", now_ms=5)
    made.set("cmd_2", claim_count=3)
    unit = made.unit()
    assert [(r.command_id, r.version, expected) for r, expected in unit.cas] == [("cmd_root", 8, 7), ("cmd_2", 2, 1)]
    assert made.committed().member("cmd_2").claim_count == 3
    assert made.committed().member("cmd_1").version == 1


def test_row_version_increments_once_per_commit() -> None:
    made = draft()
    for count in range(5):
        made.set("cmd_1", claim_count=count)
        made.note("cmd_1", FactType.OBSERVED)
    assert {r.command_id: r.version for r, _ in made.unit().cas} == {"cmd_root": 2, "cmd_1": 2}


def test_transition_updates_the_row_and_journals_its_trigger() -> None:
    made = draft()
    made.move("cmd_1", Trigger.ENQUEUED, {"why": "test"}, next_check_at_ms=9)
    (event,) = made.unit().events
    assert (event.type, event.command_id, event.actor, event.at_ms) == (Trigger.ENQUEUED, "cmd_1", "worker-1", 5)
    assert event.body == '{"why":"test"}'
    assert (made.row("cmd_1").state, made.row("cmd_1").next_check_at_ms) == (State.QUEUED, 9)


def test_consecutive_transitions_apply_in_order() -> None:
    made = draft()
    made.move("cmd_1", Trigger.ENQUEUED)
    made.move("cmd_1", Trigger.CLAIMED)
    made.move("cmd_1", Trigger.FENCED)
    assert made.row("cmd_1").state is State.RUNNING
    assert [event.seq for event in made.unit().events] == [1, 2, 3]


def test_illegal_transition_leaves_the_unit_of_work_unchanged() -> None:
    made = draft()
    with pytest.raises(IllegalTransition):
        made.move("cmd_1", Trigger.SUCCEEDED)
    assert not made.has_events


@pytest.mark.parametrize(("trigger", "ended"), [(Trigger.GIVEN_UP, 5), (Trigger.ENQUEUED, None)])
def test_only_a_terminal_transition_sets_completed_at(trigger: Trigger, ended: int | None) -> None:
    made = draft()
    made.move("cmd_1", trigger)
    assert made.row("cmd_1").completed_at_ms == ended


def test_new_events_extend_each_commands_hash_chain() -> None:
    before = replace(saga().members[0], chain_seq=4, chain_head="a" * 64)
    made = UnitOfWork(replace(saga(), members=(before,)), actor="worker-1", now_ms=5)
    made.note("cmd_1", FactType.OBSERVED)
    made.note("cmd_1", FactType.VERIFIED)
    made.note("cmd_root", FactType.PLANNED)
    first, second, other = made.unit().events
    assert (first.seq, first.prev_hash) == (5, "a" * 64)
    assert (second.seq, second.prev_hash) == (6, first.hash)
    assert (other.seq, other.prev_hash) == (1, GENESIS)
    assert (made.row("cmd_1").chain_seq, made.row("cmd_1").chain_head) == (6, second.hash)


def test_phase_is_journaled_only_when_it_changes() -> None:
    made = draft()
    made.phase(Phase.PRE_PIVOT)
    made.phase(Phase.POST_PIVOT)
    made.phase(Phase.POST_PIVOT)
    assert [event.body for event in made.unit().events] == ['{"from":"PRE_PIVOT","to":"POST_PIVOT"}']


def test_blocking_is_idempotent_and_does_not_change_the_state() -> None:
    made = draft(state=State.RUNNING)
    made.block(Blocker.HELD, {"scope": "tenant:acme"})
    made.block(Blocker.HELD)
    made.block(Blocker.AWAITING_APPROVAL)
    assert made.root.blockers == "AWAITING_APPROVAL,HELD"
    made.unblock(Blocker.HELD)
    made.unblock(Blocker.HELD)
    assert made.root.blocked_by == {Blocker.AWAITING_APPROVAL}
    assert made.root.state is State.RUNNING
    assert [event.type for event in made.unit().events] == [FactType.BLOCKED, FactType.BLOCKED, FactType.UNBLOCKED]


def test_unit_separates_inserts_from_updates() -> None:
    loaded = replace(saga(), attempts=(ATTEMPT,), approvals=(APPROVAL,), reviews=(REVIEW,))
    made = UnitOfWork(loaded, actor="worker-1", now_ms=5)
    made.put_attempt(replace(ATTEMPT, settlement=AttemptSettlement.LANDED))
    made.put_attempt(replace(ATTEMPT, attempt_id="att_2", number=2))
    made.put_approval(replace(APPROVAL, state=ApprovalState.APPROVED))
    made.put_approval(replace(APPROVAL, approval_id="apr_2"))
    made.put_review(replace(REVIEW, closed_at_ms=5))
    made.put_review(replace(REVIEW, review_id="rev_2"))
    unit = made.unit()
    assert [a.attempt_id for a in unit.attempts] == ["att_1"]
    assert [a.attempt_id for a in unit.new_attempts] == ["att_2"]
    assert [a.approval_id for a in unit.approvals] == ["apr_1"]
    assert [a.approval_id for a in unit.new_approvals] == ["apr_2"]
    assert [r.review_id for r in unit.reviews] == ["rev_1"]
    assert [r.review_id for r in unit.new_reviews] == ["rev_2"]


def test_untouched_attempts_approvals_and_reviews_are_not_written() -> None:
    loaded = replace(saga(), attempts=(ATTEMPT,), approvals=(APPROVAL,), reviews=(REVIEW,))
    unit = UnitOfWork(loaded, actor="worker-1", now_ms=5).unit()
    assert (unit.attempts, unit.new_attempts, unit.approvals, unit.reviews) == ((), (), (), ())


def test_new_member_is_inserted_with_its_latest_state() -> None:
    made = draft()
    made.add_command(row("cmd_9", 9, kind=CommandKind.COMPENSATION, state=State.AUTHORIZED))
    made.move("cmd_9", Trigger.ENQUEUED)
    unit = made.unit()
    assert [(r.command_id, r.state, r.version) for r in unit.new_commands] == [("cmd_9", State.QUEUED, 1)]
    assert "cmd_9" not in {r.command_id for r, _ in unit.cas}
    assert made.committed().members[-1].chain_seq == 1


def test_new_saga_inserts_all_rows_without_version_checks() -> None:
    made = UnitOfWork(saga(), actor="intake", now_ms=5, opening=True)
    made.note("cmd_root", FactType.COMMAND_RECEIVED)
    unit = made.unit()
    assert {r.command_id for r in unit.new_commands} == {"cmd_root", "cmd_1", "cmd_2"}
    assert unit.cas == ()


def test_locks_outbox_and_fence_belong_to_the_same_commit() -> None:
    made = draft()
    made.take_locks(("b", "a", "b"))
    made.free_locks()
    made.add_wakeup()
    made.fence = FENCE
    unit = made.unit()
    assert (unit.locks_take, unit.locks_free, unit.outbox, unit.fence) == (("a", "b"), True, ("run",), FENCE)


def test_unit_of_work_reads_include_uncommitted_changes() -> None:
    made = draft()
    made.set("cmd_2", claim_count=1)
    made.put_attempt(ATTEMPT)
    assert made.saga.member("cmd_2").claim_count == 1
    assert made.saga.open_attempts("cmd_1") == (ATTEMPT,)
