"""The port for provisioning: reads customer applications, and writes service records and entitlements."""

from dataclasses import dataclass
from typing import Protocol

from execution.core.outcomes import CannotTell, LookupResult
from execution.core.quiescence import Bounds
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True, kw_only=True)
class Application:
    """A customer's current application for a service. Remit never changes it.

    approved_version, signed_version, material_version: the versions that were approved, signed by the customer, and
    used to prepare the service.
    changed_at: the last modification time, in the company's format.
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


class ServiceRecords(Protocol):
    """Service records and entitlements.

    Records go open → cancelled. An application has at most one entitlement, active until the company ends it. A
    write that no longer matches the application is refused (BUSINESS `application_changed`).
    """

    @property
    def bounds(self) -> Bounds: ...

    async def application(self, application_id: str) -> Application | CannotTell | None:
        """Return the current application, or None. An invalid row gives a hopeless `CannotTell`."""
        ...

    async def recorded(self, *, key: str) -> Service | CannotTell | None:
        """Read the record with this key."""
        ...

    async def entitled(self, *, key: str) -> Service | CannotTell | None:
        """Read the entitlement with this key."""
        ...

    def record(self, service: Service) -> Prepared:
        """Create the record idempotently. Refused (CONFLICT `already_cancelled`) once it has ended."""
        ...

    def cancel(self, *, key: str) -> Prepared:
        """open → cancelled; refused (CONFLICT `not_open`) when there is none, or the company has moved it on."""
        ...

    async def observe_record(self, *, key: str, status: str) -> LookupResult:
        """Present = a record with that key and status; Absent = none, or an earlier status; Foreign = another."""
        ...

    def entitle(self, service: Service) -> Prepared:
        """Grant the entitlement; repeating this changes nothing.

        Refused (CONFLICT) if the application has another one (`already_entitled`) or this one has ended
        (`already_ended`).
        """
        ...

    async def observe_entitlement(self, *, key: str, application_id: str) -> LookupResult:
        """Present = active under that key; Absent = none; Foreign = the application has another, or it was ended."""
        ...
