"""Remembers the homes that this user has created or started, so that the only one can be found from any folder."""

import errno
import hashlib
import os
from contextlib import suppress
from pathlib import Path


def remember_home(state_folder: Path, home: Path) -> None:
    """Add a link to the home. A service account may have nowhere to write, and then has to name its home."""
    links, target = state_folder / "remit/homes", home.resolve()
    with suppress(OSError):
        links.mkdir(mode=0o700, parents=True, exist_ok=True)
        for link in links.iterdir():
            if not os.path.exists(link):
                link.unlink()
        (links / hashlib.sha256(os.fsencode(target)).hexdigest()[:16]).symlink_to(target)


def existing_homes(state_folder: Path, config_name: str) -> list[Path]:
    """Return the remembered homes that still exist. A path that another user has since recreated does not count."""
    homes = set()
    with suppress(OSError):
        for link in (state_folder / "remit/homes").iterdir():
            with suppress(OSError):
                if (link / config_name).stat().st_uid == link.lstat().st_uid:
                    homes.add(link.resolve())
    return sorted(homes)


def hidden_homes(state_folder: Path, config_name: str) -> list[Path]:
    """Return the remembered homes that a sandbox hides from this process."""
    homes = []
    with suppress(OSError):
        for link in (state_folder / "remit/homes").iterdir():
            with suppress(OSError):
                if _is_hidden(link, config_name):
                    homes.append(link.readlink())
    return sorted(homes)


def _is_hidden(link: Path, config_name: str) -> bool:
    """On Linux, a sandbox mounts an empty or closed folder over the home. On macOS, it refuses with EPERM."""
    try:
        (link / config_name).stat()
    except OSError as error:
        return error.errno == errno.EPERM or os.path.ismount(link.readlink())
    return False
