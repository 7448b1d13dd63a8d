"""Works out the normal keys of the calls that releases up to 0.8.0 stored.

Admission accepts no new call of a tool before this is done, so that none can be an unnoticed respelling of them.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from execution.admission.new_saga import PlannedProposal
from execution.catalog import CatalogEntry
from execution.core.calls.attachments import sealed_digest
from execution.core.command import Command
from execution.store.commands import normal_forms
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.store.writer import Store

_BATCH_COMMANDS: Final = 200
_LOCKS: Final = ("normal_forms",)

_Documents = Mapping[str, Mapping[str, Any]]


class UnreadCalls:
    """Reads them in batches, each in a short transaction of its own."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._lock = asyncio.Lock()

    async def read_for(self, incoming: PlannedProposal) -> None:
        """Return once every earlier call of the proposal's tools has its key."""
        for intent in _compared_intents(incoming):
            async with self._lock:
                await self._read_calls_of(intent)

    async def _read_calls_of(self, intent: CatalogEntry) -> None:
        command_type = intent.definition.name
        while True:
            roots, documents = await self._store.read(partial(_load_batch, command_type))
            if not roots:
                return
            keys = await asyncio.to_thread(_normal_keys, intent, roots, documents)
            store_keys = partial(normal_forms.replace_placeholders, command_type=command_type, keys_by_root=keys)
            await self._store.transact(store_keys, locks=_LOCKS)


def has_unread_calls(conn: Connection, incoming: PlannedProposal) -> bool:
    """Whether an earlier call of one of the proposal's tools cannot be compared with it yet."""
    return any(normal_forms.has_unread(conn, intent.definition.name) for intent in _compared_intents(incoming))


def _compared_intents(incoming: PlannedProposal) -> list[CatalogEntry]:
    by_name = {call.intent.name: call.intent for call in incoming.calls or (incoming,) if call.plan.normal_key}
    return list(by_name.values())


def _load_batch(command_type: str, conn: Connection) -> tuple[list[Command], _Documents]:
    roots = normal_forms.unread_commands(conn, command_type, _BATCH_COMMANDS)
    digests = [sealed_digest(root.params) or "" for root in roots]
    return roots, load_documents(conn, digests)


def _normal_keys(intent: CatalogEntry, roots: Sequence[Command], documents: _Documents) -> dict[str, str]:
    keys = {}
    for root in roots:
        document = documents.get(sealed_digest(root.params) or "")
        if document is None:  # its arguments were erased or archived
            keys[root.command_id] = ""
        else:
            keys[root.command_id] = intent.normal_key(root.site, document["plan"]["arguments"])
    return keys
