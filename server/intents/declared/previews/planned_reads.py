"""Reads an object as it will be at a call's turn, if a plan is being previewed."""

import posixpath
import unicodedata

from execution.core.calls.readings import Reading
from execution.core.calls.refusals import TWO_SPELLINGS
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.plans.planned_objects import PlannedObjects, Untouched
from execution.core.plans.projection import active_projection
from server.intents.declared.expressions import Scope
from server.intents.declared.objects.watch import DeclaredWatch, object_name
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.schema import CurrentValueTable, Declaration


def planned_objects(declaration: Declaration, ctx: DeclaredContext) -> PlannedObjects | None:
    """Return what the earlier calls of the plan do to this system, or None outside the preview of a plan."""
    projection = active_projection()
    return projection.objects((declaration.name, ctx.place)) if projection else None


async def read_as_planned(
    declaration: Declaration, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope, *, is_moved: bool = False
) -> Reading | None:
    """Return None if an earlier call changes the object in a way that cannot be predicted.

    Raises Unprepared if the plan also reaches the object under another name.
    """
    watch = DeclaredWatch(declaration)
    objects = planned_objects(declaration, ctx)
    name = object_name(table, scope)
    if objects is None or not name:
        return await watch.read_object(table, ctx, scope)
    state = objects.state(name)
    if not isinstance(state, Untouched):
        return state
    inspector = watch.inspector(table, ctx, scope)
    real_name = _normalized((inspector and await inspector.real_name(state.name)) or state.name)
    if objects.has_other_spelling(state.name, real_name, is_moved=is_moved):
        raise Unprepared(FailureClass.BUSINESS, TWO_SPELLINGS)
    at_origin = with_other_object(scope, name, state.name)
    if objects.is_disturbed(real_name) or object_name(table, at_origin) != state.name:
        return None
    return (await watch.read_object(table, ctx, at_origin)).named(name)


async def read_before_plan(
    declaration: Declaration, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope
) -> Reading | None:
    """Return the object as it is stored now, or None if no earlier call of a plan changes it. Raises Unprepared."""
    objects = planned_objects(declaration, ctx)
    name = object_name(table, scope)
    if objects is None or not name or isinstance(objects.state(name), Untouched):
        return None
    origin = objects.origin(name)
    if origin is None:
        return None
    return await DeclaredWatch(declaration).read_object(table, ctx, with_other_object(scope, name, origin))


def present_name(declaration: Declaration, ctx: DeclaredContext, name: str) -> str | None:
    """Return the name that the object has until the plan runs, or None if an earlier call writes it."""
    objects = planned_objects(declaration, ctx)
    state = objects.state(name) if objects else Untouched(name)
    return state.name if isinstance(state, Untouched) else None


def _normalized(name: str) -> str:
    return unicodedata.normalize("NFC", posixpath.normpath(name))


def with_other_object(scope: Scope, name: str, other: str) -> Scope:
    """Put the other name in the arguments that give the object's name."""
    if name == other:
        return scope
    given = scope["args"]
    renamed = {key: other for key, value in given.items() if isinstance(value, str) and value.rstrip("/") == name}
    return {**scope, "args": given | renamed}
