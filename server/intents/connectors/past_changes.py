"""The read that gives an agent the old and new values of earlier commands.

The journal holds what the approver saw, which can be more than an agent may read. So nothing of it reaches the result
except through the connector's `readable_changes`, and a name is compared only with what that returns.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import batched
from typing import Any, Final

from pydantic import BaseModel, Field

from execution.core.calls.changes import Change, ChangeValue
from execution.core.calls.page_names import identifiers_of
from execution.core.calls.tools import PAST_CHANGES
from execution.core.command import SagaState
from execution.intents.connectors.definition import Call, Connector, Read
from execution.intents.user_code import call_user_code
from execution.ports import Ports
from execution.ports.reads import ReadOperation, ReadRequest
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.search import with_plain_i
from execution.views.history.changed_objects import (
    ChangedObject,
    changed_objects,
    indexed_names,
    is_counted,
    names_of,
    names_to_look_up,
)
from execution.views.history.stored_values import WrittenRows, with_stored_values, written_rows
from execution.views.results.change_lists import past_of

PAGE_CHARS: Final = 12_000
_VALUE_CHARS_MAX: Final = 1_000
_CUT_VALUE_CHARS: Final = 50
_CHANGES_AT_ONCE: Final = 200
_LOADED_OBJECTS_MAX: Final = 200_000
"""A page ends after commands with this many objects, even if it is not full."""


class _Wanted(BaseModel):
    """`name` is normalized, or empty for all objects. `start` skips that many matches of the first command."""

    name: str
    commands: list[str]
    start: int = Field(ge=0)


def past_change_operations(
    system: str, connector: Connector, operation_of: Callable[[Read], ReadOperation]
) -> list[ReadOperation]:
    """Return the operation, if the connector has `readable_changes`. It needs the journal, which a `Call` lacks."""
    readable_changes = connector.readable_changes
    if readable_changes is None:
        return []

    def operation(ports: Ports | None) -> ReadOperation:
        run = partial(_page, system, readable_changes, ports)
        return operation_of(Read(PAST_CHANGES, run, summary="List earlier changes.", arguments=_Wanted))

    async def run(ports: Ports, request: ReadRequest) -> Mapping[str, Any]:
        return await operation(ports).run(ports, request)

    return [replace(operation(None), run=run)]


async def _page(
    system: str, readable_changes: Callable[[Any], object], ports: Ports | None, call: Call[_Wanted, Any]
) -> dict[str, Any]:
    """Return the entries, each after its command and its number there, and where a next page would start."""
    assert ports is not None and ports.journal is not None, "a worker has a journal"
    entries: list[tuple[str, int, dict[str, Any]]] = []
    room = PAGE_CHARS
    loaded = 0
    start = call.args.start
    for command_id in call.args.commands:
        if loaded >= _LOADED_OBJECTS_MAX:
            return {"entries": entries, "next": (command_id, 0)}
        saga, written = await ports.journal.read(partial(_load, command_id))
        # Anyone who can write to the journal can request a read, and another system has other masks.
        if (saga.root.object_kind, saga.root.site) != (system, call.place):
            continue
        objects = await asyncio.to_thread(changed_objects, saga)
        loaded += len(objects)
        matching = await asyncio.to_thread(_matching, objects, call.args.name)
        async for number, change in _readable(readable_changes, call, matching[start:], written):
            entry = _entry(change)
            room -= len(json.dumps(entry))
            if room < 0 and entries:
                return {"entries": entries, "next": (command_id, start + number)}
            entries.append((command_id, start + number, entry))
        start = 0
    return {"entries": entries}


def _load(command_id: str, conn: Connection) -> tuple[SagaState, WrittenRows]:
    saga = registry.load_saga(conn, command_id)
    return saga, written_rows(conn, saga)


def _matching(objects: Sequence[ChangedObject], name: str) -> list[ChangedObject]:
    """A page puts unusual rows first, which can depend on hidden values. So these are sorted by their keys."""
    found = [each for each in objects if not name or _has_name(each.change, name)]
    found = [each for each in found if not each.is_key_only] or found
    # These are added even after a match, because their absence would tell that a hidden name has matched.
    marks = names_to_look_up(name)
    counted = (each for each in objects if name and is_counted(each.change) and not _has_name(each.change, name))
    found += [each for each in counted if not indexed_names([each]).isdisjoint(marks)]
    return sorted(found, key=lambda each: _order(each.change))


def _order(change: Change) -> tuple[bool, str, int, str]:
    return is_counted(change), change.key.partition(" ")[0], len(change.key), change.key


def _has_name(change: Change, name: str) -> bool:
    return with_plain_i(name) in names_of(change)


async def _readable(
    readable_changes: Callable[[Any], object],
    call: Call[Any, Any],
    objects: Sequence[ChangedObject],
    written: WrittenRows,
) -> AsyncIterator[tuple[int, Change]]:
    """Yield the position and the readable part of each object that still has the wanted name without the rest."""
    name = call.args.name
    for part in batched(enumerate(objects), _CHANGES_AT_ONCE, strict=False):
        stored = [with_stored_values(each, written) for _, each in part]
        stored = [replace(change, identifiers=identifiers_of(change)) for change in stored]
        hide = partial(readable_changes, replace(call, args=stored))
        readable = await call_user_code("the readable changes", hide, threads=True)
        for (number, _), change in zip(part, readable, strict=True):
            if change is not None and (not name or is_counted(change) or _has_name(change, name)):
                yield number, change


def _entry(change: Change) -> dict[str, Any]:
    entry: dict[str, Any] = {"action": past_of(change), change.kind: change.name}
    if is_counted(change):
        return entry | {"note": "These were only counted, so Remit knows neither their names nor their values."}
    if change.identifiers:
        entry["known_as"] = dict(change.identifiers)
    sides = {"before": change.before, "after": change.after}
    whole = entry | {name: _cut(side, _VALUE_CHARS_MAX) for name, side in sides.items() if side is not None}
    if len(json.dumps(whole)) <= PAGE_CHARS:
        return whole
    return entry | {name: _cut(side, _CUT_VALUE_CHARS) for name, side in sides.items() if side is not None}


def _cut(side: ChangeValue, chars_max: int) -> object:
    if isinstance(side, Mapping):
        return {name: _cut_value(value, chars_max) for name, value in side.items()}
    return _cut_value(side, chars_max)


def _cut_value(value: object, chars_max: int) -> object:
    """The cut is between words, because a part of a credential would not be recognized and masked."""
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    if len(text) <= chars_max:
        return value
    return f"{text[:chars_max].rpartition(' ')[0]}… <{len(text):,} characters in all>"
