"""Keeps a write from setting off more than its page has said. Changes, batches and their undos all use it."""

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

from adapters.database.preview.trigger_scope import TriggerScope, trigger_scope
from adapters.database.preview.undo_triggers import Event, triggers_of_events
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import CHANGED_SINCE
from adapters.database.rows.source import RowSource
from remit import ErrorCode, Rejected

_DIGEST_CHARS: Final = 32


@dataclass(frozen=True)
class TriggerGuard:
    """The page's memo lists the triggers at any depth, with all their code, and the tables that they can write.

    Attributes:
        entry: The name of that list in the memo.
        code: The code of the refusal, whose message ends with `advice`.
    """

    entry: str
    code: str
    advice: str

    def memo(self, scope: TriggerScope) -> dict[str, str]:
        """Return what the approver of this scope signs."""
        return {self.entry: " ".join(sorted(_objections(scope)))}

    def require_approved(self, scope: TriggerScope, memo: Mapping[str, str] | None) -> None:
        """Raises Rejected if the scope has grown. A first preview has no list, and neither has release 0.7.0."""
        if memo is None or self.entry not in memo:
            return
        approved = memo[self.entry].split()
        for digest, objection in _objections(scope).items():
            if digest not in approved:
                raise Rejected(self.code, f"{objection} {self.advice}")


BATCHES_GUARD: Final = TriggerGuard("triggers", "schema_changed", "Propose a change for the remaining rows.")
UNDO_GUARD: Final = TriggerGuard("undo triggers", CHANGED_SINCE, "Ask for the undo again, to see it on the page.")


def change_guard(triggers: Mapping[Trigger, Table]) -> TriggerGuard:
    """Return the guard of one transaction that fires these triggers.

    A later preview with other triggers finds no list. Its state differs, so a plan asks again instead of failing.
    """
    fired = sorted((table.root, trigger.name, trigger.code) for trigger, table in triggers.items())
    return TriggerGuard(f"triggers {_digest(fired)}", ErrorCode.CURRENT_VALUE_CHANGED, "Propose the change again.")


async def undo_scope(source: RowSource, events: Collection[Event]) -> TriggerScope:
    """Return what the triggers of an undo with these writes can change."""
    fired = await triggers_of_events(source, events)
    return await trigger_scope(source, fired.triggers, (table for table, _, _ in events))


def _objections(scope: TriggerScope) -> dict[str, str]:
    """Return a digest of each part of a scope, with what to say if that part was not approved."""
    objections = {}
    for trigger, table in sorted(scope.fired, key=lambda each: (each[1].root, each[0].name)):
        digest = _digest((table.root, trigger.name, trigger.code, trigger.called_code))
        objections[digest] = f"The {trigger.kind} {trigger.name} on {table.label} is new or changed since the preview."
    for label in sorted(scope.tables):
        objections[_digest(label)] = f"Triggers can now change {label}, which the preview did not say."
    return objections


def _digest(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:_DIGEST_CHARS]
