"""Lists the safer defaults that this home lacks. The inbox and `remit doctor` show the step for each."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from server.configuration.loader import Config
from server.runtime.conditions.pending_default import PendingDefault
from server.setup.backup.recovery_key import find_missing_key
from server.setup.database_privacy import find_open_databases
from server.setup.unprotected_databases import find_unprotected_databases
from server.setup.wrapping.url_reads import find_unguarded_reads


def _find_open_shells(config: Config) -> Iterable[PendingDefault]:
    from server.setup.wrapping.confinement.shell_choice import find_open_shells  # too slow for the console's start

    return find_open_shells(config)


FINDERS: Final[list[Callable[[Config], Iterable[PendingDefault]]]] = [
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
