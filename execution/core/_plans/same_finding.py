"""Compares what a call's check found in the preview of a plan with what it finds later."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.core._calls.check_fields import (
    ADVISORY_FIELD,
    APPROVED_FIELD,
    CHANGE_FIELD,
    CUT_OFF_FIELD,
    DELETED_FIELD,
    DIFF_FIELD,
    FOLLOWS_FIELD,
    FORMER_DIFF_FIELD,
    FORMER_STATE_FIELD,
    GUARD_FIELD,
    KEPT_FIELD,
    LOST_TEXT_FIELD,
    NAMED_FIELD,
    OUTLOOK_FIELD,
    PREFIX,
    STATE_FIELD,
    STATE_PARTS_FIELD,
    STEADY_FIELD,
    UNSEEN_FIELD,
    WARNING_FIELD,
)
from execution.core._calls.readings import ABSENT, Reading
from execution.core._calls.signed_changes import signed_changes
from execution.core.events import canonical
from execution.core.outcomes import Receipt


def same_finding(signed: Receipt, real: Receipt) -> bool:
    """Whether the approver of the first result would have seen the same change in the second."""
    if signed.data.get(ADVISORY_FIELD):
        return True
    if _loses_undo(signed.data, real.data) or _reaches_further(signed.data, real.data):
        return False
    if FORMER_STATE_FIELD in real.data and signed.data.get(APPROVED_FIELD) == real.data[FORMER_STATE_FIELD]:
        return True
    if STEADY_FIELD in signed.data and signed.data[STEADY_FIELD] == real.data.get(STEADY_FIELD):
        return True
    if STEADY_FIELD in real.data:  # an earlier release signed the same result without it
        real = replace(real, data={name: value for name, value in real.data.items() if name != STEADY_FIELD})
    if GUARD_FIELD in signed.data and not _has_kept_fields(signed.data, real.data):  # such as the object's name
        return False
    for field in (CHANGE_FIELD, STATE_FIELD):
        if field in signed.data:
            return signed.data[field] == real.data.get(field)
    if has_only_own_fields(signed.data) and DIFF_FIELD not in signed.data:
        return _guarded_fields(signed.data) == _guarded_fields(real.data)
    return is_same_result(signed, real) or _is_former_layout(signed.data, real.data)


def is_same_result(signed: Receipt, real: Receipt) -> bool:
    """Whether two results are equal, apart from how different releases present the same values."""
    ignored = {LOST_TEXT_FIELD, CUT_OFF_FIELD}
    if "digest" in signed.data and "\n… " in str(signed.data.get(DIFF_FIELD)):
        ignored |= {DIFF_FIELD, FORMER_DIFF_FIELD}  # the digest covers the values, of which the diff has only a part
    return _without(signed, ignored) == _without(real, ignored)


def _without(result: Receipt, fields: set[str]) -> Receipt:
    return replace(result, data={name: value for name, value in result.data.items() if name not in fields})


def _is_former_layout(signed: Mapping[str, Any], real: Mapping[str, Any]) -> bool:
    """Whether an earlier release signed the same comparison, which it drew differently."""
    if real.get(FORMER_DIFF_FIELD) != Reading.of(signed.get(DIFF_FIELD)).digest:
        return False
    others = (signed.keys() | real.keys()) - {
        DIFF_FIELD,
        FORMER_DIFF_FIELD,
        DELETED_FIELD,
        LOST_TEXT_FIELD,
        CUT_OFF_FIELD,
    }
    return all(signed.get(name) == real.get(name) for name in others)


def covers_turn(signed: Receipt, real: Receipt, *, is_high_risk: bool) -> bool:
    """Whether a plan's approval covers what a check finds at its call's turn, after the earlier calls have run."""
    if not is_provisional(signed):
        return same_finding(signed, real)
    if APPROVED_FIELD in signed.data:
        fields = (APPROVED_FIELD, FORMER_STATE_FIELD, STATE_PARTS_FIELD)
        return same_finding(signed, real) or any(_completes_state(signed.data, real.data, field) for field in fields)
    if is_high_risk or WARNING_FIELD in real.data or _loses_undo(signed.data, real.data):
        return False
    if signed.data.get(FOLLOWS_FIELD):
        return _has_kept_fields(signed.data, real.data)
    return all(digest == ABSENT.digest for digest in _guarded_fields(real.data).values())


def _has_kept_fields(signed: Mapping[str, Any], real: Mapping[str, Any]) -> bool:
    """A call whose read fails at its turn has no such digests, and is not covered."""
    if KEPT_FIELD not in signed:
        return True
    return KEPT_FIELD in real and set(signed[KEPT_FIELD].split()) <= set(real[KEPT_FIELD].split())


def _completes_state(signed: Mapping[str, Any], real: Mapping[str, Any], field: str) -> bool:
    """Whether a connector's state only adds what its provisional preview could not know, such as a new object's ID."""
    known = json.loads(signed[APPROVED_FIELD])
    whole = json.loads(real.get(field, "null"))
    if not (known and isinstance(known, dict) and isinstance(whole, dict)):
        return False
    if _loses_undo(signed, real) or real.get(WARNING_FIELD) not in (None, signed.get(WARNING_FIELD)):
        return False
    return canonical(known) == canonical({key: value for key, value in whole.items() if key in known})


def replaces_unseen_object(real: Receipt) -> bool:
    """Whether a call that had no preview would lose something, or replace an object that may not be the plan's own.

    A connector writes only what a person has seen, so that always holds for its calls.
    """
    if WARNING_FIELD in real.data or APPROVED_FIELD in real.data:
        return True
    return bool(real.data.get(NAMED_FIELD) and real.data[STATE_FIELD] != ABSENT.digest)


def is_provisional(signed: Receipt) -> bool:
    """Whether the preview could not know the value at the call's turn, so that another one is no sign of an edit."""
    return bool(signed.data.get(FOLLOWS_FIELD) or signed.data.get(UNSEEN_FIELD))


def has_only_own_fields(data: Mapping[str, Any]) -> bool:
    """Whether a check's result is Remit's own record, without values that an intent has read."""
    return bool(data) and all(name.startswith(PREFIX) for name in data)


def _guarded_fields(data: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name.startswith((STATE_FIELD, WARNING_FIELD))}


def _loses_undo(signed: Mapping[str, Any], real: Mapping[str, Any]) -> bool:
    return OUTLOOK_FIELD in signed and not is_final(signed) and is_final(real)


def _reaches_further(signed: Mapping[str, Any], real: Mapping[str, Any]) -> bool:
    """A migration can change what a trigger's functions write, and limits on tables were judged by the signed list."""
    approved = signed_changes([signed]).reach
    if approved is None:
        return False
    current = signed_changes([real])
    if current.reach is None:
        return not current.is_complete
    return not set(current.reach) <= set(approved)


def is_final(data: Mapping[str, Any]) -> bool:
    """Whether a check's result says that the call cannot be undone."""
    return bool(json.loads(data.get(OUTLOOK_FIELD, "{}")).get("kind") == "final")
