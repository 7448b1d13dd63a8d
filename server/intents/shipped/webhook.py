"""Sends one message to the URL that the operator has set, signed as Standard Webhooks specifies.

A receiver cannot be asked whether it got a message, and need not drop duplicates. After a lost response, a person
decides. So does one after a 2xx whose body reports an error, because Remit cannot know what the receiver's codes mean.
"""

import hashlib
import re
from functools import partial
from typing import Any, Final, Literal
from urllib.parse import urlsplit

from pydantic import BaseModel, Field, JsonValue

from adapters.http.addresses import path_and_query
from adapters.http.responses import Reply
from adapters.notify import chat
from adapters.notify.group_bots import GROUP_BOTS
from adapters.notify.webhook import BODY_BYTES_MAX, WebhookEndpoint, encode_event, is_signing_secret
from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, Landed, Lost, Unprepared, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.intents.model import Check, Context, Intent, Result, Secret, Step
from execution.intents.redaction import register_secret
from execution.ports import Severity, Symptom, WebhookEvent
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.intents.shipped.messages import replaces_nothing
from server.machine import SystemClock

_FINGERPRINT_CHARS: Final = 12
_URL_TOKEN: Final = re.compile(r"(?=[^/?&=]*[\dA-Z])[^/?&=]{16,}")


class Settings(BaseModel):
    """The URL is a secret, because for many receivers it is the only credential. `label` names it for approvers."""

    url: Secret
    secret: Secret | None = None
    label: str = ""
    format: Literal["standard", "slack", "teams", "feishu", "dingtalk", "wecom"] = "standard"
    private: bool = False


class Arguments(BaseModel):
    event_id: str = Field(
        min_length=1, max_length=200, description="Your name for this message. The same name is sent only once."
    )
    text: str = Field(min_length=1)
    data: dict[str, JsonValue] = Field(default_factory=dict, description="More values for a receiving program.")


class _Receiver(WebhookEndpoint):
    """Judges a 2xx as an intent file does by default. Many chat services refuse a message with HTTP 200."""

    def _classify(self, reply: Reply, event_id: str) -> WriteOutcome:
        outcome = super()._classify(reply, event_id)
        if self._bot or not isinstance(outcome, Landed):
            return outcome
        response = CallResponse.of(reply)
        reads_as_error = isinstance(response.body, dict) and looks_like_error("", response.body)
        if not (response.problem or reads_as_error):
            return outcome
        return Lost(code=response.problem or "error_in_response", message=response.failure_explanation or response.text)


Call = Context[Arguments, WebhookEndpoint]


def _signing_secret(settings: Settings) -> str:
    """The setup generates a secret if it is given none. A group bot knows only the one that it has issued."""
    secret = settings.secret.get() if settings.secret else ""
    return "" if settings.format in GROUP_BOTS and is_signing_secret(secret) else secret


def _connect(config: Config, settings: Settings) -> WebhookEndpoint:
    """Raises Unprepared if the URL or the signing secret is malformed."""
    clock = SystemClock()
    try:
        receiver = _Receiver(
            settings.url.get(),
            _signing_secret(settings),
            Bounds(),
            lambda: clock.now_ms() / 1000,
            private=settings.private,
            body_format=settings.format,
            network=config.network(),
        )
    except ValueError as error:
        raise Unprepared(FailureClass.TRANSIENT, "url_not_configured", message=str(error)) from None
    # A reply that quotes the token omits the rest of the URL.
    for token in _URL_TOKEN.findall(path_and_query(settings.url.get())):
        register_secret(receiver, token)
    return receiver


async def probe(config: Config, settings: Settings) -> tuple[Symptom, ...]:
    """Connect without delivering anything."""
    try:
        endpoint = _connect(config, settings)
    except Unprepared as error:
        return (Symptom(code=error.code, severity=Severity.PROBLEM, detail=error.message, fix="Correct it."),)
    try:
        return await endpoint.probe()
    finally:
        await endpoint.aclose()


async def _is_receiver_up(ctx: Call) -> bool:
    return all(symptom.severity is not Severity.PROBLEM for symptom in await ctx.client.probe())


def _event(ctx: Call) -> WebhookEvent:
    """The agent's values stay in a member of their own, so that they cannot pose as one of Remit's events."""
    data: dict[str, Any] = {"event_id": ctx.args.event_id, "text": ctx.args.text, "values": ctx.args.data}
    return WebhookEvent(event_id=ctx.key, kind=chat.AGENT_MESSAGE, data=data, at=format_timestamp(ctx.accepted_at_ms))


async def _is_sent_whole(ctx: Call) -> bool:
    """check that the receiver gets all of the message"""
    if len(encode_event(_event(ctx), ctx.settings.format)) > BODY_BYTES_MAX:
        return False
    if ctx.settings.format == "standard":
        return True
    bot = GROUP_BOTS.get(ctx.settings.format)
    is_truncated = bot.is_truncated if bot else chat.is_truncated
    return not (ctx.args.data or is_truncated(_event(ctx)))


async def _describe_destination(ctx: Call) -> Result:
    """A secret may change at any time. The fingerprint keeps an approved message from following it to another URL."""
    url = ctx.settings.url.get()
    parts = urlsplit(url)
    shown = {
        "host": parts.netloc,
        "url_fingerprint": hashlib.sha256(f"{ctx.key} {url}".encode()).hexdigest()[:_FINGERPRINT_CHARS],
    }
    if ctx.settings.label:
        shown["label"] = ctx.settings.label
    return Result("destination", data=shown)


async def _send(ctx: Call) -> Prepared:
    return ctx.client.send(_event(ctx))


def intent(config: Config) -> Intent:
    """Return the intent. Its requests use the installation's proxy and certificates."""
    too_long = (
        "The message exceeds 64 KiB. For a chat service, it must fit 3,400 characters and 50 lines, without data. "
        "Feishu and DingTalk take at most 7,900 bytes, and WeCom 1,950."
    )
    return Intent(
        "webhook",
        summary="Send a message to the webhook that the operator has configured",
        arguments=Arguments,
        key="event_id",
        settings=Settings,
        connect=partial(_connect, config),
        title=lambda args: f"Send a webhook: {args.text.splitlines()[0]}",
        noun="webhook",
        past="sent",
        erasable=True,
        checks=[
            Check("message_too_long", _is_sent_whole, message=too_long),
            Check("destination", _describe_destination, message="The webhook's URL changed after the page was made."),
            replaces_nothing("A webhook cannot be recalled."),
        ],
        steps=[
            Step(
                "send",
                prepare=_send,
                probe=_is_receiver_up,
                summary="send the message",
                manual="ask the receiver whether it got a message whose webhook-id is the key",
            )
        ],
    )
