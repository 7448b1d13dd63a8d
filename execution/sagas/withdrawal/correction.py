"""Notify the recipients of a publication that it was withdrawn, by email and webhook.

Neither can be recalled, so both are sent last. They omit the reason, which is meant for the site's operators.
"""

from __future__ import annotations

from typing import Final

from execution.core.command import Context
from execution.core.definition import Step
from execution.core.outcomes import needed
from execution.ports import Event, Message, Ports
from execution.sagas.notifications import by_mail, by_webhook, event_id, message_id, moment_of
from execution.sagas.withdrawal.params import WithdrawParams
from execution.sagas.withdrawal.steps import UNPUBLISH

CORRECT: Final = "SEND_CORRECTION"
CORRECT_BY_WEBHOOK: Final = "SEND_CORRECTION_WEBHOOK"
KIND: Final = "article.withdrawn"


def correction_of(context: Context) -> Message:
    params = WithdrawParams.of(context.params)
    return Message(
        message_id=message_id(context),
        recipients=params.recipients,
        subject=f"Withdrawn: {params.title}",
        text=f"{params.title}\n{params.url}\n\nThis article was withdrawn and is no longer public.\n\n"
        f"{params.article_id}, version {params.version}, on {params.site}\n",
    )


def event_of(context: Context) -> Event:
    """Build the webhook event. Raises Unprepared before the article is withdrawn."""
    params = WithdrawParams.of(context.params)
    down = needed(context.receipts.get(UNPUBLISH), "withdrawal_missing")
    return Event(
        event_id=event_id(context),
        kind=KIND,
        at=moment_of(down),
        data={
            "site": params.site,
            "article_id": params.article_id,
            "version": params.version,
            "title": params.title,
            "url": params.url,
        },
    )


SEND_CORRECTION: Final[Step[Ports]] = by_mail(
    name=CORRECT,
    operation="correct",
    message=correction_of,
    summary="email the publication's recipients that it was withdrawn",
)

SEND_CORRECTION_WEBHOOK: Final[Step[Ports]] = by_webhook(
    name=CORRECT_BY_WEBHOOK,
    operation="correct",
    event=event_of,
    summary="notify the publication's webhook that it was withdrawn",
)
