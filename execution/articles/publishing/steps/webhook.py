"""Send one signed webhook about a publication, after every other step has succeeded."""

from dataclasses import replace
from typing import Final

from execution.articles.publishing.steps.draft_revision import approved_params
from execution.articles.publishing.steps.wordpress import publication_receipt
from execution.articles.purge_urls import live_url
from execution.bundled.notifications import event_id, modified_time, webhook_step
from execution.core.command import StepContext
from execution.core.definition import StepDefinition
from execution.core.editor_changes import corrected_fields
from execution.ports import Ports, WebhookEvent

SEND: Final = "SEND_WEBHOOK"
KIND: Final = "article.published"


def publication_event(context: StepContext) -> WebhookEvent:
    """Build the webhook event. Raises Unprepared before the publication."""
    params = approved_params(context)
    live = publication_receipt(context)
    return WebhookEvent(
        event_id=event_id(context),
        kind=KIND,
        at=modified_time(live),
        data={
            "site": params.site,
            "article_id": params.article_id,
            "version": params.version,
            "title": params.title,
            "url": live_url(live.reference, params.url),
        },
    )


def _event_with_corrections(context: StepContext) -> WebhookEvent:
    event = publication_event(context)
    corrected = corrected_fields(context.revision)
    return replace(event, data={**event.data, "editor_changes": ",".join(corrected)}) if corrected else event


SEND_WEBHOOK: Final[StepDefinition[Ports]] = webhook_step(
    name=SEND,
    operation="notify",
    event=publication_event,
    summary="notify the approved webhook that the article is live",
)
SEND_WEBHOOK_WITH_CORRECTIONS: Final[StepDefinition[Ports]] = webhook_step(
    name=SEND, operation="notify", event=_event_with_corrections, summary=SEND_WEBHOOK.summary
)
"""From saga version 5. A command of an earlier version must repeat the bytes of its first attempt."""
