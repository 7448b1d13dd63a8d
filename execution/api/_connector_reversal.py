"""Asks a connector whether a write was reversed in the part of the history that a restored journal lacks."""

from __future__ import annotations

from dataclasses import replace

from execution.api._connector_calls import CHANGED, STEP, changes_nothing
from execution.api._connector_undo import _UndoSupport
from execution.api._undo_guard import context_of
from execution.catalog import CatalogEntry
from execution.core._attachments import is_erased
from execution.core._undo import ALREADY_UNDONE
from execution.core.command import SagaState
from execution.core.outcomes import Absent, CannotTell, FailureClass, Foreign, Unprepared
from execution.ports import Ports


def with_reversal_check(entry: CatalogEntry) -> CatalogEntry:
    """Return a connector's write with an undo that is also a `ReversalSupport`, if it has an undo."""
    return entry if entry.undo is None else replace(entry, undo=_ReversalSupport(**vars(entry.undo)))


class _ReversalSupport(_UndoSupport):
    async def was_reversed(self, ports: Ports, call: SagaState, installation: str) -> bool | CannotTell:
        """Return whether the lookup reports the finished write as undone, or its objects are as they were before it.

        A lookup that finds nothing is no proof by itself, because a later write may have replaced what it looks for.
        """
        if is_erased(call):
            return False
        context = replace(context_of(call, installation), unproven=1)
        preview = self.original.results(context).get(CHANGED)
        if preview is None or changes_nothing(preview.data):
            return False
        found = await self.original.lookup(STEP, self.original.intent.all_steps[0], ports, context)
        if isinstance(found, CannotTell):
            return found
        if not isinstance(found, Absent):
            return isinstance(found, Foreign) and found.code == ALREADY_UNDONE
        try:
            await self.original._require_approved_state(ports, context)
        except Unprepared as error:
            if error.failure is FailureClass.TRANSIENT:
                raise
            return False
        return True
