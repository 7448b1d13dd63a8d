"""Delivers operator alerts to the log and to the configured notification lists.

Each list gets one attempt. A failure is logged and not retried, because an alert only repeats what the CLI and the
console show.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from typing import Final

from adapters.transport.unjournaled import send_unjournaled
from execution.core.outcomes import Landed, Unprepared, needed
from execution.core.request import Prepared
from execution.ports import Clock, Event, Ids, Message, Ports
from execution.ports.alerts import Alert
from server.configuration.loader import Config

DEADLINE_S: Final = 20.0
LINES_MAX: Final = 100
log = logging.getLogger("remit.alert")


@dataclass(frozen=True, slots=True, kw_only=True)
class Alerts:
    """A `Notifier` that writes to the log and to the lists in `names`. `clock` dates emails."""

    ports: Ports
    ids: Ids
    config: Config
    names: tuple[str, ...]
    clock: Clock | None = None

    async def alert(self, alert: Alert) -> None:
        log.warning("%s: %s", alert.kind, alert.summary, extra={"lines": " | ".join(alert.lines[:LINES_MAX])})
        for name in self.names:
            if code := await self.send(name, alert):
                log.warning("the alert to list %s failed: %s. Run `remit notify test %s`", name, code, name)

    async def send(self, name: str, alert: Alert) -> str | None:
        """Send the alert to one list. Returns None if it was accepted for all recipients, otherwise an error code."""
        try:
            result = await send_unjournaled(self._request(name, alert), DEADLINE_S)
        except Unprepared as error:
            return error.code
        if not isinstance(result, Landed):
            return result.code
        return "recipients_refused" if result.receipt.data.get("refused") else None

    def _request(self, name: str, alert: Alert) -> Prepared:
        if (receiver := self.ports.webhooks.get(name)) is not None:
            data = {"summary": alert.summary, "lines": "\n".join(alert.lines[:LINES_MAX])}
            kind, links = f"remit.{alert.kind}", self._links(alert)
            return receiver.send(Event(event_id=self.ids.new("alert"), kind=kind, data=data, links=links))
        recipients = needed(self.ports.recipients.get(name), "unknown_list")
        return needed(self.ports.mail, "mail_not_configured").send(self._mail(alert, recipients))

    def _links(self, alert: Alert) -> tuple[tuple[str, str], ...]:
        console, pages = self.config.settings.console, (*alert.pages, ("Open the console",))
        return tuple((label, url) for label, *path in pages if (url := console.link(*path)))

    def _mail(self, alert: Alert, recipients: tuple[str, ...]) -> Message:
        section = self.config.settings.mail
        domain = (section.sender if section else "").rpartition("@")[2]
        more = len(alert.lines) - LINES_MAX
        lines = [*alert.lines[:LINES_MAX], *([f"... and {more} more"] if more > 0 else [])]
        lines += [f"\n{label}:\n{url}" for label, url in self._links(alert)]
        home = f"Tenant {self.config.settings.gateway.tenant}, home {self.config.home}."
        return Message(
            message_id=f"<remit.{self.ids.new('alert')}@{domain}>",
            recipients=recipients,
            subject=f"Remit: {alert.summary}",
            text="\n".join([alert.summary, "", *lines, "", home, "Run `remit ls` to list recent commands.", ""]),
            date_ms=self.clock.now_ms() if self.clock else None,
        )
