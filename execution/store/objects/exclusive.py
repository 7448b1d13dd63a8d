"""Finds the commands that a command of an exclusive intent must wait for.

The lock on a target is a row of `locks`, like the lock on a key. The fence of a command's first write takes it, and it
is freed when the command has ended and its writes are settled. A command that has sent nothing therefore holds nothing.

The order of the waiters follows from rows that exist anyway, so a crash leaves no queue to repair.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, exists, or_, select

from execution.core.calls.order import proposal_order
from execution.core.calls.undo import undoes
from execution.core.command import Command
from execution.core.states import ApprovalState, Blocker
from execution.store import schema
from execution.store.commands import registry
from execution.store.commands.registry import ROOTS, C
from execution.store.commands.units import lock_owners
from execution.store.sql.rows import COMMAND

_APPROVAL: Final = schema.APPROVALS.c
_LOCK_PREFIX: Final = "exclusive/"
IsExclusive = Callable[[Command], bool]


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetQueue:
    """Who goes before a command.

    Attributes:
        holder: The command that holds the lock, which can be the command itself.
        ahead: The other commands that go first, beginning with the holder.
    """

    holder: str | None
    ahead: tuple[str, ...]


def lock_of(conn: Connection, root: Command) -> str | None:
    """Return the resource that stands for the command's target in `locks`, or None if its target is empty."""
    target = _target_of(conn, root)
    return None if target is None else _LOCK_PREFIX + target


def read_queue(conn: Connection, root: Command, is_exclusive: IsExclusive) -> TargetQueue:
    """Return who goes before the command on its target."""
    target = _target_of(conn, root)
    if target is None:
        return TargetQueue(holder=None, ahead=())
    lock = _LOCK_PREFIX + target
    holder = lock_owners(conn, root.tenant, [lock]).get((root.tenant, lock))
    if holder == root.command_id:
        return TargetQueue(holder=holder, ahead=())
    ahead = [] if holder is None else [holder]
    for waiter in _waiters(conn, root, target, is_exclusive):
        if proposal_order(waiter) < proposal_order(root) and waiter.command_id != holder:
            ahead.append(waiter.command_id)
    return TargetQueue(holder=holder, ahead=tuple(ahead))


def first_waiter(conn: Connection, root: Command, is_exclusive: IsExclusive) -> str | None:
    """Return the command that is next on this command's target."""
    target = _target_of(conn, root)
    waiters = [] if target is None else _waiters(conn, root, target, is_exclusive)
    return waiters[0].command_id if waiters else None


def _target_of(conn: Connection, root: Command) -> str | None:
    """An undo works on the target of the command that it reverses."""
    original_id = undoes(root)
    original = registry.find(conn, original_id) if original_id else root
    return None if original is None else original.external_resource_id


def _waiters(conn: Connection, root: Command, target: str, is_exclusive: IsExclusive) -> list[Command]:
    """Return the other approved commands on the target that wait for nothing else, oldest first."""
    is_approved = exists().where(_APPROVAL.root_id == C.command_id, _APPROVAL.state == ApprovalState.APPROVED.value)
    candidates = select(schema.COMMANDS).where(
        ROOTS,
        registry.UNFINISHED,
        C.tenant == root.tenant,
        C.site == root.site,
        C.command_id != root.command_id,
        or_(C.external_resource_id == target, C.command_type.like("%.UNDO")),
        C.ending.is_(None),
        ~C.human_review_required,
        is_approved,
    )
    waiters = []
    for other in map(COMMAND.load, conn.execute(candidates).all()):
        # The approval's blocker outlasts the signature until a worker has seen it.
        is_ready = other.blocked_by <= {Blocker.AWAITING_TURN, Blocker.AWAITING_APPROVAL}
        if is_ready and is_exclusive(other) and _target_of(conn, other) == target:
            waiters.append(other)
    return sorted(waiters, key=proposal_order)
