"""What an article's page says about taking the article down: the button, who has it, or what is in the way."""

from dataclasses import dataclass
from functools import partial

from execution.admission.history import load_object_state
from execution.core.command import Command
from execution.core.kinds import kind_of
from execution.store.connection import Connection
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest
from server.operations.repair.obstacles import Obstacle, is_frozen, obstacle_to_change


@dataclass(frozen=True, slots=True, kw_only=True)
class WithdrawalOffer:
    """`people` may withdraw the article, unless there is an obstacle."""

    people: tuple[str, ...]
    obstacle: Obstacle | None


async def withdrawal_offer(visit: OperatorRequest, root: Command) -> WithdrawalOffer | None:
    """Return None unless the command published the article's current version, even if that was not verified."""
    if not kind_of(root.object_kind).can_be_withdrawn:
        return None
    return await visit.at.store.read(partial(_read_offer, visit, root))


def _read_offer(visit: OperatorRequest, root: Command, conn: Connection) -> WithdrawalOffer | None:
    standing = load_object_state(conn, root.tenant, root.workflow_id)
    if standing is None or not standing.live or standing.root_id != root.command_id:
        return None
    obstacle = obstacle_to_change(visit.at, conn, root)
    if obstacle is None and is_frozen(conn, root):
        obstacle = Obstacle("Remit can withdraw it once the freeze is lifted.")
    return WithdrawalOffer(people=visit.people_who_may(OperatorVerb.WITHDRAW), obstacle=obstacle)
