"""Says who may pause, resume or cancel a command.

The repair role may do all three to any command. An approver may pause or cancel what is within their limits. Resuming
lets writes continue, so an approver may only end a pause that is theirs alone.
"""

from _remit.error_codes import ErrorCode
from execution.core.events import FactType
from execution.core.principals import PERSON
from execution.policy.permissions import Action
from execution.store.commands import journal
from server.configuration.roles import OperatorRole, OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import saga_of
from server.permissions.operators import operators_with_role
from server.permissions.policy import require
from server.runtime.installation import Installation


async def check_may_stop(at: Installation, name: str, verb: OperatorVerb, command_id: str) -> None:
    """Raise CommandFailed unless the person may pause, resume or cancel this command."""
    settings = at.config.settings
    repairers = operators_with_role(settings, OperatorRole.REPAIR)
    if name in repairers:
        return
    root = (await saga_of(at, command_id)).root
    require(settings, name, Action.REJECT, root)
    if verb is not OperatorVerb.RESUME:
        return
    if others := await _paused_by(at, root.command_id) - {name}:
        problem = f"Nothing was changed: {' and '.join(sorted(others))} paused this change."
        fix = f"Ask {' or '.join(repairers) or 'an administrator'} to resume it."
        raise CommandFailed(ErrorCode.ROLE_MISSING, problem, fix, ExitCode.AUTH)


async def _paused_by(at: Installation, root_id: str) -> set[str]:
    """Read the events, because the stored restriction names only the first person who paused the command."""
    types = (FactType.HOLD_REQUESTED, FactType.RESUME_REQUESTED)
    names: set[str] = set()
    for event in await at.store.read(lambda conn: journal.events_of_types(conn, root_id, types)):
        if event.type == FactType.RESUME_REQUESTED:
            names.clear()
        else:
            names.add(event.actor.removeprefix(PERSON))
    return names
