"""Loads the overview page: pending approvals, open reviews, unknown outcomes and stalled commands.

Similar items are grouped and only a few per group are listed, so a flood of proposals cannot hide anything else.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import chain
from typing import Final

from execution.proposal import CommandView
from execution.store import pending as questions
from execution.store import registry
from execution.store.connection import Connection
from execution.store.pending import APPROVAL, Alike, Chosen, Question
from execution.store.registry import Filter
from server.installation import Installation
from server.jobs.digest import ALIKE_SHOWN

LISTED_MAX: Final = 100
OVERDUE_MS: Final = 60_000
"""A command overdue by this long is shown as stalled."""
_HELD: Final = frozenset({"HELD", "AWAITING_AUTHORIZATION", "FINDING_OPEN"})
_UNKNOWN: Final = frozenset({"OUTCOME_UNKNOWN", "RECONCILING"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Pile:
    """A group of similar pending approvals: the first few, and a count of the rest."""

    of: Alike
    views: tuple[CommandView, ...]
    more: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Needs:
    """Items that need attention, oldest first.

    `others` counts unlisted reviews. `idle` holds overdue commands. `titles` maps command IDs to titles.
    """

    approve: tuple[Pile, ...]
    questions: tuple[Question, ...]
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


async def needs_of(at: Installation) -> Needs:
    """Load the items that need attention."""
    now_ms = at.clock.now_ms()

    def read(conn: Connection) -> tuple[list[tuple[Alike, tuple[str, ...]]], set[str], set[str]]:
        alike = questions.alike(conn, at.tenant, after_ms=0, until_ms=now_ms)
        piles = [(found, _first(conn, found)) for found in alike if found.asked == APPROVAL]
        blocked, _ = registry.page(conn, Filter(tenant=at.tenant, blocked=True, unfinished=True), limit=LISTED_MAX)
        doubtful = registry.roots_in_doubt(conn, at.tenant, LISTED_MAX)
        late = registry.due_roots(conn, now_ms - OVERDUE_MS, LISTED_MAX, at.catalog.known)
        return piles, {*doubtful, *(root.command_id for root in blocked)}, {due.root_id for due in late}

    def _first(conn: Connection, found: Alike) -> tuple[str, ...]:
        chosen = Chosen(decision_id=found.decision_id, principal=found.principal, site=found.site)
        return questions.awaiting(conn, at.tenant, chosen, ALIKE_SHOWN)

    piles, stopped, late = await at.store.read(read)
    open_now = await at.store.read(lambda conn: questions.few_of_each(conn, at.tenant, ALIKE_SHOWN))
    asked = open_now.questions
    wanted = {
        *chain.from_iterable(ids for _, ids in piles),
        *stopped,
        *late,
        *(q.review.root_id for q in asked if q.review.root_id),
    }
    found = {command_id: await at.status.view(command_id) for command_id in sorted(wanted)}
    views = {command_id: view for command_id, view in found.items() if view is not None}
    return Needs(
        approve=tuple(_piled(pile, [views[one] for one in ids if one in views]) for pile, ids in piles),
        questions=asked,
        others=open_now.count - len(asked),
        unknown=tuple(view for view in views.values() if view.state in _UNKNOWN),
        held=tuple(view for view in views.values() if view.state in _HELD),
        idle=tuple(view for one, view in views.items() if one in late and view.state not in _HELD | _UNKNOWN),
        titles={command_id: view.title for command_id, view in views.items()},
    )


def _piled(of: Alike, views: list[CommandView]) -> Pile:
    """Build a group, omitting held commands, which have their own section."""
    shown = tuple(view for view in views if view.state == "AWAITING_APPROVAL" and view.approval.state == "PENDING")
    return Pile(of=of, views=shown, more=max(0, of.count - len(views)))
