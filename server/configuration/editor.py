"""Edits remit.toml and keeps its comments. The result is UTF-8, however the file was saved."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import tomlkit

from _remit import files
from server.configuration.loader import CONFIG_BYTES_MAX, parse_settings


def edited_config(path: Path, change: Callable[[Any], None]) -> bytes:
    """Return the file's new content. `change` gets its document. Raises ConfigError if the result cannot be loaded."""
    document = tomlkit.parse(files.read_text(path, bytes_max=CONFIG_BYTES_MAX))
    change(document)
    text = tomlkit.dumps(document)
    parse_settings(text, path)
    return text.encode()
