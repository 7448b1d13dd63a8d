"""Attribution of a found object to the attempt that created it."""

from dataclasses import replace

import pytest

from execution.core.decisions.apply import settle_found_attempt
from execution.core.outcomes import Present, Receipt
from execution.core.states import AttemptSettlement, State
from execution.core.unit_of_work import UnitOfWork
from tests.execution.engine.sagas import attempt, saga

OPEN, LANDED, UNSENT = AttemptSettlement.OPEN, AttemptSettlement.LANDED, AttemptSettlement.UNSENT


@pytest.mark.parametrize(
    ("known", "rows", "then"),
    [
        ([OPEN], 1, [LANDED]),
        ([UNSENT, OPEN], 1, [UNSENT, LANDED]),
        ([OPEN], 2, [OPEN]),
        ([OPEN, OPEN], 1, [OPEN, OPEN]),
        ([OPEN, LANDED], 1, [OPEN, LANDED]),  # the first may land after what the second made was undone
    ],
)
def test_found_object_settles_an_attempt_only_if_attribution_is_unambiguous(
    known: list[AttemptSettlement], rows: int, then: list[AttemptSettlement]
) -> None:
    made = tuple(replace(attempt("cmd_1", one), attempt_id=f"att_{n}") for n, one in enumerate(known))
    draft = UnitOfWork(replace(saga(draft=State.RECONCILING), attempts=made), actor="worker", now_ms=1)
    settle_found_attempt(draft, "cmd_1", Present(receipt=Receipt(resource_id="7"), rows=rows))
    assert [one.settlement for one in draft.saga.attempts_of("cmd_1")] == then
