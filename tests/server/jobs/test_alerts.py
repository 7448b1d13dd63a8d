"""Alerts go to the configured mail and webhook lists."""

import json
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from adapters.notify.webhook import encode_event
from execution.core.outcomes import Landed, Receipt, WriteOutcome
from execution.core.quiescence import Bounds
from execution.ports import MailMessage, Ports, WebhookEvent
from execution.ports.alerts import Alert
from server.configuration.loader import Config, parse_settings
from server.jobs.alerts.delivery import AlertSender

TEXT = """
[installation]
id = "inst_1"
[gateway]
issuer = "https://issuer.example"
audience = "https://gateway.example"
tenant = "acme"
[mail]
host = "127.0.0.1"
sender = "remit@blog.example"
"""


@dataclass
class Told:
    """A prepared request that notes that it was sent, once."""

    what: MailMessage | WebhookEvent
    sent: list[MailMessage | WebhookEvent]
    bounds: Bounds = field(default_factory=Bounds)
    request_digest: str = ""

    async def connect(self) -> WriteOutcome | None:
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        self.sent.append(self.what)
        return Landed(receipt=Receipt(resource_id="1"))

    async def close(self) -> None:
        return None


@dataclass
class Sender:
    sent: list[MailMessage | WebhookEvent] = field(default_factory=list)
    bounds: Bounds = field(default_factory=Bounds)

    def send(self, what: Any) -> Told:
        return Told(what, self.sent)


class Ids:
    def new(self, prefix: str) -> str:
        return f"{prefix}_1"


async def test_alert_is_sent_by_both_email_and_webhook() -> None:
    mail, hook = Sender(), Sender()
    ports = Ports(
        artifacts=None,  # type: ignore[arg-type]  # nothing is read here
        mail=mail,
        recipients={"team": ("ann@blog.example",)},
        webhooks={"hook": hook},
    )
    settings = parse_settings(TEXT, Path("remit.toml"))
    config = Config(home=Path("home"), settings=settings, log_level="info", token_file=None)
    alerts = AlertSender(ports=ports, ids=Ids(), config=config, names=("team", "hook", "nobody"))
    await alerts.alert(Alert(kind="audit.findings", summary="2 findings", lines=("one", "two")))
    (message,), (event,) = mail.sent, hook.sent
    assert isinstance(message, MailMessage)
    assert isinstance(event, WebhookEvent)
    assert (message.recipients, "one\ntwo" in message.text) == (("ann@blog.example",), True)
    assert (event.kind, event.data) == ("remit.audit.findings", {"summary": "2 findings", "lines": "one\ntwo"})
    assert datetime.fromisoformat(json.loads(encode_event(event, "standard"))["timestamp"]).tzinfo is UTC
