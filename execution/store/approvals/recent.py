"""Limits a query to the newest commands, so that its cost does not grow with the journal."""

from typing import Final

from sqlalchemy import ColumnElement, select

from execution.store import schema
from execution.store.commands.registry import C

RECENT_COMMANDS: Final = 200
_NEWEST: Final = schema.COMMANDS.alias("newest")


def is_recent(tenant: str, count: int = RECENT_COMMANDS) -> ColumnElement[bool]:
    """Return the condition that a row of `commands` is one of the newest roots."""
    newest = _NEWEST.c
    roots = select(newest.command_id).where(newest.tenant == tenant, newest.parent_id.is_(None))
    return C.command_id.in_(roots.order_by(newest.created_at_ms.desc()).limit(count))
