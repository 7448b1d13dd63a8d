"""`remit service status`: combines what the service manager knows with what `remit up` recorded."""

import os
from pathlib import Path

from server.cli.options import advice_with_home
from server.cli.output import Output, text_line
from server.cli.run.up_servers import is_up_running
from server.cli.version import installed_version
from server.hosting.isolated.service import IsolatedService
from server.setup.installing.service_start import start_failure
from server.setup.installing.service_state import ServiceState, load_state
from server.setup.installing.user_service import UserService


def show_status(service: UserService | IsolatedService, home: Path, output: Output) -> None:
    """`ready` is null if this account cannot read the home, as with an isolated service."""
    data = {"installed": False, "running": False, "ready": False, "problem": None, "file": str(service.file)}
    if not service.file.exists():
        output.show(data, text_line(advice_with_home("The service is not installed. Run `remit service install`.")))
        return
    is_running = service.is_running()
    state = load_state(home)
    data |= {"installed": True, "running": is_running}
    if not os.access(home, os.X_OK):
        data["ready"] = None
        text = f"The service is {'running' if is_running else 'not running'}. For details, run this command with sudo."
    elif state and not state.error_code and state.process_id == service.process_id():
        data["ready"] = True
        text = "The service is running, and Remit is ready."
        if state.release != installed_version():
            verb = "install --isolated" if isinstance(service, IsolatedService) else "restart"
            text += f" It runs release {state.release}. To use {installed_version()}, run `remit service {verb}`."
    else:
        text = _why_not_ready(service, home, state, is_running=is_running)
        data["problem"] = text
    output.show(data, *map(text_line, advice_with_home(text).splitlines()), text_line(f"Logs: {service.logs}"))


def _why_not_ready(
    service: UserService | IsolatedService, home: Path, state: ServiceState | None, *, is_running: bool
) -> str:
    if service.is_stopped():
        return "The service is stopped. Run `remit service restart` to start it."
    if not is_running and is_up_running(home):
        return "The service cannot start while `remit up` is running in a terminal. Stop that with Ctrl-C."
    if not is_running or (state and state.error_code):
        failure = start_failure(service, state)
        return f"{failure.message}\n{failure.fix} The service keeps trying."
    return (
        "The service is running, but has not reported that it is ready. After an upgrade, run `remit service restart`."
    )
