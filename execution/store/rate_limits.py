"""Token buckets that all processes of an installation share.

On PostgreSQL they are rows. On SQLite all processes are on one host, and the buckets are in a file beside the journal
that is never flushed, so that counting a call costs no durable commit. A lost bucket starts full.
"""

import asyncio
import json
import os
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, delete, insert, select, update

from _remit import platform
from execution.store.drivers.engine import FILE_MODE, database_path
from execution.store.errors import StoreError
from execution.store.schema import RATE_LIMITS
from execution.store.sql.statements import CompiledQuery
from execution.store.writer import Store

SUFFIX: Final = ".rates"
WAIT_MAX_S: Final = 5.0
LOCK_POLL_S: Final = 0.002
CLOCK_STEP_MS: Final = 10_000
"""A bucket last used further in the future than this shows that the clock was set back."""


class TokenBucket(NamedTuple):
    """`tokens` is negative while reservations wait. The bucket can be deleted at `full_at_ms`."""

    tokens: float
    at_ms: int
    full_at_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Rate:
    """One request every `interval_s`, and `burst` at once. With `reserve`, an excess request books a later turn."""

    interval_s: float
    burst: int = 1
    reserve: bool = False
    count: int = 1
    """How many requests are taken together, all or none."""

    def take(self, bucket: TokenBucket | None, now_ms: int) -> tuple[TokenBucket, float]:
        """Return the bucket after one request, and the seconds until that request is allowed."""
        tokens, at_ms, _ = bucket or TokenBucket(self.burst, now_ms, now_ms)
        if at_ms - now_ms < CLOCK_STEP_MS:
            now_ms = max(now_ms, at_ms)
            tokens = min(self.burst, tokens + (now_ms - at_ms) / 1000 / self.interval_s)
        wait_s = max(0.0, self.count - tokens) * self.interval_s
        if self.reserve or not wait_s:
            tokens -= self.count
        return TokenBucket(tokens, now_ms, now_ms + int((self.burst - tokens) * self.interval_s * 1000) + 1), wait_s


_R: Final = RATE_LIMITS.c
_NAMED: Final = _R.name == bindparam("name_")
_VALUES: Final = {name: bindparam(name, type_=_R[name].type) for name in TokenBucket._fields}
_SELECT: Final = CompiledQuery(select(_R.tokens, _R.at_ms, _R.full_at_ms).where(_NAMED).with_for_update(), "name_")
_UPDATE: Final = CompiledQuery(update(RATE_LIMITS).where(_NAMED).values(_VALUES), *_VALUES, "name_")


class SharedRates:
    """One process's access to the buckets."""

    def __init__(self, store: Store, now_ms: Callable[[], int]) -> None:
        self._store = store
        self._now_ms = now_ms
        self._journal = database_path(store.engine.url)

    async def take(self, name: str, rate: Rate) -> float:
        """Count one request. Return 0 if it is allowed now, otherwise the seconds to wait.

        If the buckets cannot be written, the request is allowed. Callers therefore also count in memory.
        """
        try:
            async with asyncio.timeout(WAIT_MAX_S):
                if self._journal is None:
                    return await self._store.transact(partial(self._take_from_row, name, rate), locks=(f"rate:{name}",))
                while True:
                    try:
                        return self._take_from_file(Path(f"{self._journal}{SUFFIX}"), name, rate)
                    except BlockingIOError:
                        await asyncio.sleep(LOCK_POLL_S)
        except StoreError, OSError:
            return 0.0

    def _take_from_row(self, name: str, rate: Rate, conn: Connection) -> float:
        row = _SELECT.first(conn, name)
        bucket, wait_s = rate.take(row and TokenBucket(*row), self._now_ms())
        if row is None:
            full = select(_R.name).where(_R.full_at_ms < bucket.at_ms).with_for_update(skip_locked=True)
            conn.execute(delete(RATE_LIMITS).where(_R.name.in_(full)))
            conn.execute(insert(RATE_LIMITS).values(name=name, **bucket._asdict()))
        else:
            _UPDATE.write(conn, (*bucket, name))
        return wait_s

    def _take_from_file(self, path: Path, name: str, rate: Rate) -> float:
        with os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, FILE_MODE), "r+b") as file:
            platform.lock_file(file.fileno(), wait=False)
            now_ms = self._now_ms()
            try:
                stored = json.load(file).items()
                buckets = {
                    key: TokenBucket(float(left), int(at), full) for key, (left, at, full) in stored if full > now_ms
                }
            except ValueError, TypeError, AttributeError:  # new, or torn by a crash
                buckets = {}
            buckets[name], wait_s = rate.take(buckets.get(name), now_ms)
            file.seek(0)
            file.write(json.dumps(buckets).encode())
            file.truncate()
        return wait_s
