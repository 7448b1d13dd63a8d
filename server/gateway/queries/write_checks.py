"""The gateway's side of `execution.store.reads.write_checks`: asks a worker whether finished writes still show."""

import asyncio
from collections.abc import Sequence
from functools import partial

from execution.admission.reads import OPEN_READS_MAX, QUOTA_PERIOD_MS, ReadQuotas
from execution.bus.signals import NEW_READ, Signals
from execution.core.states import State
from execution.ports import Clock
from execution.proposal import Proposer
from execution.store.connection import Connection
from execution.store.fleet.absence import is_worker_running
from execution.store.reads import reads as _reads
from execution.store.reads.reads import ReadRecord
from execution.store.reads.write_checks import TIMEOUT_MS, new_write_check, shown_writes
from execution.store.writer import Store
from server.gateway.queries.reads import WORKER_START_S, ReadService


async def read_writes(
    reads: ReadService, command_ids: Sequence[str], proposer: Proposer, *, only_losses: bool = False
) -> dict[str, bool | None]:
    """Return whether each command's object shows its write. The result is empty if no worker answers in time."""
    request = new_write_check(
        reads.ids.new("cmd"), command_ids, proposer, reads.clock.now_ms(), only_losses=only_losses
    )
    add = partial(_add_within_quota, request, reads.quotas)
    if not await reads.store.transact(add, locks=_reads.LOCKS):
        return {}
    return await wait_for_write_check(request, reads.store, reads.clock, reads.signals, reads.stop)


async def wait_for_write_check(
    request: ReadRecord, store: Store, clock: Clock, signals: Signals, stop: asyncio.Event | None = None
) -> dict[str, bool | None]:
    """Announce a request that was just added to the reads, and return its result as `read_writes` does."""
    mark = signals.mark()
    signals.send(NEW_READ)
    began_s = clock.awake_s()
    while (waited_s := clock.awake_s() - began_s) * 1000 < TIMEOUT_MS:
        if stop is not None and stop.is_set():
            break
        await signals.wait(request.command_id, mark, signals.pause_s(waited_s), stop)
        mark = signals.mark()
        found = await store.read(lambda conn: _reads.find(conn, request.command_id, clock.now_ms()))
        if found is None or not found.is_open:
            return shown_writes(found) if found else {}
        is_unclaimed = found.state == State.QUEUED and waited_s > WORKER_START_S
        if is_unclaimed and not await store.read(partial(is_worker_running, now_ms=clock.now_ms())):
            break
    return {}


def _add_within_quota(request: ReadRecord, quotas: ReadQuotas, conn: Connection) -> bool:
    now_ms = request.created_at_ms
    used = _reads.read_usage(conn, request.tenant, request.principal, now_ms - QUOTA_PERIOD_MS, now_ms)
    if used.reads >= quotas.reads_per_hour or used.open >= OPEN_READS_MAX:
        return False
    _reads.add(conn, request)
    return True
