"""The `Webhook` port: HTTP notifications in the Standard Webhooks 1.0.0 format, or that of a chat service.

    webhook-id          identifies the notification, so that the receiver can detect a duplicate
    webhook-timestamp   when the request was prepared; receivers reject old requests
    webhook-signature   v1, then base64 of HMAC-SHA256 over `id.timestamp.body`; one for each secret, with spaces

The timestamp and signature are not part of the request digest. Like a password, they prove who is sending and not what
is sent, so a retry has the same digest and a fresh timestamp.

    2xx              Landed, unless the body is an HTML page, which probably came from a reverse proxy
    410              refused permanently
    429              refused, retried later
    anything else    Lost and never resent automatically: a receiver can do its work and then fail

A failure carries the wait that its Retry-After header asks for, up to an hour. Feishu, DingTalk and WeCom have their
own signatures and responses, which are in `adapters.notify.group_bots`.

The URL must use HTTPS unless it is on this machine. The peer address is checked on the connection that is used, and a
private address receives nothing unless the configuration allows it.
"""

import base64
import binascii
import hashlib
import hmac
import json
import math
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from email.utils import formatdate
from functools import partial
from typing import Any, Final, Literal
from urllib.parse import urlsplit

from _remit.urls import LOOPBACK
from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import NoReply, Reply, classify_undocumented, http_date, retry_after_s
from adapters.http.system import CONNECT_S, READ_S, HttpSystem
from adapters.http.writes import WriteConnection
from adapters.notify import chat
from adapters.notify.group_bots import GROUP_BOTS, GroupBot
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, Unprepared, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared, WrappedRequest
from execution.ports import Severity, Symptom, WebhookEvent

PREFIX: Final = "whsec_"
SECRET_BYTES: Final = (24, 64)
"""The specification's limits."""
_SECRET_FORMAT: Final = (
    f"the signing secret must be {PREFIX} followed by base64 of {SECRET_BYTES[0]} to {SECRET_BYTES[1]} bytes"
)
BODY_BYTES_MAX: Final = 64 * 1024
_FIXES: Final = {
    "private_address": "The URL resolves to a private address. Correct it, or set private = true for this list.",
}
_ELSEWHERE: Final = "Check the webhook URL and that it is reachable from this machine."
_ID: Final = re.compile(r"[A-Za-z0-9_-]{1,128}")
_NTFY_TOPIC: Final = re.compile(r"[A-Za-z0-9_-]{1,64}")
_CHAT_BODIES: Final = {"slack": chat.slack_body, "teams": chat.teams_body, "ntfy": chat.ntfy_body}
_CHAT_REFUSALS: Final = {"slack": chat.slack_refusal, "teams": chat.teams_refusal, "ntfy": chat.ntfy_refusal}
PUBLIC_NTFY_HOST: Final = "ntfy.sh"
"""Whoever learns a topic's name there can read it, so an alert goes there without its lines, which have titles."""
HEALTH_S: Final = 3.0
_RETRY_AFTER_MAX_S: Final = 3_600.0

Format = Literal["standard", "slack", "teams", "ntfy", "feishu", "dingtalk", "wecom"]


class _HealthCheckedReceiver(HttpSystem):
    """Opens a connection for a delivery only while the receiver's health check, if it has one, responds with 2xx."""

    health_path: str | None = None

    async def open(self) -> WriteConnection | Unsent | Refused:
        opened = await super().open()
        if self.health_path is None or isinstance(opened, Unsent | Refused):
            return opened
        try:
            reply = await self.exchange(
                self.plan("GET", self.health_path, b""), opened, lambda: None, HEALTH_S, math.inf
            )
        finally:
            await opened.release()
        if isinstance(reply, NoReply):
            return Unsent(code=reply.code)
        if not 200 <= reply.status <= 299:
            return Unsent(code=f"http_{reply.status}", retry_after_s=reply.retry_after_s)
        return await super().open()


class WebhookEndpoint:
    """One receiver. `secret` is the signing secret (`whsec_…`); it may be empty for a chat service.

    Feishu and DingTalk take the secret that they have issued instead.
    While a secret is being replaced, `secret` has both with a space between them, and each signs every request.

    now: returns Unix seconds. private: allow a private network address. health_path: requested before each delivery, so
    that an outage is detected while nothing has been sent yet. headers: sent with every request.
    """

    system: Final = "webhook"

    def __init__(
        self,
        url: str,
        secret: str,
        bounds: Bounds,
        now: Callable[[], float],
        *,
        private: bool = False,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
        body_format: Format = "standard",
        health_path: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        try:
            parts = urlsplit(url)
        except ValueError:  # its text repeats part of the URL, which may be a credential
            raise ValueError("the webhook URL is malformed") from None
        if parts.fragment:
            raise ValueError("a webhook URL cannot have a fragment (#)")
        self._bot = GROUP_BOTS.get(body_format)
        self._secret = secret.strip()
        if self._bot and self._secret and not self._bot.has_signature:
            raise ValueError(f"the format {body_format} has no signature, so it takes no secret")
        self._keys = [] if self._bot else [_decode_secret(each) for each in secret.split()]
        if not self._keys and body_format == "standard":
            raise ValueError(_SECRET_FORMAT)
        self._now, self._format = now, body_format
        self._is_public = f".{(parts.hostname or '').rstrip('.')}".endswith(f".{PUBLIC_NTFY_HOST}")
        self._path, self._members = path_and_query(url), {}
        if body_format == "ntfy":  # it takes JSON only at its root, with the topic in the body
            root, _, topic = parts.path.rstrip("/").rpartition("/")
            if not _NTFY_TOPIC.fullmatch(topic):
                raise ValueError("an ntfy URL must end with a topic, as in https://ntfy.sh/TOPIC")
            self._path, self._members = f"{root}/" + f"?{parts.query}" * bool(parts.query), {"topic": topic}
        self._system = _HealthCheckedReceiver(
            f"{parts.scheme}://{parts.netloc}",
            bounds=bounds,
            headers=headers or {},
            connect_s=connect_s,
            read_s=read_s,
            public_only=not private and parts.hostname not in LOOPBACK,
            ca_file=ca_file,
            network=network,
        )
        self._system.health_path = health_path

    @property
    def bounds(self) -> Bounds:
        return self._system.bounds

    async def probe(self) -> tuple[Symptom, ...]:
        """Connect without delivering anything."""
        opened = await self._system.open()
        if isinstance(opened, Unsent | Refused):
            return (Symptom(code=opened.code, severity=Severity.PROBLEM, fix=_FIXES.get(opened.code, _ELSEWHERE)),)
        await opened.release()
        return (Symptom(code="receiver_ready", detail="reachable; send a test message with `remit notify test LIST`"),)

    async def aclose(self) -> None:
        """Close the pooled connections."""
        await self._system.aclose()

    def send(self, event: WebhookEvent) -> Prepared:
        """Prepare the delivery. Raises Unprepared if the event is invalid or too large."""
        if not _ID.fullmatch(event.event_id):
            raise Unprepared(FailureClass.PERMANENT, "malformed_event")
        if self._is_public and "lines" in event.data:
            event = replace(event, data={**event.data, "lines": ""})
        body, timestamp = encode_event(event, self._format, **self._members), int(self._now())
        if len(body) > BODY_BYTES_MAX:
            raise Unprepared(FailureClass.BUSINESS, "event_too_large")
        if self._bot:
            return self._send_to_bot(self._bot, event, body, timestamp)
        headers = {"webhook-id": event.event_id, "webhook-timestamp": str(timestamp)}
        if self._keys:
            signatures = (sign_delivery(key, event.event_id, timestamp, body) for key in self._keys)
            headers["webhook-signature"] = " ".join(signatures)
        return self._system.write(
            "POST",
            self._path,
            body,
            judge=lambda reply: self._classify(reply, event.event_id),
            headers=headers,
        )

    def _send_to_bot(self, bot: GroupBot, event: WebhookEvent, unsigned_body: bytes, timestamp: int) -> Prepared:
        judge = partial(self._classify, event_id=event.event_id)
        if not self._secret:
            return self._system.write("POST", self._path, unsigned_body, judge=judge)
        signature = bot.sign(self._path, self._secret, timestamp)
        body = encode_event(event, self._format, **signature.members)
        request = WrappedRequest(self._system.write("POST", signature.path, body, judge=judge))
        request.request_digest = self._system.plan("POST", self._path, unsigned_body).digest
        return request

    def _classify(self, reply: Reply, event_id: str) -> WriteOutcome:
        outcome = classify_delivery_response(reply, event_id, self._format)
        if isinstance(outcome, Landed):
            return outcome
        wait_s = _requested_wait_s(reply, self._now())
        if self._bot and wait_s is None:
            return outcome  # it has the wait that the service documents
        return replace(outcome, retry_after_s=wait_s)


def _requested_wait_s(reply: Reply, now_s: float) -> float | None:
    """Return the wait that Retry-After asks for, or None if it is missing, malformed or past.

    Receivers are often small programs without a Date header, so a date is then measured against our own clock.
    """
    value = reply.headers.get("retry-after", "").strip()
    if value.isascii() and value.isdigit():
        return min(float(value), _RETRY_AFTER_MAX_S) or None
    sent_at = reply.headers.get("date")
    if http_date(sent_at) is None:
        sent_at = formatdate(now_s, usegmt=True)
    # The oldest of HTTP's three date formats names no zone.
    wait_s = retry_after_s(value, sent_at) or retry_after_s(f"{value} GMT", sent_at)
    if wait_s is None:
        return None
    return min(wait_s, _RETRY_AFTER_MAX_S)


def encode_event(event: WebhookEvent, body_format: Format = "standard", **members: str) -> bytes:
    """Return the request body with any further members. It is always the same for the same event."""
    bot = GROUP_BOTS.get(body_format)
    build_body = bot.body if bot else _CHAT_BODIES.get(body_format, _standard_body)
    body = build_body(event) | members
    return json.dumps(body, ensure_ascii=False, separators=(",", ":")).encode()


def _standard_body(event: WebhookEvent) -> dict[str, Any]:
    links = {"links": [{"label": label, "url": url} for label, url in event.links]} if event.links else {}
    return {"type": event.kind, **({"timestamp": event.at} if event.at else {}), "data": {**event.data, **links}}


def sign_delivery(key: bytes, event_id: str, timestamp: int, body: bytes) -> str:
    """Compute a v1 (symmetric key) signature."""
    signed = b"%b.%d.%b" % (event_id.encode(), timestamp, body)
    return "v1," + base64.b64encode(hmac.new(key, signed, hashlib.sha256).digest()).decode()


def classify_delivery_response(reply: Reply, event_id: str, body_format: Format = "standard") -> WriteOutcome:
    """Classify the receiver's response."""
    if bot := GROUP_BOTS.get(body_format):
        return bot.classify(reply, event_id)
    if 200 <= reply.status <= 299:
        if reply.body.lstrip()[:1] == b"<":
            return Lost(code="no_acknowledgement")
        return Landed(receipt=Receipt(resource_id=event_id))
    if body_format in _CHAT_REFUSALS and (refused := _CHAT_REFUSALS[body_format](reply)):
        return refused
    if reply.status == 410:
        return Refused(failure=FailureClass.PERMANENT, code="receiver_gone")
    return classify_undocumented(reply)


def is_signing_secret(secret: str) -> bool:
    """Whether the text is one secret in the specification's format."""
    try:
        _decode_secret(secret)
    except ValueError:
        return False
    return True


def _decode_secret(secret: str) -> bytes:
    """Decode a `whsec_…` secret. Raises ValueError without revealing it."""
    try:
        key = base64.b64decode(secret.removeprefix(PREFIX), validate=True)
    except binascii.Error, ValueError:
        key = b""
    shortest, longest = SECRET_BYTES
    if not secret.startswith(PREFIX) or not shortest <= len(key) <= longest:
        raise ValueError(_SECRET_FORMAT)
    return key
