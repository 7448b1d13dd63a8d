"""Runs a declaration's `current` read as a check, whose result is the diff that the approver sees."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.readings import CURRENT, Reading
from execution.core.calls.refusals import TEXT_NOT_FOUND
from execution.core.calls.signed_changes import PLAIN_KIND
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.plans.projection import active_projection
from execution.core.plans.same_finding import is_same_result
from execution.intents.model import Check, Result
from execution.intents.objects.write_guard import part_digests
from execution.intents.previews.compare import compare, describe_write, edit_digest, own_result, require_safe_write
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.titles import shorten_title
from server.intents.declared.expressions import (
    BadValue,
    Scope,
    condition_holds,
    evaluate,
    render_templates,
    render_text,
)
from server.intents.declared.long_numbers import (
    digits_of,
    digits_to_send,
)
from server.intents.declared.objects.changes import changes_field, merge_caution, named_changes, value_change
from server.intents.declared.objects.partial_lists import PageReading, partial_list
from server.intents.declared.objects.watch import (
    CHANGED,
    DeclaredWatch,
    PartialReading,
    is_absent,
    keep_written_fields,
    object_name,
)
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.previews.call_warnings import with_warnings
from server.intents.declared.previews.outlook import CHANGES_NOTHING, UNSEEN, outlook_fields
from server.intents.declared.previews.planned_reads import planned_objects, read_as_planned, read_before_plan
from server.intents.declared.previews.watch_preview import (
    needs_preview,
    note_affected_objects,
    preview_watched_objects,
)
from server.intents.declared.schema import CurrentValueTable, Declaration

CHANGED_MESSAGE: Final = "The value changed after the approver's diff was made. Read it again before you propose again."
_PARTS_MAX: Final = 2_000
_BEFORE_EARLIER_CALLS: Final = "… This is the present value. Earlier calls of the plan may change it first."
_Reads = Mapping[str, Declaration]


def current_check(declaration: Declaration, reads: _Reads | None = None) -> Check | None:
    """Return the check. It ends with the first step, which may itself change the value."""
    current = declaration.current
    if current is None:
        test: Any = partial(preview_watched_objects, declaration) if needs_preview(declaration) else None
    else:
        compares = _compare_with_reading if declaration.compares_readings else _compare_with_current
        test = partial(compares, declaration, current, reads or {})
    if declaration.warn or declaration.limits:
        test = partial(with_warnings, declaration, test)
    return Check(CHANGED, test, message=CHANGED_MESSAGE, until=declaration.steps[0].name) if test else None


async def _compare_with_current(
    declaration: Declaration, current: CurrentValueTable, reads: _Reads, ctx: DeclaredContext
) -> Result:
    """An outage is waited out. Any other error does not block the write, but the approver is warned of it."""
    scope = _expression_scope(declaration, ctx)
    try:
        response = await ctx.client[declaration.system_of(current, declaration.steps[0])].read(current, scope)
    except Unprepared as error:
        if error.code != ErrorCode.ANSWER_TOO_LARGE:
            raise
        await note_affected_objects(declaration, ctx, scope)
        return compare(ctx, None, None, unreadable=True)
    if response.is_rate_limited or response.status in (401, 408) or (response.status or 0) >= 500:
        raise Unprepared(FailureClass.TRANSIENT, response.retry_code, response.retry_after_s)
    proposed = evaluate(current.proposed, scope) if current.proposed else None
    default = "text" if isinstance(proposed, str) else "not_null(body, text)"
    value = None if response.is_error else evaluate(current.value or default, response.add_to_template_scope(scope))
    value = keep_written_fields(proposed, value) if current.partial else value
    is_missing = is_absent(current, response, scope)
    reading = Reading.unreadable() if response.is_error and not is_missing else Reading.of(value)
    _report_current_value(declaration, current, reads, ctx, (reading, proposed))
    await note_affected_objects(declaration, ctx, scope)
    if _depends_on_earlier_call(declaration, current, ctx, proposed, is_absent=is_missing):
        return own_result(ctx, PreviewData(follows_earlier_calls=True, state_digest=Reading.of(value).digest).stored())
    result = compare(ctx, value, proposed, unreadable=response.is_error and not is_missing)
    if digits := _digits_to_send(declaration, scope, digits_of(value, response.text)):
        result = own_result(ctx, {**result.data, **digits})
    page = partial_list(current, response, value)
    signed = ctx.results.get(ctx.step)
    if caution := merge_caution(declaration, value, proposed):
        change = Change(kind=PLAIN_KIND, name="", action=ChangeAction.CHANGE, caution=caution)
        result = own_result(ctx, {**result.data, **changes_field(ctx, ChangeList((change,)))})
    steady = _steady_digest(current, value, proposed)
    if steady and signed is None:
        result = own_result(ctx, replace(PreviewData.of(result.data), steady_digest=steady).stored())
    elif steady and signed is not None and PreviewData.of(signed.data).steady_digest == steady:
        return own_result(ctx, signed.data)
    if page is None:
        return result
    if signed is not None and is_same_result(own_result(ctx, signed.data).receipt(), result.receipt()):
        return result  # an earlier release gave no warning
    return own_result(ctx, PreviewData.of(result.data).with_warning(page.warning, WarningKind.LOSS).stored())


def _report_current_value(
    declaration: Declaration,
    current: CurrentValueTable,
    reads: _Reads,
    ctx: DeclaredContext,
    sides: tuple[Reading, Any],
    *,
    stored: Reading | None = None,
) -> None:
    from execution.core.stale_reads.replacements import is_step_checked, report_replacements  # only workers get here

    if not reads and not is_step_checked():
        return
    from server.intents.declared.previews.replacements import CurrentValue

    reading, proposed = sides
    scope = _expression_scope(declaration, ctx)
    value = CurrentValue(
        declaration=declaration, table=current, reads=reads, ctx=ctx, scope=scope, reading=reading, proposed=proposed
    )
    report_replacements(replace(value, stored=stored).replacements)


def _steady_digest(current: CurrentValueTable, value: Any, proposed: Any) -> str | None:
    from server.intents.declared.fields.api_guards import steady_digest  # only workers get here

    return steady_digest(current, value, proposed)


async def _compare_with_reading(
    declaration: Declaration, current: CurrentValueTable, reads: _Reads, ctx: DeclaredContext
) -> Result:
    """Return what the approver is shown, with the digests that the write must find again."""
    scope = _expression_scope(declaration, ctx)
    if current.dry_run and condition_holds(current.dry_run, scope):
        return own_result(ctx, CHANGES_NOTHING | changes_field(ctx, ChangeList()))
    watch = DeclaredWatch(declaration)
    reading = await read_as_planned(declaration, current, ctx, scope)
    value, proposed = watch.sides(ctx, reading or Reading.unreadable())
    # These come before the plan's objects get the call's result.
    edits_text = current.proposes_from_state and isinstance(value, str)
    stored = await read_before_plan(declaration, current, ctx, scope) if reads and edits_text else None
    _report_current_value(declaration, current, reads, ctx, (reading or Reading.unreadable(), proposed), stored=stored)
    is_predicted = proposed is not None or not current.proposes_from_state
    if (objects := planned_objects(declaration, ctx)) and (name := object_name(current, scope)):
        objects.write(name, Reading.of(proposed) if is_predicted else None)
    await note_affected_objects(declaration, ctx, scope)
    if reading is None:
        return own_result(ctx, UNSEEN)
    require_safe_write(ctx, reading, proposed, is_edit=current.proposes_from_state)
    caution = _judge_edit(current, reading, proposed)
    preview = PreviewData(state_digest=reading.digest, is_named=bool(reading.object))
    if _depends_on_earlier_call(declaration, current, ctx, proposed, is_absent=reading.is_absent):
        outlook = {} if reading.is_absent else outlook_fields(declaration, ctx, {CURRENT: reading}, is_stale=True)
        listed = changes_field(ctx, named_changes(declaration, scope))
        return own_result(ctx, replace(preview, follows_earlier_calls=True).stored() | outlook | listed)
    sides = (value, proposed) if is_predicted else None
    described = describe_write(ctx, reading, sides, is_saved=declaration.undo is not None)
    preview = preview.updated(described)
    preview = replace(preview, steady_digest=_steady_digest(current, value, proposed))
    if isinstance(reading, PageReading):
        preview = preview.with_warning(reading.page.warning, WarningKind.LOSS)
    if not current.guard and preview.diff is not None:
        preview = _able_to_follow(preview, ctx, reading, (value, proposed))
    is_stale = _may_follow_other_tool(declaration, current, ctx) and preview.diff is not None
    if is_stale:
        preview = replace(preview, follows_earlier_calls=True, diff=f"{preview.diff}\n{_BEFORE_EARLIER_CALLS}")
    outlook = outlook_fields(declaration, ctx, {CURRENT: reading}, is_stale=is_stale)
    changes = value_change(declaration, scope, reading, (value, None if is_stale else proposed))
    if caution:
        changes = replace(changes, changes=tuple(replace(each, caution=caution) for each in changes.changes))
    if isinstance(reading, PageReading):
        changes = replace(changes, is_complete=False)
    preview = replace(preview, title=_title(current, ctx, scope, reading))
    digits = _digits_to_send(declaration, scope, reading.digits)
    return own_result(ctx, preview.stored() | outlook | changes_field(ctx, changes) | digits)


def _judge_edit(current: CurrentValueTable, reading: Reading, proposed: Any) -> str:
    """Raise Unprepared for a new plan's edit that must fail. Return a caution for one that may yet work.

    A call of unknown effect can add the text, and so can a command for which a single edit waits.
    """
    is_known = reading.is_absent or (isinstance(reading.value, str) and not reading.missing)
    if not (current.replaces_passages and is_known and proposed is None):
        return ""
    projection = active_projection()
    if projection and projection.stage == "proposal" and reading.object and not projection.has_unknown_effects:
        raise Unprepared(FailureClass.BUSINESS, TEXT_NOT_FOUND)
    return "fails unless an earlier change adds the text that it replaces"


def _digits_to_send(declaration: Declaration, scope: Scope, note: str) -> dict[str, str]:
    return digits_to_send(scope["args"], note, is_tool=bool(declaration.steps[0].tool))


def _able_to_follow(
    preview: PreviewData, ctx: DeclaredContext, reading: Reading, sides: tuple[Any, Any]
) -> PreviewData:
    """Add what lets a call follow other changes. Those to an object with a name are traced by that name."""
    preview = replace(preview, edit_digest=edit_digest(ctx, *sides))
    if reading.object or preview.warning is not None:
        return preview
    return replace(preview, part_digests=" ".join(part_digests(reading.value)[:_PARTS_MAX]))


def _title(current: CurrentValueTable, ctx: DeclaredContext, scope: Scope, reading: Reading) -> str | None:
    """An object that exists but has no exact value counts as an empty text, so that the title does not call it new."""
    if current.title and reading.digest:
        value = reading.whole if isinstance(reading, PartialReading) else reading.value
        with suppress(BadValue):
            title = render_text(current.title, {**scope, "before": "" if reading.missing else value})
            return shorten_title(mask_secrets(title, secrets_of(ctx.settings)))
    return None


def _may_follow_other_tool(declaration: Declaration, current: CurrentValueTable, ctx: DeclaredContext) -> bool:
    """Whether earlier calls of a plan may change an object that has no name, under a call that may follow changes."""
    projection = active_projection()
    return bool(projection and not (current.object or current.guard) and projection.has_call_on(declaration.name))


def _depends_on_earlier_call(
    declaration: Declaration, current: CurrentValueTable, ctx: DeclaredContext, proposed: Any, *, is_absent: bool
) -> bool:
    """In the preview of a plan, whether an object without a name will be in another state at this call's turn.

    A diff from its present state would then fail the plan. Only an earlier call can make a patch of nothing succeed.
    """
    if (projection := active_projection()) is None or current.object or not current.guard:
        return False
    read = render_templates(
        {name: each for name, each in current.templates().items() if each}, _expression_scope(declaration, ctx)
    )
    fields = frozenset(proposed) if current.partial and isinstance(proposed, dict) else None
    is_updated = projection.follows_update(
        (declaration.name, ctx.place), canonical([current.system, current.tool, read]), fields
    )
    return is_updated or (current.partial and is_absent)
