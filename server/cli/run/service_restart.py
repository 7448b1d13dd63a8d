"""What `remit service install` and `restart` share: check the home, migrate its journal, start, and wait."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from _remit.error_codes import ErrorCode
from execution.store.errors import StoreError, StoreTooOld
from server.cli.options import advice_with_home, with_installation
from server.cli.output import Output
from server.cli.run.up_servers import is_up_running
from server.configuration.loader import Config
from server.exits import CommandFailed
from server.runtime.installation import Installation
from server.setup.installing.auto_migration import migrate_if_needed, pending_migration
from server.setup.installing.service_start import start_and_wait
from server.setup.installing.service_state import ServiceState
from server.setup.installing.user_service import RESTART_DELAY_S, UserService, service_for


@dataclass(frozen=True, slots=True)
class Started:
    """`state` is None if the service manager did not name the process. `backup` is the journal before a migration."""

    state: ServiceState | None = None
    backup: Path | None = None

    def document(self) -> dict[str, object]:
        return {"ready": self.state is not None, "backup": self.backup}

    def lines(self) -> Iterator[str]:
        if self.state is None:
            yield advice_with_home("The service was started, but Remit may not be ready. Run `remit service status`.")
            return
        yield "Remit is ready, and starts again at every login."
        if self.state.problem:
            yield f"The agent has no access. {self.state.problem}"


def check_home(config: Config) -> None:
    """Raise what would keep this release from serving the home, while the running service is still untouched."""
    from server.operations.access.tokens import issuer_of

    async def check_issuer(installation: Installation) -> None:
        issuer_of(installation)

    if pending_migration(config):
        return
    try:
        with_installation(config.home, check_issuer)
    except StoreTooOld as error:
        problem = "The PostgreSQL journal needs a migration, and Remit cannot back it up or stop its other users."
        fix = "Back it up, run `remit service stop` and `remit migrate`, and then run this command again."
        raise CommandFailed(error.code, problem, fix) from None


def migrate(config: Config, output: Output) -> Path | None:
    """If the journal is from an earlier release, stop the service and migrate it. Return the backup."""
    if not pending_migration(config):
        return None
    service = service_for(config.home)
    was_running = service.file.exists() and service.is_running()
    if service.file.exists():  # also between two attempts, because the next one would open the journal
        service.stop()
    try:
        backup = migrate_if_needed(config)
    except CommandFailed, StoreError:
        if was_running:  # the journal is unchanged, so the earlier release can still serve it
            with suppress(CommandFailed):
                service.install(service.file.read_bytes())
        raise
    if backup:
        output.note(f"Migrated the journal to this release. Delete the backup {backup} once you no longer need it.")
    return backup


def start(service: UserService, home: Path, definition: bytes, output: Output) -> ServiceState | None:
    """Install the definition and wait until Remit is ready. Raises CommandFailed."""
    if is_up_running(home) and service.file.exists():
        service.stop()  # whoever holds the home after this is not the service
    if is_up_running(home):
        service.install(definition)
        problem = "The service is installed, but cannot start while `remit up` is running in a terminal."
        fix = f"Stop that with Ctrl-C. The service takes over within {RESTART_DELAY_S} seconds."
        raise CommandFailed("already_running", problem, fix)
    output.note("Starting Remit...")
    try:
        return start_and_wait(service, home, lambda: service.install(definition))
    except CommandFailed as error:
        if error.code != ErrorCode.SERVICE_MANAGER_FAILED:
            error.fix += " The service keeps trying until you run `remit service stop`."
        raise
