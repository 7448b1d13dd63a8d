"""Finds the commands that have changed what other commands wrote, and that have not been undone."""

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final

from execution.catalog import Catalog
from execution.core.calls.changes import ChangeAction
from execution.core.command import Command, SagaState
from execution.core.states import State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.same_object import later_on_same_object
from execution.store.objects.undone import later_successes, undone_by
from execution.views.history.changed_objects import ChangedObject, changed_objects, is_counted, normalize
from server.operations.history.change_search import recent_writers
from server.runtime.installation import Installation

_OBJECTS_MAX: Final = 500
_WRITES_PER_OBJECT_MAX: Final = 50
type _ObjectsByName = Mapping[str, ChangedObject]


async def later_changes(at: Installation, originals: Sequence[SagaState]) -> list[Command]:
    """Return those commands, newest first. Of a large change, only the first objects are looked up."""
    written = [(each, _objects_by_name(each)) for each in originals]
    all_names = (normalize(name) for _, objects in written for name in objects)
    names = set(islice(all_names, _OBJECTS_MAX))
    writer_ids = await recent_writers(at, names, limit=_WRITES_PER_OBJECT_MAX)
    return await at.store.read(partial(_standing_changes, at.catalog, written, writer_ids))


def _standing_changes(
    catalog: Catalog, written: Sequence[tuple[SagaState, _ObjectsByName]], writer_ids: Collection[str], conn: Connection
) -> list[Command]:
    found: list[Command] = []
    # Articles, files and the targets of intents are known from a command's arguments.
    for original, _ in written:
        later = [*islice(later_successes(conn, original.root), _WRITES_PER_OBJECT_MAX)]
        later += later_on_same_object(conn, original.root)
        sagas = (registry.load_saga(conn, each.command_id) for each in later)
        found += [each.root for each in sagas if not catalog.is_independent(original, each)]
    # Rows are known only from its preview.
    for writer_id in writer_ids:
        writer = registry.load_saga(conn, writer_id)
        theirs = _objects_by_name(writer)
        overlapped = (each for each, ours in written if _follows(writer.root, each.root) and _overlap(ours, theirs))
        if not all(catalog.is_independent(each, writer) for each in overlapped):
            found.append(writer.root)

    own_ids = {original.root.command_id for original, _ in written}
    others = {each.command_id: each for each in found if each.command_id not in own_ids}
    standing = [each for each in others.values() if not each.is_undo and not undone_by(conn, each)]
    return sorted(standing, key=lambda each: each.completed_at_ms or 0, reverse=True)


def _objects_by_name(saga: SagaState) -> _ObjectsByName:
    listed = (each for each in changed_objects(saga) if not is_counted(each.change))
    return {each.change.key or each.change.name: each for each in listed}


def _follows(later: Command, original: Command) -> bool:
    is_same_system = (later.object_kind, later.site) == (original.object_kind, original.site)
    is_later = (later.completed_at_ms or 0) > (original.completed_at_ms or 0)
    return is_same_system and is_later and later.state is State.SUCCESS


def _overlap(ours: _ObjectsByName, theirs: _ObjectsByName) -> bool:
    """Two updates of one row overlap only if they set the same column."""
    for name in ours.keys() & theirs.keys():
        our_columns = _updated_columns(ours[name])
        their_columns = _updated_columns(theirs[name])
        if not our_columns or not their_columns or our_columns & their_columns:
            return True
    return False


def _updated_columns(changed: ChangedObject) -> set[str]:
    """Return the columns that an update of a row sets, or nothing for any other change."""
    if changed.change.kind != "row" or changed.change.action is not ChangeAction.CHANGE:
        return set()
    return {line[1:].partition(":")[0] for line in changed.lines()}
