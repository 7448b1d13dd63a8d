"""The title of each kind of review, for pages and alerts."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

REVIEW_TITLES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "VALIDATION_FINDINGS": "A check found problems",
        "CONFLICT": "Conflict with existing content",
        "DRIFT": "Changed or deleted outside Remit",
        "DUPLICATE": "Duplicate found",
        "OUTCOME_UNKNOWN": "Outcome of a step is unknown",
        "PERMANENT_FAILURE": "Step failed with a permanent error",
        "DEAD_LETTER": "Step is no longer retried",
        "COMPENSATION_FAILED": "Rollback failed",
        "POISON": "Command keeps crashing workers",
        "STUCK": "Command is making no progress",
        "GHOST_RUNNING": "Running step has no worker",
        "LATE_FACT": "New information about a finished step",
        "NESTED_SAGA_FAILED": "Nested saga failed",
        "REVOKED_AFTER_PIVOT": "Authorization revoked after publication",
        "ORPHAN": "Object has no matching command",
    }
)
