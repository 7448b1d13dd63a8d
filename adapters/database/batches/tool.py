"""Adds `in_batches` to the tool `propose_NAME_sql`."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any, Final

from adapters.database.batches import page, undo_page
from adapters.database.batches.advice import is_divisible, with_checked_advice
from adapters.database.batches.undo import UndoJob
from adapters.database.batches.write import WriteJob
from adapters.database.batches.written_values import written_values as written_in_batches
from adapters.database.connection.client import Database
from adapters.database.following.follower import with_current_schema
from adapters.database.statement.maintenance_advice import naming_maintenance_tools
from adapters.database.tools import SqlArguments
from adapters.database.undo.written_values import written_values
from adapters.database.write import repeats
from adapters.database.write.tool import write_advising_batches
from remit import Call, Write

_Function = Callable[[Any], Awaitable[Any]]


def _either(at_once: _Function, in_batches: _Function) -> _Function:
    async def run(call: Call[SqlArguments, Database]) -> Any:
        return await (in_batches if call.args.in_batches else at_once)(call)

    return run


def _in_slot(preview: _Function) -> _Function:
    async def run(call: Call[SqlArguments, Database]) -> Any:
        async with call.client.preview_slot():
            return await preview(call)

    return naming_maintenance_tools(with_current_schema(run))


def _with_batches(write: Write) -> Write:
    assert write.undo is not None and write.dry_run is not None
    undo = replace(
        write.undo,
        preview=_in_slot(_either(write.undo.preview, undo_page.preview)),
        apply=_either(write.undo.apply, lambda call: UndoJob(call).apply()),
        lookup=_either(write.undo.lookup, lambda call: UndoJob(call).lookup()),
        written_values=_either(written_values, written_in_batches),
    )
    return replace(
        write,
        preview=_in_slot(_either(with_checked_advice(write.preview), page.preview)),
        dry_run=_in_slot(_either(with_checked_advice(write.dry_run), page.dry_run)),
        apply=_either(write.apply, lambda call: WriteJob(call).apply()),
        lookup=_either(write.lookup, lambda call: WriteJob(call).lookup()),
        undo=undo,
        is_idempotent=lambda args: not args.in_batches and repeats.sets_constants(args.statements),
    )


SQL_TOOL: Final = _with_batches(write_advising_batches(is_divisible))
