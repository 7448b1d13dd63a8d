"""Steps that send an email or a webhook at most once.

A message cannot be recalled or looked up, so it is sent last and never resent automatically after an unknown outcome.
The review names the message id to look for, which derives from the business key and is the same on every attempt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from execution.core.command import Context
from execution.core.definition import Action, Forward, OnRefused, Step
from execution.core.outcomes import Receipt, needed
from execution.core.request import Prepared
from execution.core.states import EffectClass, Repeat
from execution.ports import Event, Message, Ports
from execution.sagas.publishing.params import resource

MAIL: Final = "mail"
WEBHOOK: Final = "webhook"
_GMT: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


def message_id(context: Context) -> str:
    """What people look for in a mailbox."""
    return f"<remit.{context.marker}@{context.params['mail_domain']}>"


def event_id(context: Context) -> str:
    """What whoever runs a receiver looks for."""
    return f"msg_{context.marker}"


def moment_of(written: Receipt) -> str:
    """When the site says that it wrote the post; empty when it does not say."""
    at = str(written.data.get("modified_gmt", ""))
    return f"{at}Z" if _GMT.fullmatch(at) else ""


def by_mail(*, name: str, operation: str, message: Callable[[Context], Message], summary: str) -> Step[Ports]:
    """One message to the approved lists. `message` raises Unprepared while it would not be true."""

    async def send(ports: Ports, context: Context) -> Prepared:
        return needed(ports.mail, "mail_not_configured").send(message(context))

    return Step(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=once(MAIL, operation, send),
        resource=resource,
        when=lambda params: bool(params["recipients"]),
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        receipt_columns=("accepted",),
        evidence=lambda context: {"message_id": message_id(context)},
        summary=summary,
        manual="ask a recipient whether the message with that Message-ID arrived before it is sent again",
    )


def by_webhook(*, name: str, operation: str, event: Callable[[Context], Event], summary: str) -> Step[Ports]:
    """One signed request to the approved receiver. `event` raises Unprepared while it would not be true."""

    async def send(ports: Ports, context: Context) -> Prepared:
        receiver = needed(ports.webhooks.get(context.params["webhook"]), "webhook_not_configured")
        return receiver.send(event(context))

    return Step(
        name=name,
        effect=EffectClass.IRREVERSIBLE,
        action=once(WEBHOOK, operation, send),
        resource=resource,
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


def _to_look_for(context: Context) -> Mapping[str, str]:
    return {"receiver": context.params["webhook"], "webhook_id": event_id(context)}
