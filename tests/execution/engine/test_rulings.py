"""Which rulings the observed facts allow."""

import pytest

from execution.core.outcomes import Present, Receipt
from execution.core.reviews.verdicts import is_untried_compensation
from execution.core.states import CompensationState, ReviewKind, State, Verdict
from execution.core.unit_of_work import UnitOfWork
from execution.engine.rulings import ruling_objection
from tests.execution.engine.sagas import DRAFT, changed, review, saga

THERE = Receipt(resource_id="7")


@pytest.mark.parametrize(
    ("seen", "why"),
    [
        (Present(receipt=THERE), None),
        (Present(receipt=THERE, complete=False), "seen_there"),
        (Present(receipt=THERE, rows=2), "seen_there"),
    ],
)
def test_continue_ruling_is_refused_for_incomplete_or_duplicate_objects(seen: Present, why: str | None) -> None:
    asked = review("cmd_1", ReviewKind.PERMANENT_FAILURE, verdict=Verdict.CONTINUE)
    draft = UnitOfWork(saga(draft=State.NEEDS_REVIEW), actor="worker", now_ms=1)
    assert ruling_objection(draft, asked, seen, 0.0, observable=True) == why


def test_only_a_compensation_review_applies_to_an_untried_compensation() -> None:
    """Beside the one about its compensation a step may have one about what somebody changed."""
    columns = {"compensation_state": CompensationState.FAILED, "state": State.SUCCESS}
    unbegun = changed(saga(), DRAFT, **columns).member("cmd_1")
    assert is_untried_compensation(review("cmd_1", ReviewKind.COMPENSATION_FAILED), unbegun)
    assert not is_untried_compensation(review("cmd_1", ReviewKind.DRIFT), unbegun)
