"""What a finished command's page says about the values that Remit still holds, and the action that erases them."""

import asyncio
import json
from dataclasses import dataclass
from functools import partial

from execution.core.calls.attachments import is_erased, sealed_digest
from execution.core.calls.undo import SAVED_DAYS, SAVED_MS
from execution.core.command import SagaState
from execution.core.plans.groups import call_ids
from execution.store.commands.acts import OperatorAct
from execution.store.commands.saved_values import saved_at_ms
from execution.store.maintenance.diagnostics import truncate_wal
from server.configuration.upgrade_copies import describe_copies, upgrade_copies
from server.operations.access.signing import recording_act
from server.operations.approvals.approvals import explain_refusals
from server.operations.history.lookup import saga_of
from server.operations.repair.command_erasure import erasable_documents, erase_command
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class StoredValues:
    """`undo_until_ms` is when the values that were saved for an undo expire, or None if there are none."""

    undo_until_ms: int | None
    undo_days: int = SAVED_DAYS


async def stored_values(at: Installation, saga: SagaState) -> StoredValues | None:
    """Return None unless the command has finished and has content that can be erased."""
    root = saga.root
    if not root.is_terminal or sealed_digest(root.params) is None or is_erased(saga):
        return None
    saved_ms = await at.store.read(partial(saved_at_ms, root_ids=call_ids(saga)))
    return StoredValues(None if saved_ms is None else saved_ms + SAVED_MS)


async def erase_signed(at: Installation, act: OperatorAct) -> str:
    """Erase the command that a signed action names, and say what remains. Raises CommandFailed."""
    saga = await saga_of(at, act.subject)
    found = await at.store.read(lambda conn: erasable_documents(conn, saga))
    async with recording_act(at, act), explain_refusals():
        done = await erase_command(at, found, operator=act.by, reason=json.loads(act.what)["reason"])
    sentences = ["The stored values are erased.", *found.caveats()]
    if at.config.uses_postgresql:
        sentences.append("PostgreSQL keeps a copy until it reuses the disk space and the write-ahead log.")
    elif not await asyncio.to_thread(truncate_wal, at.config.database):
        sentences.append("A copy remains in the write-ahead log until another process stops reading the database.")
    if done.absent:
        sentences.append(f"These missing archives may contain a copy: {', '.join(done.absent)}.")
    if copies := upgrade_copies(at.config.home):
        sentences += [describe_copies(copies), "Delete them on the server once you no longer need to go back."]
    return " ".join(sentences)
