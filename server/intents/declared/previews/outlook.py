"""Says before the approval whether a declared call can be undone, from what was read of its objects."""

from dataclasses import asdict, replace
from typing import Any, Final

from execution.catalog import UndoOutlook
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.readings import Readings
from execution.core.events import canonical
from execution.intents.redaction import secrets_of
from execution.intents.undo.compiler import outlook_of
from execution.intents.watch import for_journal
from server.intents.declared.inverse import DeclaredInverse
from server.intents.declared.models import arguments_scope, settings_scope
from server.intents.declared.objects.partial_lists import PageReading
from server.intents.declared.objects.renames import MAY_RENAME, may_rename
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.schema import Declaration


def outlook_json(outlook: UndoOutlook) -> str:
    """Return the outlook as it is signed."""
    return canonical(asdict(outlook))


def outlook_field(outlook: UndoOutlook) -> dict[str, Any]:
    """Return the outlook as a field of a check's result."""
    return PreviewData(outlook_json=outlook_json(outlook)).stored()


CHANGES_NOTHING: Final = outlook_field(UndoOutlook(kind="stays", note="It changes nothing."))
UNKNOWN_STATE: Final = outlook_field(UndoOutlook(kind="final", note="Remit cannot tell what state it will find."))
UNSEEN: Final = replace(
    PreviewData.of(UNKNOWN_STATE),
    is_unseen=True,
    warning=(
        "Remit cannot show what this call replaces, because it cannot predict what an earlier call leaves there. "
        "If there is anything to replace, you are asked again at this call's turn."
    ),
    warning_kind=WarningKind.CAUTION.value,
).stored()


def outlook_fields(
    declaration: Declaration, ctx: DeclaredContext, before: Readings, *, is_stale: bool = False
) -> dict[str, Any]:
    """`is_stale` means that earlier calls of a plan may change the objects, and so give the undo more to do."""
    if declaration.undo is None:
        return {}
    if any(isinstance(each, PageReading) and each.page.is_certain for each in before.values()):
        return outlook_field(UndoOutlook(kind="final", note="Remit has read only part of the list."))
    secrets = secrets_of(ctx.settings)
    inverse = DeclaredInverse(declaration)
    plan = inverse.plan(ctx.args, {name: for_journal(each, secrets) for name, each in before.items()})
    scope = {**arguments_scope(ctx.args), **settings_scope(declaration, ctx.settings)}
    if not plan.refusal and may_rename(declaration, scope, before):
        return outlook_field(UndoOutlook(kind="final", note=MAY_RENAME))
    if is_stale and inverse.tables and not plan.refusal:
        return outlook_field(UndoOutlook(kind="undoable", note=plan.note))
    return outlook_field(outlook_of(plan))
