"""Predicts a call as releases up to 0.5.0 did, so that their approvals still hold."""

from collections.abc import Sequence
from dataclasses import replace

from adapters.database.connection.client import Database
from adapters.database.preview.forecast import Forecast, forecast
from adapters.database.preview.sequence import Requested
from adapters.database.rows.changes import Overlay
from remit import Rejected


async def former_forecast(
    database: Database, statements: Sequence[Requested], earlier: Overlay, later: Overlay
) -> Forecast | None:
    """Return that forecast if it can differ from the one that turned `earlier` into `later`.

    It may show a wrong value. The write then finds another outcome and rolls back, as it did in those releases.
    """
    if not later.indirect_reads:
        return None
    try:
        return await forecast(database, statements, replace(earlier.copy(), follows_indirect_reads=False))
    except Rejected:
        return None
