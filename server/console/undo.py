"""The Undo button. It signs the request for an undo, which then needs an approval like any other change."""

import asyncio
from collections.abc import Mapping
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.catalog import UndoOutlook
from execution.core.calls.undo import undoes
from execution.core.command import Command, SagaState
from execution.core.principals import PERSON
from execution.core.states import ApprovalState
from execution.policy.permissions import Action
from execution.store.commands import registry
from execution.store.commands.acts import OperatorAct
from execution.store.connection import Connection
from server.configuration.roles import OperatorVerb
from server.console.approvals.queue import change_shown
from server.console.layout.change import Change
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.access.signing import unsigned_act
from server.operations.approvals.approvals import load_last_request
from server.operations.approvals.undo_outlook import outlook_of
from server.operations.history.lookup import saga_of
from server.operations.repair.agent_work import start_work_undo
from server.operations.repair.obstacles import is_frozen
from server.operations.repair.proposals import check_other_approver
from server.operations.repair.undo import commands_to_sign, start_undo, undo_obstacle
from server.permissions.policy import may, require

_PREVIEW_WAIT_S: Final = 5.0
_POLL_S: Final = 0.05


async def undo_offer(visit: OperatorRequest, root: Command) -> str | None:
    """Return None if the operator can undo the command. Otherwise return why not, or "" to say nothing."""
    return await visit.at.store.read(lambda conn: read_undo_offer(visit, conn, root))


def read_undo_offer(visit: OperatorRequest, conn: Connection, root: Command) -> str | None:
    """Like `undo_offer`, in a snapshot that is already open."""
    is_offered = root.is_terminal and may(visit.at.config.settings, visit.operator, Action.UNDO, root)
    if not is_offered:
        return ""
    if (obstacle := undo_obstacle(visit.at, conn, root, visit.operator)) is not None:
        return obstacle
    if is_frozen(conn, root):
        return "It can be undone once the freeze is lifted. To keep its agent from writing again, revoke that first."
    try:
        check_other_approver(visit.at, conn, registry.load_saga(conn, root.command_id), PERSON + visit.operator)
    except CommandFailed as error:
        return error.message
    return None


def undo_outlook(visit: OperatorRequest, saga: SagaState) -> UndoOutlook | None:
    """Say on a proposal's page whether it could be undone."""
    return outlook_of(visit.at, saga)


async def undone_call(visit: OperatorRequest, root: Command) -> Change | None:
    """Lay out the call that this command undoes, if it is an undo."""
    original = await visit.at.status.saga(command_id) if (command_id := undoes(root)) else None
    return await change_shown(await load_last_request(visit.at, original)) if original else None


async def request_undo(visit: OperatorRequest, _: Mapping[str, str]) -> str:
    """Prepare the request, and return the path of the page that signs it."""
    saga = await saga_of(visit.at, visit.request.path_params["command_id"])
    require(visit.at.config.settings, PERSON + visit.operator, Action.UNDO, saga.root)
    commands = commands_to_sign(saga)
    act = await unsigned_act(visit.at, visit.operator, OperatorVerb.UNDO, saga.root.command_id, commands=commands)
    visit.session.store_unsigned_act(act)
    return f"/sign/{act.act_id}"


async def submit_undo(visit: OperatorRequest, act: OperatorAct) -> str:
    """Propose the undo and open its approval. If no worker has made its diff yet, open its status instead."""
    start = start_work_undo if act.subject.startswith(AGENT_PREFIX) else start_undo
    undo = await start(visit.at, act)
    for _poll in range(int(_PREVIEW_WAIT_S / _POLL_S)):
        saga = await saga_of(visit.at, undo.command_id)
        if saga.approvals or saga.root.is_terminal:
            break
        await asyncio.sleep(_POLL_S)
    is_pending = any(approval.state is ApprovalState.PENDING for approval in saga.approvals)
    return f"/{'approvals' if is_pending else 'commands'}/{undo.command_id}"
