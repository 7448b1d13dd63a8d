"""A ruling is rejected if it contradicts what Remit can see, or comes while a request may still land."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from execution.core.command import receipt_json
from execution.core.decisions.duplicates import removal_params
from execution.core.decisions.restored_steps import STATE_CHANGED
from execution.core.events import canonical
from execution.core.outcomes import Absent, CannotTell, Foreign, Pending, Present, Receipt
from execution.core.states import AttemptSettlement, CompensationState, EffectClass, Phase, ReviewKind, State, Verdict
from execution.core.unit_of_work import UnitOfWork
from execution.engine.rulings import _has_lookup, check_removal, ruling_objection
from execution.store.errors import FenceRefused
from tests.execution.core.rows import row
from tests.execution.engine.sagas import DRAFT, attempt, changed, review, saga
from tests.support.operators import Known, ruled

OURS = Receipt(resource_id="7")
DUPLICATE = Receipt(resource_id="8")
THERE = Present(receipt=OURS)
TWICE = Present(receipt=OURS, rows=2)
EDITED = Foreign(code="version_differs")
UNREADABLE = CannotTell(code="timeout")
NOT_ASKED = CannotTell(code="no_lookup", unasked=True)

IN_REVIEW = saga(draft=State.NEEDS_REVIEW)
IN_DOUBT = replace(IN_REVIEW, attempts=(attempt("cmd_1"),))
PIVOT_IN_DOUBT = changed(IN_DOUBT, DRAFT, effect_class=EffectClass.PIVOT)
ACKNOWLEDGED = changed(IN_REVIEW, DRAFT, receipt=canonical(receipt_json(OURS)))
DONE = changed(saga(draft=State.SUCCESS), DRAFT, external_resource_id=OURS.resource_id)


def objection(state, verdict, seen, *, kind=None, quiet_in_s=0.0, on="cmd_1", at_ms=10**6):
    """`seen` is the result of the lookup, or None if the step has none."""
    if kind is None:
        is_removal = state is DONE and verdict == "compensate"
        kind = ReviewKind.DUPLICATE if is_removal else ReviewKind.OUTCOME_UNKNOWN
    ruling = review(on, kind, verdict=Verdict(verdict), answered_at_ms=at_ms)
    draft = UnitOfWork(state, actor="worker", now_ms=at_ms)
    return ruling_objection(draft, ruling, seen, quiet_in_s, observable=seen is not None)


@pytest.mark.parametrize(
    ("state", "verdict", "seen", "code"),
    [
        (IN_DOUBT, "present", THERE, None),
        (IN_DOUBT, "present", Absent(), "not_seen_there"),
        (IN_DOUBT, "absent", Absent(), None),
        (IN_DOUBT, "absent", THERE, "seen_there"),
        (IN_DOUBT, "absent", Pending(), "still_pending"),
        (IN_DOUBT, "absent", EDITED, "still_in_the_way"),
        (IN_DOUBT, "absent", CannotTell(code=STATE_CHANGED), STATE_CHANGED),
        (IN_DOUBT, "absent", UNREADABLE, "cannot_be_read"),
        (IN_DOUBT, "absent", NOT_ASKED, None),
        (IN_DOUBT, "abandon", EDITED, None),
        (PIVOT_IN_DOUBT, "abandon", EDITED, "still_in_the_way"),
        (PIVOT_IN_DOUBT, "absent", NOT_ASKED, "cannot_be_read"),
        (PIVOT_IN_DOUBT, "compensate", None, None),
        (PIVOT_IN_DOUBT, "compensate", THERE, "seen_there"),
        (ACKNOWLEDGED, "compensate", None, "receipt_on_record"),
        (ACKNOWLEDGED, "absent", Absent(), "receipt_on_record"),
        (ACKNOWLEDGED, "continue", None, "seen_there"),
        (IN_REVIEW, "abandon", THERE, None),
        (replace(IN_REVIEW, attempts=(attempt("cmd_1", AttemptSettlement.QUIET),)), "abandon", THERE, "seen_there"),
        (IN_REVIEW, "rebase", EDITED, None),
        (IN_REVIEW, "rebase", UNREADABLE, "nothing_to_rebase_on"),
        (IN_REVIEW, "rebase", Foreign(code="trashed"), "nothing_to_rebase_on"),
        (DONE, "absent", Absent(), "no_longer_in_review"),
        (DONE, "compensate", TWICE, None),
        (DONE, "compensate", THERE, "not_seen_there"),
        (DONE, "compensate", Absent(), "not_seen_there"),
        (DONE, "compensate", UNREADABLE, "cannot_be_read"),
        (DONE, "compensate", Present(receipt=DUPLICATE, rows=2), "receipt_not_seen"),
    ],
)
def test_a_ruling_must_agree_with_the_lookup(state, verdict, seen, code):
    assert objection(state, verdict, seen) == code


@pytest.mark.parametrize(
    ("state", "verdict", "seen"),
    [
        (IN_DOUBT, "absent", Absent()),
        (IN_DOUBT, "rebase", EDITED),
        (DONE, "compensate", TWICE),
        (PIVOT_IN_DOUBT, "compensate", None),
    ],
)
def test_a_ruling_that_leads_to_a_write_waits_for_quiescence(state, verdict, seen):
    assert objection(state, verdict, seen) is None
    assert objection(state, verdict, seen, quiet_in_s=1.0) == "not_quiescent"


def test_no_duplicate_is_removed_if_the_time_of_quiescence_is_unknown():
    assert objection(DONE, "compensate", TWICE, quiet_in_s=None) == "not_quiescent"


def test_without_a_lookup_the_operator_must_have_checked_after_quiescence():
    assert objection(IN_DOUBT, "absent", None) is None
    assert objection(IN_DOUBT, "absent", None, at_ms=6) == "not_quiescent"
    assert objection(IN_DOUBT, "absent", Absent(), at_ms=6) is None


def test_a_step_does_not_continue_while_its_conflict_remains():
    assert objection(IN_REVIEW, "continue", Absent(), kind=ReviewKind.CONFLICT) is None
    assert objection(IN_REVIEW, "continue", EDITED, kind=ReviewKind.CONFLICT) == "still_in_the_way"


def test_a_command_can_be_abandoned_only_before_its_pivot_and_its_end():
    assert objection(saga(), "abandon", None, on="cmd_root") is None
    assert objection(saga(phase=Phase.POST_PIVOT), "abandon", None, on="cmd_root") == "too_late"
    assert objection(saga(state=State.FAILED), "abandon", None, on="cmd_root") == "too_late"
    completed = saga(publish=State.NEEDS_REVIEW, phase=Phase.COMPLETED)
    assert objection(completed, "abandon", Absent(), on="cmd_3") == "already_completed"


def test_a_rollback_that_never_ran_counts_as_done_only_if_the_object_is_gone():
    untried = changed(DONE, DRAFT, compensation_state=CompensationState.FAILED)
    assert objection(untried, "present", Absent(), kind=ReviewKind.COMPENSATION_FAILED) is None
    assert objection(untried, "present", THERE, kind=ReviewKind.COMPENSATION_FAILED) == "not_seen_gone"


@pytest.mark.parametrize(
    ("state", "is_looked_up"),
    [(IN_DOUBT, True), (IN_REVIEW, False)],
    ids=["sent", "never sent"],
)
def test_abandoning_a_step_that_crashes_workers_needs_a_lookup_only_if_it_was_sent(state, is_looked_up):
    leased = SimpleNamespace(saga=state, action=lambda command_id: SimpleNamespace(observe=object()))
    assert _has_lookup(leased, review("cmd_1", ReviewKind.POISON, verdict=Verdict.ABANDON)) is is_looked_up
    assert not _has_lookup(leased, review("cmd_root", ReviewKind.STUCK, verdict=Verdict.ABANDON))


def fence_removal(verdict, target):
    facts = canonical({"extra": [{"id": DUPLICATE.resource_id, "reference": "", "version": ""}]})
    asked = review("cmd_1", ReviewKind.DUPLICATE, facts=facts)
    signature = ruled(asked, verdict, "olivia", "", 9)["signature"]
    ruling = replace(asked, verdict=verdict, closed_by="operator:olivia", answered_at_ms=9, signature=signature)
    removal = row("cmd_5", 5, compensates="cmd_1", params=removal_params(ruling, target))
    draft = UnitOfWork(replace(DONE, reviews=(ruling,)), actor="worker", now_ms=10)
    check_removal(SimpleNamespace(env=SimpleNamespace(operators=Known())), draft, removal)


@pytest.mark.parametrize(("verdict", "target"), [(Verdict.CONTINUE, DUPLICATE), (Verdict.COMPENSATE, OURS)])
def test_a_validly_signed_ruling_removes_only_what_it_says(verdict, target):
    fence_removal(Verdict.COMPENSATE, DUPLICATE)
    with pytest.raises(FenceRefused) as refused:
        fence_removal(verdict, target)
    assert refused.value.scopes == ("ruled_otherwise",)


def test_abandoning_a_published_command_is_too_late_except_for_its_notifications():
    published = saga(publish=State.SUCCESS, phase=Phase.POST_PIVOT)
    assert objection(published, "abandon", None, kind=ReviewKind.STUCK, on="cmd_2") is None
    assert objection(published, "abandon", None, kind=ReviewKind.STUCK, on="cmd_root") == "too_late"
    assert objection(saga(), "present", None, on="cmd_root") == "no_longer_in_review"
