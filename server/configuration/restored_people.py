"""The file that keeps a restored home from giving access which may have ended after the backup.

While it exists, the home opens only for commands that inspect it or take access away. It is empty if Remit found the
home copied, and otherwise holds what `remit restore` learned from the replaced home.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final

from capabilities.keyfile import PRIVATE_MODE
from server.configuration.settings import Settings
from server.exits import CommandFailed

FILE_NAME: Final = "unconfirmed-restore.json"


def has_several_people(settings: Settings) -> bool:
    """Whether the home is shared, or has more than one operator."""
    return settings.team.is_shared or len(settings.operator) > 1


def is_unconfirmed(home: Path) -> bool:
    """Whether an administrator has yet to confirm who has access."""
    return (home / FILE_NAME).exists()


def check_confirmed(home: Path) -> None:
    """Raise CommandFailed until an administrator has confirmed who has access."""
    if is_unconfirmed(home):
        problem = "This home was restored or copied, so it may list people and passkeys that were removed since."
        raise CommandFailed("people_unconfirmed", problem, "Run `remit people confirm-restore` to check the list.")


def mark_copied(home: Path) -> None:
    """Require a confirmation. What `remit restore` has stored is kept."""
    (home / FILE_NAME).touch(mode=PRIVATE_MODE)


def accept_copy(home: Path) -> None:
    """End the requirement of `mark_copied`, because the copy is the latest state of the home."""
    with suppress(FileNotFoundError):
        if (home / FILE_NAME).stat().st_size == 0:
            (home / FILE_NAME).unlink()
