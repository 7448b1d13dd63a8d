"""Lays out what the read of a pair saw change, for the page of a command."""

import asyncio
from typing import Any

from execution.proposal import CommandView
from server.console.layout.change import Diff, diff_lines
from server.operations.history.observations import CAVEAT, advice_of, observations_of
from server.runtime.installation import Installation


async def observed_changes(at: Installation, view: CommandView) -> dict[str, Any] | None:
    """Return the diffs as `parts`, with their `caveat` and any `advice`."""
    found = await observations_of(at, view)
    if not found:
        return None
    parts = await asyncio.to_thread(lambda: [Diff(each.heading, diff_lines(each.diff)) for each in found])
    return {"parts": parts, "wording": (), "caveat": CAVEAT, "advice": advice_of(found)}
