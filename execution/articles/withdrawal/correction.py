"""Notify the recipients of a publication that it was withdrawn, by email and webhook.

Neither can be recalled, so both are sent last. They omit the reason, which is meant for the site's operators.
"""

from typing import Final

from execution.articles.withdrawal.params import WithdrawParams
from execution.articles.withdrawal.steps import UNPUBLISH
from execution.bundled.notifications import event_id, mail_step, message_id, modified_time, webhook_step
from execution.core.command import StepContext
from execution.core.definition import StepDefinition
from execution.core.outcomes import require_value
from execution.ports import MailMessage, Ports, WebhookEvent

CORRECT: Final = "SEND_CORRECTION"
CORRECT_BY_WEBHOOK: Final = "SEND_CORRECTION_WEBHOOK"
KIND: Final = "article.withdrawn"


def correction_mail(context: StepContext) -> MailMessage:
    params = WithdrawParams.of(context.params)
    return MailMessage(
        message_id=message_id(context),
        recipients=params.recipients,
        subject=f"Withdrawn: {params.title}",
        text=f"{params.title}\n{params.url}\n\nThis article was withdrawn and is no longer public.\n\n"
        f"{params.article_id}, version {params.version}, on {params.site}\n",
    )


def withdrawal_event(context: StepContext) -> WebhookEvent:
    """Build the webhook event. Raises Unprepared before the article is withdrawn."""
    params = WithdrawParams.of(context.params)
    down = require_value(context.receipts.get(UNPUBLISH), "withdrawal_missing")
    return WebhookEvent(
        event_id=event_id(context),
        kind=KIND,
        at=modified_time(down),
        data={
            "site": params.site,
            "article_id": params.article_id,
            "version": params.version,
            "title": params.title,
            "url": params.url,
        },
    )


SEND_CORRECTION: Final[StepDefinition[Ports]] = mail_step(
    name=CORRECT,
    operation="correct",
    message=correction_mail,
    summary="email the publication's recipients that it was withdrawn",
)

SEND_CORRECTION_WEBHOOK: Final[StepDefinition[Ports]] = webhook_step(
    name=CORRECT_BY_WEBHOOK,
    operation="correct",
    event=withdrawal_event,
    summary="notify the publication's webhook that it was withdrawn",
)
