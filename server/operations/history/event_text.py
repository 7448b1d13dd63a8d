"""Summarizes journal events in one line each.

Scheduling events and minor fields are omitted. `--json` output is not summarized.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

from execution.core.events import EventType, FactType, JournalEvent
from execution.core.transitions import Trigger

MACHINERY: Final[frozenset[EventType]] = frozenset(
    {
        Trigger.VALIDATION_STARTED,
        Trigger.COMMAND_AUTHORIZED,
        Trigger.ENQUEUED,
        Trigger.CLAIMED,
        Trigger.STARTED,
        Trigger.BATCH_ENDED,
        FactType.PLANNED,
        FactType.COMPENSATION_PLANNED,
        FactType.COMPENSATION_STATE,
        FactType.UNBLOCKED,
    }
)
"""Events that only record scheduling, or that repeat another step's events."""

GIST_CHARS_MAX: Final = 100
_SAYS: Final = ("verdict", "kind", "says", "code", "query", "cause", "blocker", "key", "reason", "note")
"""Body fields included in a summary, in display order."""


def is_displayed(event: JournalEvent) -> bool:
    """Whether the event appears in human-readable output."""
    return event.type not in MACHINERY


def event_summary(event: JournalEvent) -> str:
    """Return a one-line summary of the event."""
    body: dict[str, Any] = json.loads(event.body)
    said = [str(body[name]) for name in _SAYS if isinstance(body.get(name), str) and body[name]]
    if event.type is Trigger.FENCED:
        said = [f"attempt {body['number']}", body["cause"]]
    if "rule_id" in body:
        said = [body["by"], f"signed by {body['signed_by']}"]
    if "to" in body:
        said.insert(0, f"{body['from']} → {body['to']}" if body.get("from") else str(body["to"]))
    if event.type is not FactType.VERIFIED and body.get("verdict") != "ABSENT":
        said += _object_reference(body.get("receipt"))
    told = ", ".join(said)
    return told if len(told) <= GIST_CHARS_MAX else f"{told[: GIST_CHARS_MAX - 1]}…"


def _object_reference(receipt: Mapping[str, Any] | None) -> list[str]:
    """Return the object's URL or ID in the external system."""
    name = (receipt.get("reference") or receipt.get("resource_id")) if receipt else None
    return [str(name)] if name else []


def format_value(value: Any) -> str:
    """Format a JSON value on one line."""
    if isinstance(value, list):
        return ", ".join(format_value(item) for item in value)
    if isinstance(value, dict):
        return " ".join(str(part) for part in value.values() if part)
    return str(value)
