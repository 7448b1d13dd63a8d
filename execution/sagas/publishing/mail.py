"""Email the approved lists about a publication, after every other step has succeeded."""

from __future__ import annotations

from typing import Final

from execution.core.command import Context
from execution.core.definition import Step
from execution.ports import Message, Ports
from execution.sagas.notifications import by_mail, message_id
from execution.sagas.publishing._draft_revision import approved_params
from execution.sagas.publishing.wordpress import publication_of

NOTIFY: Final = "SEND_NOTIFICATION"


def message_of(context: Context) -> Message:
    """Build the notification mail. Raises Unprepared before the publication."""
    params = approved_params(context)
    live = publication_of(context)
    return Message(
        message_id=message_id(context),
        recipients=params.recipients,
        subject=f"Published: {params.title}",
        text=f"{params.title}\n{live.reference or params.url}\n\n"
        f"{params.article_id}, version {params.version}, on {params.site}\n",
    )


SEND_NOTIFICATION: Final[Step[Ports]] = by_mail(
    name=NOTIFY,
    operation="notify",
    message=message_of,
    summary="email the approved lists that the article is live",
)
