"""Works out the plan that undoes an agent's work in a period, as far as the journal can tell. Nothing is written.

The time of each write decides. If two tools of a wrapped server changed one object, the second call may be taken for
someone's edit. Of an intent that is checked only by its lookups, only the last command on each object is undone.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.admission.history import load_version_left_by
from execution.admission.planner import load_previous
from execution.catalog import Catalog
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.undo import HIDES_POST, NO_LONGER_CONFIGURED, NOT_YET, NOTHING_TO_UNDO, SAVED_MS, UNDER_WAY
from execution.core.command import Command, SagaState
from execution.core.follow_up import step_link_of
from execution.core.plans.groups import BYTES_MAX, CALLS_MAX, progress_of
from execution.core.plans.selection import AgentWrite, Selected, Selection, Stay, StayReason, is_work_undo
from execution.core.principals import BOT_INFIX
from execution.intents.undo.compiler import is_unguarded
from execution.intents.undo.jobs import Job, jobs_in, overlapping
from execution.intents.undo.requests import UndoRequest, require_no_running_undo, undo_of_command
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.agent_writes import unfinished_plans
from execution.views.plans.groups import CallState, state_of_call
from execution.views.plans.work_rounds import find_earlier_round

STAYS_MAX: Final = 1_000
"""One page lists about this many commands that stay. Older ones are left to the command for the rest."""
_REASONS: Final[dict[str, StayReason]] = {
    NOTHING_TO_UNDO: StayReason.HARMLESS,
    NOT_YET: StayReason.UNFINISHED,
    UNDER_WAY: StayReason.UNFINISHED,
}


@dataclass(frozen=True, slots=True)
class SelectedWork:
    """`request` has no calls if nothing can be undone."""

    selected: Selected
    request: UndoRequest


@dataclass(frozen=True, slots=True)
class _Candidate:
    """Candidates are undone in descending order of `turn_ms`."""

    write: AgentWrite
    original: Command
    undo: Proposal
    turn_ms: int


@dataclass(frozen=True, slots=True)
class _Part:
    """Jobs that go into the same round."""

    newest_ms: int
    candidates: Sequence[_Candidate] = ()
    stays: Sequence[Stay] = ()
    hidden_count: int = 0


def select_work(
    conn: Connection,
    catalog: Catalog,
    tenant: str,
    selection: Selection,
    now_ms: int,
    *,
    may_undo: Callable[[Command], bool] = lambda root: True,
    may_unpublish: bool = True,
) -> SelectedWork:
    """Choose the newest jobs that fit into one plan. Raises IntakeRefused while another such undo is running."""
    _require_none_running(conn, tenant, selection.agent)
    earlier_round, earlier_stays = find_earlier_round(conn, tenant, selection)
    earlier = {stay.write: stay for stay in earlier_stays}
    judge = _Judge(conn, catalog, selection, now_ms, may_unpublish, earlier)
    candidates: list[_Candidate] = []
    stays: list[Stay] = []
    hidden_count = 0
    rest_until_ms = None
    for part in _parts(jobs_in(conn, tenant, selection), judge, may_undo):
        if not _fits([*candidates, *part.candidates]) or len(stays) >= STAYS_MAX:
            rest_until_ms = part.newest_ms + 1
            break
        candidates += part.candidates
        stays += (stay for stay in part.stays if stay.write not in earlier)
        hidden_count += part.hidden_count
    candidates.sort(key=lambda each: -each.turn_ms)
    selected = Selected(
        selection=selection,
        candidates=tuple(each.write for each in candidates),
        stays=tuple(stays),
        hidden_count=hidden_count,
        rest_until_ms=rest_until_ms,
        earlier_round=earlier_round,
        earlier_stays=earlier_stays,
    )
    shown_name = selection.agent.removeprefix(AGENT_PREFIX).rpartition(BOT_INFIX)[2]
    title = f"Undo the work of {shown_name}"
    return SelectedWork(selected, UndoRequest(calls=_with_own_versions(candidates), title=title, selected=selected))


def _parts(jobs: Iterable[Job], judge: _Judge, may_undo: Callable[[Command], bool]) -> Iterator[_Part]:
    """A plan goes with the changes between its calls, unless they are too many for one round."""
    for group in overlapping(jobs):
        parts = [
            _Part(job.newest_ms, *judge.split(job))
            if may_undo(job.root)
            else _Part(job.newest_ms, hidden_count=len(job.calls))
            for job in group
        ]
        candidates = [each for part in parts for each in part.candidates]
        if _fits(candidates):
            stays = [each for part in parts for each in part.stays]
            yield _Part(group[0].newest_ms, candidates, stays, sum(part.hidden_count for part in parts))
        else:
            yield from parts


def _require_none_running(conn: Connection, tenant: str, agent: str) -> None:
    for plan_id in unfinished_plans(conn, tenant, agent):
        plan = registry.load_saga(conn, plan_id)
        if is_work_undo(plan.root) and progress_of(plan).calls:
            raise IntakeRefused(UNDER_WAY, command_id=plan_id, detail=f"{plan_id} is undoing this agent's work now.")


def _fits(candidates: Sequence[_Candidate]) -> bool:
    return len(candidates) <= CALLS_MAX and sum(len(each.undo.content or b"") for each in candidates) <= BYTES_MAX


def _with_own_versions(candidates: Sequence[_Candidate]) -> list[tuple[Command, Proposal]]:
    """Each undo of one article was proposed as its next version, so the later ones take the versions after that."""
    earlier: Counter[tuple[str, str]] = Counter()
    calls = []
    for each in candidates:
        key = (each.undo.site, each.undo.object_id)
        calls.append((each.original, replace(each.undo, version=each.undo.version + earlier[key])))
        earlier[key] += 1
    return calls


@dataclass(frozen=True, slots=True)
class _Judge:
    conn: Connection
    catalog: Catalog
    selection: Selection
    now_ms: int
    may_unpublish: bool
    earlier: Mapping[AgentWrite, Stay]

    def split(self, job: Job) -> tuple[list[_Candidate], list[Stay]]:
        """Return the job's undos and what stays of it. Apart from harmless calls, one of the two is empty."""
        # A call of a plan under rules is a job of its own, but its plan can be named too.
        named = {job.root.command_id, job.root.plan_id, *(write.command_id for write in job.calls)}
        if named.intersection(self.selection.excluded):
            return [], [Stay(write, StayReason.EXCLUDED) for write in job.calls]
        # A plan has its own order of undos, in which its calls take the turns of its writes.
        turns = sorted((write.written_at_ms for write in job.calls), reverse=True)
        candidates = []
        stays = []
        for (write, saga), turn_ms in zip(job.calls.items(), turns, strict=True):
            found = self.earlier.get(write) or self._undo_or_stay(write, saga)
            if isinstance(found, Stay):
                stays.append(found)
            else:
                candidates.append(_Candidate(write, saga.root, found, turn_ms))
        obstacle = self._obstacle(job, candidates, stays) if candidates else None
        if obstacle is None:
            return candidates, stays
        return [], stays + [replace(obstacle, write=each.write) for each in candidates]

    def _obstacle(self, job: Job, candidates: Sequence[_Candidate], stays: Sequence[Stay]) -> Stay | None:
        """Return why the job stays as a whole."""
        write = candidates[0].write
        if not job.root.is_terminal:
            return Stay(write, StayReason.UNFINISHED, f"Its plan {write.job_id} is unfinished.")
        for stay in stays:
            if stay.reason is not StayReason.HARMLESS:
                return Stay(write, StayReason.WITH_PLAN, blocked_by=stay.write.command_id)
        if self.selection.systems and not job.systems.issubset(self.selection.systems):
            return Stay(write, StayReason.OWN_UNDO, f"Its plan {write.job_id} also changed other systems.")
        if not _fits(candidates):
            return Stay(write, StayReason.OWN_UNDO, "The undo is too large for a plan.")
        return None

    def _undo_or_stay(self, write: AgentWrite, saga: SagaState) -> Proposal | Stay:
        root = saga.root
        definition = self.catalog.find_or_newest(root.command_type, root.definition_version)
        if definition is None:
            return Stay(write, StayReason.NO_UNDO, NO_LONGER_CONFIGURED)
        if self.catalog.intents[definition.intent].is_harmless:
            return Stay(write, StayReason.HARMLESS)
        if link := step_link_of(root):
            return Stay(write, StayReason.HARMLESS, f"What the step {link.name} has sent is not recalled.")
        if state_of_call(saga) in (CallState.OUTCOME_UNKNOWN, CallState.UNCERTAIN):
            return Stay(write, StayReason.UNKNOWN_OUTCOME)
        if not root.is_terminal:
            return Stay(write, StayReason.UNFINISHED)
        try:
            require_no_running_undo(self.conn, root)
            return self._for_plan(write, saga, undo_of_command(self.conn, self.catalog, saga, self.now_ms))
        except IntakeRefused as refused:
            has_undo = self.catalog.intents[definition.intent].undo is not None
            is_too_old = has_undo and write.written_at_ms + SAVED_MS <= self.now_ms
            reason = _REASONS.get(refused.code, StayReason.TOO_OLD if is_too_old else StayReason.NO_UNDO)
            return Stay(write, reason, refused.detail or f"Its undo is refused with {refused.code}.")

    def _for_plan(self, write: AgentWrite, saga: SagaState, undo: Proposal) -> Proposal | Stay:
        """Plan the undo, because admission would refuse the whole plan for one call. Raises IntakeRefused."""
        if runs_in_batches(saga):
            return Stay(write, StayReason.OWN_UNDO, "It is a change in batches.")
        intent = self.catalog.intents[undo.intent]
        if (intent.definition.takes_down or undo.arguments.get(HIDES_POST)) and not self.may_unpublish:
            return Stay(write, StayReason.NOT_ALLOWED, "Its undo takes the post down, which needs the repair role.")
        if intent.definition.takes_down:
            undo = replace(undo, base=asdict(load_version_left_by(self.conn, saga)))
        previous = load_previous(self.conn, intent, saga.root.tenant, undo)
        params = intent.plan(undo, hashlib.sha256(undo.content or b"").hexdigest(), previous).params
        if is_unguarded(self.catalog, saga):
            return Stay(write, StayReason.OWN_UNDO, "Its undo cannot check for later changes.")
        if intent.in_group is not None and (obstacle := intent.in_group.obstacle(params)):
            return Stay(write, StayReason.OWN_UNDO, obstacle)
        return undo
