"""Recovery decisions after a response, a lookup and a repeated lookup."""

from typing import Any

import pytest

from execution.core.decisions.decide import (
    StepState,
    after_lookup,
    after_pre_send_lookup,
    after_response,
    after_verify,
    before_fence,
)
from execution.core.definition import OnRefused
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    Lost,
    Present,
    Receipt,
    Refused,
    Unsent,
)
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy, ReviewKind
from execution.core.transitions import Trigger as T

RECEIPT = Receipt(resource_id="7", version="v", reference="")


def at(**changed: Any) -> StepState:
    values: dict[str, Any] = {
        "effect": EffectClass.COMPENSABLE,
        "repeat": ResendPolicy.NEVER,
        "retry": RetryPolicy(attempts_max=3, base_s=1.0),
        "looks_policy": RetryPolicy(attempts_max=4, base_s=1.0),
        "on_refused": OnRefused.UNWIND,
        "on_exhausted": OnRefused.UNWIND,
        "observable": True,
        "compensation": False,
        "attempts": 1,
        "looks": 1,
    }
    return StepState(**{**values, **changed})


def test_a_receipt_is_recorded_and_success_waits_for_the_read_back() -> None:
    assert after_response(at(), Landed(receipt=RECEIPT), 0.5).moves == ()
    assert after_response(at(observable=False), Landed(receipt=RECEIPT), 0.5).moves == (T.SUCCEEDED,)


@pytest.mark.parametrize("answer", [Lost(code="x"), Refused(failure=FailureClass.UNKNOWN, code="x")])
def test_lost_response_or_unclassified_failure_is_an_unknown_outcome(answer: Lost | Refused) -> None:
    decision = after_response(at(), answer, 0.5)
    assert (decision.moves, decision.failure) == ((T.OUTCOME_LOST,), FailureClass.UNKNOWN)


def test_refusal_with_an_unresolved_earlier_attempt_is_an_unknown_outcome() -> None:
    refused = Refused(failure=FailureClass.PERMANENT, code="x")
    assert after_response(at(unproven=1), refused, 0.5).moves == (T.OUTCOME_LOST,)
    assert after_response(at(), refused, 0.5).unwind


@pytest.mark.parametrize("answer", [Unsent(code="x"), Refused(failure=FailureClass.TRANSIENT, code="x")])
def test_unapplied_write_is_retried_within_the_attempt_limit(answer: Unsent | Refused) -> None:
    decision = after_response(at(), answer, 0.5)
    assert (decision.moves, decision.retry_in_s) == ((T.NOT_APPLIED,), 0.5)
    spent = after_response(at(attempts=3), answer, 0.5)
    assert (spent.moves, spent.unwind) == ((T.NOT_APPLIED, T.GIVEN_UP), True)
    assert after_response(at(attempts=3, unproven=1), answer, 0.5).moves == (T.NOT_APPLIED, T.DOUBT_REMAINS)


def test_version_mismatch_opens_a_conflict_review() -> None:
    decision = after_response(at(), Refused(failure=FailureClass.CONFLICT, code="changed"), 0.5)
    assert (decision.moves, decision.review) == ((T.VERSION_DIFFERS, T.PERSON_NEEDED), ReviewKind.CONFLICT)


def test_exhausted_transient_retries_open_a_dead_letter_review() -> None:
    busy = Refused(failure=FailureClass.TRANSIENT, code="busy")
    decision = after_response(at(forward_only=True, attempts=99), busy, 0.5)
    assert (decision.review, decision.failure) == (ReviewKind.DEAD_LETTER, FailureClass.TRANSIENT)


@pytest.mark.parametrize(
    ("standing", "review", "unwind"),
    [
        ({}, None, True),
        ({"forward_only": True}, ReviewKind.PERMANENT_FAILURE, False),
        ({"on_refused": OnRefused.REVIEW}, ReviewKind.PERMANENT_FAILURE, False),
        ({"compensation": True}, ReviewKind.COMPENSATION_FAILED, False),
        ({"abandon": True, "on_refused": OnRefused.REVIEW}, None, True),
    ],
)
def test_permanent_failure_unwinds_before_the_pivot_and_opens_a_review_after(
    standing: dict[str, Any], review: ReviewKind | None, unwind: bool
) -> None:
    decision = after_response(at(**standing), Refused(failure=FailureClass.PERMANENT, code="x"), 0.5)
    assert (decision.review, decision.unwind) == (review, unwind)


def test_before_the_fence_a_refusal_is_final_only_without_open_attempts() -> None:
    refused = Refused(failure=FailureClass.BUSINESS, code="unknown_tag")
    assert before_fence(at(), refused, 0.5).moves == (T.NOT_APPLIED, T.GIVEN_UP)
    assert before_fence(at(unproven=1), refused, 0.5).moves == (T.NOT_APPLIED, T.DOUBT_REMAINS)
    assert before_fence(at(), Unsent(code="x", retry_after_s=9.0), 0.5).retry_in_s == 9.0


def test_initial_lookup_retries_a_missing_object_before_opening_a_review() -> None:
    gone = Foreign(code="gone")
    assert after_pre_send_lookup(at(), gone, 0.5).moves == (T.NOT_APPLIED,)
    assert after_pre_send_lookup(at(attempts=3), gone, 0.5).review is ReviewKind.CONFLICT
    assert after_pre_send_lookup(at(), Foreign(code="gone", receipt=RECEIPT), 0.5).review is ReviewKind.CONFLICT


def test_initial_lookup_adopts_only_if_allowed_or_previously_attempted() -> None:
    seen = Present(receipt=RECEIPT)
    assert after_pre_send_lookup(at(), seen, 0.5).moves == (T.ADOPTED,)
    assert after_pre_send_lookup(at(adopts=False), seen, 0.5).code == "marker_without_attempt"
    assert after_pre_send_lookup(at(adopts=False, unproven=1), seen, 0.5).moves == (T.ADOPTED,)
    assert after_pre_send_lookup(at(adopts=False, landed=RECEIPT), seen, 0.5).moves == (T.ADOPTED,)


def test_success_is_verified_only_if_the_object_was_observed() -> None:
    for seen in (True, False):
        sighting = Present(receipt=RECEIPT, seen=seen)
        assert after_verify(at(landed=RECEIPT), sighting, 0.5).verified is seen
        assert after_lookup(at(landed=RECEIPT), sighting, 0.5).verified is seen


def test_initial_lookup_proceeds_only_on_proven_absence_or_an_idempotency_key() -> None:
    assert after_pre_send_lookup(at(), Absent(), 0.5).proceed
    assert not after_pre_send_lookup(at(unproven=1, quiet_in_s=3.0), Absent(), 0.5).proceed
    assert not after_pre_send_lookup(at(unproven=1, quiet_in_s=None), Absent(), 0.5).proceed
    assert after_pre_send_lookup(at(unproven=1, quiet_in_s=0.0), Absent(), 0.5).proceed
    assert after_pre_send_lookup(at(unproven=1, quiet_in_s=3.0, repeat=ResendPolicy.BY_KEY), Absent(), 0.5).proceed
    assert after_pre_send_lookup(at(landed=RECEIPT), Absent(), 0.5).code == "receipt_without_object"


def test_inconclusive_initial_lookup_is_retried() -> None:
    assert after_pre_send_lookup(at(), CannotTell(code="x"), 0.5).moves == (T.NOT_APPLIED,)
    assert after_pre_send_lookup(at(unproven=1, repeat=ResendPolicy.NATURAL), CannotTell(code="x"), 0.5).proceed
    assert not after_pre_send_lookup(at(unproven=1), CannotTell(code="x"), 0.5).proceed


def test_foreign_object_opens_a_conflict_review() -> None:
    for decision in (
        after_pre_send_lookup(at(), Foreign(code="slug_taken"), 0.5),
        after_lookup(at(unproven=1), Foreign(code="changed"), 0.5),
    ):
        assert (decision.moves, decision.review) == ((T.FOUND_FOREIGN, T.PERSON_NEEDED), ReviewKind.CONFLICT)


@pytest.mark.parametrize("seen", [Absent(), CannotTell(code="x"), Foreign(code="changed")])
def test_accepted_write_that_fails_verification_is_an_unknown_outcome(seen: Absent | CannotTell | Foreign) -> None:
    assert after_verify(at(), seen, 0.5).moves == (T.OUTCOME_LOST,)


def test_duplicate_or_incomplete_object_succeeds_with_a_finding() -> None:
    twice = after_verify(at(), Present(receipt=RECEIPT, rows=2), 0.5)
    assert (twice.moves, twice.finding) == ((T.SUCCEEDED,), ReviewKind.DUPLICATE)
    partly = after_verify(at(), Present(receipt=RECEIPT, complete=False, difference=("slug",)), 0.5)
    assert (partly.finding, partly.difference) == (ReviewKind.DRIFT, ("slug",))
    assert after_verify(at(), Present(receipt=RECEIPT), 0.5).finding is None


def test_receipt_takes_precedence_over_an_absent_lookup_result() -> None:
    assert after_lookup(at(landed=RECEIPT), Absent(), 0.5).code == "accepted_not_visible"
    assert after_lookup(at(landed=RECEIPT), None, 0.5).moves == (T.FOUND_PRESENT,)


def test_absence_before_quiescence_is_inconclusive() -> None:
    early = after_lookup(at(unproven=1, quiet_in_s=3.0), Absent(), 0.5)
    assert (early.moves, early.code) == ((T.STILL_UNKNOWN,), "not_quiescent")
    assert early.retry_in_s is not None
    assert early.retry_in_s <= 3.001
    late = after_lookup(at(unproven=1, quiet_in_s=3.0, looks=4), Absent(), 0.5)
    assert late.retry_in_s == 3.001
    again = after_lookup(at(unproven=1, quiet_in_s=3.0, repeat=ResendPolicy.BY_KEY), Absent(), 0.5)
    assert again.moves == (T.REPEATABLE,)


def test_unknown_quiescence_leads_to_review_instead_of_resend() -> None:
    assert after_lookup(at(unproven=1, quiet_in_s=None), Absent(), 0.5).moves == (T.STILL_UNKNOWN,)
    asked = after_lookup(at(unproven=1, quiet_in_s=None, looks=4), Absent(), 0.5)
    assert (asked.moves, asked.review) == ((T.PERSON_NEEDED,), ReviewKind.OUTCOME_UNKNOWN)


def test_proven_absence_retries_and_abandoning_requires_a_second_lookup() -> None:
    assert after_lookup(at(unproven=1), Absent(), 0.5).moves == (T.FOUND_ABSENT,)
    spent = at(unproven=1, attempts=3)
    assert after_lookup(spent, Absent(), 0.5).again
    assert after_lookup(spent, Absent(), 0.5, second=True).moves == (T.ABANDONED,)
    leaving = at(unproven=1, abandon=True)
    assert after_lookup(leaving, Absent(), 0.5).again
    assert after_lookup(leaving, Absent(), 0.5, second=True).code == "abandoned"


def test_irreversible_step_with_unknown_outcome_needs_review() -> None:
    decision = after_lookup(at(effect=EffectClass.IRREVERSIBLE, unproven=1), Absent(), 0.5)
    assert (decision.moves, decision.code) == ((T.PERSON_NEEDED,), "irreversible_in_doubt")
    asked = after_lookup(at(effect=EffectClass.IRREVERSIBLE, unproven=1, observable=False), None, 0.5)
    assert (asked.moves, asked.code) == ((T.PERSON_NEEDED,), "cannot_be_asked")


def test_inconclusive_lookup_is_retried_then_needs_review() -> None:
    again = after_lookup(at(unproven=1), CannotTell(code="x", retry_after_s=9.0), 0.5)
    assert (again.moves, again.retry_in_s) == ((T.STILL_UNKNOWN,), 9.0)
    assert after_lookup(at(unproven=1, looks=4), CannotTell(code="x"), 0.5).moves == (T.PERSON_NEEDED,)
    assert after_lookup(at(unproven=1), CannotTell(code="x", hopeless=True), 0.5).moves == (T.PERSON_NEEDED,)
    keyed = at(unproven=1, looks=4, repeat=ResendPolicy.BY_KEY)
    assert after_lookup(keyed, CannotTell(code="x"), 0.5).moves == (T.REPEATABLE,)


UNFINISHED = Present(receipt=RECEIPT, complete=False, mendable=True, difference=("tags",))


def test_incomplete_object_is_repaired_after_quiescence() -> None:
    verified = after_verify(at(mends=True), UNFINISHED, 0.5)
    assert (verified.moves, verified.code, verified.retry_in_s) == ((T.OUTCOME_LOST,), "incomplete", 0.5)
    waiting = after_lookup(at(mends=True, unproven=1, quiet_in_s=3.0, shown_in_s=3.0), UNFINISHED, 0.5)
    assert (waiting.moves, waiting.code) == ((T.STILL_UNKNOWN,), "incomplete")
    used_up = at(mends=True, attempts=3, landed=RECEIPT, shown_in_s=3.0)  # what was mended may not be seen yet
    assert after_verify(used_up, UNFINISHED, 0.5).code == after_lookup(used_up, UNFINISHED, 0.5).code == "incomplete"
    landed_just_now = after_lookup(at(mends=True, landed=RECEIPT, shown_in_s=3.0), UNFINISHED, 0.5)
    assert (landed_just_now.moves, landed_just_now.code) == ((T.STILL_UNKNOWN,), "incomplete")
    quiet = after_lookup(at(mends=True), UNFINISHED, 0.5)
    assert (quiet.moves, quiet.code, quiet.receipt) == ((T.REPEATABLE,), "incomplete", RECEIPT)
    assert after_pre_send_lookup(at(mends=True, landed=RECEIPT), UNFINISHED, 0.5).proceed


@pytest.mark.parametrize(
    "changed",
    [{"mends": False}, {"attempts": 3}, {"abandon": True}, {"shown_in_s": None}],
    ids=["no way to mend", "tries used up", "turning back", "nobody knows how long"],
)
def test_unrepairable_object_succeeds_with_a_drift_finding(changed: dict[str, Any]) -> None:
    decision = after_lookup(at(**{"mends": True, **changed}), UNFINISHED, 0.5)
    assert (decision.moves, decision.finding, decision.difference) == (
        (T.FOUND_PRESENT,),
        ReviewKind.DRIFT,
        ("tags",),
    )


def test_mismatched_object_is_not_accepted_before_quiescence() -> None:
    renamed = Present(receipt=RECEIPT, complete=False, difference=("slug",))
    waiting = after_lookup(at(unproven=1, quiet_in_s=3.0), renamed, 0.5)
    assert (waiting.moves, waiting.code) == ((T.STILL_UNKNOWN,), "not_as_asked")
    quiet = after_lookup(at(unproven=1), renamed, 0.5)
    assert (quiet.moves, quiet.finding) == ((T.FOUND_PRESENT,), ReviewKind.DRIFT)


def test_missing_object_is_rechecked_within_the_stale_read_window() -> None:
    first = after_pre_send_lookup(at(attempts=9, fresh_in_s=3.0), Foreign(code="gone"), 0.5)
    assert (first.moves, first.retry_in_s) == ((T.NOT_APPLIED,), 3.0)
    fresh = after_lookup(at(looks=9, fresh_in_s=3.0), Foreign(code="gone"), 0.5)
    assert (fresh.moves, fresh.retry_in_s) == ((T.STILL_UNKNOWN,), 3.0)
    assert after_lookup(at(looks=9), Foreign(code="gone"), 0.5).review is ReviewKind.CONFLICT


@pytest.mark.parametrize("code", ["in_use", "changed"])
def test_conflict_opens_no_review_within_the_stale_read_window(code: str) -> None:
    seen = Foreign(code=code, receipt=RECEIPT)
    first = after_pre_send_lookup(at(compensation=True, fresh_in_s=3.0), seen, 0.5)
    assert (first.moves, first.retry_in_s) == ((T.NOT_APPLIED,), 3.0)
    again = after_lookup(at(compensation=True, fresh_in_s=3.0), seen, 0.5)
    assert (again.moves, again.retry_in_s) == ((T.STILL_UNKNOWN,), 3.0)
    assert after_pre_send_lookup(at(compensation=True), seen, 0.5).review is ReviewKind.CONFLICT


def test_duplicate_objects_are_reported_and_not_repaired() -> None:
    decision = after_lookup(at(mends=True), Present(receipt=RECEIPT, rows=2, complete=False, mendable=True), 0.5)
    assert (decision.moves, decision.finding) == ((T.FOUND_PRESENT,), ReviewKind.DUPLICATE)


def test_incomplete_object_with_an_unresolved_attempt_prevents_a_resend() -> None:
    decision = after_pre_send_lookup(at(mends=True, unproven=1), UNFINISHED, 0.5)
    assert (decision.moves, decision.code, decision.proceed) == ((T.NOT_APPLIED, T.DOUBT_REMAINS), "incomplete", False)


@pytest.mark.parametrize(
    "answer",
    [
        Unsent(code="x"),
        Refused(failure=FailureClass.TRANSIENT, code="x"),
        Refused(failure=FailureClass.PERMANENT, code="x"),
        Refused(failure=FailureClass.CONFLICT, code="x"),
    ],
)
def test_failed_request_after_a_recorded_receipt_is_an_unknown_outcome(answer: Unsent | Refused) -> None:
    decision = after_response(at(landed=RECEIPT, attempts=3), answer, 0.5)
    assert (decision.moves, decision.unwind, decision.review) == ((T.OUTCOME_LOST,), False, None)
    if not isinstance(answer, Refused) or answer.failure is not FailureClass.CONFLICT:
        assert before_fence(at(landed=RECEIPT, attempts=3), answer, 0.5).moves == (T.NOT_APPLIED, T.DOUBT_REMAINS)


@pytest.mark.parametrize("seen", [Absent(), Foreign(code="changed"), CannotTell(code="x")])
def test_lookup_that_does_not_confirm_a_receipt_is_an_unknown_outcome(seen: Any) -> None:
    decision = after_pre_send_lookup(at(landed=RECEIPT, mends=True), seen, 0.5)
    assert (decision.moves, decision.proceed) == ((T.NOT_APPLIED, T.DOUBT_REMAINS), False)
