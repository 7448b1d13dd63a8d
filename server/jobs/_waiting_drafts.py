"""Renews an approval request when an editor changes its draft, so that the approver sees the current text.

The same read records the draft's state for the inbox, such as unsaved changes or a schedule.

The renewal only saves a second approval. The engine makes the same check before it publishes.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import Final

from execution.core.states import Blocker
from execution.engine._revisions import renew_if_revised
from execution.engine.observer import Observer
from execution.engine.performer import Performer
from execution.engine.throttle import Throttle
from execution.ports import Ports
from execution.sagas.publishing.saga import SEO_ARTICLE_PUBLISH_V3
from execution.store._commands import registry
from execution.store.errors import Stale, StoreError
from server.installation import Installation
from server.jobs import schedule

JOB: Final = "waiting_drafts"
EVERY_S: Final = 10.0
DRAFTS_MAX: Final = 3
"""Drafts read per run. Further ones take turns, so the load on a site does not grow with the queue."""
READ_DEADLINE_S: Final = 20.0

log = logging.getLogger("remit.drafts")


async def watch_waiting_drafts(at: Installation, ports: Ports, pace: Throttle) -> None:
    """Run until cancelled. Only one worker does each run."""
    performer = Performer(ports=ports, observe_deadline_s=READ_DEADLINE_S)
    observer = Observer(performer=performer, clock=at.clock, pace=pace, installation=at.identity.installation)
    after = None
    while True:
        await asyncio.sleep(EVERY_S)
        try:
            after = await _check_waiting_drafts(at, observer, after)
        except StoreError as error:
            if not at.store.outage.explains(error):
                log.warning("the check of waiting drafts was interrupted: %s", error.code)


async def _check_waiting_drafts(
    at: Installation, observer: Observer, after: registry.PageCursor | None
) -> registry.PageCursor | None:
    wanted = registry.RootFilter(
        tenant=at.tenant, command_type=SEO_ARTICLE_PUBLISH_V3.name, blocked=True, unfinished=True
    )
    roots, following = await at.store.read(
        lambda conn: registry.page_of_roots(conn, wanted, limit=DRAFTS_MAX, after=after)
    )
    waiting = [root for root in roots if {Blocker.AWAITING_APPROVAL, Blocker.SCHEDULED} & set(root.blocked_by)]
    take = partial(schedule.claim_job, name=JOB, now_ms=at.clock.now_ms(), every_ms=int(EVERY_S * 900))
    if waiting and not await at.store.transact(take, locks=schedule.LOCKS):
        return after
    for root in waiting:
        if definition := at.catalog.find(root.command_type, root.definition_version):
            with suppress(Stale):  # the command changed meanwhile; a later run checks it again
                await renew_if_revised(at.store, observer, at.catalog, definition, root.command_id)
    return following
