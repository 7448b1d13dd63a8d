"""Values that describe an unavailable external system."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """No request goes to the system before `until_ms` (Unix milliseconds). `code` gives the reason."""

    until_ms: int
    code: str
