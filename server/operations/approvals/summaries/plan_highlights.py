"""Groups the risks of a plan's calls by kind, so that many calls with one risk cannot push another out of view."""

import re
from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from execution.core.calls.risk_kinds import Gravity, Risk, RiskKind, risks_of_kind
from execution.core.calls.wording import notes_in
from execution.proposal import CallView
from execution.text.plurals import plural
from execution.views.results.change_lists import changes_of, is_undo
from server.operations.approvals.call_screen import argument_risks
from server.operations.approvals.summaries.unusual_calls import unusual_calls

_BRIEFLY: Final = {
    RiskKind.REPEAT: "Repeats an earlier call.",
    RiskKind.UNSEEN_RESULT: "Uses a result that you cannot see in advance.",
    RiskKind.LOOKALIKE: "Has letters that only look Latin.",
    RiskKind.INVISIBLE: "Has invisible characters.",
}
"""For risks whose full texts stand under their own heading, and would keep similar calls apart."""
_NUMBER: Final = re.compile(r"\d[\d,]{0,24}")
_NUMBER_AND_NOUN: Final = re.compile(r"\d[\d,]*( \w+?)?s?\b")


@dataclass(frozen=True, slots=True, kw_only=True)
class Highlight:
    """Calls that need a look for the same reasons. `reasons` are those of the first, which concerns the most objects.

    amounts: by position, how many objects each call concerns, such as `2 rows`. total: a sentence with their sum.
    """

    calls: Sequence[CallView]
    reasons: str
    is_grave: bool
    is_risk: bool
    amounts: Mapping[int, str] = field(default_factory=dict)
    total: str = ""


def risks_in_plan(call: CallView) -> list[Risk]:
    """Return the risks that one call has by itself, with its position."""
    risks = list(call.risks)
    if call.repeat_of:
        risks.append(Risk(RiskKind.REPEAT, f"It runs again, although {call.repeat_of} made it before."))
    risks += risks_of_kind(RiskKind.UNSEEN_RESULT, call.references)
    risks += argument_risks(call.arguments, call.arguments)
    return [replace(risk, call=call.position) for risk in risks]


def plan_highlights(calls: Sequence[CallView], folder: str) -> list[Highlight]:
    """Return the worst first, and among equals the rarest. `folder` contains all the paths."""
    by_position = {call.position: call for call in calls}
    groups: dict[Hashable, dict[int, list[Risk]]] = defaultdict(lambda: defaultdict(list))
    for risk in _risks_to_point_out(calls, folder):
        assert risk.call is not None
        groups[_group_of(risk, by_position[risk.call])][risk.call].append(risk)

    # Kinds that concern the same calls share an entry, which names those calls once.
    entries: dict[frozenset[int], list[dict[int, list[Risk]]]] = defaultdict(list)
    for group in sorted(groups.values(), key=lambda each: (_first_risk(each).gravity, len(each))):
        entries[frozenset(group)].append(group)
    return [_highlight(kinds, by_position) for kinds in entries.values()]


def _risks_to_point_out(calls: Sequence[CallView], folder: str) -> Iterator[Risk]:
    for call in calls:
        worded_notes = notes_in(changes_of(call).wording)
        for risk in risks_in_plan(call):
            if risk.kind is RiskKind.NOTE and risk.text in worded_notes:
                continue
            is_repeated_undo = risk.kind is RiskKind.REPEAT and call.undoes
            if risk.gravity is not Gravity.LABEL and not is_repeated_undo:
                yield replace(risk, text=_BRIEFLY.get(risk.kind, risk.text))
    if not is_undo(calls):
        yield from unusual_calls(calls, folder)


def _group_of(risk: Risk, call: CallView) -> Hashable:
    """One kind can have texts on different subjects. Without a count, only those that read alike are grouped."""
    if risk.count and risk.kind not in (RiskKind.WARNING, RiskKind.POSSIBLE_LOSS):
        return risk.kind, risk.unit
    return risk.kind, call.tool, _NUMBER_AND_NOUN.sub(r"0\1", risk.text)


def _first_risk(group: Mapping[int, list[Risk]]) -> Risk:
    return next(iter(group.values()))[0]


def _highlight(kinds: Sequence[Mapping[int, list[Risk]]], calls: Mapping[int, CallView]) -> Highlight:
    """`kinds` has the risks of each kind by position, the worst kind first."""
    worst = _first_risk(kinds[0])
    measured = next((kind for kind in kinds if _first_risk(kind).count), kinds[0])
    positions = sorted(measured, key=lambda position: -sum(map(_extent, measured[position])))
    reasons = dict.fromkeys(risk.text for kind in kinds for risk in kind[positions[0]])
    highlight = Highlight(
        calls=[calls[position] for position in positions],
        reasons=" ".join(reasons),
        is_grave=worst.gravity.is_grave,
        is_risk=worst.gravity.is_warning,
    )
    unit = _first_risk(measured).unit
    if not unit or len(positions) == 1:
        return highlight
    counts = {position: sum(risk.count for risk in measured[position]) for position in positions}
    amounts = {position: _amount(count, unit) for position, count in counts.items()}
    return replace(highlight, amounts=amounts, total=f"In all: {_amount(sum(counts.values()), unit)}.")


def _extent(risk: Risk) -> int:
    """A text without a count may still have one, as in `removes 38 of 40 lines`."""
    number = _NUMBER.search(risk.text)
    return risk.count or (int(number[0].replace(",", "")) if number else 0)


def _amount(count: int, unit: str) -> str:
    return f"{count:,} {plural(unit, count)}"
