"""The files that mark an isolated home, and the folder from which it was moved."""

import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

from pydantic import BaseModel

MARKER: Final = "isolated.json"


class Isolation(BaseModel, frozen=True):
    """Where an isolated service keeps its parts.

    origin: the home's former folder, which now has only this marker and links to the token.
    admin: the program that runs `remit` as `account`.
    tokens: the folder that `person` may enter.
    """

    account: str
    person: str
    origin: Path
    home: Path
    admin: Path
    tokens: Path

    def as_typed(self, command: str) -> str:
        """Return a `remit …` command in the form that works for the person, who cannot enter the home."""
        words = command.removeprefix("remit ")
        if words.startswith("service "):  # these need root, which the admin program gives up
            return f'sudo "$(command -v remit)" {words} --home {shlex.quote(str(self.origin))}'
        return f"sudo {self.admin} {words}"


def isolation_of(folder: Path) -> Isolation | None:
    """Return the marker in a home or in its former folder."""
    with suppress(OSError, ValueError):
        return Isolation.model_validate_json((folder / MARKER).read_bytes())
    return None


def isolated_home(folder: Path) -> Isolation | None:
    """Return the marker if this is the service's own home. A restored copy of it is an ordinary home."""
    found = isolation_of(folder)
    return found if found and found.home == folder.resolve() else None


def former_home(folder: Path) -> Isolation | None:
    """Return the marker if the home in this folder was moved to a service."""
    found = isolation_of(folder)
    return found if found and found.origin == folder.resolve() and not (folder / "remit.db").exists() else None
