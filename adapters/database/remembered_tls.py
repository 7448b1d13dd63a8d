"""Keeps the strongest protection that has worked for a URL without a TLS mode, so that no server can lower it.

It is a file in the home. A change of the URL in remit.toml would end the system's rules and approved commands.
"""

import hashlib
import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

_UNSAVED: Final[dict[Path, str]] = {}
"""What this process has learned in a home that it cannot write to."""


def recall(home: Path, url: str) -> str:
    """Return the URL with the protection that has worked, or else as it is."""
    file = _file(home, url)
    with suppress(OSError, UnicodeError):
        url = file.read_text() or url
    return _UNSAVED.get(file, url)


def remember(home: Path, url: str, protected_url: str) -> None:
    """Make `recall` return the protected URL, which has no login."""
    file = _file(home, url)
    draft = file.with_name(f".{file.name}.{os.getpid()}.{threading.get_ident()}")
    try:
        draft.write_text(protected_url)
        draft.chmod(0o644)  # root may be running `remit doctor` in the worker's home
        draft.replace(file)
    except OSError:
        _UNSAVED[file] = protected_url
        with suppress(OSError):
            draft.unlink()


def _file(home: Path, url: str) -> Path:
    return home / f"database-{hashlib.sha256(url.encode()).hexdigest()[:16]}.tls"
