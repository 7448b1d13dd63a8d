"""Steps that send an email or a webhook at most once.

A message cannot be recalled or looked up, so it is sent last and never resent automatically after an unknown outcome.
The review names the message id to look for, which derives from the business key and is the same on every attempt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core.command import Context
from execution.core.definition import Action, Forward, OnRefused, Step
from execution.core.identity import ARTICLE, resource_name
from execution.core.outcomes import Receipt, needed
from execution.core.request import Prepared
from execution.core.states import EffectClass, Repeat
from execution.ports import Event, Message, Ports

MAIL: Final = "mail"
WEBHOOK: Final = "webhook"
_GMT: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


def message_id(context: Context) -> str:
    """Return the email's Message-ID."""
    return f"<remit.{context.marker}@{context.params['mail_domain']}>"


def event_id(context: Context) -> str:
    """Return the webhook-id."""
    return f"msg_{context.marker}"


def moment_of(written: Receipt) -> str:
    """Return the post's modification time in RFC 3339, or an empty string if the site gave none."""
    at = str(written.data.get("modified_gmt", ""))
    return f"{at}Z" if _GMT.fullmatch(at) else ""


def prepare_mail(ports: Ports, context: Context, message: Message) -> Prepared:
    """Prepare the email with a Date from the journal and a marker that survives a replaced Message-ID.

    If an earlier release already attempted it without these headers, the same bytes are sent again, because an
    operator's reauthorization is bound to their digest.
    """
    relay = needed(ports.mail, "mail_not_configured")
    if context.attempt_digests and (earlier := relay.send(message)).request_digest in context.attempt_digests:
        return earlier
    date_ms = context.pivot_at_ms or context.accepted_at_ms
    return relay.send(replace(message, date_ms=date_ms, marker=message.message_id))


def by_mail(*, name: str, operation: str, message: Callable[[Context], Message], summary: str) -> Step[Ports]:
    """Return a step that emails the approved lists. `message` raises Unprepared until its text is true."""

    async def send(ports: Ports, context: Context) -> Prepared:
        return prepare_mail(ports, context, message(context))

    return Step(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=once(MAIL, operation, send),
        resource=_article,
        when=lambda params: bool(params["recipients"]),
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        receipt_columns=("accepted",),
        evidence=mail_evidence,
        summary=summary,
        manual="before resending, look for the ID in the Message-ID or X-Remit-Message-ID header of sent mail",
    )


def by_webhook(*, name: str, operation: str, event: Callable[[Context], Event], summary: str) -> Step[Ports]:
    """Return a step that calls the approved webhook. `event` raises Unprepared until it has happened."""

    async def send(ports: Ports, context: Context) -> Prepared:
        receiver = needed(ports.webhooks.get(context.params["webhook"]), "webhook_not_configured")
        return receiver.send(event(context))

    return Step(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=replace(once(WEBHOOK, operation, send), instance_param="webhook"),
        resource=_article,
        when=lambda params: bool(params["webhook"]),
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        evidence=_to_look_for,
        summary=summary,
        manual="ask the receiver's operator to search for the webhook-id shown in the review",
    )


def once(system: str, operation: str, send: Forward[Ports]) -> Action[Ports]:
    return Action(
        system=system, operation=operation, forward=send, observe=None, looks_first=False, repeat=Repeat.NEVER
    )


def mail_evidence(context: Context) -> Mapping[str, str]:
    """Return what an operator searches for when an email's outcome is unknown."""
    return {"message_id": message_id(context), "headers_to_search": "Message-ID, X-Remit-Message-ID"}


def _article(params: Mapping[str, Any]) -> str:
    return resource_name(ARTICLE, params["site"], params["article_id"])


def _to_look_for(context: Context) -> Mapping[str, str]:
    return {"receiver": context.params["webhook"], "webhook_id": event_id(context)}
