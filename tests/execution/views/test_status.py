"""The status summary, message and answers for every saga state."""

import json
from dataclasses import replace

import pytest

from execution.articles.status import reader  # noqa: F401 (registers the presenter of articles)
from execution.core.attempt_evidence import REBASED
from execution.core.states import (
    ApprovalState,
    AttemptSettlement,
    Blocker,
    CommandKind,
    CompensationState,
    Phase,
    ReviewKind,
    State,
)
from execution.views.status import build_status
from tests.execution.engine.sagas import APPROVAL, DRAFT, NOTIFY, PUBLISH, approval, attempt, changed, review, saga

DONE = State.SUCCESS


@pytest.mark.parametrize(
    ("blockers", "word", "who", "says"),
    [
        (Blocker.HELD, "HELD", "an operator", "It is paused."),
        (Blocker.AWAITING_AUTHORIZATION, "AWAITING_AUTHORIZATION", "an operator", "an administrator's authorization"),
        (Blocker.LOCKED, "LOCKED", "nobody", "another change of the same object"),
        (Blocker.SCHEDULED, "SCHEDULED", "nobody", "its scheduled time"),
        (Blocker.AWAITING_APPROVAL, "AWAITING_APPROVAL", "an approver", "a person's approval"),
    ],
)
def test_blocker_is_shown_as_the_state_with_who_can_clear_it(blockers: str, word: str, who: str, says: str) -> None:
    view = build_status(saga(DONE, State.RUNNING, blockers=blockers))
    assert view.state == word
    assert view.waiting_for is not None
    assert view.waiting_for.who == who
    assert says in view.say_to_user
    assert "is not published" in view.say_to_user
    assert (view.answers.human is None) == (who == "nobody")


def test_steps_interrupted_by_saga_end_are_not_shown_as_failed() -> None:
    ended = saga(DONE, State.FAILED, State.FAILED, State.FAILED, state=State.COMPENSATED, ending="cancelled")
    asked = changed(ended, APPROVAL, started_at_ms=3)
    assert [step.state for step in build_status(asked).steps] == [DONE, "CANCELLED", "NOT_RUN", "NOT_RUN"]
    rejected = replace(asked, root=replace(asked.root, ending="rejected"))
    assert [step.state for step in build_status(rejected).steps] == [DONE, "FAILED", "NOT_RUN", "NOT_RUN"]
    for tried in ({"attempt_count": 1}, {"error_code": "unknown_tag"}):
        assert build_status(changed(asked, PUBLISH, **tried)).steps[2].state == "FAILED"


def test_repeat_shows_both_the_operator_and_the_original_proposer() -> None:
    assert build_status(saga()).proposed_by == "agent:writer"
    view = build_status(saga(capability_id="operator:olivia", repeat_of="cmd_0"))
    assert (view.proposed_by, view.repeat_of) == ("operator:olivia for agent:writer", "cmd_0")
    assert (
        build_status(saga(capability_id="operator:olivia", principal="operator:olivia")).proposed_by
        == "operator:olivia"
    )


def test_held_takes_precedence_over_awaiting_approval() -> None:
    assert build_status(saga(blockers="AWAITING_APPROVAL,HELD")).state == "HELD"


@pytest.mark.parametrize(
    ("states", "word"),
    [
        ((State.RECONCILING, State.AUTHORIZED), "RECONCILING"),
        ((State.OUTCOME_UNKNOWN, State.AUTHORIZED), "OUTCOME_UNKNOWN"),
        ((State.NEEDS_REVIEW, State.AUTHORIZED), "NEEDS_REVIEW"),
        ((State.CONFLICT, State.AUTHORIZED), "NEEDS_REVIEW"),
        ((State.RETRY_PENDING, State.AUTHORIZED), "RETRY_PENDING"),
        ((State.RUNNING, State.AUTHORIZED), "RUNNING"),
    ],
)
def test_most_uncertain_step_determines_the_displayed_state(states: tuple[State, State], word: str) -> None:
    assert build_status(saga(*states)).state == word


def test_unknown_outcome_takes_precedence_over_hold_and_review() -> None:
    held = saga(DONE, DONE, State.OUTCOME_UNKNOWN, State.NEEDS_REVIEW, blockers="HELD", phase=Phase.POST_PIVOT)
    assert build_status(held).state == "OUTCOME_UNKNOWN"


@pytest.mark.parametrize(
    ("publish", "says"),
    [
        (State.RUNNING, "The request has no recorded response yet."),
        (State.OUTCOME_UNKNOWN, "Remit is checking."),
        (State.RECONCILING, "Remit is checking."),
    ],
)
def test_fenced_pivot_without_a_result_is_reported_as_unknown(publish: State, says: str) -> None:
    view = build_status(saga(DONE, DONE, publish, phase=Phase.POST_PIVOT))
    assert (view.live, view.answers.executed) == (False, "unknown")
    assert says in view.say_to_user
    assert "is not published" not in view.say_to_user
    assert "is published" not in view.say_to_user


def test_a_pivot_in_review_is_unknown_only_while_an_attempt_on_it_is_open() -> None:
    plain = saga(DONE, DONE, State.NEEDS_REVIEW)
    asked = replace(plain, reviews=(review("cmd_3", ReviewKind.CONFLICT),))
    assert (build_status(asked).answers.executed, build_status(asked).answers.diverged) == ("no", True)
    in_doubt = replace(asked, attempts=(attempt("cmd_3"),))
    assert build_status(in_doubt).answers.executed == "unknown"
    assert "An administrator must check" in build_status(in_doubt).say_to_user
    settled = replace(asked, attempts=(attempt("cmd_3", AttemptSettlement.UNSENT),))
    assert build_status(settled).answers.executed == "no"


def test_pivot_with_a_rebased_attempt_is_reported_as_unknown() -> None:
    looked_past = replace(attempt("cmd_3", AttemptSettlement.QUIET), code=REBASED)
    view = build_status(replace(saga(DONE, DONE, State.QUEUED), attempts=(looked_past,)))
    assert (view.live, view.answers.executed) == (False, "unknown")
    assert "is not published" not in view.say_to_user


def test_published_article_with_an_unfinished_step_is_live_but_not_done() -> None:
    view = build_status(saga(DONE, DONE, DONE, State.OUTCOME_UNKNOWN, phase=Phase.POST_PIVOT))
    assert (view.live, view.done, view.answers.unknown) == (True, False, (NOTIFY,))
    assert "is published." in view.say_to_user
    assert 'The outcome of "Notify" is not known yet' in view.say_to_user
    assert (view.external_version, view.reference) == ("v1", "https://blog.example/x/")


@pytest.mark.parametrize(
    ("state", "verified", "said"),
    [
        (State.OUTCOME_UNKNOWN, None, True),
        (State.RECONCILING, None, True),
        (State.NEEDS_REVIEW, None, True),
        (State.FAILED, None, True),
        (State.SUCCESS, None, True),
        (State.SUCCESS, 7, False),
        (State.RUNNING, None, False),
        (State.AUTHORIZED, None, False),
    ],
)
def test_unconfirmed_purge_is_reported_as_cache_state_unknown(state: State, verified: int | None, said: bool) -> None:
    """Accepted and not seen counts as not known; not begun yet is no doubt."""
    of = saga(DONE, DONE, DONE, state, phase=Phase.POST_PIVOT)
    view = build_status(changed(of, NOTIFY, command_type="PURGE_CLOUDFLARE_CACHE_2", verified_at_ms=verified))
    assert ("is published, cache state unknown." in view.say_to_user) is said
    assert view.live


def test_success_without_a_verified_pivot_is_not_live() -> None:
    unverified = changed(saga(DONE, DONE, DONE, DONE, state=DONE), PUBLISH, verified_at_ms=None)
    view = build_status(unverified)
    assert (view.live, view.verified_at_ms, view.external_version) == (False, None, None)
    assert "is published" not in view.say_to_user


def test_ended_saga_with_an_open_review_is_not_done() -> None:
    ended = saga(DONE, DONE, DONE, DONE, state=DONE, phase=Phase.COMPLETED, ending="completed")
    assert build_status(ended).done
    asked = build_status(replace(ended, reviews=(review("cmd_3", ReviewKind.DRIFT),)))
    assert (asked.done, asked.answers.diverged, asked.answers.resumable) == (False, True, False)
    assert asked.waiting_for is not None
    assert asked.waiting_for.who == "operators"
    closed = build_status(replace(ended, reviews=(review("cmd_3", ReviewKind.DRIFT, closed_at_ms=5),)))
    assert (closed.done, closed.answers.diverged, closed.reviews) == (True, False, ())


def test_skipped_steps_are_listed_in_the_final_message() -> None:
    view = build_status(saga(DONE, DONE, DONE, State.FAILED, state=DONE, ending="completed_with_gaps"))
    assert 'is published and verified. An administrator skipped these steps: "Notify".' in view.say_to_user


@pytest.mark.parametrize(
    ("ending", "says"),
    [
        ("rejected", "An approver rejected it."),
        ("approval_expired", "Nobody approved it in time."),
        ("cancelled", "It was cancelled."),
        ("superseded", "A later version was proposed in its place."),
        ("revoked", "Its authorization was revoked."),
        ("abandoned", "An administrator abandoned it."),
        ("failed", "It failed before it could be published."),
        (None, "It failed before it could be published."),
    ],
)
def test_failure_message_gives_the_reason_and_says_undone_only_if_compensated(ending: str | None, says: str) -> None:
    failed = build_status(saga(DONE, State.FAILED, State.FAILED, State.FAILED, state=State.FAILED, ending=ending))
    assert says in failed.say_to_user
    assert "was undone" not in failed.say_to_user
    undone = build_status(saga(DONE, State.FAILED, State.FAILED, State.FAILED, state=State.COMPENSATED, ending=ending))
    assert undone.say_to_user.endswith("Its preparation was undone.")
    assert (undone.next_action, undone.next_poll_after_s, undone.answers.direction) == ("stop", 0.0, "none")


@pytest.mark.parametrize(
    ("step", "told"),
    [
        (CompensationState.NOT_NEEDED, "none"),
        (CompensationState.PENDING, "pending"),
        (CompensationState.RUNNING, "running"),
        (CompensationState.UNKNOWN, "unknown"),
        (CompensationState.FAILED, "failed"),
        (CompensationState.DONE, "done"),
    ],
)
def test_worst_compensation_state_is_reported(step: CompensationState, told: str) -> None:
    unwinding = changed(
        saga(DONE, state=State.COMPENSATING, phase=Phase.UNWINDING, ending="rejected"), DRAFT, compensation_state=step
    )
    view = build_status(unwinding)
    assert (view.answers.compensation, view.answers.direction) == (told, "backward")
    assert "is being undone" in view.say_to_user
    one_done = changed(unwinding, NOTIFY, compensation_state=CompensationState.DONE)
    assert build_status(one_done).answers.compensation == (told if told != "none" else "done")


@pytest.mark.parametrize(
    ("draft", "safe"),
    [
        (State.RUNNING, "automatic"),
        (State.OUTCOME_UNKNOWN, "not_before_reconciled"),
        (State.NEEDS_REVIEW, "person_decides"),
    ],
)
def test_retry_safety_depends_on_the_step_state(draft: State, safe: str) -> None:
    assert build_status(saga(draft)).answers.retry_safe == safe


def test_approval_view_has_a_reason_only_when_rejected() -> None:
    assert build_status(saga()).approval.state == "NOT_REQUESTED"
    rejected = replace(saga(), approvals=(approval(ApprovalState.REJECTED, reason="wrong picture"),))
    assert build_status(rejected).approval.rejection == "wrong picture"
    voided = replace(saga(), approvals=(approval(ApprovalState.VOID, reason="changed"),))
    assert (build_status(voided).approval.state, build_status(voided).approval.rejection) == ("VOID", None)


def test_saga_without_a_pivot_is_reported_as_executed_once_it_is_done() -> None:
    none = replace(saga(DONE, DONE), members=saga(DONE, DONE).members[:2])
    assert build_status(none).answers.executed == "no"
    assert build_status(replace(none, root=replace(none.root, state=DONE))).answers.executed == "yes"


def test_cancelled_saga_reports_backward_direction_before_compensating() -> None:
    assert build_status(saga(ending="cancelled")).answers.direction == "backward"
    assert build_status(saga()).answers.direction == "forward"


def test_correctable_error_is_explained_with_next_action_fix_input() -> None:
    failed = saga(State.FAILED, state=State.FAILED, phase=Phase.UNWOUND, ending="failed", error_code="unknown_tag")
    view = build_status(failed)
    assert (view.done, view.next_action) == (True, "fix_input")
    assert "A tag does not exist" in view.say_to_user


@pytest.mark.parametrize(("undone", "public"), [(State.FAILED, True), (State.SUCCESS, False)])
def test_compensation_blocked_by_a_public_article_is_reported(undone: State, public: bool) -> None:
    """An operator may have had it undone all the same."""
    ended = saga(DONE, State.FAILED, State.FAILED, State.FAILED, state=State.COMPENSATED, ending="rejected")
    draft = ended.members[0]
    trash = replace(draft, kind=CommandKind.COMPENSATION, command_id="cmd_trash", compensates=draft.command_id)
    trash = replace(trash, state=undone, error_code="live")
    said = build_status(replace(ended, members=(*ended.members, trash))).say_to_user
    assert ("someone else made the article public" in said) is public


def test_uncompensated_effect_is_reported() -> None:
    failed = build_status(saga(DONE, State.FAILED, State.FAILED, State.FAILED, state=State.FAILED, ending="abandoned"))
    assert failed.say_to_user.endswith('The effect of "Create draft" was not undone and remains.')


def test_blocking_finding_has_next_action_tell_user() -> None:
    view = build_status(saga(DONE, DONE, DONE, State.AUTHORIZED, phase=Phase.POST_PIVOT, blockers="FINDING_OPEN"))
    assert (view.state, view.next_action) == ("FINDING_OPEN", "tell_user")
    assert "is published. An administrator must review a finding" in view.say_to_user


def test_fenced_pivot_is_not_safe_to_retry_before_reconciliation() -> None:
    view = build_status(saga(DONE, DONE, State.RUNNING, phase=Phase.POST_PIVOT))
    assert view.answers.retry_safe == "not_before_reconciled"


@pytest.mark.parametrize("page", ["verified", "unreachable", "cached", "differs", None])
def test_an_article_is_verified_only_if_its_public_page_matched(page):
    receipt = json.dumps({"resource_id": "1", "version": "v1", "reference": "", "data": {"page": page} if page else {}})
    ended = saga(DONE, DONE, DONE, DONE, state=DONE)
    view = build_status(changed(ended, PUBLISH, command_type="PUBLISH_WORDPRESS_POST", receipt=receipt))
    assert view.live
    assert view.page_verified == ("verified" in view.say_to_user) == (page == "verified")
