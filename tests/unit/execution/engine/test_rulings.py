"""Which rulings the observed facts allow."""

import pytest

from execution.core.outcomes import Present, Receipt
from execution.core.states import CompensationState, ReviewKind, State, Verdict
from execution.core.unit_of_work import Draft
from execution.core.verdicts import untried
from execution.engine.rulings import objection
from tests.unit.execution.engine.sagas import DRAFT, changed, review, saga

THERE = Receipt(resource_id="7")


@pytest.mark.parametrize(
    ("seen", "why"),
    [
        (Present(receipt=THERE), None),
        (Present(receipt=THERE, complete=False), "seen_there"),
        (Present(receipt=THERE, rows=2), "seen_there"),
    ],
)
def test_what_failed_counts_as_done_only_where_all_of_it_is_there_once(seen: Present, why: str | None) -> None:
    asked = review("cmd_1", ReviewKind.PERMANENT_FAILURE, verdict=Verdict.CONTINUE)
    draft = Draft(saga(draft=State.NEEDS_REVIEW), actor="worker", now_ms=1)
    assert objection(draft, asked, seen, 0.0, observable=True) == why


def test_an_answer_to_another_question_does_not_undo_what_could_not_be_undone() -> None:
    """Beside the one about its compensation a step may have one about what somebody changed."""
    columns = {"compensation_state": CompensationState.FAILED, "state": State.SUCCESS}
    unbegun = changed(saga(), DRAFT, **columns).member("cmd_1")
    assert untried(review("cmd_1", ReviewKind.COMPENSATION_FAILED), unbegun)
    assert not untried(review("cmd_1", ReviewKind.DRIFT), unbegun)
