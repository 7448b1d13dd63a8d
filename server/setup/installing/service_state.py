"""The file in which `remit up` tells `remit service` how its start went.

A service manager knows only that a process exists. It cannot say whether Remit serves, or why it does not.
"""

import os
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from typing import Final

from pydantic import BaseModel

from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.configuration.isolation import isolated_home
from server.exits import CommandFailed
from server.machine import SystemClock
from server.setup.installing.user_service import service_for

FILE_NAME: Final = "up.state"


class ServiceState(BaseModel, frozen=True):
    """The result of the latest start.

    error_code: empty if Remit became ready.
    problem: why the start failed or, if Remit is ready, why its agent has no access.
    """

    process_id: int
    at_ms: int
    release: str
    error_code: str = ""
    problem: str = ""
    fix: str = ""


def has_service(home: Path) -> bool:
    """Whether a service of any kind is installed for the home."""
    return isolated_home(home) is not None or os.path.exists(service_for(home).file)


def load_state(home: Path) -> ServiceState | None:
    """Return None if no start was recorded, or this account cannot read the home."""
    with suppress(OSError, ValueError):
        return ServiceState.model_validate_json((home / FILE_NAME).read_bytes())
    return None


def record_ready(home: Path, access_problem: str | None) -> None:
    """Record that all processes serve."""
    _record(home, problem=access_problem or "")


def record_failure(home: Path, failure: CommandFailed) -> None:
    """Record why this process exits."""
    _record(home, error_code=failure.code, problem=failure.message, fix=failure.fix)


def _record(home: Path, **result: str) -> None:
    if not has_service(home):
        return
    release = metadata.version("remit")
    state = ServiceState(process_id=os.getpid(), at_ms=SystemClock().now_ms(), release=release, **result)
    with suppress(KeyFileError, OSError):  # on a full disk, `remit service` shows the log instead
        replace_file(home / FILE_NAME, state.model_dump_json().encode(), mode=PRIVATE_MODE)
