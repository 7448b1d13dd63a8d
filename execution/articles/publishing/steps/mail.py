"""Email the approved lists about a publication, after every other step has succeeded."""

from typing import Final

from execution.articles.publishing.steps.draft_revision import approved_params
from execution.articles.publishing.steps.wordpress import publication_receipt
from execution.bundled.notifications import mail_step, message_id
from execution.core.command import StepContext
from execution.core.definition import StepDefinition
from execution.ports import MailMessage, Ports

NOTIFY: Final = "SEND_NOTIFICATION"


def publication_mail(context: StepContext) -> MailMessage:
    """Build the notification mail. Raises Unprepared before the publication."""
    params = approved_params(context)
    live = publication_receipt(context)
    return MailMessage(
        message_id=message_id(context),
        recipients=params.recipients,
        subject=f"Published: {params.title}",
        text=f"{params.title}\n{live.reference or params.url}\n\n"
        f"{params.article_id}, version {params.version}, on {params.site}\n",
    )


SEND_NOTIFICATION: Final[StepDefinition[Ports]] = mail_step(
    name=NOTIFY,
    operation="notify",
    message=publication_mail,
    summary="email the approved lists that the article is live",
)
