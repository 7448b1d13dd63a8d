"""Arranges a command's steps, attempts, waits and events as a timeline."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, field

from execution.core.command import Attempt, Command, Review, SagaState
from execution.core.events import FactType, JournalEvent
from execution.core.states import Blocker, CommandKind, State
from execution.proposal import NestedSagaView
from execution.views.attempts import shown_attempts
from execution.views.nested import nested_saga_views
from execution.views.summary import shown_state
from server.operations.history.event_text import is_displayed


@dataclass(slots=True)
class BlockedPeriod:
    """A period in which the command was blocked. `until_ms` is None while it lasts."""

    blocker: Blocker
    since_ms: int
    until_ms: int | None


@dataclass(slots=True, kw_only=True)
class TimelineEntry:
    """The root, a step or a compensation. `undoes` names the step that it compensates."""

    row: Command
    state: str
    undoes: str | None
    attempts: tuple[Attempt, ...]
    reviews: list[Review]
    events: list[JournalEvent] = field(default_factory=list)
    waits: list[BlockedPeriod] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class TimelineGroup:
    """A nested saga and its contents."""

    nested: NestedSagaView
    entries: list[TimelineEntry | TimelineGroup] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Timeline:
    """A command's own history, its steps in order, and its compensations."""

    root: TimelineEntry
    steps: list[TimelineEntry | TimelineGroup]
    compensations: list[TimelineEntry]


def timeline_of(saga: SagaState, events: Sequence[JournalEvent]) -> Timeline:
    """Build the timeline from the saga and its events, oldest first."""
    entries = {row.command_id: _timeline_entry(saga, row) for row in (saga.root, *saga.members)}
    root, *members = entries.values()
    for event in filter(is_displayed, events):
        entries.get(event.command_id, root).events.append(event)
    for wait in _blocked_periods(saga.root, events):
        ends = ((entry, entry.row.completed_at_ms) for entry in members)
        delayed = next((entry for entry, end_ms in ends if end_ms is None or end_ms > wait.since_ms), root)
        delayed.waits.append(wait)
    for approval in saga.approvals:
        if approval.state == "PENDING" and not entries[approval.command_id].row.is_terminal:
            entries[approval.command_id].state = Blocker.AWAITING_APPROVAL
    steps = _group_by_nested_saga([entry for entry in members if not entry.undoes], nested_saga_views(saga))
    return Timeline(root, steps, [entry for entry in members if entry.undoes])


def passed_checks(saga: SagaState, timeline: Timeline) -> list[TimelineEntry]:
    """Return the checks that passed without a wait or a review. They are named after what would have failed."""
    approval_gates = {approval.command_id for approval in saga.approvals}
    entries = (each for each in timeline.steps if isinstance(each, TimelineEntry) and not (each.reviews or each.waits))
    gates = (each for each in entries if each.row.kind is CommandKind.GATE and each.row.state is State.SUCCESS)
    return [each for each in gates if each.row.command_id not in approval_gates]


def _timeline_entry(saga: SagaState, row: Command) -> TimelineEntry:
    return TimelineEntry(
        row=row,
        state=shown_state(saga.root, row),
        undoes=saga.member(row.compensates).command_type if row.compensates else None,
        attempts=shown_attempts(saga, row),
        reviews=[review for review in saga.reviews if review.command_id == row.command_id],
    )


def _blocked_periods(root: Command, events: Sequence[JournalEvent]) -> list[BlockedPeriod]:
    waits: list[BlockedPeriod] = []
    current: dict[Blocker, BlockedPeriod] = {}
    for event in events:
        if event.type in (FactType.BLOCKED, FactType.UNBLOCKED):
            blocker = Blocker(json.loads(event.body)["blocker"])
            if ended := current.pop(blocker, None):
                ended.until_ms = event.at_ms
            if event.type is FactType.BLOCKED:
                current[blocker] = BlockedPeriod(
                    blocker, event.at_ms, None if blocker in root.blocked_by else root.completed_at_ms
                )
                waits.append(current[blocker])
    return waits


def _group_by_nested_saga(
    entries: list[TimelineEntry], sagas: Sequence[NestedSagaView]
) -> list[TimelineEntry | TimelineGroup]:
    """`sagas` lists each nested saga before those that it contains."""
    top: list[TimelineEntry | TimelineGroup] = []
    for entry in entries:
        level = top
        for nested in (nested for nested in sagas if entry.row.command_type in nested.steps):
            group = level[-1] if level else None
            if not (isinstance(group, TimelineGroup) and group.nested is nested):
                level.append(group := TimelineGroup(nested))
            level = group.entries
        level.append(entry)
    return top
