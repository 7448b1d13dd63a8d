"""Send one signed webhook about a publication, after every other step has succeeded."""

from __future__ import annotations

from typing import Final

from execution.core.command import Context
from execution.core.definition import Step
from execution.ports import Event, Ports
from execution.sagas.notifications import by_webhook, event_id, moment_of
from execution.sagas.publishing._draft_revision import approved_params
from execution.sagas.publishing.purge_urls import live_address
from execution.sagas.publishing.wordpress import publication_of

SEND: Final = "SEND_WEBHOOK"
KIND: Final = "article.published"


def event_of(context: Context) -> Event:
    """Build the webhook event. Raises Unprepared before the publication."""
    params = approved_params(context)
    live = publication_of(context)
    return Event(
        event_id=event_id(context),
        kind=KIND,
        at=moment_of(live),
        data={
            "site": params.site,
            "article_id": params.article_id,
            "version": params.version,
            "title": params.title,
            "url": live_address(live.reference, params.url),
        },
    )


SEND_WEBHOOK: Final[Step[Ports]] = by_webhook(
    name=SEND,
    operation="notify",
    event=event_of,
    summary="notify the approved webhook that the article is live",
)
