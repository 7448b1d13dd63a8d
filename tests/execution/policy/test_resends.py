"""A repeat counts as a resend only if it builds on the row, and every command before it was refused."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from execution.core.calls.footprint import FieldUse, Footprint
from execution.core.states import ReviewKind, State
from execution.policy import resends
from execution.store.errors import CommandNotFound
from tests.execution.engine.sagas import attempt, review, saga

REFUSED = saga(state=State.FAILED, ending="failed")
EARLIER = {
    "refused": REFUSED,
    "done": saga(state=State.SUCCESS, ending="completed"),
    "cancelled": saga(state=State.FAILED, ending="cancelled"),
    "abandoned": replace(REFUSED, reviews=(review("cmd_3", ReviewKind.OUTCOME_UNKNOWN),)),
    "unsettled": replace(REFUSED, attempts=(attempt("cmd_3"),)),
    "refused after a success": saga(state=State.FAILED, ending="failed", repeat_of="done"),
}


def load_saga(conn, root_id):
    if root_id not in EARLIER:
        raise CommandNotFound(root_id)
    return EARLIER[root_id]


@pytest.mark.parametrize(
    ("repeat_of", "source", "is_resend"),
    [
        ("refused", "itself", True),
        ("refused", "elsewhere", False),
        ("done", "itself", False),
        ("cancelled", "itself", False),
        ("refused after a success", "itself", False),
        ("abandoned", "itself", False),
        ("unsettled", "itself", False),
        ("archived", "itself", False),
    ],
)
def test_what_counts_as_a_resend(monkeypatch, repeat_of, source, is_resend):
    previewed = SimpleNamespace(footprint=Footprint({"customer 1": {"credit": FieldUse("0", "5", source)}}))
    monkeypatch.setattr(resends, "previewed_write", lambda command: previewed)
    monkeypatch.setattr(resends.registry, "load_saga", load_saga)
    assert resends.is_computed_resend(None, saga(repeat_of=repeat_of)) is is_resend
