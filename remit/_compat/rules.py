"""Released functions about approval rules that Remit no longer calls."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from execution.core._calls.call_risks import why_no_rule_approves


def preview_needs_person(subject: Mapping[str, Any]) -> str | None:
    """Return why no rule may approve this preview, whatever its facts."""
    return why_no_rule_approves("", {"facts": subject.get("facts", {})})
