"""Follows a statement through foreign keys and triggers, at any depth, to the other rows that it may change."""

from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass, field

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.stored_code import assigned_in, is_for_own_row
from adapters.database.rows.cascades import BLOCKING, Link
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.tools import Action


@dataclass(frozen=True)
class Event:
    """A kind of change to a table. `is_own_row` means that it reaches only rows that the statement has matched."""

    table: Table
    action: Action
    columns: tuple[str, ...]
    is_own_row: bool = False
    cause: str = field(default="", compare=False)
    sets_null: bool = False
    is_by_trigger: bool = False

    def can_fill(self, columns: Collection[str]) -> bool:
        """Whether more rows may have a certain value in these columns afterwards."""
        return self.action == "insert" or not (self.sets_null or set(columns).isdisjoint(self.columns))


class IndirectChanges:
    """What a statement sets off. `unknown` names a trigger whose code does not show what it changes."""

    def __init__(self, batcher: Batcher) -> None:
        self._batcher = batcher
        target = batcher.target
        self.events = [Event(target.table, target.action, target.written, is_own_row=True, cause="the statement")]
        if target.copy:
            self.events.append(Event(target.copy.table, "insert", (), cause="the statement"))
        self.unknown = ""

    async def follow(self) -> None:
        """Fill in `events` and `unknown`."""
        for event in self.events:  # the list grows until nothing new is found
            found = [each async for each in self._through_keys(event)]
            for trigger in event.table.fired_by(event.action, event.columns):
                found += [each async for each in self._through_trigger(event, trigger)]
            self.events.extend(each for each in found if each not in self.events)

    async def _through_keys(self, event: Event) -> AsyncIterator[Event]:
        is_deletion = event.action == "delete"
        for key in event.table.referenced_by:
            is_reached = is_deletion or not set(event.columns).isdisjoint(key.parent_columns)
            if is_reached and (key.on_delete if is_deletion else key.on_update) not in BLOCKING:
                link = Link(key, event.table, await self._batcher.source.table(key.child), is_deletion)
                cause = f"a foreign key's {link.rule.upper()}"
                yield Event(
                    link.child,
                    link.action,
                    link.written,
                    cause=cause,
                    sets_null=link.rule == "set null",
                    is_by_trigger=event.is_by_trigger,
                )

    async def _through_trigger(self, event: Event, trigger: Trigger) -> AsyncIterator[Event]:
        cause = f"the {trigger.kind} {trigger.name}"
        writes = await self._batcher.trigger_writes(event.table, trigger)
        if writes is None:
            self.unknown = cause
            return
        for table, write in writes:
            assigned = assigned_in(write.rest)
            columns = tuple(name for name in table.columns if name.lower() in assigned)
            is_own_row = event.is_own_row and table is event.table and is_for_own_row(write, table.key)
            for action in write.actions:
                if action == "update":
                    yield Event(table, action, columns, is_own_row, cause, is_by_trigger=True)
                else:
                    yield Event(table, action, (), cause=cause, is_by_trigger=True)
