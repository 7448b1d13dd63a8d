"""Answers `changes` of the status tool: who changed a row, from what to what, and who approved it.

The gateway only chooses the commands that the token may see. Their values are a read, so that the token's permission,
freezes, quotas and the log of reads apply, and a worker passes them through the system's present masks.
"""

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, NamedTuple

from capabilities.resources import QueryScope
from capabilities.scope import query_scopes
from capabilities.token import Capability
from execution.core.calls.attachments import is_erased
from execution.core.calls.tools import PAST_CHANGES
from execution.core.command import Command, SagaState
from execution.core.plans.groups import progress_of
from execution.core.root_kinds import Kind
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import name_index
from execution.store.objects.name_index import NEWEST, Write
from execution.views.history.caveats import caveat_of
from execution.views.history.changed_objects import names_to_look_up, normalize
from execution.views.history.named_writes import UNINDEXED_MAX, unindexed_roots, writes_before, writes_by_name
from server.gateway.arguments import ALL_CHANGES, QueryCommandStatus
from server.gateway.discovery import CommandDiscovery
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.gateway import may_see_command
from server.gateway.queries.reads import UNTRUSTED, ReadService
from server.gateway.results import CommandLine, CommandList, CommandStatus, format_time

_INDEXED_MAX: Final = 5_000
_COMMANDS_MAX: Final = 200
"""One page searches this many of the commands that the token may see."""
_LISTED_COMMANDS_MAX: Final = 20
_PAGE_CHARS: Final = 12_000
_HIDDEN: Final = "What you cannot read now, such as a masked or left-out column, is omitted."
_MORE: Final = "For more, repeat the call with `cursor`."
_ONLY_OWN: Final = (
    "This token does not see other agents' commands, so tell the user that `remit history` may have more."
)
_NOT_FOUND: Final = (
    "No change was found. A name finds only its own row, and a value such as a price may be in another table. Query "
    "the key of the row that has the value, and give that row's table and key, as in `prices 41`."
)
_NOT_SEARCHED: Final = "Erased and archived commands, triggers' changes and changes outside Remit are not listed."
_INCOMPLETE: Final = "Not all commands could be searched. Give a narrower name, or ask again in a few minutes."
_Place = tuple[str, str]


class _Written(NamedTuple):
    write: Write
    root: Command


class _Position(NamedTuple):
    """A command's place among those that are searched, and the number of one of its matching objects."""

    rank: int
    number: int


@dataclass(frozen=True, slots=True)
class _Page:
    changes: list[dict[str, Any]]
    commands: list[_Written]
    cursor: str | None


@dataclass(frozen=True, slots=True)
class PastChanges:
    """One query of an authorized caller. The methods raise GatewayRefused."""

    reads: ReadService
    discovery: CommandDiscovery
    capability: Capability
    query: QueryCommandStatus

    async def of_object(self) -> CommandList:
        """List the changes of the row or table that the query names, newest first."""
        if not self._name:
            raise _invalid("changes", "Give a table, a row such as `product 41` or its SKU, or add a `command_id`.")
        places = await self._readable(self._all_places())
        store = self.reads.store
        tenant = self.capability.claims.tenant
        unindexed = await store.read(partial(unindexed_roots, tenant=tenant, now_ms=self.reads.clock.now_ms()))
        before = await self._start_position()
        writes = await writes_by_name(store, tenant, names_to_look_up(self._name), unindexed, before, _INDEXED_MAX)
        command_ids = {write.command_id for write in writes}
        found = await store.read(partial(self._visible_writes, command_ids, places, before))
        page = await self._page(found, places)

        notes = [UNTRUSTED, _HIDDEN] if page.changes else [_NOT_FOUND]
        if page.cursor:
            notes.append(_MORE)
        if QueryScope() not in query_scopes(self.capability.claims.details):
            notes.append(_ONLY_OWN)
        is_incomplete = len(unindexed) >= UNINDEXED_MAX or (len(writes) >= _INDEXED_MAX and not page.cursor)
        return CommandList(
            commands=[await self._line(each) for each in page.commands],
            untrusted={"changes": page.changes},
            note=" ".join([*notes, _NOT_SEARCHED]),
            cursor=page.cursor,
            truncated=_INCOMPLETE if is_incomplete else None,
        )

    async def added_to(self, status: CommandStatus, view: CommandView) -> CommandStatus:
        """Add the changes of a command, or of a plan's calls, to its status."""
        saga = await self._saga(view.command_id)
        command_ids = progress_of(saga).commands if saga.kind is Kind.PLAN and saga.members else [view.command_id]
        before = await self._start_position()
        found = await self.reads.store.read(partial(self._visible_writes, command_ids, self._all_places(), before))
        if is_erased(saga):
            return _with_note(status, "Its values were erased or archived.")
        if not found:
            return _with_note(status, "It has written no values that Remit can show.")
        wanted = {_place_of(each.root) for each in found}
        places = await self._readable(wanted)
        page = await self._page([each for each in found if _place_of(each.root) in places], places)

        notes = [UNTRUSTED, _HIDDEN]
        if unread := sorted({system for system, _ in wanted.difference(places)}):
            notes.append(f"This token may not read {', '.join(unread)}, so the changes there are omitted.")
        if page.cursor:
            notes.append(_MORE)
        fields = {
            "untrusted": {"changes": page.changes},  # without the write's result, which has that day's masks
            "commands": [await self._line(each) for each in page.commands] or status.commands,
            "cursor": page.cursor,
        }
        return _with_note(status.model_copy(update=fields), " ".join(notes))

    @property
    def _name(self) -> str:
        text = (self.query.changes or "").strip()
        return "" if text == ALL_CHANGES else normalize(text)

    def _all_places(self) -> set[_Place]:
        systems = {system for system, operation in self.reads.catalog.reads if operation == PAST_CHANGES}
        places = {(system, place) for system in systems for place in self.reads.catalog.servers[system].targets}
        return {each for each in places if self.query.site in (None, *each)}

    async def _readable(self, places: Collection[_Place]) -> list[_Place]:
        """Return the places that the token may read now. There must be one."""
        allowed = partial(self.reads.allowed_places, self.capability, name=PAST_CHANGES)
        readable = sorted((system, place) for system, place in places if place in allowed(system))
        if not readable:
            refusal = standard_refusal("read_not_granted", field="changes")
            raise await self.reads.gateway.refuse(refusal, self.capability, f"read {PAST_CHANGES}", "command")
        return readable

    @property
    def _cursor(self) -> tuple[str, int]:
        """The command and the number of the object at which the page starts."""
        command_id, _, number = (self.query.cursor or "").partition(".")
        return command_id, int(number or 0)

    async def _start_position(self) -> str:
        """Return the position just after the write of the cursor's command."""
        command_id, _ = self._cursor
        if not command_id:
            return NEWEST
        found = await self.reads.store.read(partial(self._visible_writes, [command_id], self._all_places(), NEWEST))
        if not found:
            raise _invalid("cursor", "Unknown `cursor`. Remove it.")
        return found[0].write.position + NEWEST

    def _visible_writes(
        self, command_ids: Collection[str], places: Collection[_Place], before: str, conn: Connection
    ) -> list[_Written]:
        """Return those that have written to these places, newest first, and one more than a page searches."""
        found: list[_Written] = []
        for write in sorted(writes_before(name_index.roots_by_id(conn, command_ids), before), reverse=True):
            root = registry.find(conn, write.command_id)
            if root is not None and _place_of(root) in places and may_see_command(self.capability, root):
                found.append(_Written(write, root))
            if len(found) > _COMMANDS_MAX:
                break
        return found

    async def _page(self, found: Sequence[_Written], places: Sequence[_Place]) -> _Page:
        """Each place is read even if it has no command, so that a guess of a hidden name makes no difference."""
        ranks = {each.root.command_id: rank for rank, each in enumerate(found)}
        ends = [_Position(_COMMANDS_MAX, 0)] if len(found) > _COMMANDS_MAX else []
        entries: dict[_Position, dict[str, Any]] = {}
        for place in places:
            own = [each.root.command_id for each in found[:_COMMANDS_MAX] if _place_of(each.root) == place]
            result = await self._read(place, own)
            for command_id, number, entry in result["entries"]:
                entries[_Position(ranks[command_id], number)] = {"command_id": command_id, **entry}
            if "next" in result:
                command_id, number = result["next"]
                ends.append(_Position(ranks[command_id], number))

        end = min(ends, default=None)
        changes: list[dict[str, Any]] = []
        listed: dict[int, _Written] = {}
        room = _PAGE_CHARS
        for position in sorted(each for each in entries if end is None or each < end):
            room -= len(json.dumps(entries[position]))
            has_no_line = position.rank not in listed and len(listed) == _LISTED_COMMANDS_MAX
            if changes and (room < 0 or has_no_line):
                end = position
                break
            changes.append(entries[position])
            listed[position.rank] = found[position.rank]
        # A cursor on an empty first page would tell that a hidden name has matched.
        if end is None or not (entries or self.query.cursor or not self._name):
            return _Page(changes, list(listed.values()), None)
        return _Page(changes, list(listed.values()), f"{found[end.rank].root.command_id}.{end.number}")

    async def _read(self, place: _Place, command_ids: Sequence[str]) -> dict[str, Any]:
        first, number = self._cursor
        arguments = {"name": self._name, "commands": command_ids, "start": number if first in command_ids[:1] else 0}
        try:
            read = await self.reads.run(self.capability, *place, PAST_CHANGES, arguments)
        except GatewayRefused as error:
            raise GatewayRefused(replace(error.refusal, command_id=None)) from None
        if read.result.get("is_error"):
            fix = f"Reading {place[0]} failed with {read.result['code']}. Tell the user to run `remit doctor`."
            raise GatewayRefused(standard_refusal("read_failed", fix=fix))
        return read.result

    async def _saga(self, command_id: str) -> SagaState:
        return await self.reads.store.read(lambda conn: registry.load_saga(conn, command_id))

    async def _line(self, written: _Written) -> CommandLine:
        (view,) = await self.discovery.load_status_views([written.root])
        fields = {
            "written_at": format_time(written.write.at_ms),
            "proposed_by": view.proposed_by,
            "approved_by": view.approval.approvers or None,
            "rule": view.approval.rule,
            "rule_signed_by": view.approval.rule_signed_by,
            "undoes": view.undoes,
            "caveat": caveat_of(await self._saga(view.command_id), view) or None,
        }
        return self.discovery.summarize_command(view, self.capability).model_copy(update=fields)


def _place_of(root: Command) -> _Place:
    return root.object_kind, root.site


def _with_note(status: CommandStatus, note: str) -> CommandStatus:
    return status.model_copy(update={"note": f"{note} {status.note or ''}".strip()})


def _invalid(field: str, fix: str) -> GatewayRefused:
    return GatewayRefused(standard_refusal("invalid_argument", field=field, fix=fix))
