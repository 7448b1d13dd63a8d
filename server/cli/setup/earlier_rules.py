"""Right after a migration, fixes the tables that the triggers under the earlier release's rules may change."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from execution.store.errors import StoreError
from server.app import open_installation
from server.configuration.loader import Config, ConfigError
from server.exits import CommandFailed
from server.jobs.trigger_tables import keep_for_earlier_rules
from server.setup.installing.earlier_rules import has_earlier_rules


def keep_trigger_tables(config: Config) -> None:
    """A failure must not stop the upgrade. A worker does the same as soon as it can read the database."""

    async def keep() -> None:
        if await has_earlier_rules(config):
            async with open_installation(config) as at:
                await keep_for_earlier_rules(at)

    with suppress(CommandFailed, ConfigError, StoreError):
        asyncio.run(keep())
