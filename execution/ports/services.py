"""The port for provisioning: reads customer applications, and writes service records and entitlements."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from execution.core.outcomes import CannotTell, Sighting
from execution.core.quiescence import Bounds
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True, kw_only=True)
class Application:
    """One customer's application for a service, as the company has it now; Remit never changes it.

    approved_version, signed_version, material_version: of the application that was approved, that the customer signed,
    and that the service is made ready by. changed_at: when any of it was changed last, as the company writes it.
    """

    application_id: str
    customer: str
    product: str
    email: str
    approved_version: int
    signed_version: int
    material_version: int
    paid: bool
    changed_at: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Service:
    """The contents of a service record or entitlement. `key` is the same on every attempt."""

    key: str
    application_id: str
    version: int
    customer: str
    product: str
    email: str
    command_id: str


class Services(Protocol):
    """Records go open → cancelled. An entitlement is active until the company ends it; an application has one at most.

    What is written is refused (BUSINESS `application_changed`) where the application does not say it any more.
    """

    @property
    def bounds(self) -> Bounds: ...

    async def application(self, application_id: str) -> Application | CannotTell | None:
        """Return the current application, or None. An invalid row gives a hopeless `CannotTell`."""
        ...

    async def recorded(self, *, key: str) -> Service | CannotTell | None:
        """What the record with that key says."""
        ...

    async def entitled(self, *, key: str) -> Service | CannotTell | None:
        """What the entitlement with that key says."""
        ...

    def record(self, service: Service) -> Prepared:
        """Make the record; the same again changes nothing. Refused (CONFLICT `already_cancelled`) once it was ended."""
        ...

    def cancel(self, *, key: str) -> Prepared:
        """open → cancelled; refused (CONFLICT `not_open`) when there is none, or the company has moved it on."""
        ...

    async def observe_record(self, *, key: str, status: str) -> Sighting:
        """Present = a record with that key and status; Absent = none, or an earlier status; Foreign = another."""
        ...

    def entitle(self, service: Service) -> Prepared:
        """Grant the entitlement; repeating this changes nothing.

        Refused (CONFLICT) if the application has another one (`already_entitled`) or this one has ended
        (`already_ended`).
        """
        ...

    async def observe_entitlement(self, *, key: str, application_id: str) -> Sighting:
        """Present = active under that key; Absent = none; Foreign = the application has another, or it was ended."""
        ...
