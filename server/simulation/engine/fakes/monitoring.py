"""A fake of the monitoring service (`adapters.web.healthchecks`).

Each key has one check, which a later registration updates. The service reads before it writes, so two concurrent
requests create two checks.
"""

from dataclasses import asdict, dataclass
from typing import Final

from execution.core.outcomes import Absent, Landed, LookupResult, Present, Receipt, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import MonitoringCheck
from server.simulation.engine.fakes.database_mail import record_effect
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.network import SimulatedNetwork, SimulatedRequest

LOOKED_S: Final = 0.05
"""The gap between the service's existence check and its write."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FakeMonitoringCheck:
    """A monitoring check."""

    number: int
    check: MonitoringCheck

    def receipt(self) -> Receipt:
        return Receipt(resource_id=f"check-{self.number}", data={"slug": self.check.key})


class FakeMonitoring:
    """The port `Monitoring`."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire
        self._past: StateHistory[tuple[FakeMonitoringCheck, ...]] = StateHistory(wire.loop, ())

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def with_key(self, key: str, at_s: float | None = None) -> list[FakeMonitoringCheck]:
        """Every check with that key, the oldest first; at that time, or now."""
        stood = self._past.now if at_s is None else self._past.at(at_s)
        return [one for one in stood if one.check.key == key]

    def register(self, check: MonitoringCheck) -> Prepared:
        return self.wire.request(
            "register", check.key, asdict(check), lambda request: self._apply_check_registration(request, check)
        )

    async def observe(self, check: MonitoringCheck) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            ours = self.with_key(check.key, at_s)
            same = [one for one in ours if one.check == check]
            if not same:
                return Absent(receipt=ours[0].receipt()) if ours else Absent()
            return Present(receipt=same[0].receipt(), rows=len(ours))

        return await self.wire.read(result_at)

    def _apply_check_registration(self, request: SimulatedRequest, check: MonitoringCheck) -> WriteOutcome:
        known, stood = self.with_key(check.key, self.wire.loop.time() - LOOKED_S), self._past.now
        number = known[0].number if known else len(stood) + 1
        made = FakeMonitoringCheck(number=number, check=check)
        if made in stood:
            return Landed(receipt=made.receipt())
        self._past.record_state(
            tuple(made if one.number == number else one for one in stood) if known else (*stood, made)
        )
        record_effect(self.wire, request, known[0].check.name if known else "", check.name)
        return Landed(receipt=made.receipt())
