"""Steps that send an email or a webhook at most once.

A message cannot be recalled or looked up, so it is sent last and never resent automatically after an unknown outcome.
The review names the message id to look for, which derives from the business key and is the same on every attempt.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core.command import StepContext
from execution.core.definition import Action, Forward, OnRefused, StepDefinition
from execution.core.identity import ARTICLE, resource_name
from execution.core.outcomes import Receipt, require_value
from execution.core.request import Prepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import MailMessage, Ports, WebhookEvent
from execution.ports.attempted_mail import prepare_as_attempted

MAIL: Final = "mail"
WEBHOOK: Final = "webhook"
_GMT: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


def message_id(context: StepContext) -> str:
    """Return the email's Message-ID."""
    return f"<remit.{context.marker}@{context.params['mail_domain']}>"


def event_id(context: StepContext) -> str:
    """Return the webhook-id."""
    return f"msg_{context.marker}"


def modified_time(written: Receipt) -> str:
    """Return the post's modification time in RFC 3339, or an empty string if the site gave none."""
    at = str(written.data.get("modified_gmt", ""))
    return f"{at}Z" if _GMT.fullmatch(at) else ""


def prepare_mail(ports: Ports, context: StepContext, message: MailMessage) -> Prepared:
    """Prepare the email with a Date from the journal and a marker that survives a replaced Message-ID.

    If an earlier release already attempted it with other headers, the same bytes are sent again, because an
    operator's reauthorization is bound to their digest.
    """
    relay = require_value(ports.mail, "mail_not_configured")
    dated = replace(message, date_ms=context.pivot_at_ms or context.accepted_at_ms, marker=message.message_id)
    former = (replace(message, to_empty_group=True), replace(dated, to_empty_group=True), dated)
    return prepare_as_attempted(relay, dated, former, context.attempt_digests)


def mail_step(
    *, name: str, operation: str, message: Callable[[StepContext], MailMessage], summary: str
) -> StepDefinition[Ports]:
    """Return a step that emails the approved lists. `message` raises Unprepared until its text is true."""

    async def prepare_email(ports: Ports, context: StepContext) -> Prepared:
        return prepare_mail(ports, context, message(context))

    return StepDefinition(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=send_once_action(MAIL, operation, prepare_email),
        resource=_article_resource,
        when=lambda params: bool(params["recipients"]),
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        receipt_columns=("accepted",),
        evidence=mail_evidence,
        summary=summary,
        manual="before resending, look for the ID in the Message-ID or X-Remit-Message-ID header of sent mail",
    )


def webhook_step(
    *, name: str, operation: str, event: Callable[[StepContext], WebhookEvent], summary: str
) -> StepDefinition[Ports]:
    """Return a step that calls the approved webhook. `event` raises Unprepared until it has happened."""

    async def prepare_webhook_event(ports: Ports, context: StepContext) -> Prepared:
        receiver = require_value(ports.webhooks.get(context.params["webhook"]), "webhook_not_configured")
        return receiver.send(event(context))

    return StepDefinition(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=replace(send_once_action(WEBHOOK, operation, prepare_webhook_event), instance_param="webhook"),
        resource=_article_resource,
        when=lambda params: bool(params["webhook"]),
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        evidence=_webhook_evidence,
        summary=summary,
        manual="ask the receiver's operator to search for the webhook-id shown in the review",
    )


def send_once_action(system: str, operation: str, send: Forward[Ports]) -> Action[Ports]:
    return Action(
        system=system, operation=operation, forward=send, observe=None, looks_first=False, repeat=ResendPolicy.NEVER
    )


def mail_evidence(context: StepContext) -> Mapping[str, str]:
    """Return what an operator searches for when an email's outcome is unknown."""
    return {"message_id": message_id(context), "headers_to_search": "Message-ID, X-Remit-Message-ID"}


def _article_resource(params: Mapping[str, Any]) -> str:
    return resource_name(ARTICLE, params["site"], params["article_id"])


def _webhook_evidence(context: StepContext) -> Mapping[str, str]:
    return {"receiver": context.params["webhook"], "webhook_id": event_id(context)}
