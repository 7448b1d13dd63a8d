"""Fakes of the publications table, the mail relay and the artifact store."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, dataclass
from typing import Final

from execution.core.outcomes import (
    Absent,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Incident, MailMessage, PublicationRecord
from execution.store.commands import artifacts
from execution.store.writer import Store
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.network import RecordedEffect, SimulatedNetwork, SimulatedRequest

_REF: Final = "artifact://sha256/"


@dataclass(frozen=True, slots=True, kw_only=True)
class PublicationRow:
    """One row of the table."""

    status: str
    revision: int
    post_id: str


class FakePublications:
    """The port `Publications`: one row per key, staged → published → withdrawn, or staged → cancelled."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire
        self._past: StateHistory[Mapping[str, PublicationRow]] = StateHistory(wire.loop, {})
        self.incidents: dict[str, Incident] = {}

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    @property
    def rows(self) -> Mapping[str, PublicationRow]:
        """Every row by its key."""
        return self._past.now

    def stage(self, record: PublicationRecord) -> Prepared:
        return self.wire.request("stage", record.key, asdict(record), lambda r: self._apply_record(r, record, "staged"))

    def record(self, record: PublicationRecord) -> Prepared:
        return self.wire.request(
            "record", record.key, asdict(record), lambda r: self._apply_record(r, record, "published")
        )

    def cancel(self, *, key: str) -> Prepared:
        return self.wire.request("cancel", key, {"key": key}, lambda request: self._apply_cancellation(request, key))

    def withdraw(self, *, key: str) -> Prepared:
        return self.wire.request("withdraw", key, {"key": key}, lambda request: self._apply_withdrawal(request, key))

    def open_incident(self, incident: Incident) -> Prepared:
        fields = asdict(incident)
        return self.wire.request(
            "incident", incident.key, fields, lambda request: self._apply_incident_opening(request, incident)
        )

    async def observe_incident(self, incident: Incident) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            known = self.incidents.get(incident.key)
            receipt = Receipt(resource_id=incident.key, data={"status": "open"})
            if known is None:
                return Absent()
            return Present(receipt=receipt) if known == incident else Foreign(code="incident_differs", receipt=receipt)

        return await self.wire.read(result_at)

    async def observe(self, *, key: str, status: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            row = self._past.at(at_s).get(key)
            if row is None:
                return Absent()
            if row.status == status:
                return Present(receipt=_row_receipt(key, row), unedited=(_row_receipt(key, row),))
            if row.status == "staged" or (row.status, status) == ("published", "withdrawn"):
                return Absent(receipt=_row_receipt(key, row))
            return Foreign(code=f"already_{row.status}", receipt=_row_receipt(key, row))

        return await self.wire.read(result_at)

    def _apply_record(self, request: SimulatedRequest, record: PublicationRecord, status: str) -> WriteOutcome:
        row = self.rows.get(record.key)
        ended = row is not None and row.status in ("cancelled", "withdrawn")
        if row is not None and (ended or (status == "staged" and row.status != "staged")):
            return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
        if row is not None and row.status == status and row.post_id == record.post_id:
            return Landed(receipt=_row_receipt(record.key, row))
        return self._set_row_status(request, record.key, status, record.post_id)

    def _apply_cancellation(self, request: SimulatedRequest, key: str) -> WriteOutcome:
        row = self.rows.get(key)
        if row is not None and row.status == "cancelled":
            return Landed(receipt=_row_receipt(key, row))
        if row is None or row.status != "staged":
            return Refused(failure=FailureClass.CONFLICT, code="not_staged")
        return self._set_row_status(request, key, "cancelled", row.post_id)

    def _apply_withdrawal(self, request: SimulatedRequest, key: str) -> WriteOutcome:
        row = self.rows.get(key)
        if row is not None and row.status == "withdrawn":
            return Landed(receipt=_row_receipt(key, row))
        if row is None or row.status != "published":
            return Refused(failure=FailureClass.CONFLICT, code="not_published")
        return self._set_row_status(request, key, "withdrawn", row.post_id)

    def _apply_incident_opening(self, request: SimulatedRequest, incident: Incident) -> WriteOutcome:
        known = self.incidents.setdefault(incident.key, incident)
        if known != incident:
            return Refused(failure=FailureClass.CONFLICT, code="incident_differs")
        if known is incident:
            record_effect(self.wire, request, "", "open")
        return Landed(receipt=Receipt(resource_id=incident.key, data={"status": "open"}))

    def _set_row_status(self, request: SimulatedRequest, key: str, status: str, post_id: str) -> WriteOutcome:
        before = self.rows.get(key)
        row = PublicationRow(status=status, revision=1 if before is None else before.revision + 1, post_id=post_id)
        self._past.record_state({**self.rows, key: row})
        record_effect(self.wire, request, before.status if before else "", status)
        return Landed(receipt=_row_receipt(key, row))


class FakeMailRelay:
    """A fake `MailSender` port that records accepted messages and their times. It has no lookup."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire
        self.accepted: list[str] = []

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def send(self, message: MailMessage) -> Prepared:
        return self.wire.request(
            "send", message.message_id, asdict(message), lambda request: self._accept_message(request, message)
        )

    def _accept_message(self, request: SimulatedRequest, message: MailMessage) -> WriteOutcome:
        self.accepted.append(message.message_id)
        record_effect(self.wire, request, "", "accepted")
        return Landed(receipt=Receipt(resource_id=message.message_id, data={"accepted": len(message.recipients)}))


class JournalArtifacts:
    """The `Artifacts` port over the journal's store. `opening` is a fault hook called on each read."""

    def __init__(self, store: Store, opening: Callable[[], Awaitable[None]] | None = None) -> None:
        self._store = store
        self._opening = opening

    async def get(self, ref: str) -> bytes:
        digest = ref.removeprefix(_REF)
        found = await self._store.hot(lambda conn: artifacts.get(conn, digest))
        if found is None or found.content is None:
            raise Unprepared(FailureClass.PERMANENT, "artifact_missing")
        if self._opening is not None:
            await self._opening()
        return found.content


def _row_receipt(key: str, row: PublicationRow) -> Receipt:
    return Receipt(resource_id=key, version=str(row.revision), data={"status": row.status})


def record_effect(wire: SimulatedNetwork, request: SimulatedRequest, was: str, now: str, *, half: bool = False) -> None:
    """Record that the request took effect now. `half` means that the system crashed in the middle of the write."""
    effect = RecordedEffect(
        at_s=wire.loop.time(),
        system=wire.system,
        operation=request.operation,
        key=request.key,
        digest=request.request_digest,
        request=request.number,
        was=was,
        now=now,
        half=half,
    )
    wire.log.effects.append(effect)


def record_manual_change(wire: SimulatedNetwork, operation: str, key: str) -> None:
    """Record a manual change."""
    effect = RecordedEffect(
        at_s=wire.loop.time(), system=wire.system, operation=operation, key=key, digest="", request=0, by="person"
    )
    wire.log.effects.append(effect)
