"""Keeps checking a PostgreSQL journal for a restore or failover, and recovers it without a restart.

No write relies on this check to notice a new server, because every write transaction compares the server itself. The
check answers roll calls, starts the recovery, keeps the home's record and the list of synchronous standbys at most a
second old, and applies erasures and the removals of people. It therefore runs every second, and finds out in one read
whether there is work.
"""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from execution.ports import Clock, IdGenerator
from execution.store import incarnation
from execution.store.access import changes
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import artifacts
from execution.store.connection import Connection
from execution.store.drivers import history
from execution.store.errors import StoreError, StoreUnavailable
from execution.store.maintenance import erased
from execution.store.sql.statements import fetch_each
from execution.store.writer import Store
from server.configuration.loader import Config
from server.configuration.removed_people import remembered
from server.jobs.supervisor import restart_on_failure

CHECK_S: Final = 1.0

log = logging.getLogger("remit.app")


@dataclass(slots=True)
class RestoreCheck:
    """One process's check. `erasures` is the generation and the list length that it last acted on."""

    config: Config
    store: Store
    clock: Clock
    ids: IdGenerator
    erasures: tuple[int, int] | None = None
    _has_new_access_changes: bool = field(default=False, init=False)

    async def run(self) -> None:
        """Check once, and recover the journal if it may have lost commits. Raises StoreError."""
        due = await self._due_upkeep()
        if self._has_new_access_changes:
            from server.jobs.removal_watch import read_removals

            await read_removals(self.config, self.store)
        if due is history.DueUpkeep.NOTHING:
            return
        if due is history.DueUpkeep.CHECK_IN:
            await self._check_in()
        with suppress(StoreUnavailable):  # only a worker needs a writable home, and its heartbeat reports the error
            await incarnation.raise_high_water(self.store)

    async def _due_upkeep(self) -> history.DueUpkeep:
        guard = history.GUARDS[self.store.engine]
        if guard.fingerprint is None:  # the process has just started, or has refused this server
            return history.DueUpkeep.CHECK_IN

        def read_journal(conn: Connection) -> history.DueUpkeep:
            due = history.due_upkeep(conn, guard)
            self._has_new_access_changes = changes.count(conn) != remembered(self.config.home).change_count
            if (guard.generation, erased.shared_count(conn)) != self.erasures:
                return history.DueUpkeep.CHECK_IN
            return due

        def prefetch(conn: Connection) -> None:
            fetch_each(conn, history.upkeep_queries(guard))
            changes.count(conn)
            erased.shared_count(conn)

        return await self.store.hot(PrefetchingWork(read_journal, prefetch))

    async def _check_in(self) -> None:
        found = await incarnation.check_in(self.store)
        if found.lost:
            await self._recover_after_restore(found.lost)
            self.erasures = None  # `found` still has the generation from before the restore
        erasures = (found.generation, await self.store.hot(erased.shared_count))
        if erasures != self.erasures:
            await self._reapply_erasures()
            self.erasures = erasures

    @asynccontextmanager
    async def repeating(self) -> AsyncIterator[None]:
        """Repeat the check in the background while the block runs."""
        task = asyncio.create_task(restart_on_failure("restore check", self._repeat, again_s=CHECK_S))
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait({task})

    async def _repeat(self) -> None:
        while True:
            await asyncio.sleep(CHECK_S)
            try:
                await self.run()
                self.store.outage.succeeded("restore check")
            except StoreError as error:
                self.store.outage.failed("restore check", error, self.clock.awake_s())

    async def _recover_after_restore(self, reason: str) -> None:
        from execution.engine.after_restore import recover_from_restore

        count = await self.store.transact(
            history.UnguardedWork(lambda conn: recover_from_restore(conn, self.ids, self.clock.now_ms()))
        )
        if count is not None:
            log.warning(
                "this journal is a copy or was restored (%s): writes are frozen, older tokens are refused, and %d "
                "unfinished commands have unknown outcomes. If no commit was lost, run `remit confirm-move`. "
                "Otherwise run `remit checkpoint --restart`, rule on `remit review ls`, then run `remit freeze off`",
                reason,
                count,
            )

    async def _reapply_erasures(self) -> None:
        """Erase again what a restore brought back, and apply other hosts' erasures to this host's archives."""
        from execution.admin.erasure import reapply_erasures
        from server.jobs.journal.archive import erase_in_archives

        news = await self.store.transact(erased.sync_erasures, locks=("erasures",))
        if again := await reapply_erasures(self.store, self.clock):
            log.warning("the restored journal contained %d erased artifacts, which were erased again", len(again))
        for sha256 in {*again, *(each.sha256 for each in news)}:
            if await self.store.hot(partial(artifacts.erased_at_ms, sha256=sha256)) is not None:
                await erase_in_archives(self.config, sha256, self.clock.now_ms())
        with suppress(StoreUnavailable):  # a read-only home keeps no list
            for each in news:
                await asyncio.to_thread(erased.append_erasure, self.config.home / erased.FILE_NAME, each)
