"""Checks the system clock, on which leases, deadlines and safe retries depend.

A starting worker records the wall clock and the boot clock in `clock.json`. Until the next reboot, any drift between
the two shows how far the wall clock has jumped.
"""

import json
import logging
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from _remit import platform
from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.ports import Clock, Severity, Symptom

NOTE_NAME: Final = "clock.json"
STEP_S: Final = 2.0
"""A difference that a declared clock error of J = 2 s does not cover."""
SLEW: Final = 0.0005
"""What an NTP daemon may speed a clock up or slow it down by (500 ppm, adjtimex(2))."""
NTP_ERROR_S: Final = 1.0
_MENDED: Final = "Synchronize the clock with NTP, and restart the workers after any clock change."

log = logging.getLogger("remit.doctor")


@dataclass(frozen=True, slots=True)
class ClockReadings:
    """The clock readings at worker startup."""

    boot_id: str
    wall_ms: int
    boot_s: float


def record_clock_readings(home: Path, clock: Clock) -> None:
    """Record the clock readings at worker startup. An unwritable home is reported by another check."""
    noted = ClockReadings(platform.boot_id(), clock.now_ms(), clock.boot_s())
    try:
        replace_file(home / NOTE_NAME, json.dumps(asdict(noted)).encode(), mode=PRIVATE_MODE)
    except KeyFileError as error:
        log.warning("could not write clock.json: %s", error.code)


def check_clock(home: Path, clock: Clock) -> tuple[Symptom, ...]:
    """Check the clock against the recorded readings and the kernel's sync status. See also `doctor.journal`."""
    return (_check_drift_since_start(home, clock), _check_ntp_sync())


def _check_drift_since_start(home: Path, clock: Clock) -> Symptom:
    noted = _load_readings(home)
    if noted is None:
        return Symptom(code="clock_not_noted", detail="no worker has started here yet")
    if not noted.boot_id:
        return Symptom(code="clock_not_comparable", detail="this system has no boot ID to compare clocks by")
    if noted.boot_id != platform.boot_id():
        return Symptom(code="clock_not_comparable", detail="the machine has rebooted since a worker last started")
    awake_s = clock.boot_s() - noted.boot_s
    stepped_s = (clock.now_ms() - noted.wall_ms) / 1000 - awake_s
    if abs(stepped_s) <= STEP_S + SLEW * awake_s:
        return Symptom(code="clock_steady", detail=f"{stepped_s:+.3f} s in {awake_s:.0f} s since a worker started")
    detail = f"the system clock jumped by {stepped_s:+.1f} s since a worker started"
    return Symptom(code="clock_was_set", severity=Severity.WARNING, detail=detail, fix=_MENDED)


def _check_ntp_sync() -> Symptom:
    status = platform.ntp_status()
    if status is None:
        return Symptom(code="ntp_unreadable", severity=Severity.NOTE, detail="the NTP status is not available")
    synchronised, error_s = status
    if not synchronised:
        return Symptom(
            code="ntp_not_synchronised",
            severity=Severity.NOTE,
            detail="the kernel reports that the clock is not synchronized",
            fix=_MENDED,
        )
    severity = Severity.FINE if error_s <= NTP_ERROR_S else Severity.WARNING
    return Symptom(code="ntp_synchronised", severity=severity, detail=f"maximum error {error_s:.3f} s")


def _load_readings(home: Path) -> ClockReadings | None:
    try:
        return ClockReadings(**json.loads((home / NOTE_NAME).read_bytes()))
    except OSError, ValueError, TypeError:
        return None
