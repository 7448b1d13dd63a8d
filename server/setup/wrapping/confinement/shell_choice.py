"""Finds how an agent's shell can be kept from the home, and whether its user still has to decide about that."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from server.configuration.isolation import isolated_home
from server.configuration.loader import Config
from server.runtime.conditions.pending_default import PendingDefault
from server.setup.clients.edits import is_present
from server.setup.clients.installed import installed_files
from server.setup.clients.moved_entries import MovedEntries, ShellChoice, wrap_lock
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.confinement import launcher
from server.setup.wrapping.confinement.changes import CONFINERS, FILE_ERRORS, kept_settings, why_no_paths
from server.setup.wrapping.confinement.model import has_sandbox


@dataclass(frozen=True, slots=True)
class Offer:
    """What a yes would choose, and its cost. If nothing works, `choice` is `open` and `text` says why."""

    choice: ShellChoice
    text: str


def find_offer(config: Config, client: McpHost) -> Offer | None:
    """Return None if there is nothing to decide, or if the installation will report why it cannot be done."""
    confiner = CONFINERS[client]
    try:
        file = ClientFile(confiner.settings_file(), client)
        if not _is_undecided(config, MovedEntries.of(config.home), file) or why_no_paths(config.home):
            return None
    except FILE_ERRORS:
        return None
    if client is McpHost.CLAUDE_CODE:
        trial = launcher.Launcher(config.home)
        if trial.obstacle(file) is None:
            return Offer("launcher", f"Remit can start Claude Code's commands with the home hidden. {trial.costs}")
    if obstacle := confiner.sandbox_obstacle(file):
        return Offer("open", f"The shell of {confiner.title} can read the home, because its sandbox is off. {obstacle}")
    return Offer("sandbox", confiner.costs)


def remember_choice(config: Config, client: McpHost, choice: ShellChoice) -> None:
    """The next installation applies it. If it cannot be saved, the question is asked again."""
    with suppress(*FILE_ERRORS), wrap_lock(config.home):
        record = MovedEntries.of(config.home)
        record.shells[client] = choice
        record.save(config.home)


def find_open_shells(config: Config) -> Iterator[PendingDefault]:
    """Confining a shell can break its user's work, so a client that was connected without it is not changed."""
    with suppress(*FILE_ERRORS, RuntimeError):  # an account may have no folder for clients' settings
        record = MovedEntries.of(config.home)
        connected = {*installed_files(config.home).values(), *(each.client for each in record.remit_added)}
        connected |= {each.client for each in record.settings}
        for client in sorted(connected & CONFINERS.keys()):
            confiner = CONFINERS[client]
            file = ClientFile(confiner.settings_file(), client)
            install = f"Quit {confiner.title}, and run `remit up --for {client} --install` in a terminal."
            if _is_undecided(config, record, file):
                headline = f"The shell of {confiner.title} can read Remit's keys and secrets."
                yield PendingDefault(headline=headline, step=f"{install} It asks whether to hide them.")
            elif _has_lost_settings(config, record, file):
                yield PendingDefault(headline=confiner.lost_settings, step=install)


def _is_undecided(config: Config, record: MovedEntries, file: ClientFile) -> bool:
    if isolated_home(config.home) or file.client in record.unconfined or file.client in record.shells:
        return False
    if file.client is McpHost.CLAUDE_CODE and is_present(file, launcher.setting()):
        return False
    return not has_sandbox(CONFINERS[file.client], file, config.home)


def _has_lost_settings(config: Config, record: MovedEntries, file: ClientFile) -> bool:
    is_on = has_sandbox(CONFINERS[file.client], file, config.home)
    return is_on and not all(is_present(file, each) for each in kept_settings(config.home, record, file))
