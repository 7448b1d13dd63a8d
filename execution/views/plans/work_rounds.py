"""What each undo of an agent's work has left. A night takes several rounds if it is too large, or if a run stops."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_subject
from execution.core.calls.undo import CHANGED_SINCE, NOTHING_TO_UNDO
from execution.core.command import SagaState
from execution.core.plans.blocking import list_stays
from execution.core.plans.groups import preview_data, progress_of, shown_request
from execution.core.plans.selection import (
    CANDIDATE,
    SORTING,
    AgentWrite,
    Selected,
    Selection,
    Sorting,
    Stay,
    StayReason,
    is_work_undo,
    selection_digest,
)
from execution.proposal import CallView
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.objects.agent_writes import possible_work_undos
from execution.views.plans.groups import CallState, load_group
from execution.views.results.responses import system_messages

_SEARCHED_MAX: Final = 20
_EDITED_LATE: Final = "At its turn, it was not as the page had expected."


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """One undo of an agent's work.

    stays: without those of earlier rounds. unreached: what a run that has stopped was still to undo.
    rejected: the commands whose undos were sent and refused, which no preview can foresee.
    """

    plan: SagaState
    selected: Selected
    sorting: Sorting
    steps: Sequence[Mapping[str, Any]]
    stays: Sequence[Stay]
    unreached: Sequence[Stay]
    rejected: frozenset[AgentWrite]

    @property
    def rest(self) -> Selection | None:
        """What to undo next."""
        return self.selected.selection if self.unreached or self.needs_choice else older_rest(self.selected)

    @property
    def needs_choice(self) -> bool:
        """Whether an undo was rolled back for a choice, which the next round asks for."""
        return any(stay.reason is StayReason.CHOICE_NEEDED for stay in self.stays)


def older_rest(selected: Selected) -> Selection | None:
    """Return the part of the period that did not fit into the plan."""
    return None if selected.rest_until_ms is None else replace(selected.selection, until_ms=selected.rest_until_ms)


def load_round(conn: Connection, plan: SagaState) -> Round | None:
    """Return None for any other command, and if a document was erased, archived or altered."""
    if not is_work_undo(plan.root):
        return None
    request = shown_request(plan)
    progress = progress_of(plan)
    # A later preview can find that everything stays, and then asks nobody.
    is_asked = progress.calls or plan.root.error_code != NOTHING_TO_UNDO
    signed = full_subject(plan, request) if request and is_asked else preview_data(plan)
    stored = load_document(conn, selection_digest(plan.root))
    if stored is None or signed is None:
        return None
    sorting = Sorting()
    if SORTING in signed:
        document = load_document(conn, signed[SORTING])
        if document is None:
            return None
        sorting = Sorting.of(document)
    selected = Selected.of(stored)
    steps = signed.get("steps", ())
    writes = [selected.candidates[step[CANDIDATE]] for step in steps]

    refusals = []
    rejected = set()
    for position, code in progress.refusals.items():
        undo_id = progress.command_at(position)
        undo = registry.load_saga(conn, undo_id) if undo_id else None
        refusals.append(_refusal(conn, writes[position - 1], code, undo))
        if undo is not None and undo.attempts and code != ErrorCode.CHOICE_NEEDED:
            rejected.add(writes[position - 1])
    stays = list(sorting.stays)
    if refusals:
        stays = list_stays(selected.candidates, sorting.later, [*stays, *refusals], sorting.others)
    unreached = []
    if plan.root.is_terminal:
        calls = load_group(conn, plan, contents=False).calls if steps else ()
        unreached = list(_unreached(selected, stays, dict(zip(writes, calls, strict=True))))
    return Round(
        plan=plan,
        selected=selected,
        sorting=sorting,
        steps=steps,
        stays=[*selected.stays, *stays],
        unreached=unreached,
        rejected=frozenset(rejected),
    )


def _refusal(conn: Connection, write: AgentWrite, code: str, undo: SagaState | None) -> Stay:
    messages = [each.text for each in system_messages(conn, undo) if each.text] if undo else []
    if code.startswith(CHANGED_SINCE) or code == "current_value_changed":
        if undo is None or not undo.attempts:
            messages.insert(0, _EDITED_LATE)
        return Stay(write, StayReason.EDITED, " ".join(messages))
    if code == ErrorCode.CHOICE_NEEDED:
        return Stay(write, StayReason.CHOICE_NEEDED, " ".join(messages))
    return Stay(write, StayReason.REFUSED, " ".join(messages) or f"Its undo ended with {code}.")


def _unreached(selected: Selected, stays: Sequence[Stay], calls: Mapping[AgentWrite, CallView]) -> Iterator[Stay]:
    staying = {stay.write for stay in stays}
    for write in selected.candidates:
        call = calls.get(write)
        if write in staying or (call and call.state == CallState.DONE):
            continue
        if call and call.state == CallState.UNCERTAIN:
            yield Stay(write, StayReason.UNKNOWN_OUTCOME, "Its undo may have taken effect. Check the object.")
        elif call and call.error_code:
            yield Stay(write, StayReason.NOT_REACHED, f"The undo stopped here with {call.error_code}.")
        else:
            yield Stay(write, StayReason.NOT_REACHED)


def find_earlier_round(conn: Connection, tenant: str, selection: Selection) -> tuple[str, tuple[Stay, ...]]:
    """Return the undo whose rest this selection is, and what has stayed so far. The stays have no values.

    Once a selection has run to its end, asking for it again also retries what was refused.
    """
    for plan_id in sorted(possible_work_undos(conn, tenant, selection.agent), reverse=True)[:_SEARCHED_MAX]:
        plan = registry.load_saga(conn, plan_id)
        found = load_round(conn, plan) if plan.root.is_terminal else None
        if found is None:
            continue
        earlier = found.selected.earlier_stays
        if found.selected.selection == selection and (found.unreached or found.needs_choice):
            stays = [*earlier, *(stay for stay in found.stays if stay.write in found.rejected)]
        elif found.selected.selection == selection:
            stays = [stay for stay in earlier if stay.write.written_at_ms >= selection.until_ms]
        elif older_rest(found.selected) == selection:
            stays = [*earlier, *found.stays]
        else:
            continue
        return plan_id, tuple(replace(stay, detail="", values=()) for stay in stays)
    return "", ()


def load_earlier_rounds(conn: Connection, selected: Selected) -> list[Round]:
    """Return the rounds that led to this one, oldest first, as far as they are still stored."""
    rounds: list[Round] = []
    while selected.earlier_round and registry.find(conn, selected.earlier_round):
        found = load_round(conn, registry.load_saga(conn, selected.earlier_round))
        if found is None:
            break
        rounds.insert(0, found)
        selected = found.selected
    return rounds


def earlier_stays(selected: Selected, rounds: Sequence[Round]) -> list[Stay]:
    """Return what stayed in those rounds, with its details."""
    detailed = {stay.write: stay for each in rounds for stay in each.stays}
    return [detailed.get(stay.write, stay) for stay in selected.earlier_stays]
