"""Answers "who changed this?" for the console and the command line."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.calls.attachments import is_erased
from execution.core.calls.page_names import page_name
from execution.core.calls.requests import reason_of
from execution.core.calls.undo import undoes
from execution.core.command import Command, SagaState
from execution.core.person import person_of, requester_of
from execution.core.principals import PERSON
from execution.proposal import CommandView
from execution.store.access import authority
from execution.store.commands import registry, requests
from execution.store.connection import Connection
from execution.store.objects import name_index
from execution.store.objects.name_index import NEWEST, RootRow, Write
from execution.store.objects.search import with_plain_i
from execution.text.plurals import plural
from execution.views.history.changed_objects import (
    ChangedObject,
    indexed_names,
    is_counted,
    names_of,
    names_to_look_up,
    normalize,
)
from execution.views.history.named_writes import (
    UNINDEXED_MAX,
    load_objects,
    unindexed_roots,
    writes_before,
    writes_by_name,
)
from execution.views.results.change_lists import past_of
from server.jobs.journal.name_index import index_next_batch
from server.operations.history.lookup import find_status
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

RECENT_MAX: Final = 100
"""How many of the newest commands are also searched by label and by value."""
SCOPE: Final = (
    "Remit finds the objects that a write listed for its approver: a table, a row such as customer 41, a row's name or "
    "SKU, a kind and name such as Deployment shop/web, or a file's path. It also finds a request ID. If nothing "
    f"matches, it searches the labels, changed values and reasons of the last {RECENT_MAX} commands. "
    "It does not search arguments, SQL, erased commands, proposals that never ran, "
    "rows that only a trigger changed, or changes made outside Remit."
)
INCOMPLETE: Final = "Remit is still indexing the history, so changes may be missing. Search again to continue."
_BATCHES_MAX: Final = 10
_FILTERED_MAX: Final = 2_000
"""How many writes of an object are checked for someone who may see only some of them."""
_OBJECTS_SHOWN_MAX: Final = 3
_LINES_SHOWN_MAX: Final = 8
_LINE_CHARS_MAX: Final = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectSummary:
    """One object, such as `edited customer 41 (Ann Lee)`, and the first of its removed and added values."""

    action: str
    name: str
    lines: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundChange:
    """A command that wrote a matching object.

    Attributes:
        objects: The first matching objects. Empty if the command may have changed one, or its details are archived.
        note: Says what `objects` leaves out.
        person: The person behind the agent. Empty if Remit knows none.
        person_role: How Remit knows that person, such as `asked for by`.
        approvers: The operators or the rule. For a call of a plan, those who approved the plan.
        undoes: The command that this one reverses.
    """

    root: Command
    view: CommandView
    written_at_ms: int
    objects: tuple[ObjectSummary, ...]
    note: str
    person: str
    person_role: str
    approvers: tuple[str, ...]
    plan: CommandView | None
    undoes: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeSearch:
    """One page of changes, newest first. `older` is the `before` of the next page, or empty on the last one."""

    changes: Sequence[FoundChange] = ()
    older: str = ""
    is_complete: bool = True


async def search_changes(
    at: Installation, text: str, *, limit: int, before: str = NEWEST, viewer: Viewer = ADMINISTRATOR
) -> ChangeSearch:
    """Find the writes of the object with this name, or else the recent ones whose label or values contain the text."""
    wanted = normalize(text)
    if not wanted:
        return ChangeSearch()
    unindexed = await _update_index(at)
    names = names_to_look_up(wanted)
    named = await writes_by_name(
        at.store, at.tenant, names, unindexed, before, limit + 1 if viewer.sees_all else _FILTERED_MAX
    )
    named.update(await at.store.read(partial(_writes_of_request, at.tenant, text, before)))
    writes = await _visible_writes(at, viewer, named)
    if not writes:
        writes = await _visible_writes(at, viewer, await _writes_by_value(at, wanted, before))
    latest: dict[str, Write] = {}
    for write in sorted(writes, reverse=True):
        latest.setdefault(write.command_id, write)
    page = list(latest.values())[:limit]
    return ChangeSearch(
        changes=[await _describe(at, write, wanted, viewer) for write in page],
        older=page[-1].position if len(writes) > limit else "",
        is_complete=len(unindexed) < UNINDEXED_MAX,
    )


async def recent_writers(at: Installation, names: Collection[str], *, limit: int) -> set[str]:
    """Return the IDs of the commands that last wrote the objects with these normalized names."""
    if not names:
        return set()
    writes = await writes_by_name(at.store, at.tenant, names, await _update_index(at), NEWEST, limit)
    return {write.command_id for write in writes}


async def _update_index(at: Installation) -> list[RootRow]:
    """Return the commands that the index still lacks."""
    for _ in range(_BATCHES_MAX):
        if not await index_next_batch(at):
            break
    return await at.store.read(partial(unindexed_roots, tenant=at.tenant, now_ms=at.clock.now_ms()))


async def _visible_writes(at: Installation, viewer: Viewer, writes: set[Write]) -> set[Write]:
    if viewer.sees_all:
        return writes
    return await at.store.read(
        lambda conn: {each for each in writes if viewer.sees(registry.find(conn, each.command_id))}
    )


def _writes_of_request(tenant: str, request_id: str, before: str, conn: Connection) -> list[Write]:
    command_ids = [root.command_id for root in requests.search(conn, tenant, request_id)]
    return writes_before(name_index.roots_by_id(conn, command_ids), before) if command_ids else []


async def _reason_contains(at: Installation, saga: SagaState, wanted: str) -> bool:
    if plan_id := saga.root.plan_id:
        saga = await at.store.read(partial(registry.load_saga, root_id=plan_id))
    return with_plain_i(wanted) in with_plain_i(normalize(reason_of(saga) or ""))


async def _writes_by_value(at: Installation, wanted: str, before: str) -> set[Write]:
    recent = await at.store.read(partial(name_index.newest_roots, tenant=at.tenant, limit=RECENT_MAX))
    found = set()
    for write in writes_before(recent, before):
        saga, objects = await load_objects(at.store, write.command_id)
        if await asyncio.to_thread(_containing, objects, wanted) or await _reason_contains(at, saga, wanted):
            found.add(write)
    return found


def _containing(objects: Sequence[ChangedObject], wanted: str) -> list[ChangedObject]:
    return [each for each in objects if each.contains(wanted)]


async def _describe(at: Installation, write: Write, wanted: str, viewer: Viewer) -> FoundChange:
    saga, objects = await load_objects(at.store, write.command_id)
    shown, note = await asyncio.to_thread(_matching_objects, objects, wanted)
    if not objects and not is_erased(saga):
        note = ""  # it was found by its request ID or reason, and its tool lists no objects
    view = await find_status(at, write.command_id)
    plan = await find_status(at, saga.root.plan_id) if saga.root.plan_id else None
    approval = view.approval if view.approval.given or plan is None else plan.approval
    if plan and not viewer.sees(await at.store.read(partial(registry.find, command_id=plan.command_id))):
        plan = None
    person, person_role = await person_behind(at, saga.root)
    return FoundChange(
        root=saga.root,
        view=view,
        written_at_ms=write.at_ms,
        objects=tuple(map(_summarize, shown)),
        note=note,
        person=person,
        person_role=person_role,
        approvers=(f"rule {approval.rule}",) if approval.rule else tuple(approval.given),
        plan=plan,
        undoes=undoes(saga.root),
    )


def _matching_objects(objects: Sequence[ChangedObject], wanted: str) -> tuple[list[ChangedObject], str]:
    """Return the objects to show, and a sentence about the others."""
    if not objects:
        return [], "Its details are archived."
    matching = [each for each in objects if with_plain_i(wanted) in names_of(each.change)]
    if not matching and not indexed_names(objects).isdisjoint(names_to_look_up(wanted)):
        count = sum(each.change.count for each in objects if is_counted(each.change))
        kind = next(each.change.kind for each in objects if is_counted(each.change))
        return [], f"It may have changed this: {count:,} of its {plural(kind, 2)} were counted but not listed."
    matching = matching or _containing(objects, wanted) or list(objects)  # all, if its request ID or reason matched
    matching = [each for each in matching if not each.is_key_only] or matching
    shown = [each for each in matching if not is_counted(each.change)][:_OBJECTS_SHOWN_MAX]
    others = sum(each.change.count for each in matching) - len(shown)
    if not others:
        return shown, ""
    return shown, f"And {others:,} more." if shown else f"{others:,} not listed one by one."


def _summarize(found: ChangedObject) -> ObjectSummary:
    change, lines = found.change, found.lines()
    shown = [line if len(line) <= _LINE_CHARS_MAX else f"{line[:_LINE_CHARS_MAX]}…" for line in lines]
    if len(shown) > _LINES_SHOWN_MAX:
        shown[_LINES_SHOWN_MAX:] = ["…"]
    name = f"{change.kind} {page_name(change)}"
    if change.destination:
        name += f" to {change.destination}"
    return ObjectSummary(action=past_of(change), name=name, lines=tuple(shown))


async def person_behind(at: Installation, root: Command, openers: dict[str, str] | None = None) -> tuple[str, str]:
    """Return the operator who asked for the command, or else whose agent it is, or else who gave the agent access.

    `openers` remembers between calls who opened each decision.
    """
    if requester := requester_of(root):
        return PERSON + requester, "asked for by"
    if person := person_of(root):
        return PERSON + person, "agent of"
    agent = root.principal.removeprefix("agent:").lower()
    for name, section in at.config.settings.operator.items():
        if agent in (alias.removeprefix("agent:").lower() for alias in section.aliases):
            return PERSON + name, "agent of"
    openers = {} if openers is None else openers
    if root.decision_id not in openers:
        decision = await at.store.read(partial(authority.find_decision, decision_id=root.decision_id))
        openers[root.decision_id] = (decision and decision.opened_by) or ""
    opener = openers[root.decision_id]
    return opener, "access given by" if opener else ""
