"""Calls that Remit cannot count or describe, measured against the limits for one approver."""

import json

import pytest

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import CHANGES_FIELD, FACTS_FIELD, WARNING_FIELD
from execution.policy.size_limits import SizeLimit, measure_call, why_two_approvers


def preview(action, *, is_complete=True, warning=False, **facts):
    listed = ChangeList((Change(kind="row", name="a", action=action),), is_complete)
    data = {CHANGES_FIELD: listed.to_json(), FACTS_FIELD: json.dumps(facts)}
    return {"preview": {"data": data | ({WARNING_FIELD: "Rows may be lost."} if warning else {})}}


UNCOUNTED_DELETIONS = preview(ChangeAction.CHANGE, is_complete=False, warning=True, statements=["update", "delete"])
UNCOUNTED_UPDATES = preview(ChangeAction.CHANGE, is_complete=False, warning=True, statements=["update"])
WITH_TRIGGER = preview(ChangeAction.CHANGE, is_complete=False)


@pytest.mark.parametrize(
    ("results", "limit", "needs_two"),
    [
        (preview(ChangeAction.CHANGE, rows=11), SizeLimit(rows=10), True),
        (preview(ChangeAction.CHANGE, rows=10), SizeLimit(rows=10), False),
        (WITH_TRIGGER, SizeLimit(rows=10, deleted_rows=0), False),
        (UNCOUNTED_UPDATES, SizeLimit(rows=10), True),
        (UNCOUNTED_UPDATES, SizeLimit(deleted_rows=0), False),
        (UNCOUNTED_DELETIONS, SizeLimit(deleted_rows=10), True),
        ({}, SizeLimit(rows=10), True),
        ({}, SizeLimit(deleted_rows=10), True),
        (preview(ChangeAction.UNKNOWN), SizeLimit(rows=10, deleted_rows=10), False),
        ({}, SizeLimit(deleted_rows=0), True),
    ],
)
def test_a_call_needs_two_people_if_it_may_exceed_the_limit(results, limit, needs_two):
    calls = [measure_call("shop", results, is_final=False, is_undo=False)]
    assert bool(why_two_approvers({"shop": limit}, calls, is_plan=False)) == needs_two
    assert why_two_approvers({"crm": limit}, calls, is_plan=False) is None
