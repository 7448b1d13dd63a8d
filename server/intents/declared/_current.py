"""Runs a declaration's `current` read as a check, whose result is the diff that the approver sees."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final

from execution.api._compare import compare
from execution.api._undo import OUTLOOK_FIELD, outlook_of
from execution.api._watch import for_journal
from execution.api.model import Check, Result
from execution.api.redaction import mask_secrets, secrets_of
from execution.core._projection import ADVISORY_FIELD, STATE_FIELD, active_projection
from execution.core._readings import CURRENT, Reading
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Unprepared
from execution.views.titles import TITLE_FIELD, shorten_title
from server.intents.declared._inverse import DeclaredInverse
from server.intents.declared._watch import CHANGED, DeclaredWatch, comparable, keep_written_fields, object_name
from server.intents.declared.expressions import BadValue, Scope, evaluate, render_templates, render_text
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.schema import CurrentValueTable, Declaration

_MESSAGE: Final = "The value changed after the approver's diff was made. Read it again before you propose again."


def current_check(declaration: Declaration) -> Check | None:
    """Return the check. It ends with the first step, which may itself change the value."""
    if declaration.current is None:
        if not any(table.proposed for table in declaration.watch.values()):
            return None
        test: Any = partial(_project_watched_objects, declaration)
    else:
        compares = _compare_with_reading if declaration.compares_readings else _compare_with_current
        test = partial(compares, declaration, declaration.current)
    return Check(CHANGED, test, message=_MESSAGE, until=declaration.steps[0].name)


async def _compare_with_current(
    declaration: Declaration, current: CurrentValueTable, ctx: DeclaredContext
) -> Result | bool:
    """An outage is waited out. Any other error means that there is no value to show, and does not block the write."""
    scope = _expression_scope(declaration, ctx)
    response = await ctx.client[declaration.system_of(current, declaration.steps[0])].read(current, scope)
    if response.is_rate_limited or response.status in (401, 408) or (response.status or 0) >= 500:
        raise Unprepared(FailureClass.TRANSIENT, response.retry_code, response.retry_after_s)
    proposed = evaluate(current.proposed, scope) if current.proposed else None
    default = "text" if isinstance(proposed, str) else "not_null(body, text)"
    value = None if response.is_error else evaluate(current.value or default, response.add_to_template_scope(scope))
    if _depends_on_earlier_call(declaration, current, ctx, proposed, is_absent=response.status == 404):
        return True
    return compare(ctx, keep_written_fields(proposed, value) if current.partial else value, proposed)


async def _compare_with_reading(
    declaration: Declaration, current: CurrentValueTable, ctx: DeclaredContext
) -> Result | bool:
    """Return the diff with the digest that the write must find again, or True if there is nothing to show."""
    scope, projection = _expression_scope(declaration, ctx), active_projection()
    reading = await _read_or_project(declaration, current, ctx, scope)
    scope = {**scope, "before": reading and reading.value}
    is_known = reading is not None and not (current.proposes_from_state and reading.missing)
    proposed = (
        evaluate(current.proposed, scope)
        if current.proposed and (is_known or not current.proposes_from_state)
        else None
    )
    is_computed = proposed is not None or not current.proposed
    if projection is not None:
        name = object_name(current, scope)
        projection.expect((declaration.name, ctx.place), name, Reading.of(proposed, name) if is_computed else None)
    if reading is None or not (is_computed or current.guard):
        return True
    if _depends_on_earlier_call(declaration, current, ctx, proposed, is_absent=reading == Reading.of(None)):
        return True
    shown = compare(ctx, comparable(current, reading.value), proposed)
    data: dict[str, Any] = {STATE_FIELD: reading.digest} if current.guard else {ADVISORY_FIELD: True}
    with suppress(BadValue):
        if current.title and not reading.missing:
            data[TITLE_FIELD] = shorten_title(mask_secrets(render_text(current.title, scope), secrets_of(ctx.settings)))
    if declaration.undo is not None:
        plan = DeclaredInverse(declaration).plan(ctx.args, {CURRENT: for_journal(reading, secrets_of(ctx.settings))})
        if current.guard or plan.refusal:  # without a guard, the value may be another one when the write is made
            data[OUTLOOK_FIELD] = canonical(asdict(outlook_of(plan)))
    return replace(shown, data={**shown.data, **data})


def _depends_on_earlier_call(
    declaration: Declaration, current: CurrentValueTable, ctx: DeclaredContext, proposed: Any, *, is_absent: bool
) -> bool:
    """In the preview of a plan, whether an object without a name will be in another state at this call's turn.

    A diff from its present state would then fail the plan. Only an earlier call can make a patch of nothing succeed.
    """
    if (projection := active_projection()) is None or current.object:
        return False
    read = render_templates(
        {name: each for name, each in current.templates().items() if each}, _expression_scope(declaration, ctx)
    )
    fields = frozenset(proposed) if current.partial and isinstance(proposed, dict) else None
    is_updated = projection.follows_update(
        (declaration.name, ctx.place), canonical([current.system, current.tool, read]), fields
    )
    return is_updated or (current.partial and is_absent)


async def _project_watched_objects(declaration: Declaration, ctx: DeclaredContext) -> bool:
    """In the preview of a plan, tell the later calls what this one will leave, for example after a move."""
    if (projection := active_projection()) is None:
        return True
    scope, tables = _expression_scope(declaration, ctx), declaration.watch
    before = {name: await _read_or_project(declaration, table, ctx, scope) for name, table in tables.items()}
    known = {name: each.value for name, each in before.items() if each and each.digest}
    for table in (table for table in tables.values() if table.proposed):
        name, value = object_name(table, scope), evaluate(table.proposed or "", {**scope, "before": known})
        expected = Reading.of(value, name) if len(known) == len(tables) and not isinstance(value, dict) else None
        projection.expect((declaration.name, ctx.place), name, expected)
    return True


async def _read_or_project(
    declaration: Declaration, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope
) -> Reading | None:
    """Return None if an earlier call of the plan changes the object in a way that cannot be predicted."""
    projection, system, name = active_projection(), (declaration.name, ctx.place), object_name(table, scope)
    if projection is not None and name:
        if projection.is_unknown(system, name):
            return None
        if expected := projection.expected(system, name):
            return expected
    return await DeclaredWatch(declaration).read_object(table, ctx, scope)
