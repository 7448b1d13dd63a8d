"""Finds the files that a home's database connectors open, without loading their libraries."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final
from urllib.parse import parse_qsl

from server.configuration.loader import Config

_TLS_PARAMETERS: Final = ("sslrootcert", "sslcert", "sslkey", "sslcrl")


def sqlite_files(config: Config) -> Iterator[tuple[str, Path]]:
    """Yield each SQLite database with the name of its connector."""
    return ((name, Path(str(values["path"]))) for name, values in _settings(config) if values.get("path"))


def tls_files(config: Config) -> Iterator[tuple[str, Path]]:
    """Yield the certificates and keys that PostgreSQL URLs name."""
    for name, values in _settings(config):
        parameters = parse_qsl(str(values.get("url", "")).partition("?")[2])
        yield from ((name, Path(value)) for key, value in parameters if key in _TLS_PARAMETERS and value != "system")


def _settings(config: Config) -> Iterator[tuple[str, dict[str, Any]]]:
    for name, section in config.settings.intent.items():
        if getattr(section, "connector", None) == "database":
            yield from ((name, place.model_extra or {}) for place in section.places().values())
