"""Asks a worker what a connector's write would change, for `remit preview`."""

import asyncio
import json
from functools import partial
from typing import Any, Final

from execution.bus.signals import NEW_READ
from execution.ports.reads import ReadFailed
from execution.store.fleet.absence import is_worker_running
from execution.store.reads import reads
from execution.store.reads.reads import ReadRecord
from server.gateway.proposals.dry_runs import DryRun, NotRead
from server.runtime.installation import Installation

_POLL_S: Final = 0.05


async def read_for_operator(at: Installation, operator: str, run: DryRun) -> dict[str, Any]:
    """Return the worker's findings. Raises NotRead."""
    if not await at.store.read(partial(is_worker_running, now_ms=at.clock.now_ms())):
        raise NotRead("Only a running Remit can read the system: start `remit up`.")
    request = _new_request(at, operator, run)
    await at.store.transact(lambda conn: reads.add(conn, request), locks=reads.LOCKS)
    at.signals.send(NEW_READ)
    try:
        return await _result_of(at, request)
    except ReadFailed as error:
        raise NotRead(f"Reading {run.grant} failed with {error.code}.") from None


def _new_request(at: Installation, operator: str, run: DryRun) -> ReadRecord:
    operation = at.catalog.reads[run.grant, run.name]
    arguments = json.dumps(run.arguments)
    now_ms = at.clock.now_ms()
    return ReadRecord(
        command_id=at.ids.new("cmd"),
        tenant=at.tenant,
        principal=operator,
        client_id="",
        issuer="",
        token_id="",
        key_id="",
        decision_id="",
        intent=run.grant,
        place=run.place,
        operation=run.name,
        scopes=operation.scope,
        created_at_ms=now_ms,
        deadline_at_ms=now_ms + int(operation.timeout_s * 1000),
        size=len(arguments),
        arguments=arguments,
    )


async def _result_of(at: Installation, request: ReadRecord) -> dict[str, Any]:
    """Wait until the read has ended, which it does at its deadline at the latest. Raises ReadFailed."""
    read: ReadRecord | None = request
    while read is not None and read.is_open:
        await asyncio.sleep(_POLL_S)
        read = await at.store.read(lambda conn: reads.find(conn, request.command_id, at.clock.now_ms()))
    if read is not None and read.error_code:
        raise ReadFailed(read.error_code)
    if read is None or read.result is None:
        raise ReadFailed("read_expired")
    return dict(json.loads(read.result))
