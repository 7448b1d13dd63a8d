"""Write-once files that outlive edits and restarts: every version of a declaration, and tool schema digests."""

import os
import tempfile
from contextlib import suppress
from pathlib import Path

from capabilities.keyfile import sync_to_disk


def store_once(file: Path, text: str) -> str:
    """Durably store the text unless the file exists, and return what the file holds. Raises OSError."""
    if not file.exists():
        for folder in (file.parent.parent, file.parent):
            folder.mkdir(mode=0o700, exist_ok=True)
        with tempfile.NamedTemporaryFile(dir=file.parent) as temporary:
            temporary.write(text.encode())
            temporary.flush()
            os.fsync(temporary.fileno())
            with suppress(FileExistsError):  # another process was first
                os.link(temporary.name, file)
        for folder in file.parents[:3]:
            sync_to_disk(folder)
    return file.read_bytes().decode()
