"""Compares what a call's check found in the preview of a plan with what it finds later."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.core.calls.check_fields import PREFIX, STATE_FIELD, WARNING_FIELD, PreviewData
from execution.core.calls.readings import ABSENT, Reading
from execution.core.calls.signed_changes import signed_changes
from execution.core.events import canonical
from execution.core.outcomes import Receipt


def same_finding(signed: Receipt, real: Receipt) -> bool:
    """Whether the approver of the first result would have seen the same change in the second."""
    shown = PreviewData.of(signed.data)
    found = PreviewData.of(real.data)
    if shown.is_advisory:
        return True
    if shown.risk_digests is not None:
        from execution.core.calls.risks import adds_risk  # few checks have risks

        return not adds_risk(shown, found)
    if _loses_undo(shown, found) or _reaches_further(signed.data, real.data):
        return False
    if shown.source_digests not in (None, found.source_digests):
        return False
    if found.former_state_json is not None and shown.state_json == found.former_state_json:
        return True
    if shown.steady_digest is not None and shown.steady_digest == found.steady_digest:
        return True
    if shown.guard_terms is not None and not _has_kept_fields(shown, found):  # such as the object's name
        return False
    if shown.edit_digest is not None:
        return shown.edit_digest == found.edit_digest
    if shown.state_digest is not None:
        return shown.state_digest == found.state_digest
    if has_only_own_fields(signed.data) and shown.diff is None:
        return _guarded_fields(signed.data) == _guarded_fields(real.data)
    found = replace(found, steady_digest=None)  # an earlier release signed the same result without it
    return is_same_result(signed, replace(real, data=found.stored())) or _is_former_layout(shown, found)


def is_same_result(signed: Receipt, real: Receipt) -> bool:
    """Whether two results are equal, apart from how different releases present the same values."""
    shown = _without_losses(PreviewData.of(signed.data))
    found = _without_losses(PreviewData.of(real.data))
    if "digest" in shown.others and "\n… " in str(shown.diff):
        # The digest covers the values, of which the diff has only a part.
        shown = _without_diff(shown)
        found = _without_diff(found)
    return replace(signed, data=shown.stored()) == replace(real, data=found.stored())


def _without_losses(preview: PreviewData) -> PreviewData:
    if "digest" in preview.others:  # its list of changes only adds a caution to the diff
        preview = replace(preview, changes_json=None)
    preview = replace(preview, record_json=None)
    preview = replace(preview, packed_values=None, stale_warning=None, is_held_as_stale=None, is_based_on_reads=None)
    preview = replace(preview, unshown=None, stale_note=None, change_context_json=None, findings_json=None)
    return replace(preview, lost_text_json=None, is_cut_off=None, warning_kind=None, doubt=None, caution_kind=None)


def _without_diff(preview: PreviewData) -> PreviewData:
    return replace(preview, diff=None, former_diff_digest=None)


def _is_former_layout(shown: PreviewData, found: PreviewData) -> bool:
    """Whether an earlier release signed the same comparison, which it drew differently."""
    if found.former_diff_digest != Reading.of(shown.diff).digest:
        return False
    return _without_drawing(shown) == _without_drawing(found)


def _without_drawing(preview: PreviewData) -> PreviewData:
    return replace(_without_losses(_without_diff(preview)), packed_deleted_copy=None)


def covers_turn(signed: Receipt, real: Receipt, *, is_high_risk: bool) -> bool:
    """Whether a plan's approval covers what a check finds at its call's turn, after the earlier calls have run."""
    if not is_provisional(signed):
        return same_finding(signed, real)
    shown = PreviewData.of(signed.data)
    found = PreviewData.of(real.data)
    if shown.risk_digests is not None:
        return True  # they were compared before the first call, and the earlier calls may have added some
    if shown.state_json is not None:
        states = (found.state_json, found.former_state_json, found.state_parts_json)
        return same_finding(signed, real) or any(_completes_state(shown, found, state) for state in states)
    if _is_as_shown(shown, found):
        return True
    if is_high_risk or found.warning is not None or _loses_undo(shown, found):
        return False
    if shown.follows_earlier_calls:
        return _has_kept_fields(shown, found)
    return all(digest == ABSENT.digest for digest in _guarded_fields(real.data).values())


def _is_as_shown(shown: PreviewData, found: PreviewData) -> bool:
    """Whether a second question would show the diff and the warning that the plan's page had."""
    if shown.is_unseen or shown.diff is None or found.diff is None or shown.state_digest is None:
        return False
    has_new_warning = (found.warning or "") not in (shown.warning or "")  # the page may have had one more
    if has_new_warning or _loses_undo(shown, found) or not _has_kept_fields(shown, found):
        return False
    if shown.state_digest == found.state_digest:  # the plan's diff may end with a note on the earlier calls
        return f"{shown.diff}\n".startswith(f"{found.diff}\n")
    is_cut = "\n… " in shown.diff
    return shown.kept_digests is not None and shown.diff == found.diff and not is_cut


def _has_kept_fields(shown: PreviewData, found: PreviewData) -> bool:
    """A call whose read fails at its turn has no such digests, and is not covered."""
    if shown.kept_digests is None:
        return True
    if found.kept_digests is None:
        return False
    return set(shown.kept_digests.split()) <= set(found.kept_digests.split())


def _completes_state(shown: PreviewData, found: PreviewData, state_json: str | None) -> bool:
    """Whether a connector's state only adds what its provisional preview could not know, such as a new object's ID."""
    known = json.loads(shown.state_json or "null")
    whole = json.loads(state_json or "null")
    if not (known and isinstance(known, dict) and isinstance(whole, dict)):
        return False
    if _loses_undo(shown, found) or found.warning not in (None, shown.warning):
        return False
    return canonical(known) == canonical({key: value for key, value in whole.items() if key in known})


def replaces_unseen_object(real: Receipt) -> bool:
    """Whether a call that had no preview would lose something, or replace an object that may not be the plan's own.

    A connector writes only what a person has seen, so that always holds for its calls.
    """
    found = PreviewData.of(real.data)
    if found.warning is not None or found.state_json is not None:
        return True
    return bool(found.is_named) and found.state_digest != ABSENT.digest


def is_provisional(signed: Receipt) -> bool:
    """Whether the preview could not know the value at the call's turn, so that another one is no sign of an edit."""
    shown = PreviewData.of(signed.data)
    return bool(shown.follows_earlier_calls or shown.is_unseen)


def has_only_own_fields(data: Mapping[str, Any]) -> bool:
    """Whether a check's result is Remit's own record, without values that an intent has read."""
    return bool(data) and all(name.startswith(PREFIX) for name in data)


def _guarded_fields(data: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name.startswith((STATE_FIELD, WARNING_FIELD))}


def _loses_undo(shown: PreviewData, found: PreviewData) -> bool:
    return shown.outlook_json is not None and not shown.is_final and found.is_final


def _reaches_further(signed: Mapping[str, Any], real: Mapping[str, Any]) -> bool:
    """A migration can change what a trigger's functions write, and limits on tables were judged by the signed list."""
    approved = signed_changes([signed]).reach
    if approved is None:
        return False
    current = signed_changes([real])
    if current.reach is None:
        return not current.is_complete
    return not set(current.reach) <= set(approved)
