"""Previews a call on top of what the earlier calls of its plan will have written."""

from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from typing import Any

from adapters.database.preview.forecast import Forecast
from adapters.database.preview.key_ranges import UnlistedRanges
from adapters.database.preview.sequence import Requested
from adapters.database.rows.changes import Overlay
from remit import ErrorCode, Rejected


async def after_earlier_calls(
    planned: MutableMapping[str, Any],
    statements: Sequence[Requested],
    predict: Callable[[Overlay], Awaitable[Forecast]],
    *,
    compares_ranges: bool,
) -> tuple[Forecast, Overlay]:
    """Return the forecast and the earlier changes that concern it. Record its own changes for the later calls.

    Plans of releases up to 0.5.0 were approved without `compares_ranges`.
    """
    written = planned.get("written", Overlay())
    ranges = planned.setdefault("unlisted_ranges", UnlistedRanges())
    earlier = ranges.narrowed(written, statements) if compares_ranges else written
    overlay = earlier.copy()
    try:
        found = await predict(overlay)
    except Rejected as error:
        if earlier is written or error.code != ErrorCode.CONSTRAINT_VIOLATED:
            raise
        # The conflicting row may be in another range, where an earlier call changes it.
        return await after_earlier_calls(planned, statements, predict, compares_ranges=False)
    ranges.record(found)
    overlay.opaque |= written.opaque
    planned["written"] = overlay
    return found, earlier
