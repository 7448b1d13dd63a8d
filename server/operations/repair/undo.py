"""Undos that operators propose. They need a signed request instead of a token, and an approval as usual."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.admission.history import load_object_state
from execution.admission.repeat import operator_proposer
from execution.admission.repeats import undone_recorded_calls
from execution.core.calls.batches import has_left_some_for_later
from execution.core.calls.undo import ALREADY_UNDONE, NOT_YET, UNDER_WAY
from execution.core.command import Command, SagaState, parse_params
from execution.core.plans.groups import call_ids
from execution.core.principals import PERSON
from execution.core.states import State
from execution.intents.undo.requests import UndoRequest, undo_request
from execution.policy.permissions import ROLE_MISSING, Action
from execution.proposal import AcceptedProposal, IntakeRefused, Proposer
from execution.store.access.authority import restricted_scopes
from execution.store.commands.acts import OperatorAct
from execution.store.commands.registry import find, load_saga
from execution.store.connection import Connection
from execution.store.objects.undone import is_whole_undo, undone_by, undos_of
from execution.store.reads import reads
from execution.store.reads.write_checks import new_write_check
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.gateway.articles.unpublish import takes_post_down
from server.gateway.queries.write_checks import wait_for_write_check
from server.operations.access.signing import recording_act
from server.operations.history.lookup import saga_of
from server.operations.repair.obstacles import obstacle_to_change
from server.operations.repair.proposals import explain_intake_refusals, propose, require_other_approver
from server.permissions.operators import known_operators
from server.permissions.policy import require
from server.runtime.installation import Installation

_NEEDS_REPAIR_ROLE: Final = "Its undo takes the post down, which needs the repair role."


@dataclass(frozen=True, slots=True, kw_only=True)
class ProposedUndo:
    """`left` has a sentence for each call of a plan that stays as it is."""

    command_id: str
    undoes: str
    deduplicated: bool
    left: Sequence[str] = ()


def undo_obstacle(at: Installation, conn: Connection, root: Command, operator: str) -> str | None:
    """Return None if the command can be undone. Otherwise return why not, or "" if that goes without saying."""
    try:
        found = undo_request(conn, at.catalog, root.command_id, at.clock.now_ms())
    except IntakeRefused as error:
        return error.detail if root.state is State.SUCCESS and error.code != ALREADY_UNDONE else ""
    if _is_wholly_undone(conn, root):
        return ""
    for original, _ in found.calls:
        if obstacle := obstacle_to_change(at, conn, original):
            return obstacle.text
        if _is_withdrawn(conn, original):
            return "The article has been withdrawn."
    return _NEEDS_REPAIR_ROLE if _lacks_right_to_unpublish(at, operator, found) else None


def _is_withdrawn(conn: Connection, root: Command) -> bool:
    state = load_object_state(conn, root.tenant, root.workflow_id) if root.saga_kind.writes_article else None
    return state is not None and not state.live and not state.saved_as


def _lacks_right_to_unpublish(at: Installation, operator: str, undo: UndoRequest) -> bool:
    return any(takes_post_down(proposal) for _, proposal in undo.calls) and not may_unpublish(at, operator)


def may_unpublish(at: Installation, operator: str) -> bool:
    """Whether the operator may ask for an undo that takes a post down."""
    person = known_operators(at.config.settings)[PERSON + operator.removeprefix(PERSON)]
    return OperatorVerb.WITHDRAW in person.may


def _is_wholly_undone(conn: Connection, root: Command) -> bool:
    """An undo in batches can succeed and still leave rows for another."""
    if undone_by(conn, root) is None:
        return False
    finished = filter(is_whole_undo, undos_of(conn, root))
    return not all(has_left_some_for_later(load_saga(conn, undo.command_id)) for undo in finished)


def commands_to_sign(saga: SagaState) -> list[str]:
    """Return the `commands` of the act that asks for the undo of this command or plan."""
    return list(call_ids(saga))


async def start_undo(at: Installation, act: OperatorAct, rows: Sequence[str] = ()) -> ProposedUndo:
    """Record a signed request, and propose its subject's undo or return the one that exists. Raises CommandFailed.

    The names of `rows` are not in the act, which can never be erased. The approval covers them.
    """
    async with recording_act(at, act):
        proposed = await _propose_undo(at, act, rows)
        if proposed.deduplicated:
            await require_not_stopping(at, proposed)
        return proposed


async def require_not_stopping(at: Installation, earlier: ProposedUndo) -> None:
    """An undo that was stopped, such as a revoked agent's own, keeps its key until a worker has ended it."""
    root = (await saga_of(at, earlier.command_id)).root
    if root.ending is not None and not root.is_terminal:
        message = f"Cannot undo {earlier.undoes} yet. Its earlier undo {root.command_id} is still being stopped."
        raise CommandFailed(NOT_YET, message, f"Wait for that with `remit watch {root.command_id}`, and try again.")


async def _propose_undo(at: Installation, act: OperatorAct, rows: Sequence[str]) -> ProposedUndo:
    operator = act.by
    saga = await saga_of(at, act.subject)
    root_id = saga.root.command_id
    require(at.config.settings, operator, Action.UNDO, saga.root)
    await require_other_approver(at, saga, operator)
    await _look_for_lost_undos(at, root_id, operator)
    try:
        found = await at.store.read(lambda conn: undo_request(conn, at.catalog, root_id, at.clock.now_ms(), rows))
    except IntakeRefused as error:
        if error.code == UNDER_WAY and error.command_id:
            return ProposedUndo(command_id=error.command_id, undoes=root_id, deduplicated=True)
        fix = f"See what it did with `remit status {root_id}`."
        fix = await at.store.read(partial(_advice_to_reinstate, saga)) or fix
        raise CommandFailed(error.code, f"Cannot undo {root_id}. {error.detail}".strip(), fix) from None
    if _lacks_right_to_unpublish(at, operator, found):
        said = f"Cannot undo {root_id}. {_NEEDS_REPAIR_ROLE}"
        raise CommandFailed(
            ROLE_MISSING, said, "Ask someone who has it, or an agent that may unpublish.", ExitCode.AUTH
        )
    accepted = await propose_signed(at, act, found)
    return ProposedUndo(
        command_id=accepted.command_id, undoes=root_id, deduplicated=accepted.deduplicated, left=found.left
    )


async def _look_for_lost_undos(at: Installation, root_id: str, operator: str) -> None:
    """Have a worker journal the loss of any earlier undo, so that this request is not taken for its duplicate."""
    undone = await at.store.read(partial(undone_recorded_calls, catalog=at.catalog, root_id=root_id))
    if not undone:
        return
    now_ms = at.clock.now_ms()
    asker = operator_proposer(operator, tenant=at.tenant, principal=operator, decision_id="", now_ms=now_ms)
    request = new_write_check(at.ids.new("cmd"), list(undone), asker, now_ms, only_losses=True)
    await at.store.transact(lambda conn: reads.add(conn, request), locks=reads.LOCKS)
    await wait_for_write_check(request, at.store, at.clock, at.signals)


def _advice_to_reinstate(saga: SagaState, conn: Connection) -> str:
    """The only way back from an undo is to repeat the original, which needs its agent's access."""
    root = saga.root
    writes = (find(conn, each) for each in commands_to_sign(saga))
    is_undo = any(each is not None and each.is_undo for each in writes)
    if not is_undo or not restricted_scopes(conn, (f"revoked:agent:{root.principal}",)):
        return ""
    agent = root.principal.removeprefix(AGENT_PREFIX)
    return (
        f"`remit repeat` is refused while {agent} is revoked. If it may write again, run "
        f"`remit reinstate agent {agent}` first. Otherwise make the change by hand."
    )


async def propose_signed(at: Installation, act: OperatorAct, request: UndoRequest) -> AcceptedProposal:
    """Admit the undos with the signer's authority, inside `recording_act`. Raises CommandFailed."""
    proposers = [_proposer(root, act.by, at.clock.now_ms()) for root, _ in request.calls]
    with explain_intake_refusals():
        proposal, proposer = await at.store.read(partial(request.as_proposal, proposers=proposers))
    return await propose(at, replace(proposal, signed_request=act.act_id), proposer)


def _proposer(original: Command, operator: str, now_ms: int) -> Proposer:
    """The undo belongs to the original's agent, who can then see it, and needs as many approvers."""
    params = parse_params(original.params)
    return operator_proposer(
        operator,
        tenant=original.tenant,
        principal=original.principal,
        decision_id=original.decision_id,
        chain=tuple(params["chain"]),
        four_eyes=params["four_eyes"],
        approvals=params["approvals_required"],
        now_ms=now_ms,
    )
