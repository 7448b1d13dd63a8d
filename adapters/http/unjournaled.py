"""Sends requests that are not business effects: operator alerts, monitoring reports and OAuth token requests.

They have no fence and no journal entry, because losing or repeating one changes nothing that was approved. Everything
a saga sends goes through the engine instead.
"""

from typing import Final

from execution.core.outcomes import WriteOutcome
from execution.core.request import Prepared

DEADLINE_S: Final = 20.0


async def send_unjournaled(prepared: Prepared, deadline_s: float = DEADLINE_S) -> WriteOutcome:
    """Connect, send once and close."""
    try:
        return await prepared.connect() or await prepared.send(deadline_s)
    finally:
        await prepared.close()
