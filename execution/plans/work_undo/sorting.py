"""Sorts the candidates of the undo of an agent's work into those that can be undone and those that stay.

Each candidate is previewed as if the ones before it had been undone. One that stays can take the earlier calls of its
plan with it, on which other previews have built. So the previews are repeated until a pass finds nothing new.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from execution.admission.groups import StoredCall
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import Command
from execution.core.decisions.outage import is_outage
from execution.core.outcomes import CannotTell
from execution.core.plans.blocking import list_stays
from execution.core.plans.groups import listed_calls, signed_call
from execution.core.plans.projection import projecting
from execution.core.plans.selection import (
    CANDIDATE,
    JOB,
    NEEDS,
    PLAN_ENDS_AT,
    AgentWrite,
    Selected,
    Sorting,
    Stay,
    StayReason,
    selection_digest,
)
from execution.core.plans.undo_notes import UndoNotes, merge_diffs, taking_notes
from execution.engine.leased_saga import WorkerContext
from execution.plans.preview import DAMAGED, CallPreviewer, CallRefusal, Preview, preview_calls
from execution.plans.work_undo.later_writes import WrittenFields
from execution.store.commands.groups import load_document, load_documents
from execution.store.connection import Connection
from execution.text.phrases import for_people


@dataclass(frozen=True, slots=True)
class SortedUndos:
    """`previews` has the calls that will run, and `step_fields` what is signed with each."""

    previews: list[Preview]
    step_fields: list[dict[str, Any]]
    sorting: Sorting


async def sort_undos(env: WorkerContext, group: Command) -> SortedUndos | CallRefusal | CannotTell:
    """Preview the candidates, and leave out those that stay."""
    sorter = await env.store.read(partial(_load_sorter, env, group))
    if sorter is None:
        return CallRefusal(1, DAMAGED)
    while True:  # each further pass has fewer candidates
        result = await sorter.preview_all()
        if result is not None:
            return result


async def check_whole_plan(
    env: WorkerContext, group: Command, signed: Mapping[str, Any], position: int, staying: Collection[int]
) -> CallRefusal | None:
    """Check all undos of the agent's plan that begins here, so that an edit leaves it whole.

    If the objects cannot be read now, each undo is left to its own check.
    """
    last = signed["steps"][position - 1][PLAN_ENDS_AT]
    positions = [each for each in range(position, last + 1) if each not in staying]
    found = await preview_calls(env, group, [signed_call(signed, each) for each in positions], stage="start")
    return replace(found, position=positions[found.position - 1]) if isinstance(found, CallRefusal) else None


@dataclass
class _Sorter:
    """refusals: what the checks themselves have found. checked: the candidates that have had one."""

    env: WorkerContext
    group: Command
    writes: Sequence[AgentWrite]
    calls: Sequence[StoredCall]
    written: WrittenFields
    refusals: list[Stay] = field(default_factory=list)
    checked: set[AgentWrite] = field(default_factory=set)

    async def preview_all(self) -> SortedUndos | CannotTell | None:
        """Return None if a preview may have built on an undo that will not run."""
        previews: dict[int, Preview] = {}
        notes: dict[str, UndoNotes] = {}
        later = self._later_writes()
        stays = self._stays(later)
        refusal_count = len(self.refusals)
        with projecting("proposal", is_work_undo=True) as projection:
            previewer = CallPreviewer(self.env, self.group, projection, self.calls)
            for index, write in enumerate(self.writes):
                # A blocked change is checked once, so that the page has its values.
                if write in stays and (write in self.checked or stays[write].reason is not StayReason.BLOCKED):
                    continue
                with taking_notes() as own_notes:
                    found = await self._preview(previewer, index, previews)
                if isinstance(found, CannotTell) and (found.outage or is_outage(found.code)):
                    return found
                self.checked.add(write)
                if isinstance(found, Preview):
                    previews[index] = found
                    notes[write.command_id] = own_notes
                else:
                    self.refusals.append(_refused(write, found, own_notes))
                    stays = self._stays(later)
        later = self._later_writes()
        stays = self._stays(later)
        if len(self.refusals) > refusal_count or any(self.writes[index] in stays for index in previews):
            return None
        requests = {command_id: own.requests for command_id, own in notes.items() if own.requests}
        undone = {self.writes[index] for index in previews}
        listed = tuple(self._with_suspect(stay, undone) for stay in stays.values())
        others = sorted(self.written.others.intersection(each for ids in later.values() for each in ids))
        sorting = Sorting(listed, merge_diffs(notes), requests, later, others)
        return SortedUndos(list(previews.values()), self._step_fields(list(previews), later), sorting)

    def _later_writes(self) -> dict[str, list[str]]:
        return self.written.later_writes({stay.write for stay in self.refusals})

    def _stays(self, later: Mapping[str, Sequence[str]]) -> dict[AgentWrite, Stay]:
        return {stay.write: stay for stay in list_stays(self.writes, later, self.refusals, self.written.others)}

    def _with_suspect(self, stay: Stay, undone: Collection[AgentWrite]) -> Stay:
        if stay.reason is not StayReason.EDITED or stay.blocked_by:
            return stay
        return replace(stay, blocked_by=self.written.suspect(stay.write, undone))

    def _step_fields(self, indexes: Sequence[int], later: Mapping[str, Sequence[str]]) -> list[dict[str, Any]]:
        positions = {self.writes[index].command_id: position for position, index in enumerate(indexes, start=1)}
        first_positions: dict[str, int] = {}
        steps: list[dict[str, Any]] = []
        for position, index in enumerate(indexes, start=1):
            write = self.writes[index]
            first = first_positions.setdefault(write.job_id, position)
            needs = [positions[each] for each in later.get(write.command_id, ())]
            steps.append({CANDIDATE: index, JOB: first, NEEDS: needs})
            if first != position:
                steps[first - 1][PLAN_ENDS_AT] = position
        return steps

    async def _preview(
        self, previewer: CallPreviewer, index: int, earlier: Iterable[int]
    ) -> Preview | CallRefusal | CannotTell:
        """A connector that cannot tell an edit from the side effect of an earlier undo is asked again without those.

        Otherwise one trigger would let every edited row through, and the page would promise to undo it.
        """
        write = self.writes[index]
        found = await previewer.preview(index + 1)
        if not isinstance(found, Preview):
            return found
        receipts = found.receipts.values()
        self.written.add_new_objects(write, receipts)
        is_provisional = any(PreviewData.of(each.data).is_unseen for each in receipts)
        if not (is_provisional and self.written.is_known(write)):
            return found
        if any(self._are_related(write, self.writes[each]) for each in earlier):
            return found
        with projecting("proposal", is_work_undo=True) as projection:
            alone = await CallPreviewer(self.env, self.group, projection, self.calls).preview(index + 1)
        return alone if isinstance(alone, CallRefusal) and alone.code == CHANGED_SINCE else found

    def _are_related(self, first: AgentWrite, second: AgentWrite) -> bool:
        return first.job_id == second.job_id or self.written.overlap(first, second)


def _refused(write: AgentWrite, found: CallRefusal | CannotTell, notes: UndoNotes) -> Stay:
    detail = str(for_people(found.message)) or (found.detail if isinstance(found, CallRefusal) else "")
    if found.code == CHANGED_SINCE and notes.is_referenced:
        return Stay(write, StayReason.REFERENCED, detail)
    if found.code == CHANGED_SINCE:
        return Stay(write, StayReason.EDITED, detail, values=tuple(notes.edits))
    return Stay(write, StayReason.REFUSED, detail or f"The check of its undo ended with {found.code}.")


def _load_sorter(env: WorkerContext, group: Command, conn: Connection) -> _Sorter | None:
    digests = [call["sha256"] for call in listed_calls(group)]
    documents = load_documents(conn, digests)
    stored = load_document(conn, selection_digest(group))
    if stored is None or len(documents) < len(digests):
        return None
    selected = Selected.of(stored)
    calls = [StoredCall.of(documents[each]) for each in digests]
    return _Sorter(env, group, selected.candidates, calls, WrittenFields.load(conn, group.tenant, selected))
