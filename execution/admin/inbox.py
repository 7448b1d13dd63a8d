"""Records reports from outside Remit: webhooks, bounces, late receipts and operators' observations.

A report is stored once per source and delivery ID and appended to its command's journal. It can open a review but never
changes an outcome (`execution.core.reviews.inbound`). A report that matches no command is stored as unmatched. Only a
stable code and a hash of a provider's report are stored, never its text. The caller authenticates the source.
"""

import hashlib
import re
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.history import load_object_state
from execution.core.command import Command, SagaState
from execution.core.events import FactType, canonical
from execution.core.next_action import open_review, review_only_context
from execution.core.reviews.inbound import ReportedOutcome, contradicts, reported_step
from execution.core.states import Blocker, EffectClass, ReviewKind
from execution.core.unit_of_work import UnitOfWork
from execution.ports import Clock, IdGenerator
from execution.store.approvals import inbox
from execution.store.approvals.inbox import InboundDelivery
from execution.store.commands import registry
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.writer import Store

TRIES: Final = 20
OWNER: Final = "operators"
NOTED: Final = "noted"
CONTRADICTS: Final = "contradicts"
UNMATCHED: Final = "unmatched"
NOTE_CHARS_MAX: Final = 500
_SOURCE: Final = re.compile(r"[a-z0-9][a-z0-9:._@-]{0,99}")
_DELIVERY: Final = re.compile(r"[\x21-\x7e]{1,200}")
_CODE: Final = re.compile(r"[a-z][a-z0-9_]{0,63}")


class InboxRefused(Exception):
    """The report was not stored. Codes: invalid_fact, unknown_command, unknown_step, delivery_conflict, busy."""

    def __init__(self, code: str, field: str = "") -> None:
        super().__init__(f"{code}: {field}" if field else code)
        self.code = code
        self.field = field


@dataclass(frozen=True, slots=True, kw_only=True)
class InboundReport:
    """A report about a command's step (default: its pivot), or about the message `resource_id` in `system`.

    `code` is a stable name for the event, such as `bounced`. `note` is an operator's free text.
    """

    source: str
    delivery_id: str
    says: ReportedOutcome
    code: str
    command_id: str = ""
    step: str = ""
    system: str = ""
    resource_id: str = ""
    note: str = ""

    def digest(self) -> str:
        """Return the SHA-256 of the report's contents."""
        said = [self.says, self.code, self.command_id, self.step, self.system, self.resource_id, self.note]
        return hashlib.sha256(canonical(said).encode()).hexdigest()


@dataclass(frozen=True, slots=True, kw_only=True)
class ReceivedReport:
    """The stored report. `again` is true if this delivery was already stored."""

    delivery: InboundDelivery
    again: bool


class Inbox:
    """Receives reports for one tenant."""

    def __init__(self, store: Store, clock: Clock, ids: IdGenerator, tenant: str) -> None:
        self._store = store
        self._clock = clock
        self._ids = ids
        self._tenant = tenant

    async def receive(self, fact: InboundReport) -> ReceivedReport:
        """Store a report and return the result. Raises InboxRefused."""
        _validate_report(fact)
        for _ in range(TRIES):
            try:
                return await self._store.transact(partial(self._record_report, fact=fact))
            except Stale:
                continue
        raise InboxRefused(ErrorCode.BUSY)

    def _record_report(self, conn: Connection, fact: InboundReport) -> ReceivedReport:
        known = inbox.find(conn, fact.source, fact.delivery_id)
        if known is not None:
            if known.digest != fact.digest():
                raise InboxRefused("delivery_conflict", "delivery_id")
            return ReceivedReport(delivery=known, again=True)
        found = self._find_reported_step(conn, fact)
        delivery = self._delivery_row(fact) if found is None else self._journal_report(conn, fact, *found)
        inbox.put(conn, delivery)
        return ReceivedReport(delivery=delivery, again=False)

    def _find_reported_step(self, conn: Connection, fact: InboundReport) -> tuple[SagaState, Command] | None:
        """Return the saga and step the report refers to, or None if nothing matches."""
        command_id = (
            fact.command_id or inbox.command_of_message(conn, self._tenant, fact.system, fact.resource_id) or ""
        )
        found = registry.find(conn, command_id)
        if found is None or found.tenant != self._tenant:
            if fact.command_id:
                raise InboxRefused("unknown_command", "command_id")
            return None
        saga = registry.load_saga(conn, found.root_id)
        row = reported_step(saga, command_id, fact.step)
        if row is None:
            raise InboxRefused("unknown_step", "step")
        return saga, row

    def _journal_report(self, conn: Connection, fact: InboundReport, saga: SagaState, row: Command) -> InboundDelivery:
        """Journal the report, and open a review if it contradicts the recorded outcome."""
        draft = UnitOfWork(saga, actor=fact.source, now_ms=self._clock.now_ms())
        told = {"source": fact.source, "delivery_id": fact.delivery_id, "says": fact.says, "reported": fact.code}
        body: dict[str, Any] = {**told, "digest": fact.digest()}
        draft.note(row.command_id, FactType.FACT_RECEIVED, body | ({"note": fact.note} if fact.note else {}))
        outcome, review_id = NOTED, None
        if contradicts(saga, row, fact.says, replaced=_is_overwritten_by_later_command(conn, saga, row)):
            facts = {"code": f"reported_{fact.says}", **told}
            open_review(
                draft,
                row.command_id,
                ReviewKind.LATE_FACT,
                facts,
                review_only_context(draft.now_ms, self._ids.new, OWNER),
            )
            draft.block(Blocker.FINDING_OPEN)
            outcome, review_id = CONTRADICTS, _open_review_id(draft.saga, row.command_id)
        apply_unit(conn, draft.unit())
        return self._delivery_row(fact, row, outcome, review_id)

    def _delivery_row(
        self, fact: InboundReport, row: Command | None = None, outcome: str = UNMATCHED, review_id: str | None = None
    ) -> InboundDelivery:
        return InboundDelivery(
            tenant=self._tenant,
            source=fact.source,
            delivery_id=fact.delivery_id,
            digest=fact.digest(),
            says=fact.says,
            code=fact.code,
            system=fact.system or (row.target_system if row else ""),
            resource_id=fact.resource_id,
            command_id=row.command_id if row else None,
            root_id=row.root_id if row else None,
            outcome=outcome,
            review_id=review_id,
            received_at_ms=self._clock.now_ms(),
        )


def _validate_report(fact: InboundReport) -> None:
    forms = (("source", _SOURCE), ("delivery_id", _DELIVERY), ("code", _CODE))
    for name, form in forms:
        if not form.fullmatch(getattr(fact, name)):
            raise InboxRefused(ErrorCode.INVALID_FACT, name)
    if len(fact.note) > NOTE_CHARS_MAX:
        raise InboxRefused(ErrorCode.INVALID_FACT, "note")
    if bool(fact.command_id) == bool(fact.system and fact.resource_id):
        raise InboxRefused(ErrorCode.INVALID_FACT, "command_id")


def _is_overwritten_by_later_command(conn: Connection, saga: SagaState, row: Command) -> bool:
    """Whether a later command has overwritten this effect. A sent message cannot be overwritten."""
    if row.effect_class is EffectClass.IRREVERSIBLE:
        return False
    standing = load_object_state(conn, row.tenant, row.workflow_id)
    return standing is not None and standing.root_id != saga.root.command_id


def _open_review_id(saga: SagaState, command_id: str) -> str | None:
    about = [r for r in saga.reviews if r.command_id == command_id and r.kind is ReviewKind.LATE_FACT]
    return next((review.review_id for review in about if review.closed_at_ms is None), None)
