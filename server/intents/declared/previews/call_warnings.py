"""Adds a declaration's `warn` entries to what the approver sees of a call or its undo."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.plans.undo_projection import active_undo_projection
from execution.intents.model import Check, Result
from execution.intents.previews.compare import own_result
from execution.text.plurals import list_first
from execution.text.titles import shorten_title
from server.intents.declared.expressions import Scope, condition_holds, evaluate
from server.intents.declared.objects.watch import DeclaredWatch, object_name
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.previews.planned_reads import present_name, with_other_object
from server.intents.declared.schema import Declaration, WarningTable

Preview = Callable[[DeclaredContext], Awaitable[Result | bool]]
_NAMES_MAX: Final = 12
_NAME_CHARS_MAX: Final = 60


async def with_warnings(declaration: Declaration, preview: Preview | None, ctx: DeclaredContext) -> Result | bool:
    """Return the result of the preview, with the warnings that apply."""
    scope = _present_scope(declaration, ctx)  # before the preview records this call's own effect
    entries = [entry for entry in declaration.warn if not entry.on_undo]
    messages = [_message(entry, await _names(declaration, entry, ctx, scope)) for entry in entries]
    kinds = [WarningKind.from_wording(entry.message) for entry in entries]
    if declaration.limits:
        from server.intents.declared.limits import exceeded_limits  # only such intents load this

        messages.append(" ".join(await exceeded_limits(declaration, ctx, scope)))
        kinds.append(WarningKind.CAUTION)
    result = await preview(ctx) if preview else True
    if not (any(messages) and result):
        return result
    data = result.data if isinstance(result, Result) else {}
    found = PreviewData.of(data)
    # A check that has nothing to compare returns its signed result, which has these warnings already.
    known = found.warning or ""
    for kind, message in zip(kinds, messages, strict=True):
        if message not in known:
            found = found.with_warning(message, kind)
    return own_result(ctx, found.stored())


def undo_warning_checks(declaration: Declaration) -> list[Check]:
    """Only an undo with such warnings gets the check, because its checks are part of its version."""
    entries = [entry for entry in declaration.warn if entry.on_undo]
    return [Check("undo_warnings", partial(_undo_warnings, declaration, entries))] if entries else []


async def _undo_warnings(declaration: Declaration, entries: list[WarningTable], ctx: DeclaredContext) -> Result:
    scope = _expression_scope(declaration, ctx)
    preview = PreviewData(follows_earlier_calls=bool(active_undo_projection().undone))
    risks: list[str] = []
    for entry in entries:
        names = await _names(declaration, entry, ctx, scope)
        if names is not None:
            preview = preview.with_warning(_message(entry, names), WarningKind.from_wording(entry.message))
            risks += [f"{entry.message} {name}" for name in names or [""]]
    from execution.core.calls.risks import with_risks  # few checks have risks

    return own_result(ctx, with_risks(preview, risks).stored())


def _present_scope(declaration: Declaration, ctx: DeclaredContext) -> Scope:
    """In the preview of a plan, an object that an earlier call moves is still at its source."""
    scope = _expression_scope(declaration, ctx)
    name = object_name(declaration.current, scope) if declaration.current else ""
    present = name and present_name(declaration, ctx, name)
    return with_other_object(scope, name, present) if present else scope


async def _names(declaration: Declaration, entry: WarningTable, ctx: DeclaredContext, scope: Scope) -> list[str] | None:
    """Return the texts that follow the message, or None if the warning does not apply."""
    if entry.read_when is not None and not condition_holds(entry.read_when, scope):
        return None
    if entry.is_remote and (entry.when or entry.names):
        response = await DeclaredWatch(declaration).call(entry, ctx, scope)
        if response is None:  # nothing shows that the call is harmless
            return []
        scope = response.add_to_template_scope(scope)
    if entry.when is not None and not condition_holds(entry.when, scope):
        return None
    names = evaluate(entry.names, scope) if entry.names else None
    if not isinstance(names, list):
        return []
    return list(dict.fromkeys(map(str, names))) or None


def _message(entry: WarningTable, names: list[str] | None) -> str:
    if names is None:
        return ""
    if not names:
        return entry.message
    shortened = [shorten_title(name, _NAME_CHARS_MAX) for name in names]
    return f"{entry.message.removesuffix('.')}: {list_first(shortened, _NAMES_MAX)}."
