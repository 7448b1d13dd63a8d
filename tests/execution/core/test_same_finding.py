import json

import pytest

from execution.core.outcomes import Receipt
from execution.core.plans.same_finding import covers_turn, is_same_result, same_finding

UNDOABLE = json.dumps({"kind": "undoable", "note": ""})


def preview(state, **fields):
    text = json.dumps(state)
    return Receipt(resource_id="", data={"remit_approved": text, "remit_state": text, "remit_undo": UNDOABLE, **fields})


@pytest.mark.parametrize(
    ("signed", "real", "is_covered"),
    [
        (preview({"after": 1}, remit_unseen=True), preview({"after": 1, "uid": "a"}), True),
        (preview({"after": 1}), preview({"after": 1, "uid": "a"}), False),
        (preview({"after": 1}, remit_unseen=True), preview({"after": True, "uid": "a"}), False),
        (preview({"after": 1}, remit_unseen=True), preview({"uid": "a"}), False),
        (preview({}, remit_unseen=True), preview({"uid": "a"}), False),
        (preview({"after": 1}, remit_unseen=True), preview({"after": 1, "uid": "a"}, remit_warning="Lost."), False),
        (
            preview({"after": 1}, remit_unseen=True),
            preview({"after": 1, "uid": "a"}, remit_undo=json.dumps({"kind": "final"})),
            False,
        ),
    ],
)
def test_a_provisional_state_covers_only_the_keys_that_it_omits(signed, real, is_covered):
    assert covers_turn(signed, real, is_high_risk=False) is is_covered


@pytest.mark.parametrize("fields", [{}, {"remit_diff": "+a", "digest": "d"}])
def test_a_warning_that_was_signed_without_its_kind_still_matches(fields):
    signed = Receipt(resource_id="", data={"remit_warning": "Lost.", **fields})
    real = Receipt(resource_id="", data={**signed.data, "remit_severity": "loss"})
    assert same_finding(signed, real)
    assert is_same_result(signed, real)


DELETION = {"remit_state": "a", "remit_diff": "-x", "remit_warning": "Lost.", "remit_kept": "k"}


@pytest.mark.parametrize(
    ("found", "is_covered"),
    [
        ({}, True),
        ({"remit_state": "b"}, True),
        ({"remit_diff": "-y"}, False),
        ({"remit_warning": "More is lost."}, False),
        ({"remit_state": "b", "remit_diff": "-x\n-y"}, False),
        ({"remit_state": "b", "remit_kept": "other"}, False),
    ],
)
@pytest.mark.parametrize("is_high_risk", [False, True])
def test_a_deletion_after_other_calls_is_covered_while_it_is_as_shown(found, is_covered, is_high_risk):
    signed = Receipt(
        resource_id="", data={**DELETION, "remit_follows": True, "remit_warning": "Lost. Positions may shift."}
    )
    real = Receipt(resource_id="", data=DELETION | found)
    assert covers_turn(signed, real, is_high_risk=is_high_risk) is is_covered


def test_an_equal_diff_that_is_cut_does_not_cover_another_state():
    cut = DELETION | {"remit_diff": "-x\n… 900 characters of this diff are not shown"}
    signed = Receipt(resource_id="", data=cut | {"remit_follows": True})
    assert not covers_turn(signed, Receipt(resource_id="", data=cut | {"remit_state": "b"}), is_high_risk=False)
