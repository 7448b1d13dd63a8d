"""Reads a declaration's `watch` entries before the approval: for warnings, its undo, and the later calls of a plan."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.catalog import UndoOutlook
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.readings import Reading
from execution.core.plans.planned_objects import PlannedObjects
from execution.core.plans.projection import active_projection
from execution.intents.model import Result
from execution.intents.objects.write_guard import state_field
from execution.intents.previews.compare import own_result
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.titles import shorten_title
from server.intents.declared.expressions import Scope, evaluate
from server.intents.declared.objects.changes import changes_field, moves_of, watched_changes
from server.intents.declared.objects.watch import DeclaredWatch, as_saved, object_name
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.previews.outlook import UNKNOWN_STATE, UNSEEN, outlook_field, outlook_fields
from server.intents.declared.previews.planned_reads import planned_objects, present_name, read_as_planned
from server.intents.declared.schema import Declaration


def needs_preview(declaration: Declaration) -> bool:
    """Whether a declaration without `current` has the check. A released version must not gain one."""
    is_described = declaration.affects is not None or declaration.changes is not None
    return is_described or any(each.proposed or each.preview for each in declaration.watch.values())


async def preview_watched_objects(declaration: Declaration, ctx: DeclaredContext) -> Result | bool:
    """Return True if the approver has nothing to learn from the objects."""
    scope = _expression_scope(declaration, ctx)
    moves = moves_of(declaration)
    objects = planned_objects(declaration, ctx)
    if objects is None and not moves and not any(entry.refuse for entry in declaration.undo or ()):
        listed = changes_field(ctx, watched_changes(declaration, scope, {}))
        return own_result(ctx, listed) if listed else True
    before = {
        name: await read_as_planned(declaration, table, ctx, scope, is_moved=name in {*moves, *moves.values()})
        for name, table in declaration.watch.items()
    }
    known = {name: each for name, each in before.items() if each is not None}
    data = await _describe(declaration, ctx, scope, known)
    changes = watched_changes(declaration, scope, known)
    if changes and objects is not None and any(known[name].is_absent for name in moves.values() if name in known):
        changes = replace(changes, notes=("Its source will not exist at its turn, so expect the plan to fail here.",))
    data = data | changes_field(ctx, changes)
    if objects is not None:
        _project(declaration, objects, scope, known)
    await note_affected_objects(declaration, ctx, scope)
    return own_result(ctx, data) if data else True


async def note_affected_objects(declaration: Declaration, ctx: DeclaredContext, scope: Scope) -> None:
    """In the preview of a plan, tell the later calls on all systems which other paths this one changes."""
    projection = active_projection()
    if projection is None or (read := declaration.affects) is None:
        return
    response = await DeclaredWatch(declaration).call(read, ctx, scope)
    too_large = {**scope, "text": None, "body": None, "is_error": False}
    paths = evaluate(read.value, response.add_to_template_scope(scope) if response else too_large)
    projection.disturb([path for path in paths if isinstance(path, str)] if isinstance(paths, list) else [])


async def _describe(
    declaration: Declaration, ctx: DeclaredContext, scope: Scope, known: Mapping[str, Reading]
) -> dict[str, Any]:
    moves = moves_of(declaration)
    if moves.keys() - known.keys():
        return UNSEEN
    data: dict[str, Any] = {state_field(name): known[name].digest for name in moves}
    data |= PreviewData(source_digests=_source_digests(declaration, ctx, known) or None).stored()
    if warning := await _move_warning(declaration, ctx, scope, known):
        text, kind = warning
        preview = PreviewData().with_warning(mask_secrets(text, secrets_of(ctx.settings)), kind)
        return data | preview.stored() | outlook_field(UndoOutlook(kind="final"))
    if len(known) < len(declaration.watch):
        return data | (UNKNOWN_STATE if any(entry.refuse for entry in declaration.undo or ()) else {})
    saved = {name: as_saved(declaration.watch[name], each) for name, each in known.items()}
    return data | outlook_fields(declaration, ctx, saved)


def _source_digests(declaration: Declaration, ctx: DeclaredContext, known: Mapping[str, Reading]) -> dict[str, str]:
    """Leave out a source that an earlier call has yet to create, or that a plan may change before this call's turn."""
    projection = active_projection()
    if projection is not None and projection.has_unknown_effects:
        return {}
    digests = {}
    for name in moves_of(declaration).values():
        source = known.get(name)
        if source and source.digest and not source.is_absent and present_name(declaration, ctx, source.object):
            digests[name] = source.digest
    return digests


async def _move_warning(
    declaration: Declaration, ctx: DeclaredContext, scope: Scope, known: Mapping[str, Reading]
) -> tuple[str, WarningKind] | None:
    for destination, source in moves_of(declaration).items():
        if not known[destination].is_absent:
            state = "could not be read" if known[destination].missing else "already exists"
            text = f"The destination {state}. Unless the system refuses the move, what is there is lost for good."
            return text, WarningKind.LOSS
        table = declaration.watch[source]
        inspector = DeclaredWatch(declaration).inspector(table, ctx, scope)
        path = present_name(declaration, ctx, object_name(table, scope))
        if inspector and path and (target := await inspector.link_target(path)):
            text = (
                f"The source is reached through a link. The server moves “{shorten_title(target)}” itself, "
                "and a link to it then leads nowhere. Remit cannot undo that."
            )
            return text, WarningKind.CAUTION
    return None


def _project(declaration: Declaration, objects: PlannedObjects, scope: Scope, known: Mapping[str, Reading]) -> None:
    moves = moves_of(declaration)
    names = {entry: object_name(table, scope) for entry, table in declaration.watch.items()}
    for destination, source in moves.items():
        if names[source] and names[destination]:
            objects.move(names[source], names[destination])
    values = {name: each.value for name, each in known.items() if not each.missing}
    for entry, table in declaration.watch.items():
        if not names[entry] or entry in {*moves, *moves.values()}:
            continue
        if table.proposed and (len(values) == len(names) or not table.proposes_from_state):
            objects.write(names[entry], Reading.of(evaluate(table.proposed, {**scope, "before": values})))
        else:
            objects.write(names[entry], None)
