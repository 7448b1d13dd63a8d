"""The console's background job. It loads the rest of single sign-on only once a provider is configured."""

import asyncio
import logging
from contextlib import suppress
from pathlib import Path
from typing import Final

from capabilities.errors import KeyFileError
from server.configuration.loader import ConfigError, load_config
from server.exits import CommandFailed

POLL_S: Final = 5
RETRY_S: Final = 30

log = logging.getLogger("remit.sso")


async def watch_accounts(home: Path, stop: asyncio.Event) -> None:
    """Check accounts until `stop` is set. Do not cancel it: an interrupted refresh can lose a single-use token."""
    while not stop.is_set():
        try:
            wait_s = await _check_once(home, stop)
        except (ConfigError, CommandFailed, KeyFileError, OSError) as error:
            log.error("cannot check single sign-on accounts: %s", error)
            wait_s = RETRY_S
        with suppress(TimeoutError):
            await asyncio.wait_for(stop.wait(), wait_s)


async def _check_once(home: Path, stop: asyncio.Event) -> int:
    """Check the accounts that are due, and return the seconds to wait."""
    try:
        config = load_config(home)
    except ConfigError:  # the console reports it
        return POLL_S
    if config.settings.sso is None:
        return POLL_S
    from server.sso.checks import check_due_accounts

    wait_s = POLL_S if await check_due_accounts(config, stop) else RETRY_S
    return min(wait_s, config.settings.sso.check_every_s)
