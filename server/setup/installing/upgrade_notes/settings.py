"""Finds the recommended settings that a home needs no note about. A setting that is in doubt counts as missing."""

import tomllib
from collections.abc import Iterator
from typing import Any

from server.configuration.loader import Config, ConfigError
from server.intents.loading import server_text
from server.setup.installing.upgrade_notes.notes import System
from server.setup.installing.upgrade_notes.systems import kind_of


def present_settings(config: Config) -> frozenset[str]:
    """Return the keys that are set, to any value, in every table that should have them."""
    try:
        expected = dict(_expected_in(config))
    except ConfigError, ValueError:
        return frozenset()
    return frozenset(key for key, tables in expected.items() if tables and all(key in table for table in tables))


def _expected_in(config: Config) -> Iterator[tuple[str, list[set[str]]]]:
    """Yield each recommended key, with the keys of each table that should have it."""
    settings = config.settings
    kinds = {name: kind_of(config, name) for name in settings.intent}

    def places_of(*wanted: System) -> list[set[str]]:
        tables = []
        for name, section in settings.intent.items():
            if kinds[name] in wanted:
                for own in section.tables().values() or [{}]:
                    tables.append({*section.model_fields_set, *own})
        return tables

    server_files = [set(_server_file(config, name)) for name in settings.intent if kinds[name] is System.WRAPPED]
    yield "mask_credentials", [*places_of(System.DATABASE, System.KUBERNETES), *server_files]
    databases = places_of(System.DATABASE)
    yield "mask_identifiers", databases
    yield "limit_functions", [{"limit_functions", *keys} if "path" in keys else keys for keys in databases]
    yield "wait_ready_s", places_of(System.KUBERNETES)
    yield "read_arguments_days", [settings.retention.model_fields_set]
    # A home without [sso] needs no note, because `remit sso setup` writes the key.
    yield "sign_in_every_s", [settings.sso.model_fields_set if settings.sso else {"sign_in_every_s"}]


def _server_file(config: Config, name: str) -> dict[str, Any]:
    return tomllib.loads(server_text(config, name, config.path(config.settings.intent[name].file or "")) or "")
