"""Loads, for all operators, the pending approvals, open reviews, unknown outcomes and stalled commands.

Similar items are grouped and only a few per group are listed, so a flood of proposals cannot hide anything else.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import chain
from typing import Final

from execution.proposal import CommandView
from execution.store._approvals import pending as questions
from execution.store._approvals.pending import APPROVAL, ApprovalFilter, PendingGroup, ReviewItem
from execution.store._commands import registry
from execution.store._commands.registry import RootFilter
from execution.store.connection import Connection
from server._approvals.live_article import read_referenced_text
from server.console._approvals.pending import LISTED_MAX, OVERDUE_MS
from server.installation import Installation
from server.jobs._pending_groups import ALIKE_SHOWN

_HELD: Final = frozenset({"HELD", "AWAITING_AUTHORIZATION", "FINDING_OPEN"})
_UNKNOWN: Final = frozenset({"OUTCOME_UNKNOWN", "RECONCILING"})


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalGroup:
    """A group of similar pending approvals: the first few, and a count of the rest."""

    of: PendingGroup
    views: tuple[CommandView, ...]
    more: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingWork:
    """Items that need attention, oldest first.

    `others` counts unlisted reviews. `idle` holds overdue commands. `titles` maps command IDs to titles.
    """

    approve: tuple[ApprovalGroup, ...]
    questions: tuple[ReviewItem, ...]
    others: int
    unknown: tuple[CommandView, ...]
    held: tuple[CommandView, ...]
    idle: tuple[CommandView, ...]
    titles: Mapping[str, str]

    @property
    def count(self) -> int:
        """The total number of items."""
        piled = sum(len(pile.views) + pile.more for pile in self.approve)
        return piled + len(self.questions) + self.others + len(self.unknown) + len(self.held) + len(self.idle)


async def load_pending_work(at: Installation) -> PendingWork:
    """Load the items that need attention."""
    now_ms = at.clock.now_ms()

    def read_journal(conn: Connection) -> tuple[list[tuple[PendingGroup, tuple[str, ...]]], set[str], set[str]]:
        alike = questions.group_pending(conn, at.tenant, after_ms=0, until_ms=now_ms)
        piles = [(found, load_first_of_group(conn, found)) for found in alike if found.asked == APPROVAL]
        blocked, _ = registry.page_of_roots(
            conn, RootFilter(tenant=at.tenant, blocked=True, unfinished=True), limit=LISTED_MAX
        )
        doubtful = registry.roots_with_unknown_outcome(conn, at.tenant, LISTED_MAX)
        late = registry.due_roots(conn, now_ms - OVERDUE_MS, LISTED_MAX, at.catalog.known_definitions)
        return piles, {*doubtful, *(root.command_id for root in blocked)}, {due.root_id for due in late}

    def load_first_of_group(conn: Connection, found: PendingGroup) -> tuple[str, ...]:
        chosen = ApprovalFilter(decision_id=found.decision_id, principal=found.principal, site=found.site)
        return questions.awaiting_approval(conn, at.tenant, chosen, ALIKE_SHOWN)

    piles, stopped, late = await at.store.read(read_journal)
    open_now = await at.store.read(lambda conn: questions.sample_open_reviews(conn, at.tenant, ALIKE_SHOWN))
    asked = open_now.questions
    wanted = {
        *chain.from_iterable(ids for _, ids in piles),
        *stopped,
        *late,
        *(q.review.root_id for q in asked if q.review.root_id),
    }
    found = {command_id: await at.status.view(command_id) for command_id in sorted(wanted)}
    views = {command_id: view for command_id, view in found.items() if view is not None}
    return PendingWork(
        approve=tuple(_approval_group(pile, [views[one] for one in ids if one in views]) for pile, ids in piles),
        questions=asked,
        others=open_now.count - len(asked),
        unknown=tuple(view for view in views.values() if view.state in _UNKNOWN),
        held=tuple(view for view in views.values() if view.state in _HELD),
        idle=tuple(view for one, view in views.items() if one in late and view.state not in _HELD | _UNKNOWN),
        titles={command_id: view.title for command_id, view in views.items()},
    )


def _approval_group(of: PendingGroup, views: list[CommandView]) -> ApprovalGroup:
    """Build a group, omitting held commands, which have their own section."""
    shown = tuple(view for view in views if view.state == "AWAITING_APPROVAL" and view.approval.state == "PENDING")
    return ApprovalGroup(of=of, views=shown, more=max(0, of.count - len(views)))


async def referenced_text(at: Installation, ref: str | None) -> str:
    """Return the referenced content, or an empty string if there is no reference."""
    return await at.store.read(lambda conn: read_referenced_text(conn, ref))
