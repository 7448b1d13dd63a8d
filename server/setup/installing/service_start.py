"""Starts a service, waits until Remit is ready, and finds the cause if it is not."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import Final, Protocol

from server.exits import CommandFailed
from server.machine import SystemClock
from server.setup.installing.service_state import ServiceState, load_state
from server.setup.installing.user_service import RESTART_DELAY_S

START_S: Final = 180
POLL_S: Final = 0.5
_SPAWN_S: Final = RESTART_DELAY_S + 2
"""launchd can wait for the restart delay before it creates the first process."""


class ManagedService(Protocol):
    """What a service manager says about a service. `logs` is the command that shows its log."""

    logs: str

    def process_id(self) -> int | None:
        """Return the main process, 0 if there is none, or None if the manager does not say."""

    def recent_log(self) -> str:
        """Return the last lines of the log, or nothing if it cannot be read."""


def start_and_wait(service: ManagedService, home: Path, start: Callable[[], None]) -> ServiceState | None:
    """Return the state once Remit is ready, or None if its process cannot be followed. Raises CommandFailed."""
    earlier = load_state(home)
    start()
    clock = SystemClock()
    began_s = clock.awake_s()
    first_process = 0
    while (waited_s := clock.awake_s() - began_s) < START_S:
        # The process is looked up first, so that the state includes whatever it recorded before it exited.
        process = service.process_id()
        if process is None:
            return None
        first_process = first_process or process
        state = load_state(home)
        if state and state != earlier:
            if state.process_id == process and not state.error_code:
                return state
            if state.error_code and process in (0, state.process_id):
                raise start_failure(service, state)
        if process != first_process or (not process and waited_s > _SPAWN_S):
            raise start_failure(service, None)
        time.sleep(POLL_S)
    raise _failure_with_log(service, f"Remit is not ready after {START_S} seconds.")


def start_failure(service: ManagedService, state: ServiceState | None) -> CommandFailed:
    """Explain a failed start with the error that `remit up` recorded, or else with its log."""
    if state is None or not state.error_code:
        return _failure_with_log(service, "Remit did not start.")
    fix = state.fix or f"See `{service.logs}`."
    return CommandFailed(state.error_code, f"Remit did not start: {state.problem}", fix)


def _failure_with_log(service: ManagedService, problem: str) -> CommandFailed:
    if log := service.recent_log():
        problem += f" Its log ends with:\n{log}"
    return CommandFailed("start_failed", problem, f"See `{service.logs}`.")
