"""Shows a new recovery key at a terminal, and turns encryption on once the person has saved it."""

import sys
from typing import Any, Final

from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.store.drivers.high_water import give_to_owner
from server.configuration.loader import Config, load_config
from server.configuration.settings import Settings
from server.exits import CommandFailed
from server.operations.people.operator_config import edit_config
from server.setup.backup import encryption
from server.setup.backup.recovery_key import KEY_FILE

_CONFIRMED_CHARS: Final = 6
_TRIES_MAX: Final = 3


def add_recovery_key(config: Config) -> Config:
    """Add a recipient, and return the new configuration. Raises CommandFailed."""
    private, public = encryption.new_key()
    _confirm_saved(private)
    file = config.home / KEY_FILE
    earlier = file.read_text() if file.exists() else ""  # older backups still need those keys
    try:
        replace_file(file, f"{earlier}# public key: {public}\n{private}\n".encode(), mode=PRIVATE_MODE)
    except KeyFileError:
        raise CommandFailed("config_not_writable", f"Cannot write {file}.", "Run this as the home's owner.") from None
    give_to_owner(file)

    def edit_document(document: Any, settings: Settings) -> None:
        document.setdefault("backup", {})
        document["backup"]["recipients"] = [*settings.backup.recipients, public]

    edit_config(config.home, edit_document)
    return load_config(config.home)


def _confirm_saved(private: str) -> None:
    print(
        f"Backups will be encrypted with this recovery key:\n\n  {private}\n\n"
        "Save it outside this machine, such as in your password manager. If the home is lost, nothing else opens them.",
        file=sys.stderr,
    )
    for _ in range(_TRIES_MAX):
        print(f"Type the last {_CONFIRMED_CHARS} characters of your saved copy: ", end="", file=sys.stderr, flush=True)
        typed = sys.stdin.readline().strip().upper()
        if len(typed) >= _CONFIRMED_CHARS and private.endswith(typed):
            return
        if not typed:
            break
    raise CommandFailed("not_confirmed", "No backup was written, and that key will not be used.", "Run this again.")
