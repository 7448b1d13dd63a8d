"""The check of a paired write. Its result is what the approver sees, and claims only what the read has shown."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

from execution.catalog import UndoOutlook
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.readings import ABSENT, CURRENT, Reading
from execution.core.calls.refusals import CUT_TEXT, has_cut_text
from execution.core.calls.risk_kinds import RiskKind
from execution.core.calls.unread import UNREAD_FIELD
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.plans.projection import active_projection
from execution.core.stale_reads.replacements import report_replacements
from execution.intents.model import Result
from execution.intents.previews.change_results import stored_changes
from execution.intents.previews.compare import describe_object, describe_response, describe_write, own_result
from execution.intents.redaction import mask_secrets, secrets_of
from execution.intents.watch import for_journal
from execution.plans.rollback_promises import NOT_READ
from execution.text.plurals import plural
from execution.text.titles import shorten_title
from server.intents.declared.expressions import BadValue, render_text
from server.intents.declared.fields.references import plain_name, title_of, values_at
from server.intents.declared.long_numbers import (
    digits_to_send,
)
from server.intents.declared.objects.partial_lists import PartialList
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.previews.outlook import outlook_json
from server.intents.pairs import wording
from server.intents.pairs.additions import as_on_page
from server.intents.pairs.call import BODY, PairedCall
from server.intents.pairs.guard import digests_in_any_spelling, value_digest
from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.naming import name_of, ordered_name, readable_address
from server.intents.pairs.planned import EarlierCalls, after_earlier_calls, follows_other_calls
from server.intents.pairs.promises import first_terms, renewed_terms
from server.intents.pairs.reach import doubt_about_reach
from server.intents.pairs.replacements import UNREAD_OBJECT, PairedValues
from server.intents.pairs.responses import FAILED, NotShown, ReadFailed
from server.intents.pairs.restore import altered_labels
from server.intents.pairs.state import NAME, NAME_LABEL, ObjectState
from server.intents.pairs.surroundings import location_labels
from server.intents.pairs.unsent import diff_sides, unsent_notes
from server.intents.pairs.watch import PLANNED, PairWatch, not_readable

PAGE_READ_S: Final = 10.0
"""How long a proposal waits for its diff."""
PAGE_PAUSES_S: Final = (0.25, 1.0)
"""The pauses before a failed read is made again within that time."""
_KEPT_MAX: Final = 500
_UNGUARDED: Final = "If someone changes it before the call runs, their change may be overwritten"
_NO_GUARD: Final = "does not check for other people's edits"
_ONLY_NAMED: Final = f"Remit cannot show what this replaces or deletes, if anything, and {_NO_GUARD}."
_NOT_FOUND: Final = "the read did not find it"


async def preview_call(watch: PairWatch, inverse: PairInverse, ctx: DeclaredContext) -> Result | bool:
    """A read that fails costs only the diff, unless the approver has already been shown one."""
    call = watch.call_of(ctx)
    if call is None:
        return True
    signed = ctx.results.get(ctx.step) or ctx.results.get(PLANNED)
    if signed is None:
        return own_result(ctx, (await _first_preview(watch, inverse, call, ctx)).stored())
    if PreviewData.of(signed.data).state_digest is None:  # it has no diff that could be outdated
        return own_result(ctx, signed.data)
    return own_result(ctx, (await _later_preview(watch, inverse, call, ctx)).stored())


async def _later_preview(watch: PairWatch, inverse: PairInverse, call: PairedCall, ctx: DeclaredContext) -> PreviewData:
    """Preview a call again, under the terms that were signed. Raises Unprepared."""
    projection = active_projection()
    is_plan_starting = projection is not None and projection.stage == "start"
    is_plan_running = is_plan_starting or PLANNED in ctx.results
    fetch = watch.fetch_patiently if is_plan_running else watch.fetch
    try:
        state, page = await fetch(call, ctx)
    except NotShown as error:
        if not is_plan_running:  # a plan ends at a result that differs, but would retry an error
            raise not_readable(error) from None
        return _unread(call, ctx, str(error))
    if call.pair.raw and _was_absent_in_plan(ctx):  # the plan's page could not learn what changes by itself
        state = state.under(first_terms(state, await _second_reading(watch, state, ctx), ctx))
    elif not call.terms.is_former:
        state = as_on_page(state, PreviewData.of((ctx.results.get(ctx.step) or ctx.results[PLANNED]).data).state_digest)
        state = state.under(renewed_terms(state, ctx))
    return _describe(watch, state, page, inverse, ctx)


def _was_absent_in_plan(ctx: DeclaredContext) -> bool:
    return PLANNED in ctx.results and PreviewData.of(ctx.results[PLANNED].data).state_digest == ABSENT.digest


async def read_for_page(
    watch: PairWatch, call: PairedCall, ctx: DeclaredContext
) -> tuple[ObjectState, PartialList | None]:
    """Read the object within a page's time, and try again after an error. Raises NotShown."""
    try:
        async with asyncio.timeout(PAGE_READ_S):
            for pause_s in PAGE_PAUSES_S:
                try:
                    return await watch.fetch(call, ctx)
                except ReadFailed:
                    await asyncio.sleep(pause_s)
                except Unprepared as error:
                    if error.failure is not FailureClass.TRANSIENT or (error.retry_after_s or 0) >= PAGE_READ_S:
                        raise
                    await asyncio.sleep(max(pause_s, error.retry_after_s or 0))
            return await watch.fetch(call, ctx)
    except Unprepared:
        raise NotShown(FAILED) from None
    except TimeoutError:
        raise NotShown("the read took too long") from None


async def _first_preview(watch: PairWatch, inverse: PairInverse, call: PairedCall, ctx: DeclaredContext) -> PreviewData:
    try:
        state, page = await read_for_page(watch, call, ctx)
    except NotShown as error:
        return _unread(call, ctx, str(error))
    second = await _second_reading(watch, state, ctx)
    return _describe(watch, state.under(first_terms(state, second, ctx)), page, inverse, ctx)


async def _second_reading(watch: PairWatch, state: ObjectState, ctx: DeclaredContext) -> ObjectState | None:
    """Without a second reading, nothing is known to change by itself, and so everything is guarded."""
    second = None
    if state.item is not None and (state.needs_whole_guard or location_labels(state)):
        with suppress(NotShown, Unprepared, TimeoutError):
            async with asyncio.timeout(PAGE_READ_S):
                second, _ = await watch.fetch(state.call, ctx)
    return second


def _describe(
    watch: PairWatch, state: ObjectState, page: PartialList | None, inverse: PairInverse, ctx: DeclaredContext
) -> PreviewData:
    call = state.call
    pair = call.pair
    may_be_new = pair.is_guarded and (pair.absent or pair.raw or call.method == "PUT")
    if state.item is None and not may_be_new:
        return _unread(call, ctx, _NOT_FOUND)
    if pair.action == "count":
        return _count(state, ctx)
    repeat = partial(watch.repeat, ctx)
    values = PairedValues(state, watch.reads[pair.read], secrets_of(ctx.settings), watch.reads.keys(), repeat)
    report_replacements(values.replacements)
    if not pair.is_guarded:
        return _named(state, ctx)
    return _guarded(state, page, inverse, ctx, doubt_about_reach(state, watch.reads[pair.read]))


def _unread(call: PairedCall, ctx: DeclaredContext, reason: str) -> PreviewData:
    problem = f"Remit could not read the {call.pair.noun}, because {reason}"
    if call.pair.is_guarded:
        _refuse_uncompared_cut_text(call, call.given, ctx)
        may_create = reason == _NOT_FOUND and not call.deletes_something
        report_replacements(lambda: None if may_create else UNREAD_OBJECT)
        projection = active_projection()
        # An earlier call of the plan may create it. The call is previewed again at its turn.
        is_expected = reason == _NOT_FOUND and bool(projection and projection.has_call_on(call.tool.declaration.name))
        return _unguarded(call, ctx, problem, may_create=may_create, is_expected=is_expected)
    unknown = Change(kind=call.pair.noun, name="", action=ChangeAction.UNKNOWN)
    return PreviewData(changes_json=_as_json(ChangeList((unknown,), notes=(f"{problem}.", _ONLY_NAMED)), ctx))


def _refuse_uncompared_cut_text(call: PairedCall, values: Any, ctx: DeclaredContext) -> None:
    """Without the text that it replaces, only its form shows that a read has shortened a text. Raises Unprepared."""
    is_first_preview = ctx.step not in ctx.results and PLANNED not in ctx.results
    if is_first_preview and not call.tool.allows_masks and has_cut_text(values):
        raise Unprepared(FailureClass.BUSINESS, CUT_TEXT)


def _unguarded(
    call: PairedCall, ctx: DeclaredContext, problem: str, *, may_create: bool, is_expected: bool
) -> PreviewData:
    text = f"{problem}. Whatever the call replaces or deletes is not shown or saved. {_UNGUARDED}"
    if may_create:
        text = (
            f"The {call.pair.noun} may be new, because {_NOT_FOUND}. "
            f"If it exists when the call runs, Remit saves nothing of it and {_NO_GUARD}"
        )
    change = Change(kind=call.pair.noun, name="", action=ChangeAction.UNKNOWN)
    warning = ""
    if call.pair.confirmed:  # whoever signed a rule for it has counted on its undo, so this asks for a person
        warning = f"{text}."
    else:
        change = replace(change, caution=text)
    preview = PreviewData(
        is_advisory=True,
        caution_kind=None if (may_create and is_expected) or warning else RiskKind.BLIND.value,
        difference=f"{problem}.",  # explains why a plan stops here, if its page had a diff
        outlook_json=outlook_json(UndoOutlook(kind="final", note=NOT_READ)),
        changes_json=_as_json(ChangeList((change,)), ctx),
        others={} if is_expected else {UNREAD_FIELD: True},
    )
    return preview.with_warning(warning, WarningKind.LOSS)


def _count(state: ObjectState, ctx: DeclaredContext) -> PreviewData:
    call = state.call
    count = next(iter(values_at(state.item, ("count", "total"))), state.item)
    if type(count) is not int or count < 0:
        return _unread(call, ctx, "the response has no count")
    matched = f"{count:,} {plural(call.pair.noun, count)}"
    note = f"The filter matched {matched} when this was proposed. Remit does not show, save or count them again."
    change = Change(kind=call.pair.noun, name="", action=ChangeAction.UNKNOWN)
    action = _action_words(call)
    with suppress(BadValue):
        action = render_text(call.tool.declaration.title or "", {"args": call.given}) or action
    return PreviewData(
        title=shorten_title(f"{action}: the filter matches {matched}"),
        changes_json=_as_json(ChangeList((change,), notes=(note,)), ctx),
    )


def _named(state: ObjectState, ctx: DeclaredContext) -> PreviewData:
    """The object is not shown, but the call must still reach the one that the page names."""
    named = Change(kind=state.call.pair.noun, name=_shown_name(state, ctx), action=ChangeAction.UNKNOWN)
    notes = (*wording.declared_values(state), _ONLY_NAMED)
    values = dict(state.guarded_with_name)
    if follows_other_calls(state):  # one of them may rename it
        values.pop(NAME_LABEL, None)
    digests = sorted(digests_in_any_spelling(values))
    return PreviewData(
        title=_title(state, ctx),
        guard_terms=state.call.terms.to_document(),
        kept_digests=" ".join(digests) or None,
        changes_json=_as_json(ChangeList((named,), notes=notes), ctx),
    )


def _guarded(
    state: ObjectState, page: PartialList | None, inverse: PairInverse, ctx: DeclaredContext, doubt: str
) -> PreviewData:
    _refuse_uncompared_cut_text(state.call, list(state.unread.values()), ctx)
    state = state.under(replace(state.call.terms, has_declared_undo=inverse.is_declared(state)))
    readings = state.readings()
    reading = readings[CURRENT]
    earlier = after_earlier_calls(state, ctx.place)
    change = Change(
        kind=state.call.pair.noun,
        name=_shown_name(state, ctx),
        action=_action(state, earlier),
        caution="; ".join(filter(None, (doubt, *wording.cautions(state, earlier)))),
    )
    notes = (*wording.notes(state, earlier), *unsent_notes(state, earlier.before, secrets_of(ctx.settings)))
    notes += tuple(wording.token_notes(state, secrets_of(ctx.settings)))
    changes = ChangeList((change,), is_complete=page is None, notes=notes)
    is_saved = not for_journal(reading, secrets_of(ctx.settings)).missing
    preview = replace(
        _shown_values(state, earlier, reading, ctx),
        title=_title(state, ctx),
        state_digest=reading.digest,
        kept_digests=_field_digests(state, earlier.loose),
        doubt=wording.renumbering(state) or None,
        caution_kind=_caution_kind(state),
        follows_earlier_calls=earlier.may_interfere or None,
        outlook_json=outlook_json(inverse.outlook(state) if is_saved else UndoOutlook(kind="final")),
        changes_json=_as_json(changes, ctx),
    )
    digits = digits_to_send(state.call.given, state.digits, is_tool=not state.call.method)
    preview = preview.updated(PreviewData.of(digits))
    if page is not None:
        preview = preview.with_warning(page.warning, WarningKind.LOSS)
    # A plan asks again at a warning, so the approval of an earlier release's page must not meet a new one.
    if state.call.terms.is_former:
        return preview
    for warning in wording.warnings(state):
        preview = preview.with_warning(mask_secrets(warning, secrets_of(ctx.settings)), WarningKind.LOSS)
    preview = preview.with_warning(wording.shifted_positions(state, earlier), WarningKind.CAUTION)
    return replace(preview, guard_terms=state.call.terms.to_document(), name_digest=readings[NAME].digest)


def _caution_kind(state: ObjectState) -> str | None:
    """A deletion or a partial write has no undo whatever its read shows, and a rule's signer is told so."""
    if _has_text_for_fields(state):
        return RiskKind.BLIND.value
    sets_fields = not (state.is_deletion or state.is_part or state.call.pair.raw)
    if sets_fields and altered_labels(state):
        return RiskKind.ALTERED_READ.value
    return None


def _has_text_for_fields(state: ObjectState) -> bool:
    """Whether the call sets fields, but its read gave only a text, such as an error message that it did not mark."""
    changes_part = state.call.pair.part or state.match.is_part
    return state.is_part and isinstance(state.item, str) and bool(state.unread) and not changes_part


def _shown_values(state: ObjectState, earlier: EarlierCalls, reading: Reading, ctx: DeclaredContext) -> PreviewData:
    if state.call.pair.raw and state.is_unpredicted:
        return describe_response(ctx, state.item, is_deleting=state.call.deletes_something)
    before = state.for_diff(earlier.before)
    if state.is_part:
        return describe_object(ctx, before)
    item = replace(reading, value=reading.value and reading.value["item"])
    # The risks are those of a server that replaces the values, however the diff is laid out.
    replacement = (before, state.for_diff(state.after))
    old, new = diff_sides(state, earlier.before, secrets_of(ctx.settings))
    return describe_write(ctx, item, replacement, is_saved=True, shown=(state.for_diff(old), state.for_diff(new)))


def _as_json(changes: ChangeList, ctx: DeclaredContext) -> str:
    return stored_changes(changes, secrets_of(ctx.settings))


def _field_digests(state: ObjectState, loose: Collection[str]) -> str:
    values = state.guarded_with_name
    labels = sorted({*values, *state.after})[:_KEPT_MAX]
    return " ".join(value_digest(label, values.get(label)) for label in labels if label not in loose)


def _action(state: ObjectState, earlier: EarlierCalls) -> ChangeAction:
    if state.is_deletion:
        return ChangeAction.DELETE
    if state.call.pair.raw:  # the call may create, change or delete any part of what its read shows
        return ChangeAction.UNKNOWN
    return ChangeAction.CHANGE if earlier.before or state.is_part else ChangeAction.CREATE


def _shown_name(state: ObjectState, ctx: DeclaredContext) -> str:
    """`state.name` is guarded and signed, so it stays as it is where a path tells the approver more."""
    address = readable_address(state.call, state.item)
    if not address and state.name == name_of(state.call, None):
        address = ordered_name(state.call)
    return shorten_title(mask_secrets(address, secrets_of(ctx.settings))) if address else state.name


def _title(state: ObjectState, ctx: DeclaredContext) -> str | None:
    """A tool's own title stays. That of an API's operation ends with its path, which the name replaces."""
    call = state.call
    if not state.name or (call.tool.declaration.title and not call.method):
        return None
    action = _action_words(call)
    noun = call.pair.noun
    is_implied = noun == "object" or (call.pair.is_guarded and plain_name(noun) in plain_name(action))
    name = _shown_name(state, ctx)
    subject = name if is_implied else f"{noun} {name}"
    if not call.pair.is_guarded and (own := title_of(call.given) or title_of(call.given.get(BODY))):
        subject = f"“{own}” in {subject}"
    labels = "".join(f" ({system.label})" for system in call.tool.declaration.systems.values() if system.label)
    return shorten_title(f"{action}: {subject}{labels}")


def _action_words(call: PairedCall) -> str:
    summary, has_path, _ = (call.tool.declaration.title or "").partition(": /")
    if has_path and "${" not in summary:
        return summary
    return " ".join(call.tool.name.split("_")).strip().capitalize()
