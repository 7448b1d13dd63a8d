"""Recognizes the folder of one revision of a snap. An update copies it, and later deletes the original."""

import re
from pathlib import Path
from typing import Final

_REVISION: Final = re.compile(r".*?/(?:snap|\.snap/data)/[^/]+/(?:x?\d+|current)(?=/|$)")


def revision_folder(path: Path) -> Path | None:
    """Return the revision's folder that contains the path, if any does."""
    found = _REVISION.match(path.as_posix())
    return Path(found[0]) if found else None


def lasting_user_folder(user: Path) -> Path:
    """A strict snap's HOME is a revision's folder too. All of its revisions share the folder `common`."""
    revision = revision_folder(user)
    return revision.with_name("common") if revision else user
