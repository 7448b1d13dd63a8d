"""Builds the result of a check that shows the approver what a write will change."""

import hashlib
import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.readings import MAYBE_NOT_TEXT, NOT_TEXT, REPLACEMENT_CHARACTER, Reading
from execution.core.calls.refusals import NOT_UTF8
from execution.core.outcomes import FailureClass, Receipt, Unprepared
from execution.intents.model import Context, Result
from execution.intents.redaction import contains_secret, mask_both, never_saved, secrets_of
from execution.intents.watch import for_journal
from execution.text.diffs.changed_lines import change_digest
from execution.text.diffs.line_diff import cut_diff, fit_diff, fit_unchanged, mark_tabs_and_crlf, unified_diff

DIFF_CHARS_MAX: Final = 65_536
UNPREDICTED_HEADER: Final = "--- current, before the call"
_SEE_ARGUMENTS: Final = (
    "… This is the present value. The read may not show what the call changes, so see its arguments."
)


class _Comparison(Result):
    def receipt(self) -> Receipt:
        """`compare` has limited its size, and a diff needs more room than other results."""
        return Receipt(resource_id=self.id, data=dict(self.data))


def compare(ctx: Context[Any, Any], current: object, proposed: object, *, unreadable: bool = False) -> Result:
    """Return this from a check to show the approver a diff. The check fails if `current` changes before the write.

    If `current` contains one of the intent's secrets or a replacement character (U+FFFD), the approver is warned and
    no rule approves. The check fails if `proposed` writes back a mask, such a character, or a text that a read has
    shortened.

    Args:
        ctx: The check's context. The intent's secrets are removed from the diff.
        current: The text or JSON value that the system holds now, or None if there is none.
        proposed: The value after the write, or None for a deletion.
        unreadable: The object may exist, but could not be read. The approver gets a warning instead of a diff.

    Example:
        >>> Check("file_changed", lambda ctx: compare(ctx, ctx.client.read(ctx.args.path), ctx.args.text))
    """
    from execution.core.stale_reads.replacements import report_comparison
    from execution.intents.previews.lossy_writes import refuse_cut_text  # only workers get here
    from execution.intents.previews.signed_masks import with_signed_masks

    if not unreadable:
        report_comparison(current, proposed)
    reading = Reading.unreadable() if unreadable else Reading.decoded(current if isinstance(current, str) else None)
    reading = reading if reading.missing else Reading.of(_as_diffable_text(current))
    require_safe_write(ctx, reading, _as_diffable_text(proposed))
    refuse_cut_text(current, proposed)
    return with_signed_masks(ctx, partial(_comparison, ctx, current, proposed, reading, unreadable=unreadable))


def _comparison(
    ctx: Context[Any, Any], current: object, proposed: object, reading: Reading, *, unreadable: bool
) -> Result:
    from execution.intents.previews.lossy_writes import lost_text_fields  # only workers get here

    before = _as_diffable_text(current)
    digest = hashlib.sha256(json.dumps([ctx.key, current is None, before]).encode()).hexdigest()
    secrets = secrets_of(ctx.settings)
    label = "current (missing or unreadable)"
    signed = ctx.results.get(ctx.step)
    if signed is not None and signed.data.get("digest") == digest:
        # Earlier releases masked less, and the first of them gave no warning.
        former = PreviewData(
            diff=_former_diff(never_saved(secrets), current, proposed, label), others={"digest": digest}
        )
        former_warning = _warning(never_saved(secrets), reading, is_saved=False)
        if PreviewData.of(signed.data) in (former, replace(former, warning=former_warning)):
            return own_result(ctx, signed.data)
    warning = _warning(secrets, reading, is_saved=False)
    if warning and unreadable:
        return own_result(ctx, PreviewData().with_warning(warning, WarningKind.LOSS).stored())
    data = _shown_fields(ctx, current, proposed, label).updated(lost_text_fields(current, proposed, secrets))
    data = data.with_warning(warning, WarningKind.LOSS)
    return own_result(ctx, replace(data, others={"digest": digest}).stored())


def _signed_preview(ctx: Context[Any, Any]) -> PreviewData:
    signed = ctx.results.get(ctx.step)
    return PreviewData() if signed is None else PreviewData.of(signed.data)


def _shown_fields(ctx: Context[Any, Any], current: object, proposed: object, label: str) -> PreviewData:
    """The whole result guards the write, so a command that an earlier release previewed must get it again."""
    secrets = secrets_of(ctx.settings)
    former = PreviewData(diff=_former_diff(secrets, current, proposed, label))
    signed = _signed_preview(ctx)
    if signed.diff == former.diff and signed.former_diff_digest is None:
        return former
    shown = PreviewData(diff=_diff(secrets, current, proposed, label))
    if proposed is None:
        shown = shown.updated(PreviewData.of(_deleted_copy(ctx, current)))
    if shown == former:
        return shown
    return replace(shown, former_diff_digest=Reading.of(former.diff).digest)


def plain_diff(ctx: Context[Any, Any], current: object, proposed: object) -> Result:
    """Return only the diff, for two values that are known to be exact."""
    from execution.intents.previews.signed_masks import with_signed_masks  # only workers get here

    return with_signed_masks(ctx, partial(_exact_diff, ctx, current, proposed))


def _exact_diff(ctx: Context[Any, Any], current: object, proposed: object) -> Result:
    sides = (secrets_of(ctx.settings), current, proposed, "current (does not exist)")
    diff = cut_diff(_whole_diff(*sides), DIFF_CHARS_MAX)  # a waiting undo must get the diff that it has signed
    signed = _signed_preview(ctx).diff
    if signed and signed != diff and signed == _former_diff(*sides):  # an earlier release previewed this command
        diff = signed
    return own_result(ctx, PreviewData(diff=diff).stored())


def own_result(ctx: Context[Any, Any], data: Mapping[str, Any]) -> Result:
    """Return a check's result with fields that Remit has made, and whose size it has limited."""
    return _Comparison(ctx.step, data=data)


def describe_write(
    ctx: Context[Any, Any],
    reading: Reading,
    sides: tuple[Any, Any] | None,
    *,
    is_saved: bool,
    shown: tuple[Any, Any] | None = None,
) -> PreviewData:
    """Return the diff of an exact reading, and the warning if the write may destroy something unseen or unsaved.

    sides: the values to compare, if the result can be predicted. is_saved: the intent's undo needs the earlier value.
    shown: another layout of those values for the diff.
    Raises Unprepared if the write stores a text that a read has shortened.
    """
    from execution.intents.previews.lossy_writes import lost_text_fields, refuse_cut_text  # only workers get here

    data = PreviewData()
    secrets = secrets_of(ctx.settings)
    if sides is not None and not reading.missing:
        refuse_cut_text(*sides)
        diff = _diff(secrets, *(shown or sides), "current (does not exist)")
        data = replace(lost_text_fields(*sides, secrets), diff=diff)
        if sides[1] is None:
            data = data.updated(PreviewData.of(_deleted_copy(ctx, reading.value)))
    return data.with_warning(_warning(secrets, reading, is_saved=is_saved), WarningKind.LOSS)


def describe_object(ctx: Context[Any, Any], value: object) -> PreviewData:
    """Return a diff without changes, which shows the object as it is. It is for a write that cannot be predicted."""
    return _unpredicted(_unchanged_lines(ctx, value))


def is_unpredicted(diff: str) -> bool:
    """Whether a signed diff only shows the object as it is."""
    return diff.partition("\n")[0] == UNPREDICTED_HEADER


def _unchanged_lines(ctx: Context[Any, Any], value: object) -> str:
    removal = _whole_diff(secrets_of(ctx.settings), value, None, "")
    lines = removal.split("\n")[3:]  # after the header and the range
    return "\n".join(f" {line[1:]}" if line.startswith("-") else line for line in lines if line)


def _unpredicted(unchanged: str) -> PreviewData:
    parts = [UNPREDICTED_HEADER, "+++ not predicted", fit_unchanged(unchanged, DIFF_CHARS_MAX), _SEE_ARGUMENTS]
    return PreviewData(diff="\n".join(filter(None, parts)))


def describe_response(ctx: Context[Any, Any], value: object, *, is_deleting: bool) -> PreviewData:
    """Like `describe_object`, with a copy to download if the call deletes something or the page cannot show it all."""
    if value is None:
        return PreviewData()
    unchanged = _unchanged_lines(ctx, value)
    data = _unpredicted(unchanged)
    if is_deleting or len(unchanged) > DIFF_CHARS_MAX:
        data = data.updated(PreviewData.of(_deleted_copy(ctx, value)))
    if is_deleting and data.packed_deleted_copy is None:
        return data.with_warning("Remit cannot keep a copy of what this call deletes.", WarningKind.LOSS)
    if is_deleting and contains_secret(value, secrets_of(ctx.settings)):
        return data.with_warning("The content has a secret, which Remit's copy of it lacks.", WarningKind.LOSS)
    return data


def observed_diff(ctx: Context[Any, Any], before: object, after: object) -> str:
    """Return the masked diff of two readings without a header, or an empty string if they are equal."""
    if before == after:
        return ""
    if (before, after) in ((None, ""), ("", None)):
        return "+(an empty text)" if before is None else "-(an empty text)"
    diff = _diff(secrets_of(ctx.settings), before, after, "")
    return diff.split("\n", 2)[-1]


def require_safe_write(ctx: Context[Any, Any], reading: Reading, proposed: object, *, is_edit: bool = False) -> None:
    """Raise Unprepared if the write would replace real content with the placeholders that a read has put for it.

    is_edit: the system reads the object itself, and writes back the parts that the call does not change.
    """
    from execution.intents.previews.lossy_writes import refuse_mask  # only workers get here

    is_lossy = reading.missing in (NOT_TEXT, MAYBE_NOT_TEXT)
    if is_lossy and (is_edit or REPLACEMENT_CHARACTER in _as_diffable_text(proposed)):
        raise Unprepared(FailureClass.BUSINESS, NOT_UTF8)
    refuse_mask(reading.value, proposed, secrets_of(ctx.settings))


def edit_digest(ctx: Context[Any, Any], current: object, proposed: object) -> str:
    """Return a digest of the lines that change, and of whether the earlier value can be saved."""
    unsaved = for_journal(Reading.of(current), secrets_of(ctx.settings)).missing
    return Reading.of([change_digest(_as_diffable_text(current), _as_diffable_text(proposed)), unsaved]).digest


def _deleted_copy(ctx: Context[Any, Any], value: object) -> dict[str, str]:
    from execution.intents.previews.deleted_copy import deleted_copy  # only workers get here

    return deleted_copy(ctx, value)


def _warning(secrets: Collection[str], reading: Reading, *, is_saved: bool) -> str:
    if reading.missing:
        unguarded = "" if reading.digest else " Remit also cannot tell if someone changes it before the write."
        return (
            f"Remit does not know the current content, because {reading.missing}. "
            f"Whatever this call replaces is lost for good.{unguarded}"
        )
    if contains_secret(reading.value, never_saved(secrets) if is_saved else secrets):
        return (
            "The current content has a secret, which Remit neither shows nor saves. The diff may hide a change of it, "
            "and whatever this call replaces is lost for good."
        )
    unsaved = for_journal(reading, secrets).missing if is_saved else ""
    return f"This cannot be undone. Remit does not save the current content, because {unsaved}." if unsaved else ""


def _diff(secrets: Collection[str], current: object, proposed: object, label_of_absent: str) -> str:
    return fit_diff(_whole_diff(secrets, current, proposed, label_of_absent), DIFF_CHARS_MAX)


def _whole_diff(secrets: Collection[str], current: object, proposed: object, label_of_absent: str) -> str:
    from execution.text.diffs.value_lines import lay_out_both  # only workers get here

    # Masking comes first, because a field's name or an encoded value's form can be what marks a secret.
    mask = partial(mask_both, secrets=secrets)
    old, new = mask(_as_diffable_text(current), _as_diffable_text(proposed))
    with suppress(ValueError):  # a text was withheld, or a mask has cut through the JSON
        old, new = lay_out_both(_masked_value(current, old), _masked_value(proposed, new), mask)
    return _diff_of_texts((old, new), current, proposed, label_of_absent)


def _masked_value(value: object, masked_text: str) -> Any:
    from execution.text.diffs.value_lines import NO_VALUE  # only workers get here

    if value is None:
        return NO_VALUE
    return masked_text if isinstance(value, str) else json.loads(masked_text)


def _former_diff(secrets: Collection[str], current: object, proposed: object, label_of_absent: str) -> str:
    """Return the diff of plain JSON, which releases up to 0.7.0 signed."""
    texts = mask_both(_as_diffable_text(current), _as_diffable_text(proposed), secrets)
    return cut_diff(_diff_of_texts(texts, current, proposed, label_of_absent), DIFF_CHARS_MAX)


def _diff_of_texts(texts: tuple[str, str], current: object, proposed: object, label_of_absent: str) -> str:
    old, new = map(mark_tabs_and_crlf, texts)
    diff = "\n".join(
        unified_diff(old, new, (label_of_absent if current is None else "current", "proposed"), whole=True)
    )
    return diff or ("(no difference)" if current == proposed else "(the values differ in a way that cannot be shown)")


def _as_diffable_text(value: object) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False, default=str)
