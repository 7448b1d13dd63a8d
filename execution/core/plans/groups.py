"""Plans, which the code calls groups: several ordinary commands that one approval covers.

A group is a command with three gates and no steps, so it sends nothing. Its last gate admits one call at a time, and
after a definite failure one undo at a time. `next_move` chooses what happens next from the outcomes alone.
Positions start at 1.

A group that starts under approval rules has no signature. Each of its calls needs an approval of its own, and none is
undone.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import SEALED
from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.calls.tools import has_tool_error
from execution.core.command import (
    Approval,
    ApproverSignature,
    Command,
    SagaState,
    StepContext,
    parse_params,
    parse_receipt,
    receipt_json,
)
from execution.core.definition import ApprovalGate, CheckFinding, CheckGate, SagaDefinition
from execution.core.events import canonical
from execution.core.follow_up import ADDED_STEPS, has_steps_to_run
from execution.core.next_action import steps_to_compensate
from execution.core.outcomes import Receipt
from execution.core.plans.selection import CANDIDATE, SELECTION, SORTING
from execution.core.principals import RULE
from execution.core.root_kinds import GROUP, LINK, Kind, Role
from execution.core.states import Blocker, CompensationState, State

GROUP_INTENT: Final = "propose_remit-plan"
GROUP_KIND: Final = "plan"
PREVIEW_GATE, APPROVAL_GATE, CALLS_GATE = "PLAN_PREVIEW", "PLAN_APPROVAL", "PLAN_CALLS"
CALLS_MAX: Final = 200
BYTES_MAX: Final = 4 * 1024 * 1024
APPROVAL_SUFFIX: Final = "-plan"
"""Ends the ID of an approval that a group gave to one of its commands."""
RESTORED: Final = ErrorCode.JOURNAL_RESTORED
PARTLY_DONE: Final = "PARTLY_DONE"
"""Shown for a group that stopped and left effects behind. The registry stores it as SUCCESS with gaps."""
NOT_REPRODUCIBLE: Final = "not_plannable"
"""The code of a call whose proposal no longer gives the values that its plan has frozen."""
NOT_REPRODUCIBLE_MESSAGE: Final = (
    "Remit would now write another text than when this was proposed, as can happen after an upgrade. "
    "The plan must be proposed again."
)


class Reversibility(StrEnum):
    """What a rollback does about a finished call. STAYS is harmless and is left; FINAL prevents the rollback."""

    UNDOABLE = "undoable"
    STAYS = "stays"
    FINAL = "final"


class Outcome(StrEnum):
    """How a call or an undo has ended. FAILED left no effect, and UNCERTAIN may have left a part of one."""

    OPEN = "open"
    DONE = "done"
    FAILED = "failed"
    UNCERTAIN = "uncertain"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupLink:
    """Ties a command to its group. With `rollback`, it undoes the call at that position.

    is_under_rules: no person has signed the group, so a rule may approve the call.
    """

    group_id: str
    position: int
    rollback: bool = False
    is_under_rules: bool = field(default=False, compare=False)

    def stored(self) -> dict[str, Any]:
        """Return it for a root's parameters. They are hashed into the journal, so their form stays."""
        data = asdict(self)
        if not self.is_under_rules:
            del data["is_under_rules"]
        return data


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """What a group has admitted. It is stored as the receipt of the last gate, and no fence trusts it alone.

    calls: the commands of the calls so far. undos: their undos by position, or "" if there was nothing to undo.
    failed_at: the call that ran and failed.
    refused_at, refusal: the call that could not start, and why. undo_refused_at, undo_refusal: the same for an undo.
    approval_id, signatures: the approval that started the group. A later rejection removes the signatures from its
    row, but they still cover the rollback.
    unready_at: the call that the group stopped waiting for. last_undo: the newest undo, if it is not the lowest.
    refusals: by position, the codes of the refused calls that the undo of an agent's work has gone past. Where it has
    left out a call, `calls` has an empty string.
    """

    calls: tuple[str, ...] = ()
    undos: Mapping[int, str] = field(default_factory=dict)
    failed_at: int = 0
    refused_at: int = 0
    refusal: str = ""
    undo_refused_at: int = 0
    undo_refusal: str = ""
    approval_id: str = ""
    signatures: tuple[tuple[str, str], ...] = ()
    unready_at: int = 0
    last_undo: int = 0
    refusals: Mapping[int, str] = field(default_factory=dict)

    def stored(self) -> str:
        """Return the text of the receipt."""
        data: dict[str, Any] = {**asdict(self), "undos": {str(position): each for position, each in self.undos.items()}}
        data["refusals"] = {str(position): code for position, code in self.refusals.items()}
        return canonical(receipt_json(Receipt(resource_id="calls", data=data)))

    def with_call(self, position: int, command_id: str) -> Progress:
        """Return the progress after that call was admitted."""
        left_out = ("",) * (position - 1 - len(self.calls))
        return replace(self, calls=(*self.calls, *left_out, command_id))

    def with_refusal(self, position: int, code: str) -> Progress:
        """Return the progress after that call has certainly written nothing."""
        return replace(self, refusals={**self.refusals, position: code})

    def command_at(self, position: int) -> str:
        """Return the command of that call, or an empty string if it has none."""
        return "".join(self.calls[position - 1 : position])

    @property
    def commands(self) -> tuple[str, ...]:
        """The commands of the calls that were admitted."""
        return tuple(filter(None, self.calls))

    def with_undo(self, position: int, command_id: str) -> Progress:
        """Return the progress after that undo was admitted."""
        undos = {**self.undos, position: command_id}
        return replace(self, undos=undos, last_undo=0 if position == min(undos) else position)

    @property
    def is_under_rules(self) -> bool:
        """Whether the group started because rules covered its calls."""
        return are_rules(self.signatures)

    @property
    def newest_undo(self) -> int:
        """The position of the undo that was admitted last. There must be one."""
        return self.last_undo or min(self.undos)

    @property
    def current(self) -> str:
        """The command that was admitted last, or an empty string. All earlier ones have ended."""
        return self.undos[self.newest_undo] if self.undos else "".join(self.calls[-1:])


def are_rules(signatures: Sequence[ApproverSignature]) -> bool:
    """Whether an approval with these signatures came from rules, and from no person."""
    return bool(signatures) and all(name.startswith(RULE) for name, _ in signatures)


def is_under_rules(group: SagaState) -> bool:
    """Whether the group runs, has run or is about to run without a person's signature."""
    progress = progress_of(group)
    if progress.approval_id:
        return progress.is_under_rules
    return bool(group.approvals) and are_rules(group.approvals[-1].given)


def is_call_under_rules(root: Command) -> bool:
    """Whether the command is a call of such a group."""
    return root.role is Role.CALL_UNDER_RULES


def link_of(root: Command) -> GroupLink | None:
    """Return the link of a command that a group admitted, or None."""
    found = parse_params(root.params).get(LINK) if root.params else None
    return GroupLink(**found) if found else None


def call_link_of(root: Command) -> GroupLink | None:
    """Like `link_of`, but return None for a command that rolls a call back."""
    return None if root.role is Role.ROLLBACK else link_of(root)


def listed_calls(root: Command) -> list[Mapping[str, str]]:
    """Return a group's frozen calls: `tool`, `intent`, `definition`, `site`, `object_id` and a document's `sha256`."""
    calls: list[Mapping[str, str]] = parse_params(root.params)["plan"]["calls"]
    return calls


def signed_call(subject: Mapping[str, Any], position: int) -> Mapping[str, str]:
    """Return the frozen call that an approval's subject has at this position."""
    call: Mapping[str, str] = subject["calls"][subject["steps"][position - 1].get(CANDIDATE, position - 1)]
    return call


def calls_of_steps(listed: Sequence[Mapping[str, str]], steps: Sequence[Mapping[str, Any]]) -> list[Mapping[str, str]]:
    """Return the frozen calls by position. Only the undo of an agent's work leaves some out, once it has steps."""
    if steps and CANDIDATE in steps[0]:
        return [listed[step[CANDIDATE]] for step in steps]
    return list(listed)


def preview_data(saga: SagaState) -> Mapping[str, Any]:
    """Return the result of the group's latest preview, if there is one."""
    stored = saga.members[0].receipt
    return parse_receipt(stored).data if stored else {}


def calls_to_run(saga: SagaState) -> list[Mapping[str, str]]:
    """Like `calls_of_steps` for the latest preview. A fence uses `signed_call` instead."""
    return calls_of_steps(listed_calls(saga.root), preview_data(saga).get("previews", ()))


def shown_request(saga: SagaState) -> Approval | None:
    """Return the approval that started the group, or else its latest request."""
    started_id = progress_of(saga).approval_id
    started = (each for each in saga.approvals if each.approval_id == started_id)
    return next(started, None) or next(reversed(saga.approvals), None)


def signed_steps(saga: SagaState) -> Sequence[Mapping[str, Any]]:
    """Return the steps of that approval."""
    request = shown_request(saga)
    steps: Sequence[Mapping[str, Any]] = parse_params(request.subject)["steps"] if request else ()
    return steps


def calls_gate(saga: SagaState) -> Command:
    """Return the gate that runs a group's calls."""
    return saga.members[-1]


def progress_of(saga: SagaState) -> Progress:
    """Return what the group has admitted so far."""
    stored = calls_gate(saga).receipt
    if not stored:
        return Progress()
    data: Mapping[str, Any] = parse_receipt(stored).data
    parsed: dict[str, Any] = {
        "calls": tuple(data["calls"]),
        "undos": {int(position): each for position, each in data["undos"].items()},
        "refusals": {int(position): code for position, code in data.get("refusals", {}).items()},
        "signatures": tuple(map(tuple, data["signatures"])),
    }
    return Progress(**{**data, **parsed})


def call_ids(saga: SagaState) -> tuple[str, ...]:
    """Return the commands that make the saga's writes: the calls that a plan has admitted, or else the saga itself."""
    return progress_of(saga).commands if saga.kind is Kind.PLAN else (saga.root.command_id,)


def is_started_plan(saga: SagaState) -> bool:
    """Whether the saga is a plan that has admitted a call."""
    return saga.kind is Kind.PLAN and bool(progress_of(saga).calls)


def has_steps_after_plan(saga: SagaState) -> bool:
    """Whether the saga is a finished plan of which an article has added steps. They wait for the plan's end."""
    is_finished_plan = saga.kind is Kind.PLAN and saga.root.is_terminal
    return is_finished_plan and any(ADDED_STEPS in each.subject for each in saga.approvals)


def is_awaiting_restore_review(saga: SagaState) -> bool:
    """Whether an operator has yet to say if the group may continue from a restored journal."""
    return any(review.closed_at_ms is None and review.cause == RESTORED for review in saga.reviews)


def may_have_lost_calls(saga: SagaState) -> bool:
    """Whether calls may have run that the journal does not know, because no operator has ruled that out."""
    reviews = [review for review in saga.reviews if review.cause == RESTORED]
    return any(
        each.closed_at_ms is None or (each.verdict != "continue" and each.reason != ErrorCode.MOVE_CONFIRMED)
        for each in reviews
    )


def outcome_of(call: SagaState) -> Outcome:
    """Classify a call or an undo. A command stays open while one of its requests could still land."""
    root = call.root
    if not root.is_terminal:
        return Outcome.OPEN
    unsettled = [row for row in call.members if call.open_attempts(row.command_id)]
    if root.state is State.SUCCESS:
        was_resent = any(len(call.effective_attempts(row.command_id)) > 1 for row in unsettled)
        # Added steps keep an article due until its plan ends, also once its recheck was left to an operator.
        is_due_for_steps = Blocker.FINDING_OPEN in root.blocked_by and has_steps_to_run(call)
        if was_resent and root.next_check_at_ms is not None and not is_due_for_steps:
            return Outcome.OPEN
        return Outcome.UNCERTAIN if has_tool_error(call) or has_pivot_landed_late(root) else Outcome.DONE
    if unsettled and root.next_check_at_ms is not None:
        return Outcome.OPEN
    remains = any(row.compensation_state is not CompensationState.DONE for row in steps_to_compensate(call))
    # Abandoning an unknown outcome ends the command without saying whether it happened.
    abandoned = any(
        each.kind == "OUTCOME_UNKNOWN" and each.verdict == "abandon" for each in call.reviews if each.signature
    )
    return Outcome.UNCERTAIN if unsettled or remains or abandoned else Outcome.FAILED


def error_code_of(call: SagaState) -> str | None:
    """Return why a call or an undo did not succeed."""
    if has_tool_error(call):
        return "tool_error"
    failed = (row.error_code for row in call.members if row.error_code and row.state is not State.SUCCESS)
    return call.root.error_code or next(failed, call.root.ending)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupState:
    """The inputs of `next_move`.

    reversibility: of every call, as it was signed. calls: the outcomes of those admitted. undos: by position.
    stopping: the group was cancelled, rejected or revoked, or a call could not start.
    in_review: an operator must first rule on a restore. lost_calls: calls may have run that the journal lacks.
    unready: it stopped waiting for a call to become ready. undo_order: all positions, or none for the reverse order.
    staying: the calls that the undo of an agent's work goes past, because they or those that they need were refused.
    """

    reversibility: tuple[Reversibility, ...]
    calls: tuple[Outcome, ...] = ()
    undos: Mapping[int, Outcome] = field(default_factory=dict)
    stopping: bool = False
    in_review: bool = False
    lost_calls: bool = False
    unready: bool = False
    undo_order: tuple[int, ...] = ()
    staying: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class AdmitCall:
    """Admit the call at this position."""

    position: int


@dataclass(frozen=True, slots=True)
class AdmitUndo:
    """Admit the undo of the call at this position."""

    position: int


@dataclass(frozen=True, slots=True)
class StopCall:
    """Cancel the running call unless it has passed its pivot, and wait for it."""

    position: int


@dataclass(frozen=True, slots=True)
class Pause:
    """Wait for the running command or for a ruling."""


class End(StrEnum):
    """How a group ends. After ROLLED_BACK only harmless effects are left."""

    COMPLETED = "completed"
    ROLLED_BACK = "rolled_back"
    PARTLY_DONE = "partly_done"
    ROLLBACK_STOPPED = "rollback_stopped"


Move = AdmitCall | AdmitUndo | StopCall | Pause | End


def next_move(state: GroupState) -> Move:
    """Return the one thing that the group does next."""
    if Outcome.OPEN in state.calls:
        return StopCall(len(state.calls)) if state.stopping else Pause()
    if Outcome.OPEN in state.undos.values():
        return Pause()
    done = [position for position, each in enumerate(state.calls, start=1) if each is Outcome.DONE]
    if len(done) == len(state.reversibility) and not state.unready:
        return End.COMPLETED
    if state.in_review and not state.stopping:
        return Pause()
    if state.lost_calls:
        return End.PARTLY_DONE
    following = min(set(range(1, len(state.reversibility) + 1)).difference(done, state.staying), default=0)
    if following > len(state.calls) and not state.stopping:
        return AdmitCall(following)
    if Outcome.UNCERTAIN in state.calls or any(state.reversibility[each - 1] is Reversibility.FINAL for each in done):
        return End.PARTLY_DONE
    for position in [each for each in state.undo_order if each in done] or reversed(done):
        if state.reversibility[position - 1] is Reversibility.STAYS:
            continue
        if position not in state.undos:
            return AdmitUndo(position)
        if state.undos[position] is not Outcome.DONE:
            return End.ROLLBACK_STOPPED  # an earlier undo may depend on this one
    return End.ROLLED_BACK


async def _run_by_engine(ports: object, context: StepContext) -> tuple[CheckFinding, ...]:
    raise AssertionError("a group's gates need the journal, so execution.plans.gates runs them")


def _planned_subject(params: Mapping[str, Any]) -> dict[str, Any]:
    names = ("intent", "place", "object_id", "version", "title", "arguments", "calls", SEALED)
    optional = {SELECTION: params[SELECTION]} if SELECTION in params else {}
    return {name: params[name] for name in names} | optional


async def _subject(ports: object, context: StepContext) -> Mapping[str, Any]:
    """The signed text names each call's document and preview by their hashes."""
    found: Mapping[str, Any] = context.receipts[PREVIEW_GATE].data
    previews = found["previews"]
    calls = calls_of_steps(context.params["calls"], previews)
    steps = [
        {
            "name": f"call_{position}",
            "summary": call["tool"],
            "system": call["site"],
            "effect": "PIVOT" if preview["undo"] == Reversibility.FINAL else "COMPENSABLE",
            "verified": True,
            **preview,
        }
        for position, (call, preview) in enumerate(zip(calls, previews, strict=True), start=1)
    ]
    sorting = {SORTING: found[SORTING]} if SORTING in found else {}
    return {**_planned_subject(context.params), **sorting, "facts": {}, "steps": steps}


DEFINITION: Final[SagaDefinition[Any]] = SagaDefinition(
    name=GROUP,
    version=1,
    intent=GROUP_INTENT,
    operation="remit-plan",
    parts=(
        CheckGate(name=PREVIEW_GATE, check=_run_by_engine, mandatory=True, summary="read what each call would change"),
        ApprovalGate(
            name=APPROVAL_GATE,
            guards=CALLS_GATE,
            covers=(CALLS_GATE,),
            subject=_subject,
            planned=_planned_subject,
            summary="approve every call and its undo before the first write",
        ),
        CheckGate(
            name=CALLS_GATE,
            check=_run_by_engine,
            mandatory=True,
            summary="run the calls in order, and undo them in reverse if one fails",
        ),
    ),
    summary="Run several calls under one approval.",
    target="the target of each call",
    past="completed",
)
