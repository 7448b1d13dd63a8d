"""Lists the safer defaults that this home lacks. The inbox and `remit doctor` show the step for each."""

from collections.abc import Callable, Iterable
from typing import Final

from server.configuration.loader import Config, personal_home
from server.configuration.snap_folders import revision_folder
from server.runtime.conditions.pending_default import PendingDefault
from server.setup.backup.recovery_key import find_missing_key
from server.setup.database_privacy import find_open_databases
from server.setup.unprotected_databases import find_unprotected_databases
from server.setup.wrapping.url_reads import find_unguarded_reads


def _find_open_shells(config: Config) -> Iterable[PendingDefault]:
    from server.setup.wrapping.confinement.shell_choice import find_open_shells  # too slow for the console's start

    return find_open_shells(config)


def _find_home_in_snap(config: Config) -> Iterable[PendingDefault]:
    if revision := revision_folder(config.home.resolve()):
        yield PendingDefault(
            headline=f"The home is in {revision}, which an update of that snap will delete.",
            step=f"Stop Remit, move the home to {personal_home() or 'another folder'}, and run `remit confirm-move`.",
        )


FINDERS: Final[list[Callable[[Config], Iterable[PendingDefault]]]] = [
    _find_home_in_snap,
    find_missing_key,
    _find_open_shells,
    find_unguarded_reads,
    find_unprotected_databases,
    find_open_databases,
]
"""They run whenever the inbox is refreshed, so they read only local files. Each finds nothing after its step."""


def pending_defaults(config: Config) -> list[PendingDefault]:
    """Return the steps that this home's operator has yet to take."""
    return [each for find in FINDERS for each in find(config)]
