"""What an agent changed in a period, and a person's request to undo all of it with one approval."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from functools import partial
from itertools import islice
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import ChangeAction
from execution.core.calls.undo import NOT_YET, NOTHING_TO_UNDO
from execution.core.command import SagaState, parse_params, parse_receipt
from execution.core.plans.selection import Selected, Selection
from execution.core.states import CommandKind, Phase
from execution.intents.undo.jobs import jobs_in
from execution.intents.undo.selection import SelectedWork, select_work
from execution.policy.permissions import Action
from execution.proposal import IntakeRefused
from execution.store.commands.acts import OperatorAct
from execution.store.commands.registry import load_saga
from execution.store.connection import Connection
from execution.text.plurals import plural
from execution.views.plans.work_rounds import earlier_stays, load_earlier_rounds, older_rest
from execution.views.plans.work_totals import Tally, Total
from execution.views.plans.work_undo import (
    StayingChange,
    WorkUndo,
    can_still_write,
    describe_stays,
    read_work_undo,
    rest_command,
)
from server.exits import CommandFailed, ExitCode
from server.operations.access.agent_names import resolve_agent
from server.operations.access.signing import recording_act
from server.operations.history.audit.query import AuditQuery
from server.operations.history.lookup import saga_of
from server.operations.history.names import resolve_id
from server.operations.repair.proposals import check_other_approver
from server.operations.repair.undo import ProposedUndo, may_unpublish, propose_signed, require_not_stopping
from server.permissions.policy import may
from server.runtime.installation import Installation

SUMMED_JOBS_MAX: Final = 2_000


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkSummary:
    """The changes that have not been undone. Unless it `is_complete`, only the newest are counted."""

    command_count: int
    totals: tuple[Total, ...]
    hidden_count: int
    is_complete: bool
    can_still_write: bool


class NothingToUndo(CommandFailed):
    """The journal alone shows that every change of the period stays."""

    def __init__(self, selected: Selected, stays: tuple[StayingChange, ...]) -> None:
        agent = selected.selection.agent
        message = f"{agent} has no change in that period that is left to undo."
        fix = "Check the name, the period and the systems with `remit ls`."
        if stays:
            message = f"None of these changes by {agent} can be undone in this way."
            fix = "Undo them one by one where that is possible, or put them back by hand."
        if count := selected.hidden_count:
            message += f" Your roles do not cover {count:,} more {plural('change', count)}."
            fix = "Ask someone with the repair role."
        if rest := older_rest(selected):
            fix = f"For the older changes, run `{rest_command(rest)}`."
        super().__init__(NOTHING_TO_UNDO, message, fix)
        self.stays = stays


async def parse_selection(
    at: Installation, agent: str, since: str, until: str = "", systems: Sequence[str] = (), excluded: Sequence[str] = ()
) -> Selection:
    """Read what a person typed. Raises CommandFailed."""
    if not since:
        fix = "Give an age or a time, such as --since 12h or --since 2030-01-31T18:00Z."
        raise CommandFailed(ErrorCode.USAGE, "The start of the period is required.", fix, ExitCode.USAGE)
    period = AuditQuery.parse(at.clock.now_ms(), since=since, until=until, person="", name="")
    settings = at.config.settings
    known = sorted({*settings.site, *settings.service, *settings.intent})
    for system in systems:
        if system not in known:
            fix = f"Use one of: {', '.join(known)}."
            raise CommandFailed(ErrorCode.USAGE, f'There is no system "{system}".', fix, ExitCode.USAGE)
    principal = await resolve_agent(at, agent)
    full_ids = [await resolve_id(at, kind="cmd", typed=each) for each in excluded]
    roots = [(await saga_of(at, each)).root for each in full_ids]
    for root in roots:
        if root.principal != principal:
            message = f"{root.command_id} is not a command of {principal}, so it cannot be left out."
            raise CommandFailed(ErrorCode.USAGE, message, "Check its ID with `remit ls`.", ExitCode.USAGE)
    return Selection(
        agent=principal,
        since_ms=period.since_ms,
        until_ms=period.until_ms,
        systems=tuple(systems),
        excluded=tuple(root.command_id for root in roots),
    )


async def summarize_work(at: Installation, selection: Selection, *, operator: str) -> WorkSummary:
    """Sum up the agent's changes that the operator may see."""

    def read_journal(conn: Connection) -> WorkSummary:
        jobs = jobs_in(conn, at.tenant, selection)
        tally = Tally()
        command_count = 0
        hidden_count = 0
        for job in islice(jobs, SUMMED_JOBS_MAX):
            if not may(at.config.settings, operator, Action.READ, job.root):
                hidden_count += len(job.calls)
                continue
            command_count += len(job.calls)
            for call in job.calls.values():
                _count_change(tally, call)
        return WorkSummary(
            command_count=command_count,
            totals=tally.totals(),
            hidden_count=hidden_count,
            is_complete=next(jobs, None) is None,
            can_still_write=can_still_write(conn, selection.agent),
        )

    return await at.store.read(read_journal)


def _count_change(tally: Tally, saga: SagaState) -> None:
    root = saga.root
    if not root.saga_kind.writes_article:
        stored = [row.receipt for row in saga.members if row.kind is CommandKind.GATE and row.receipt]
        results = [full_receipt(saga, parse_receipt(each)).data for each in stored]
        tally.add_call(root, results)
        return
    if root.phase is Phase.PRE_PIVOT:  # it has only a draft for its approver
        return
    plan = parse_params(root.params)["plan"]
    action = ChangeAction.CHANGE if plan["post_id"] else ChangeAction.CREATE
    tally.add_article(root.site, root.object_id, ChangeAction.DELETE if "publication" in plan else action)


async def find_work(at: Installation, selection: Selection, *, operator: str) -> SelectedWork:
    """Return the undos that the operator may ask for. Raises CommandFailed, or NothingToUndo if there are none."""
    may_undo = partial(may, at.config.settings, operator, Action.UNDO)

    def read_journal(conn: Connection) -> SelectedWork:
        now_ms = at.clock.now_ms()
        unpublishes = may_unpublish(at, operator)
        work = select_work(conn, at.catalog, at.tenant, selection, now_ms, may_undo=may_undo, may_unpublish=unpublishes)
        if not work.request.calls:
            earlier = earlier_stays(work.selected, load_earlier_rounds(conn, work.selected))
            stays, _ = describe_stays(conn, [*earlier, *work.selected.stays], may_undo)
            raise NothingToUndo(work.selected, stays)
        for original, _ in work.request.calls:
            check_other_approver(at, conn, load_saga(conn, original.command_id), operator)
        return work

    try:
        return await at.store.read(read_journal)
    except IntakeRefused as error:
        fix = f"Wait for it with `remit watch {error.command_id}`, and try again."
        raise CommandFailed(error.code, error.detail, fix) from None


def fields_to_sign(work: SelectedWork) -> dict[str, Any]:
    """Return the fields of the act that asks for these undos. Its subject is the agent."""
    commands = [write.command_id for write in work.selected.candidates]
    return {"commands": commands, **asdict(work.selected.selection)}


async def start_work_undo(at: Installation, act: OperatorAct, work: SelectedWork | None = None) -> ProposedUndo:
    """Record a signed request, and propose its undo or return the one that waits. Raises CommandFailed.

    `work` is the result of `find_work` that was signed, if the caller still has it.
    """
    async with recording_act(at, act):
        signed = json.loads(act.what)
        work = work or await find_work(at, Selection.of(signed), operator=act.by)
        if not set(signed["commands"]).issuperset(write.command_id for write in work.selected.candidates):
            raise CommandFailed(NOT_YET, "More of the agent's changes finished while you signed.", "Ask again.")
        accepted = await propose_signed(at, act, work.request)
        proposed = ProposedUndo(command_id=accepted.command_id, undoes=act.subject, deduplicated=accepted.deduplicated)
        if proposed.deduplicated:
            await require_not_stopping(at, proposed)
        return proposed


async def load_work_undo(at: Installation, command_id: str, *, operator: str) -> WorkUndo | None:
    """Return what the operator may see of the undo of an agent's work, or None. Raises CommandFailed."""
    plan = await saga_of(at, command_id)
    may_see = partial(may, at.config.settings, operator, Action.READ)
    return await at.store.read(lambda conn: read_work_undo(conn, at.catalog, plan, may_see))
