"""Decides whether a call can be approved although an earlier one of its agent is out of date."""

from execution.core.calls.changes import ChangeAction
from execution.core.calls.footprint import previewed_write
from execution.core.calls.requests import request_id_of
from execution.core.plans.groups import Reversibility
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.request import RequestScreen


def is_independent(later: RequestScreen, earlier: RequestScreen) -> bool:
    """Whether both only edit objects, none of them the same, for separate requests, and `later` can be undone.

    Anything else may be one half of a job, such as a deletion whose copy was not made.
    """
    own = _edited_objects(later)
    others = _edited_objects(earlier)
    if not own or not others or own & others:
        return False
    request_id = request_id_of(later.saga)
    if request_id is not None and request_id == request_id_of(earlier.saga):
        return False
    outlook = later.undo_outlook
    return outlook is not None and outlook.kind == Reversibility.UNDOABLE and not outlook.is_limited


def _edited_objects(shown: RequestScreen) -> set[str]:
    """Return what the call reads or sets. It is empty unless that is known, and the call only edits."""
    if not isinstance(shown, CustomApprovalScreen) or (write := previewed_write(shown.saga)) is None:
        return set()
    listed = shown.listed_changes()
    if not listed.is_complete or any(each.action is not ChangeAction.CHANGE for each in listed.changes):
        return set()
    return set(write.footprint.objects)
