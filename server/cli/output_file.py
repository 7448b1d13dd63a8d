"""Creates the file that a command's --out names."""

from pathlib import Path

from capabilities.errors import KeyFileCode, KeyFileError
from capabilities.keyfile import create_private_file
from server.exits import CommandFailed


def create_output_file(path: Path, content: bytes) -> None:
    """Write a file that only its owner can read, and replace none. Raises CommandFailed."""
    try:
        create_private_file(path, content)
    except KeyFileError as error:
        fix = "Name another file with --out."
        if error.code == KeyFileCode.EXISTS:
            raise CommandFailed("file_exists", f"{path} already exists.", fix) from None
        raise CommandFailed("folder_unusable", f"The folder of {path} is missing or not writable.", fix) from None
