"""Liveness and readiness checks for process supervisors and load balancers.

A process is live if its event loop responds. It is ready if the journal is readable and writable, the disk has space,
it is not shutting down, and its own worker has a recent heartbeat. Other workers are reported but do not affect
readiness, because proposals can be accepted without them.
"""

import asyncio
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from capabilities.errors import KeyFileError
from capabilities.jwks import load_key_set
from execution.ports import Clock
from execution.store.connection import Connection
from execution.store.drivers.engine import database_path
from execution.store.errors import StoreError
from execution.store.fleet.absence import is_worker_running
from execution.store.fleet.periodic_jobs import last_seen_ms, record_running
from execution.store.writer import Store

WORKER_SEEN_S: Final = 30
"""Three worker heartbeats."""
READ_S_MAX: Final = 2.0
FREE_BYTES_MIN: Final = 16 * 1024 * 1024
"""Room for what a checkpoint of the write-ahead log takes, and for a few proposals."""
WRITTEN_S: Final = 2.0
"""How long a write probe's result is cached, so that frequent polling adds no disk load."""
ROUND: Final = "gateway"
"""The job name under which a probe stores its time. Rewriting an unchanged value would not touch the disk."""


@dataclass(slots=True, kw_only=True)
class HealthEndpoints:
    """Implements the gateway's health endpoints."""

    store: Store
    clock: Clock
    key_set: Path
    with_worker: bool
    stop: asyncio.Event
    _writable: bool = field(default=False, init=False)
    _tried_s: float = field(default=float("-inf"), init=False)

    async def ready(self) -> tuple[bool, Mapping[str, str]]:
        """Whether to send work here, and why not."""
        try:
            async with asyncio.timeout(READ_S_MAX):
                seen = await self.store.read(self._is_worker_healthy)
        except StoreError, TimeoutError:
            return False, {"journal": "unavailable"}
        path = database_path(self.store.engine.url)
        if path is not None and shutil.disk_usage(path.parent).free < FREE_BYTES_MIN:
            return False, {"journal": "disk_full"}
        if not await self._can_be_written():
            return False, {"journal": "not_writable"}
        told = {"journal": "open", "worker": "alive" if seen else "not_seen", "keys": self._check_key_set()}
        if self.stop.is_set():
            return False, told | {"process": "ending"}
        return seen or not self.with_worker, told

    def _is_worker_healthy(self, conn: Connection) -> bool:
        """Whether a worker is running and keeps recording the journal's position, which some writes must wait for."""
        now_ms = self.clock.now_ms()
        return is_worker_running(conn, now_ms) and now_ms - last_seen_ms(conn) <= WORKER_SEEN_S * 1000

    async def _can_be_written(self) -> bool:
        """Probe with a write, because a failed disk is often remounted read-only."""
        now_s = self.clock.awake_s()
        if now_s - self._tried_s >= WRITTEN_S:
            self._tried_s = now_s
            try:
                async with asyncio.timeout(READ_S_MAX):
                    await self.store.transact(
                        partial(record_running, name=ROUND, now_ms=self.clock.now_ms()), locks=(ROUND,)
                    )
                self._writable = True
            except StoreError, TimeoutError:
                self._writable = False
        return self._writable

    def _check_key_set(self) -> str:
        """Report an invalid key set file. The previous set stays in use, but the next start would fail."""
        try:
            load_key_set(self.key_set)
        except KeyFileError as error:
            return str(error.code)
        return "usable"
