"""The role that a home was exported for, so that diagnostics do not report other roles' files as missing."""

import json
from pathlib import Path
from typing import Final

MANIFEST_NAME: Final = "exported.json"


def exported_role(home: Path) -> str | None:
    """Return the role given to `remit export-home`, or None for a complete home."""
    try:
        return str(json.loads((home / MANIFEST_NAME).read_bytes())["owner"]["role"])
    except OSError, ValueError, LookupError, TypeError:
        return None


def has_role(home: Path, role: str) -> bool:
    """Return whether the home should have that role's files."""
    return exported_role(home) in (None, role)
