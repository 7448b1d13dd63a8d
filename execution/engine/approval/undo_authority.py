"""Decides before a fence whether a write has the authority of a person who asked for an undo."""

from functools import partial

from execution.core.person import requester_of
from execution.core.root_kinds import Role
from execution.engine.leased_saga import LeasedSaga
from execution.policy.signed_undos import find_signed_undo


async def has_persons_authority(leased: LeasedSaga) -> bool:
    """Whether a person has signed for this undo, or for the undo that this step follows."""
    root = leased.saga.root
    if not requester_of(root):  # an agent's write needs no read
        return False
    request = await leased.env.store.read_for_fence(partial(find_signed_undo, root=root))
    if request is None or not request.is_valid(leased.env.operators):
        return False
    if root.role is not Role.ADDED_STEP:
        return True
    # Only a row links a step to its article, so any command could claim to follow the undo.
    return await leased.env.hooks.follow_ups.is_signed(leased)
