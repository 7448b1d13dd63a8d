"""Moves a home's journal from SQLite to PostgreSQL. After an interruption, running it again finishes the move."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import tomlkit

from _remit.error_codes import ErrorCode
from capabilities.keyfile import replace_file
from execution.store.drivers.engine import database_url, display_name
from server.app import open_installation
from server.configuration.editor import edited_config
from server.configuration.loader import (
    CONFIG_NAME,
    DATABASE_URL_VARIABLE,
    JOURNAL_COPY_MARKER,
    Config,
    ConfigError,
    load_config,
    read_database_url,
)
from server.configuration.secret_files import save_secret
from server.configuration.settings import DatabaseSection
from server.configuration.urls import has_password
from server.exits import CommandFailed, ExitCode
from server.machine import SystemClock, UlidGenerator
from server.operations.access.signing import ActingOperator
from server.runtime.connections.journal import mark_postgresql
from server.runtime.installation import Installation
from server.setup.backup.kept_journal import use_postgresql_journal

URL_FILE: Final = "secrets/database.url"


def target_url(config: Config, given: str | None) -> str:
    """Return the URL from the command line or the configuration. Raises CommandFailed, ConfigError, StoreError."""
    if given and config.has_journal_copy and config.database_override is None:
        configured = None  # it names the database that was lost
    else:
        configured = replace(config, has_journal_copy=False).journal_url()
    url = read_database_url(DatabaseSection.model_construct(url=given), config.home, "URL") if given else configured
    if url is None:
        fix = f"Pass the postgresql:// URL of an empty database, or export it as {DATABASE_URL_VARIABLE}."
        raise CommandFailed(ErrorCode.USAGE, "No PostgreSQL database is named.", fix, ExitCode.USAGE)
    if database_url(url.value) != database_url((configured or url).value):
        fix = f"Leave out the URL, or unset {DATABASE_URL_VARIABLE} and [database]."
        raise CommandFailed(ErrorCode.USAGE, "The URL differs from the configured database URL.", fix, ExitCode.USAGE)
    return url.value


def move_journal(
    config: Config,
    url: str,
    acting: Callable[[Installation], ActingOperator],
    report: Callable[[int, int], None],
    on_migration: Callable[[str], None] | None = None,
) -> dict[str, int]:
    """Copy the journal, retire the source and switch the home. Return the number of rows by table.

    If an earlier release began the move, its copy is migrated, and `on_migration` gets the schema that it had.
    """
    from execution.store.maintenance.transfer import open_transfer

    if not config.database.exists() or not config.database.stat().st_size:
        fix = "Choose the home that has it with --home. A home that already uses PostgreSQL needs no move."
        raise CommandFailed("no_sqlite_journal", f"There is no SQLite journal at {config.database}.", fix)
    is_restore = config.has_journal_copy
    is_new_url = is_restore and not _is_configured(config, url)  # ask first, since a script's URL changes with time
    with open_transfer(config.database, url) as transfer:
        needs_copy = transfer.check()
    if needs_copy:
        asyncio.run(_record_move_act(config, url, acting))
    with open_transfer(config.database, url, is_restore=is_restore) as transfer:
        if transfer.check():
            transfer.stage(UlidGenerator().new("move"), SystemClock().now_ms(), report)
            transfer.retire()
        rows = transfer.activate(on_migration)
    mark_postgresql(config.home)
    if is_new_url and config.settings.database is not None:
        _replace_database_config(config, url)
    else:
        _append_database_config(config, url)
    (config.home / JOURNAL_COPY_MARKER).unlink(missing_ok=True)
    if is_restore:  # the backup still has it, and erasures would never reach this copy
        use_postgresql_journal(config.home)
    asyncio.run(_check_new_configuration(load_config(config.home)))
    return rows


async def _record_move_act(config: Config, url: str, acting: Callable[[Installation], ActingOperator]) -> None:
    """Record the operator's act. Opening the source also freezes it if it is a restored backup."""
    on_sqlite = replace(config, database_override=None, settings=config.settings.model_copy(update={"database": None}))
    async with open_installation(on_sqlite, skip_invalid_intents=True) as at:
        await acting(at).sign_and_record(at.identity.incarnation, reason=f"move to {display_name(url)}")


async def _check_new_configuration(config: Config) -> None:
    """Check the new configuration. This also shares the erasure list and writes the first high-water record."""
    async with open_installation(config, skip_invalid_intents=True):
        pass


def _url_keys(config: Config, url: str) -> dict[str, str]:
    if config.database_override is not None and config.database_override.url_file:
        return {"url_file": config.database_override.url_file}
    if has_password(url):
        return {"url_file": save_secret(config.home, ("database", "url_file"), URL_FILE, f"{url}\n".encode())}
    return {"url": url}


def _is_configured(config: Config, url: str) -> bool:
    with suppress(ConfigError):  # its file or variable may have been lost too
        configured = replace(config, has_journal_copy=False, database_override=None).journal_url()
        return configured is not None and configured.value == url
    return False


def _replace_database_config(config: Config, url: str) -> None:
    """Make `[database]` name the new database."""
    keys = _url_keys(config, url)

    def change(document: Any) -> None:
        section = document.setdefault("database", tomlkit.table())
        for key in ("url", "url_file", "url_env"):
            section.pop(key, None)
        section.update(keys)

    path = (config.home / CONFIG_NAME).resolve()
    replace_file(path, edited_config(path, change), mode=path.stat().st_mode & 0o777)


def _append_database_config(config: Config, url: str) -> None:
    """Add `[database]` to remit.toml, unless it is there."""
    if config.settings.database is None:
        _replace_database_config(config, url)
