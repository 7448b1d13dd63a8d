"""Lists the servers that this computer has joined, without loading an HTTP client."""

import json
from pathlib import Path
from typing import Final

SIGN_INS_FOLDER: Final = "remit/sign-ins"


def saved_urls(state_folder: Path) -> dict[Path, str]:
    """Return each sign-in file with its MCP endpoint, which is "" if the file is damaged."""
    try:
        return {file: _url_in(file) for file in sorted((state_folder / SIGN_INS_FOLDER).glob("*.json"))}
    except OSError:
        return {}


def _url_in(file: Path) -> str:
    try:
        return str(json.loads(file.read_bytes())["url"])
    except OSError, ValueError, LookupError, TypeError:
        return ""
