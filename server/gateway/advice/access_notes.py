"""Tells an agent that its access is about to end, because its user may never look at the console."""

from functools import partial
from typing import Final

from capabilities.token import Claims
from execution.ports import Clock
from execution.store.access import authority
from execution.store.errors import StoreError
from execution.store.writer import Store
from execution.views.waits.access_end import WARNING_MS, describe_end, renewal_advice
from server.gateway.results import CommandList, CommandStatus, ReadResult

_REREAD_MS: Final = 600_000


class AccessNotes:
    """Reads each access at most once in ten minutes. A renewal has a new ID, so it ends the note at once."""

    def __init__(self, store: Store | None, clock: Clock) -> None:
        self._store = store
        self._clock = clock
        self._notes: dict[str, str] = {}
        self._cleared_ms = 0

    async def add_to[Result: (CommandList, CommandStatus, ReadResult)](self, result: Result, claims: Claims) -> Result:
        """Return the result, with the reminder in its `note` if one is due."""
        if abs(self._clock.now_ms() - self._cleared_ms) > _REREAD_MS:
            self._notes.clear()
            self._cleared_ms = self._clock.now_ms()
        note = self._notes.get(claims.dec)
        if note is None:
            note = await self._read_note(claims)
            self._notes[claims.dec] = note
        return result.model_copy(update={"note": f"{note} {result.note or ''}".strip()}) if note else result

    async def _read_note(self, claims: Claims) -> str:
        if self._store is None:
            return ""
        try:
            decision = await self._store.read(partial(authority.find_decision, decision_id=claims.dec))
        except StoreError:  # the call has succeeded, and must not be reported as a failure
            return ""
        if decision is None or decision.valid_until_ms - decision.opened_at_ms <= WARNING_MS:
            return ""
        status = describe_end(decision, self._clock.now_ms())
        advice = renewal_advice(claims.sub.removeprefix("agent:"), decision)
        return status and f'Tell the user once: "This agent\'s access to Remit {status}. {advice}"'
