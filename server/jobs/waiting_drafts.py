"""Renews an approval request when an editor changes its draft, so that the approver sees the current text.

The same read records the draft's state for the inbox, such as unsaved changes or a schedule.

It also notices when a scheduled or published draft, which Remit would not remove, has been set back to Draft.

The renewal only saves a second approval. The engine makes the same check before it publishes.
"""

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import Final

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V3
from execution.core.states import Blocker, ReviewKind
from execution.engine.approval.revisions import renew_if_revised
from execution.engine.observer import Observer
from execution.engine.performer import Performer
from execution.engine.scheduling.throttle import Throttle
from execution.engine.unpublished_drafts import is_about_public_draft, resume_if_unpublished
from execution.ports import Ports
from execution.store.approvals import pending
from execution.store.commands import registry
from execution.store.errors import Stale, StoreError
from server.jobs import schedule
from server.runtime.installation import Installation

JOB: Final = "waiting_drafts"
PUBLIC_JOB: Final = "public_drafts"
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
    opened_after_ms = None
    while True:
        await asyncio.sleep(EVERY_S)
        try:
            after = await _check_waiting_drafts(at, observer, after)
            opened_after_ms = await _check_public_drafts(at, observer, opened_after_ms)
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


async def _check_public_drafts(at: Installation, observer: Observer, opened_after_ms: int | None) -> int | None:
    """Check the next few reviews of such drafts, and return where the next run begins."""
    wanted = pending.ReviewFilter(tenant=at.tenant, kind=ReviewKind.CONFLICT, opened_after_ms=opened_after_ms)
    page = await at.store.read(lambda conn: pending.open_reviews(conn, wanted))
    reviews = [item.review for item in page.questions if is_about_public_draft(item)]
    take = partial(schedule.claim_job, name=PUBLIC_JOB, now_ms=at.clock.now_ms(), every_ms=int(EVERY_S * 900))
    if reviews and not await at.store.transact(take, locks=schedule.LOCKS):
        return opened_after_ms
    for review in reviews[:DRAFTS_MAX]:
        with suppress(Stale):  # the command changed meanwhile; a later run checks it again
            await resume_if_unpublished(at.store, observer, at.catalog, review)
    if len(reviews) > DRAFTS_MAX:
        return reviews[DRAFTS_MAX - 1].opened_at_ms
    return page.questions[-1].review.opened_at_ms if page.count > len(page.questions) else None
