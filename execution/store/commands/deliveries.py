"""Records that a finished command's result was sent to its agent, and finds the next run of a recurring call.

Only calls that can be repeated without `repeat_of` need this. The record is an attachment, so every gateway sees it and
a restart keeps it.
"""

from collections.abc import Callable
from typing import Final

from sqlalchemy import Connection

from execution.core.calls.attachments import Attachment, AttachmentKind
from execution.core.command import Command
from execution.core.events import canonical
from execution.store.commands import attachments

LOCKS: Final = ("deliveries",)


def is_delivered(conn: Connection, root_id: str) -> bool:
    """Whether the command's final status was sent to its agent."""
    return (root_id, AttachmentKind.DELIVERED) in attachments.newest_digests(conn, root_id)


def record_delivery(conn: Connection, root_id: str, now_ms: int) -> None:
    """Record the delivery. Doing so again changes nothing."""
    note = Attachment(command_id=root_id, kind=AttachmentKind.DELIVERED, text=canonical({"delivered": root_id}))
    attachments.put_attachment(conn, root_id, note, now_ms)


def current_run(conn: Connection, find_run: Callable[[int], Command | None]) -> int:
    """Return the last run if its result is still due, and otherwise the next one. Runs are numbered without gaps."""
    last, free = 0, 1
    while find_run(free) is not None:
        last, free = free, free * 2
    while free - last > 1:
        middle = (last + free) // 2
        last, free = (last, middle) if find_run(middle) is None else (middle, free)
    root = find_run(last) if last else None
    return last if root is not None and not is_delivered(conn, root.command_id) else free
