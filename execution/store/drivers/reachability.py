"""Tells an outage of PostgreSQL, which ends by itself, from a fault in the settings, which an operator must correct."""

import asyncio
import re
import threading
from concurrent.futures import Future
from typing import Final

from sqlalchemy.exc import DBAPIError

from execution.store.drivers.engine import database_url, display_name, writer_engine
from execution.store.errors import StoreUnavailable, StoreUnusable
from execution.store.sql.driver_errors import sqlstate, to_store_error

_PERMANENT: Final = re.compile(
    r'database ".*" does not exist|no such database'
    r"|(server|client|root|read) certificate|private key|support SSL|SSL (is )?required|SSL error: (?!unexpected eof)"
    r"|channel binding|authentication method|invalid .*(value|option|port)|(startup|configuration) parameter"
    r'|service (file )?"'
)
"""Connection errors have no SQLSTATE. An unknown host is not listed, because a stopped container has no address."""
_TEMPORARY_STATES: Final = ("08", "53", "57P")
"""A lost connection, a lack of resources, and a server that starts or stops."""


async def find_outage(url: str) -> StoreUnavailable | None:
    """Connect once, and return the error if it should pass. Opening the journal reports every other error.

    Connecting can take half a minute. It runs in a thread that nothing waits for, so that the process can stop at once.
    """
    found: Future[StoreUnavailable | None] = Future()
    found.set_running_or_notify_cancel()

    def connect() -> None:
        try:
            found.set_result(_try_connection(url))
        except Exception as error:  # noqa: BLE001 (the waiting task raises it)
            found.set_exception(error)

    threading.Thread(target=connect, name="remit-connect", daemon=True).start()
    return await asyncio.wrap_future(found)


def _try_connection(url: str) -> StoreUnavailable | None:
    engine = writer_engine(database_url(url))
    try:
        engine.connect().close()
    except DBAPIError as error:
        translated, state = to_store_error(error, display_name(url)), sqlstate(error)
        is_temporary = not _PERMANENT.search(str(error.orig)) and (not state or state.startswith(_TEMPORARY_STATES))
        return translated if is_temporary and not isinstance(translated, StoreUnusable) else None
    finally:
        engine.dispose()
    return None
