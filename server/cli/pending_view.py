"""Formats the tables of `remit ls`. Similar approvals and reviews are grouped into one row."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Final

from rich.console import RenderableType

from execution.store import pending
from execution.text.timestamps import age, spelt
from server.cli.output import line, table
from server.jobs.digest import ALIKE_SHOWN, answered_by

if TYPE_CHECKING:
    from execution.proposal import CommandView
    from server.installation import Installation

COLUMNS: Final = ("command", "state", "about", "by")


async def waiting(at: Installation, principal: str | None) -> tuple[list[dict[str, Any]], list[RenderableType]]:
    """Return pending approvals and reviews as JSON data and as a table, which is omitted if empty."""
    now_ms = at.clock.now_ms()
    every = await at.store.read(lambda conn: pending.alike(conn, at.tenant, after_ms=0, until_ms=now_ms))
    groups = [group for group in every if principal in (None, group.principal)]
    documents = [{name: value for name, value in asdict(group).items() if name != "fresh"} for group in groups]
    rows = [
        (
            group.count,
            group.asked,
            group.site,
            group.principal,
            age((now_ms - group.oldest_ms) / 1000),
            answered_by(group, at.config.settings),
        )
        for group in groups
    ]
    if not rows:
        return documents, []
    told = table(("waiting", "for", "site", "by", "age", "next step"), rows)
    return documents, [told, line("")]


def rows_of(views: Sequence[CommandView]) -> Iterator[tuple[object, ...]]:
    """Yield a row per command, newest first. Long runs of similar waiting commands are reduced to a count."""
    alike = Counter(map(_alike, views))
    listed: Counter[object] = Counter()
    for view in views:
        same = _alike(view)
        listed[same] += 1
        more = alike[same] - ALIKE_SHOWN
        if same is None or more == 1 or listed[same] <= ALIKE_SHOWN:
            about = f"{view.object_id} v{view.object_version} on {view.site}"
            about += " (withdrawal)" if view.takes_down else ""
            yield view.command_id, _state(view), about, view.proposed_by
        elif listed[same] == ALIKE_SHOWN + 1:
            yield f"and {more} more", view.state, f"on {view.site}", view.proposed_by


def _state(view: CommandView) -> str:
    """Format the state, with the approval count or the end of a freeze window where relevant."""
    if view.waiting_for is not None and view.waiting_for.window_ends_ms is not None:
        return f"{view.state} until {spelt(view.waiting_for.window_ends_ms)}"
    several = view.approval.progress if view.state == "AWAITING_APPROVAL" else None
    return f"{view.state}, {several}" if several else view.state


def _alike(view: CommandView) -> object:
    """Return the grouping key of a command that waits for an operator, else None."""
    if view.waiting_for is None or not view.waiting_for.needs_person:
        return None
    return view.principal, view.decision_id, view.site, view.intent, view.state
