"""Finds the other commands that are about to change a command's objects, or have changed them since."""

from collections.abc import Collection, Iterable, Sequence
from functools import cache
from typing import Any, Final

from sqlalchemy import ColumnElement, Connection, Select, bindparam, literal_column, or_, select, true

from execution.core.calls.objects import is_title_hash, objects_of, stored_objects
from execution.core.calls.readings import from_document, is_same_state
from execution.core.command import Command
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import GROUP
from execution.core.states import TERMINAL, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import ROOTS, C
from execution.store.commands.saved_values import load_saved_values
from execution.store.open_objects import NAME_CHARS_MAX
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery

_UNFINISHED_MAX: Final = 500
_NEWER_MAX: Final = 1_000
_OLDER_MAX: Final = 100
"""How many successful commands are searched on each side. An older one may have been approved later."""
_FILTERED_OBJECTS_MAX: Final = 8
_NAMES_MIN: Final = 4
"""A query takes this many names or a higher power of two, so that few queries are compiled."""
_OPEN: Final = schema.OPEN_OBJECTS.c


type Unfinished = Sequence[tuple[Command, set[str]]]
"""Proposals and plans, each with its objects."""


def load_unfinished(conn: Connection, tenant: str) -> Unfinished:
    """Load them once for a list of commands, each of which would otherwise search them all. The quota bounds them."""
    return _with_objects(conn.execute(unfinished_roots(tenant)))


def unfinished_on_same_object(conn: Connection, root: Command, unfinished: Unfinished | None = None) -> list[Command]:
    """Return the other proposals and plans that may still change one of the command's objects, oldest first."""
    objects = objects_of(root)
    own = [root.command_id, root.job_id]
    if unfinished is None:
        names = _indexed_names(root)
        size = max(_NAMES_MIN, 1 << (len(names) - 1).bit_length())
        padded = names + names[-1:] * (size - len(names))
        unfinished = _with_objects(_other_unfinished_roots(size).rows(conn, *padded, root.tenant, own[0], own[-1]))
    same = [each for each, theirs in unfinished if each.command_id not in own and not objects.isdisjoint(theirs)]
    return sorted(same, key=lambda each: (each.created_at_ms, each.command_id))


def _indexed_names(root: Command) -> list[str]:
    """The index cannot hash a workflow, so a plan finds the other versions of its calls by their object IDs."""
    calls = listed_calls(root) if root.command_type == GROUP else []
    return sorted({each[:NAME_CHARS_MAX] for each in (*objects_of(root), *(call["object_id"] for call in calls))})


@cache
def _other_unfinished_roots(names: int) -> CompiledQuery:
    """Return the query for so many names. Building it takes longer than the rest of a status."""
    keys = [f"name_{number}" for number in range(names)]
    indexed = select(_OPEN.root_id).where(_OPEN.name.in_([bindparam(key) for key in keys]))
    others = select(schema.COMMANDS).where(
        C.command_id.in_(indexed),
        C.tenant + text_constant("") == bindparam("tenant_"),  # the suffix keeps the database off the tenant's indexes
        C.ending.is_(None),
        C.command_id != bindparam("own_"),
        C.command_id != bindparam("plan_"),
    )
    return CompiledQuery(others.limit(_UNFINISHED_MAX), *keys, "tenant_", "own_", "plan_")


def unfinished_roots(tenant: str | ColumnElement[str]) -> Select[Any]:
    """Return the query for the commands that have no ending yet."""
    states = [literal_column(f"'{each.value}'", C.state.type) for each in State if each not in TERMINAL]
    return select(schema.COMMANDS).where(ROOTS, C.tenant == tenant, C.state.in_(states), C.ending.is_(None))


def _with_objects(rows: Iterable[Any]) -> Unfinished:
    return [(each, objects_of(each)) for each in map(COMMAND.load, rows) if not each.role.is_in_plan]


def overwritten_among(conn: Connection, roots: Collection[Command]) -> set[str]:
    """Return the IDs of those successful commands whose objects a command outside `roots` has changed since."""
    written = {root.command_id: {each for each in stored_objects(root) if not is_title_hash(each)} for root in roots}
    if not (objects := set().union(*written.values())):
        return set()
    overwritten: set[str] = set()
    for later in _successes_after(conn, min(roots, key=lambda each: each.created_at_ms), objects):
        if later.command_id in written:
            continue
        affected = {
            root.command_id
            for root in roots
            if _order(later) > _order(root) and not written[root.command_id].isdisjoint(stored_objects(later))
        }
        if affected - overwritten and not _changed_nothing(conn, later):
            overwritten |= affected
    return overwritten


def later_on_same_object(conn: Connection, root: Command) -> list[Command]:
    """Return the successful commands that have changed one of this command's objects since."""
    objects = {each for each in stored_objects(root) if not is_title_hash(each)}
    if not objects:
        return []
    later = (each for each in _successes_after(conn, root, objects) if _order(each) > _order(root))
    return [each for each in later if objects.intersection(stored_objects(each)) and not _changed_nothing(conn, each)]


def _order(root: Command) -> tuple[int, str]:
    return root.completed_at_ms or 0, root.command_id


def _successes_after(conn: Connection, root: Command, objects: Collection[str]) -> list[Command]:
    succeeded = select(C.command_id).where(ROOTS, C.tenant == root.tenant, C.state == State.SUCCESS.value)
    newer = succeeded.where(C.created_at_ms >= root.created_at_ms).order_by(C.created_at_ms).limit(_NEWER_MAX)
    older = succeeded.where(C.created_at_ms < root.created_at_ms).order_by(C.created_at_ms.desc()).limit(_OLDER_MAX)
    near = select(newer.subquery()).union_all(select(older.subquery()))
    found = select(schema.COMMANDS).where(
        C.command_id.in_(near),
        C.completed_at_ms >= (root.completed_at_ms or 0),
        C.command_type != GROUP,
        _may_concern(objects),
    )
    return list(map(COMMAND.load, conn.execute(found)))


def _may_concern(objects: Collection[str]) -> ColumnElement[bool]:
    """This only saves loading rows. The caller compares the objects exactly."""
    if len(objects) > _FILTERED_OBJECTS_MAX:
        return true()
    named = sorted(objects)
    return or_(C.external_resource_id.in_(named), *(C.params.contains(each) for each in named))


def _changed_nothing(conn: Connection, root: Command) -> bool:
    saved = load_saved_values(conn, root.command_id)
    before = from_document(saved.before)
    after = from_document(saved.after)
    return bool(before and after and is_same_state(before, after))
