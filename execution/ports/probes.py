"""The health check that `remit doctor` runs on each adapter.

Doctor finds adapters in the fields of `Ports`, including mapping values, so they need no registration:

    class GitHub:
        system = "github"                   the name that sagas use; defaults to the field's name

        @property
        def bounds(self) -> Bounds: ...     how late a request can take effect

        async def probe(self) -> tuple[Symptom, ...]: ...

A probe never writes. It connects as the configured account, checks its permissions and returns one symptom per check,
including those that passed. It never includes a credential or text from the system. An exception is reported as
`probe_failed`.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol, runtime_checkable


class Severity(StrEnum):
    """FINE: healthy. NOTE: informational. WARNING: works, but should be fixed. PROBLEM: does not work."""

    FINE = "fine"
    NOTE = "note"
    WARNING = "warning"
    PROBLEM = "problem"


@dataclass(frozen=True, slots=True, kw_only=True)
class Symptom:
    """The result of one check. code: stable, lower case. detail: the facts. fix: what to do, if anything."""

    code: str
    severity: Severity = Severity.FINE
    detail: str = ""
    fix: str = ""


@runtime_checkable
class SupportsProbe(Protocol):
    """An adapter with a health check."""

    async def probe(self) -> tuple[Symptom, ...]:
        """Check the system within a few seconds, without changing anything."""
        ...
