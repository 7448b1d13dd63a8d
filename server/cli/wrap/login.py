"""The end of `remit wrap`: offers to start Remit at login, and names the next command."""

import sys
from pathlib import Path

from _remit.error_codes import ErrorCode
from server.cli.errors import as_failure, expected_errors
from server.cli.next_steps import connected_clients
from server.cli.options import with_home
from server.cli.output import Output
from server.cli.questions import confirm
from server.setup.clients.profiles import other_clients_hint


def offer_start_at_login(home: Path | None, output: Output, *, yes: bool) -> bool:
    """Return whether the service was installed. Only a person at a terminal is asked, so no script installs one."""
    if yes or output.as_json or not (sys.stdin and sys.stdin.isatty()):
        return False
    from server.cli.run import service

    try:
        if not _could_install(home) or not confirm("Start Remit now and at every login?", default=False):
            return False
        service.install(home=home)
    except expected_errors() as error:
        failure = as_failure(error)
        if failure.code == ErrorCode.INTERRUPTED:
            raise
        output.note(with_home(f"The service is not running. {failure.message} {failure.fix}", home))
        return False
    return True


def print_next_step(home: Path | None) -> None:
    """The lines are not wrapped, so that the command can be copied."""
    from server.cli.wrap.draft import existing_config
    from server.configuration.loader import existing_home

    config = existing_config(existing_home(home))
    if config and config.settings.team.is_shared:
        print(with_home("\nNext, run `remit up`. If Remit is running, that loads the change.", home))
    elif config and connected_clients(config):
        print(with_home("\nNext, run `remit up`, and then restart the client.", home))
    else:
        print(with_home("\nNext, run `remit up --for claude-code --install`.", home))
        print(other_clients_hint())
        print(with_home("For a pipeline, run `remit bot add BOT --system SYSTEM --secret`, then `remit up`.", home))
        print(with_home("For a team, run `remit up --url https://HOST` instead.", home))


def _is_supported() -> bool:
    """Containers and WSL often have `systemctl` without a running systemd, which creates this folder."""
    return sys.platform == "darwin" or Path("/run/systemd/system").is_dir()


def _could_install(home: Path | None) -> bool:
    from server.cli.run.service_isolated import isolated_service
    from server.configuration.loader import load_config
    from server.setup.installing.user_service import service_for

    if not _is_supported():
        return False
    config = load_config(home)
    return not (service_for(config.home).file.exists() or isolated_service(home).is_installed)
