"""Adds a declaration's `warn` entries to what the approver sees of a call."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace

from execution.api._compare import own_result
from execution.api.model import Result
from execution.core._calls.preview_data import PreviewData
from server.intents.declared._planned_reads import present_name, with_other_object
from server.intents.declared._watch import DeclaredWatch, object_name
from server.intents.declared.expressions import Scope, condition_holds
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.schema import Declaration, WarningTable

Preview = Callable[[DeclaredContext], Awaitable[Result | bool]]


async def with_warnings(declaration: Declaration, preview: Preview | None, ctx: DeclaredContext) -> Result | bool:
    """Return the result of the preview, with the warnings that apply."""
    scope = _present_scope(declaration, ctx)  # before the preview records this call's own effect
    warnings = [entry.message for entry in declaration.warn if await _applies(declaration, entry, ctx, scope)]
    result = await preview(ctx) if preview else True
    if not (warnings and result):
        return result
    data = result.data if isinstance(result, Result) else {}
    found = PreviewData.of(data)
    text = " ".join(filter(None, (found.warning, *warnings)))
    return own_result(ctx, replace(found, warning=text).stored())


def _present_scope(declaration: Declaration, ctx: DeclaredContext) -> Scope:
    """In the preview of a plan, an object that an earlier call moves is still at its source."""
    scope = _expression_scope(declaration, ctx)
    name = object_name(declaration.current, scope) if declaration.current else ""
    present = name and present_name(declaration, ctx, name)
    return with_other_object(scope, name, present) if present else scope


async def _applies(declaration: Declaration, entry: WarningTable, ctx: DeclaredContext, scope: Scope) -> bool:
    if entry.when is None:
        return True
    if not entry.is_remote:
        return condition_holds(entry.when, scope)
    response = await DeclaredWatch(declaration).call(entry, ctx, scope)
    return response is None or condition_holds(entry.when, response.add_to_template_scope(scope))
