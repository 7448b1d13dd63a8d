"""What the row of a waiting proposal needs, in the inbox and in other lists."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from server.console.approvals.overlap import earlier_conflicts
from server.console.approvals.queue import QueueItem
from server.console.rendering import OperatorRequest
from server.jobs.alerts.reminder_times import expires_soon, home_zone


def row_values(visit: OperatorRequest, items: Sequence[QueueItem]) -> dict[str, Any]:
    """Return the values that a page must have to include `proposal_row.html` for these items."""
    return {
        "conflicts": earlier_conflicts([item.shown for item in items if item.change and not item.excluded]),
        "expires_soon": partial(expires_soon, now_ms=visit.now_ms, zone=home_zone(visit.at.config.settings)),
    }
