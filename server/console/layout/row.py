"""The first two lines of an inbox row: what changes and where, with at most one flag, and then how it changes."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from html import unescape
from itertools import accumulate, zip_longest
from typing import Any, Final, NamedTuple

from execution.core.calls.list_summary import is_irregularity, is_total
from execution.core.calls.risk_kinds import LOSS_HEADING, WARNING_HEADING, Risk
from execution.core.calls.wording import WordedChange, added_up
from execution.proposal import CallView
from execution.views.results.change_lists import changes_of
from server.console.layout.change import Change, change_of
from server.console.layout.changed_words import RowValue, changed_value, cut_text, words_of_html
from server.console.layout.subjects import CASCADES, Subject, argument_values, merged_over_calls, subjects_of
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.call_summary import CallSummary
from server.operations.approvals.fields import field_label
from server.operations.approvals.request import RequestScreen
from server.operations.approvals.summaries.plan_summary import PlanSummary

_WIDE_CHARS_MAX: Final = 135
_NARROW_CHARS_MAX: Final = 46
_NOTE_CHARS_MAX: Final = 70
_NARROW_LINES: Final = 2
_OWNED_LINES: Final = 3
"""On a narrow screen, each of three objects can have a line for its values."""
_FLAG_CHARS_MAX: Final = 56
_OPENING_CHARS_MAX: Final = 1_000
_SUBJECTS_MAX: Final = 3
_LAID_OUT_CALLS_MAX: Final = 8
_TAG: Final = re.compile(r"<[^>]*>?")
_SENTENCE_END: Final = re.compile(r"\.(\s|$)|(?<= rows) of \S+: |(?<= row) of \S+: ")


class Flag(NamedTuple):
    """`is_warning` is false for what only stands out, such as a rare value."""

    text: str
    is_warning: bool = False


class Line(NamedTuple):
    """The values that fit a wide screen. A narrow one has room for the first `narrow_count`."""

    values: Sequence[RowValue]
    narrow_count: int
    omitted: int
    narrow_omitted: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """`subjects` is empty for an article, whose heading says what happens. See `Headline` for `facts` and `notes`."""

    subjects: Sequence[Subject] = ()
    more_subjects: int = 0
    flag: Flag | None = None
    facts: Sequence[Sequence[str]] = ()
    values: Sequence[RowValue] = ()
    notes: Sequence[Sequence[str]] = ()

    @property
    def line(self) -> Line:
        """The second line. It counts the changes that do not fit, and has notes only if there is room."""
        values = [value for value in self.values if any(value)]
        if len(values) == len(self.values):
            for name, text in self.notes:
                note = RowValue(name, plain=cut_text(text, _NOTE_CHARS_MAX), is_note=True)
                if sum(value.width for value in (*values, note)) <= _WIDE_CHARS_MAX:
                    values.append(note)
        narrow = _narrow_count(values)
        widths = accumulate(value.width for value in values)
        wide = max(sum(width <= _WIDE_CHARS_MAX for width in widths), narrow)
        changes = sum(map(any, self.values))
        omitted, narrow_omitted = (len(self.values) - min(count, changes) for count in (wide, narrow))
        return Line(values[:wide], narrow, omitted, narrow_omitted)


def _narrow_count(values: Sequence[RowValue]) -> int:
    """Count the values that fit the lines of a narrow screen. A note starts no line."""
    lines_max = _OWNED_LINES if any(value.owner for value in values) else _NARROW_LINES
    lines = 1
    used = 0
    for index, value in enumerate(values):
        if used and used + value.width > _NARROW_CHARS_MAX:
            if value.is_note or lines == lines_max:
                return index
            lines += 1
            used = 0
        used += value.width
    return len(values)


def row_of_call(shown: CustomApprovalScreen, change: Change, summary: CallSummary, risks: Sequence[Risk]) -> Row:
    """Return the row of a single call."""
    subjects = _worded_subjects(change.wording) or subjects_of(shown.listed_changes(), change, shown.title)
    row = _row(subjects, _warning(risks) or _irregularity(summary.highlights))
    if not row.values and not summary.target:  # an undo without a diff has no arguments either
        return replace(row, values=[RowValue(plain=text) for _, text in shown.sections()["Steps"]])
    return _with_totals(row, summary.highlights)


def row_of_plan(calls: Sequence[CallView], summary: PlanSummary) -> Row:
    """Return the row of a plan. The values are those of its first calls."""
    worded = _worded_subjects([each for call in calls for each in changes_of(call).wording])
    others = [call for call in calls if not (worded and changes_of(call).wording)]
    subjects = []
    for index, call in enumerate(others):
        listed = changes_of(call)
        is_laid_out = index < _LAID_OUT_CALLS_MAX
        change = change_of({} if call.diff else call.arguments, [call.diff], listed) if is_laid_out else None
        subjects.append((call, subjects_of(listed, change, call.title)))
    flag = _warning(risk for call in calls for risk in call.risks) or _irregularity(summary.comparisons)
    row = _row([*merged_over_calls(subjects), *worded], flag)
    if unread := max(len(others) - _LAID_OUT_CALLS_MAX, 0):
        row = replace(row, values=[*row.values, *[RowValue()] * unread])
    said = ("Deletes ", CASCADES.capitalize())
    risks = (each.reasons for each in summary.highlights if each.is_risk and not each.reasons.startswith(said))
    if row.flag is None and (reasons := next(risks, "")):
        row = replace(row, flag=Flag(_briefly(reasons)))
    return _with_totals(row, summary.comparisons)


def row_of_article(shown: RequestScreen, risks: Sequence[Risk]) -> Row:
    """Return the row of a built-in intent. An edit has its changed words, and a new article its opening."""
    card = shown.card()
    values = []
    if shown.live:
        for name in shown.changes():
            old, new = (text.replace("\n", ", ") for text in shown.live_and_proposed_text(name))
            is_picture = name == "featured_image"
            values += (
                [RowValue(plain="another featured image" if new else "no featured image")]
                if is_picture
                else changed_value(field_label(name), old, new)
            )
        if shown.proposed:
            values += words_of_html(shown.live.content, shown.proposed)
    if not values:
        opening = card.description or " ".join(unescape(_TAG.sub(" ", shown.proposed[:_OPENING_CHARS_MAX])).split())
        values = [RowValue(plain=cut_text(opening, 2 * _WIDE_CHARS_MAX))] if opening else []
    facts = [("in", ", ".join(card.categories))] if card.categories else []
    return Row(flag=_warning(risks), facts=facts, values=values)


def row_of_arguments(arguments: Mapping[str, Any]) -> Row:
    """Return the row of a review, in which the arguments tell one call from another."""
    is_wrapped = arguments.keys() == {"arguments"} and isinstance(arguments["arguments"], Mapping)
    return Row(values=argument_values(change_of(arguments["arguments"] if is_wrapped else arguments)))


def _worded_subjects(wording: Sequence[WordedChange]) -> list[Subject]:
    """Each has its objects as values, and the first also has the consequences."""
    joined = added_up(wording)
    consequences = [RowValue(plain=each.heading, is_loss=each.is_removal) for each in joined if each.is_consequence]
    subjects: list[Subject] = []
    for each in joined:
        if each.is_consequence:
            continue
        texts = [f"{item.name}: {item.text}" if item.text else f"{item.name} {item.detail}" for item in each.items]
        values = [RowValue(plain=cut_text(" ".join(text.split()), _NOTE_CHARS_MAX)) for text in texts]
        if consequences and not subjects:
            values = [*values, *consequences]
        subjects.append(Subject(verb=each.verb, names=[each.objects], values=values, is_phrase=True))
    return subjects


def _row(subjects: Sequence[Subject], flag: Flag | None) -> Row:
    """The flags for which there is no room become the first facts."""
    subjects = [each.in_shared_folder() for each in subjects]
    flags = [each.flag for each in subjects if each.flag]
    if flag is None and flags:
        flag = Flag(flags.pop(0))
    shown = subjects[:_SUBJECTS_MAX]
    facts = [*(("", text) for text in flags), *(tuple(fact) for fact in _own_facts(shown))]
    names = {each.name for each in shown}
    values = [each.values for each in subjects]
    if len(subjects) > 1:
        values = [_with_noun(each) for each in subjects]
    return Row(
        subjects=shown,
        more_subjects=len(subjects) - len(shown),
        flag=flag,
        facts=[fact for fact in dict.fromkeys(facts) if len(shown) == 1 or fact[1] not in names],
        values=[value for turn in zip_longest(*values) for value in turn if value is not None],
        notes=subjects[0].notes if len(subjects) == 1 else (),
    )


def _own_facts(subjects: Sequence[Subject]) -> list[Sequence[str]]:
    """Among several subjects, a new row has its parents on the second line."""
    return [fact for each in subjects if len(subjects) == 1 or not each.parents for fact in each.facts]


def _with_noun(subject: Subject) -> list[RowValue]:
    if not subject.verb:
        return list(subject.values)
    return [
        value._replace(name=f"{subject.noun}.{value.name}") if value.name else value
        for value in (*subject.parents, *subject.values)
    ]


def _with_totals(row: Row, sentences: Sequence[str]) -> Row:
    totals = [text.partition(": ")[2].removesuffix(".") for text in sentences if is_total(text)]
    is_about_all = len(row.subjects) == len(totals) == 1 and row.subjects[0].verb != "Edit"
    is_about_all &= not any(value.is_loss for value in row.values)  # the total might be that of a cascade
    return (
        replace(row, notes=[*row.notes[:2], ("in all", totals[0].partition(";")[0]), *row.notes[2:]])
        if is_about_all
        else row
    )


def _warning(risks: Iterable[Risk]) -> Flag | None:
    """The rows that foreign keys reach are no flag, because the second line has them."""
    warnings = (risk for risk in risks if risk.gravity.is_warning and not risk.text.lower().startswith(CASCADES))
    worst = min(warnings, key=lambda risk: risk.gravity, default=None)
    if worst is None:
        return None
    is_general = worst.heading in ("", WARNING_HEADING, LOSS_HEADING)
    return Flag(_briefly(worst.text if is_general else worst.heading), is_warning=True)


def _irregularity(sentences: Sequence[str]) -> Flag | None:
    return next((Flag(_briefly(text)) for text in sentences if is_irregularity(text)), None)


def _briefly(text: str) -> str:
    return cut_text(_SENTENCE_END.split(text.removeprefix("Exception: "), maxsplit=1)[0], _FLAG_CHARS_MAX)
