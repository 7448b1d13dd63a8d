"""Gives the risks of one call from what is signed about it, alone, in a plan, as an added step or as an undo."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from execution.core.calls import shown_values
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.findings import findings_from_json, warning_without
from execution.core.calls.refusals import unchecked_placeholder
from execution.core.calls.risk_kinds import OF_PREVIEW_WARNINGS, Risk, RiskKind, refusal_by_rules, risks_of_kind
from execution.core.calls.signed_changes import UNKNOWN, is_exception, join_lists, own_lists
from execution.text.plurals import count_of
from execution.text.titles import undeclared_warning

CHECK_WARNINGS: Final = OF_PREVIEW_WARNINGS | {
    RiskKind.STALE_HELD,
    RiskKind.STALE_ALLOWED,
    RiskKind.DOUBT,
    RiskKind.PLACEHOLDER,
}
"""The kinds that say what a write may destroy unseen."""
STATUS_WARNINGS: Final = CHECK_WARNINGS | {
    RiskKind.UNDO_DOUBT,
    RiskKind.UNDECLARED,
    RiskKind.EDIT_NOTICE,
    RiskKind.STALE_NOTE,
}
"""The kinds whose texts are the `warnings` of a plan's call, which its agent gets too."""
_FINAL: Final = "Cannot be undone."
_STORED_KINDS: Final = {
    RiskKind.BLIND: "Remit could not read what this call replaces or deletes.",
    RiskKind.ALTERED_READ: "Remit may not have read all of a value that this call replaces.",
    RiskKind.LASTING_HARM: "It may do harm that an undo does not repair.",
}
"""The kinds that a preview can store for its cautions, each with a text in case it has no caution."""


@dataclass(frozen=True, kw_only=True)
class SignedCall:
    """What is known about a call before its approval.

    results: the data of its checks. undeclared: the arguments that a wrapped tool's schema does not declare.
    undo, undo_note: its `UndoOutlook`, if that is known.
    diff, sets_fields, notices: from an intent that describes its calls in a plan itself.
    """

    intent: str
    arguments: Any
    results: Sequence[Mapping[str, Any]]
    is_undo: bool = False
    undeclared: Sequence[str] = ()
    undo: str = ""
    undo_note: str = ""
    diff: str = ""
    sets_fields: bool = False
    notices: Sequence[str] = ()

    @cached_property
    def previews(self) -> list[PreviewData]:
        """What each check found."""
        return [PreviewData.of(data) for data in self.results]

    @cached_property
    def lists(self) -> list[ChangeList | None]:
        """The list of changes of `diff`, and then that of each check."""
        return own_lists(self.previews, self.diff)

    @cached_property
    def changes(self) -> ChangeList:
        """The changes of the whole call, as `signed_changes` gives them."""
        return join_lists(self.lists, sets_fields=self.sets_fields)


def call_risks(call: SignedCall) -> list[Risk]:
    """Return the call's risks, with its labels and notes."""
    listed = call.changes
    of_diff, *of_checks = call.lists
    risks = list(_warnings(call, call.previews))
    if of_diff is not None:
        risks += _risks_of_preview(PreviewData(), of_diff)
    for preview, own in zip(call.previews, of_checks, strict=True):
        risks += _risks_of_preview(preview, UNKNOWN if own is None else own)
    risks += _labels(call, listed)

    for text in listed.summary:
        risks.append(Risk(RiskKind.EXCEPTION if is_exception(text) else RiskKind.SUMMARY, text))
    said = {risk.text for risk in risks}  # the notes of an undo repeat its cautions
    risks += risks_of_kind(RiskKind.NOTE, (note for note in listed.notes if note not in said))
    return list(dict.fromkeys(risks))


def why_no_rule_approves(command_type: str, subject: Mapping[str, Any], undeclared: Sequence[str] = ()) -> str | None:
    """Return why no rule may approve the call in an approval's subject, whatever its terms, or None."""
    results = [result["data"] for result in subject.get("facts", {}).values()]
    call = SignedCall(intent=command_type, arguments=subject.get("arguments"), results=results, undeclared=undeclared)
    return refusal_by_rules(risk.kind for risk in call_risks(call))


def counted(changes: Sequence[Change]) -> str:
    """Return e.g. `3 rows`."""
    count = sum(change.count for change in changes)
    return count_of(count, unit_of(changes))


def unit_of(changes: Sequence[Change]) -> str:
    """Return the singular noun that fits all the changes."""
    kinds = {change.kind for change in changes}
    return kinds.pop() if len(kinds) == 1 else "object"


def _warnings(call: SignedCall, previews: Sequence[PreviewData]) -> Iterator[Risk]:
    for preview in previews:
        if preview.is_held_as_stale:
            yield Risk(RiskKind.STALE_HELD, str(preview.stale_warning or "A value may have changed since it was read."))
        elif preview.stale_warning:
            yield Risk(RiskKind.STALE_ALLOWED, str(preview.stale_warning))
        if preview.stale_note:
            yield Risk(RiskKind.STALE_NOTE, str(preview.stale_note))
    for preview in previews:
        yield from _found_by_preview(preview, call.changes)
        if preview.doubt:
            yield Risk(RiskKind.DOUBT, str(preview.doubt))
    if placeholder := unchecked_placeholder(call.intent, call.arguments, call.results):
        yield Risk(RiskKind.PLACEHOLDER, placeholder)
    if call.is_undo:
        yield from risks_of_kind(RiskKind.UNDO_DOUBT, (str(data.get("warning", "")) for data in call.results))
    if call.undeclared:
        yield Risk(RiskKind.UNDECLARED, undeclared_warning(call.undeclared))
    yield from risks_of_kind(RiskKind.EDIT_NOTICE, call.notices)


def _found_by_preview(preview: PreviewData, listed: ChangeList) -> Iterator[Risk]:
    """Yield a check's findings, and the part of its warning that has no kind."""
    findings = findings_from_json(preview.findings_json)
    for finding in findings:
        unit = unit_of(listed.changes) if finding.count else ""
        yield Risk(finding.kind, finding.text, count=finding.count, unit=unit)
    if preview.warning is None:
        return
    rest = warning_without(str(preview.warning), findings)
    if rest or not any(finding.is_warning for finding in findings):
        kind = RiskKind.POSSIBLE_LOSS if preview.warns_of_loss else RiskKind.WARNING
        yield Risk(kind, rest or "The preview has a warning.")


def _risks_of_preview(preview: PreviewData, listed: ChangeList) -> Iterator[Risk]:
    """Yield what one check's list of changes warns of."""
    is_connector = preview.facts_json is not None
    final_kind = RiskKind.IRREVERSIBLE if is_connector else RiskKind.DECLARED_FINAL
    for change in listed.changes:
        if change.irreversible:
            yield Risk(final_kind, f"{_FINAL} {change.irreversible}")

    cautions = [f"{each.caution[:1].upper()}{each.caution[1:]}." for each in listed.changes if each.caution]
    kind, fallback = _kind_of_cautions(preview, listed)
    if preview.lost_text_json is not None:
        # `own_lists` has put the loss into the first caution.
        yield Risk(RiskKind.LOST_VALUE, cautions.pop(0) if cautions else "It removes much of a text.")
    yield from risks_of_kind(kind, cautions or [fallback])

    if preview.is_cut_off:
        yield Risk(RiskKind.CUT_OFF, "A text ends exactly where a read cuts it.")
    if is_connector and preview.is_unseen:
        yield Risk(RiskKind.PROVISIONAL, "The preview is provisional.")


def _kind_of_cautions(preview: PreviewData, listed: ChangeList) -> tuple[RiskKind, str]:
    """Return the kind, and the text to show if there is no caution."""
    if preview.facts_json is not None and listed == UNKNOWN:  # a mask has cut through a connector's list
        return RiskKind.BLIND, "Remit cannot show the changes of this call."
    if preview.caution_kind is None:
        return RiskKind.CAUTION, ""
    for kind, fallback in _STORED_KINDS.items():
        if kind == preview.caution_kind:
            return kind, fallback
    return RiskKind.WARNING, "The preview has a risk that this release does not know."


def _labels(call: SignedCall, listed: ChangeList) -> Iterator[Risk]:
    deleted = [change for change in listed.changes if change.action is ChangeAction.DELETE]
    if deleted:
        count = sum(change.count for change in deleted)
        verbs = " or ".join(dict.fromkeys(f"{change.verb or 'delete'}s" for change in deleted)).capitalize()
        yield Risk(RiskKind.DELETION, f"{verbs} {counted(deleted)}.", count=count, unit=unit_of(deleted))
    if call.is_undo:  # no undo can be undone, and its page shows the call that it reverses
        return

    reasons = {change.irreversible for change in listed.changes if change.irreversible}
    is_said = bool(reasons) and call.undo_note in ("", *reasons)
    if shown_values.is_on_request(call.undo_note):
        yield Risk(RiskKind.UNDO_ON_REQUEST, call.undo_note)
    elif call.undo == "final" and not is_said:
        yield Risk(RiskKind.NO_UNDO, f"{_FINAL} {call.undo_note}".rstrip())
    elif call.undo == "stays" and listed.changes:
        yield Risk(RiskKind.HARMLESS_STAYS, f"Remit cannot undo this. {call.undo_note}".rstrip())
    elif shown_values.is_limited(call.undo_note):
        yield Risk(RiskKind.LIMITED_UNDO, call.undo_note)
    if any(change.action is ChangeAction.UNKNOWN for change in listed.changes):
        yield Risk(RiskKind.UNKNOWN_EFFECT, "Remit cannot show its effect.")
