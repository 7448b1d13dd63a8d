"""Finds the commands that hold a text, for an erasure. It reads every command, because no index has their values."""

import json
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final

from execution.store.commands import attachments, registry
from execution.store.connection import Connection
from execution.store.objects import name_index
from server.runtime.installation import Installation

_PAGE_ROOTS: Final = 200


async def commands_holding(at: Installation, text: str) -> list[str]:
    """Return their IDs, oldest first."""
    found = []
    after = registry.PageCursor(created_at_ms=0, command_id="")
    while rows := await at.store.read(
        partial(name_index.roots_after, tenant=at.tenant, after=after, limit=_PAGE_ROOTS)
    ):
        for row in rows:
            if await at.store.read(partial(_holds, root_id=row.command_id, wanted=text.casefold())):
                found.append(row.command_id)
        after = registry.PageCursor(created_at_ms=rows[-1].created_at_ms, command_id=rows[-1].command_id)
    return found


def _holds(conn: Connection, root_id: str, wanted: str) -> bool:
    saga = registry.load_saga(conn, root_id)
    documents = [
        saga.root.params,
        [row.receipt for row in saga.members],
        [approval.subject for approval in saga.approvals],
        attachments.stored_documents(conn, root_id),
    ]
    return any(wanted in value.casefold() for value in _values(documents))


def _values(value: Any) -> Iterator[str]:
    """JSON within a string is decoded too, because its escapes would hide a match."""
    if isinstance(value, dict):
        yield from _values([*value, *value.values()])
    elif isinstance(value, list):
        for each in value:
            yield from _values(each)
    elif value is not None:
        yield str(value)
        if isinstance(value, str) and value.startswith(("{", "[", '"')):
            with suppress(ValueError, RecursionError):
                yield from _values(json.loads(value))
