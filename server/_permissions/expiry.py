"""Says when an agent's access needs a renewal."""

from __future__ import annotations

from typing import Final

from execution.store._access import authority

DAY_MS: Final = 86_400_000
WARNING_MS: Final = 7 * DAY_MS


def renewal_reminder(decision: authority.StoredDecision, now_ms: int) -> str:
    """Complete the sentence "Its access ...", or return "" if no renewal is due."""
    left_ms = decision.valid_until_ms - now_ms
    if left_ms <= 0:
        return "has expired"
    if decision.uses >= decision.uses_max or decision.tokens_issued >= decision.tokens_max:
        return "is used up"
    if decision.uses >= 0.9 * decision.uses_max:
        return "is almost used up"
    return "ends soon" if left_ms < min(WARNING_MS, (decision.valid_until_ms - decision.opened_at_ms) / 4) else ""
