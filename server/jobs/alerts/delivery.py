"""Delivers operator alerts to the log and to the configured notification lists.

An alert that a list did not accept is retried in the background, so that it delays no other alert. Retries are kept in
memory only, because an alert repeats what the CLI and the console show. So is a pause that a list has asked for with
Retry-After, which holds back all of its alerts.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass, field, replace
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.unjournaled import send_unjournaled
from execution.core.outcomes import FailureClass, Landed, Refused, Unprepared, Unsent, WriteOutcome, require_value
from execution.core.request import Prepared
from execution.ports import Clock, IdGenerator, MailMessage, Ports, WebhookEvent
from execution.ports.alerts import Alert
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.configuration.phones import is_phone_of_removed_person
from server.jobs.alerts.wording import worded_for_readers
from server.machine import SystemClock
from server.permissions.terminal import everyone_uses_terminal

DEADLINE_S: Final = 20.0
LINES_MAX: Final = 100
RETRY_DELAYS_S: Final = (10, 20, 30, *(60,) * 4, *(300,) * 11, *(900,) * 20)
"""Six hours in total."""
log = logging.getLogger("remit.alert")


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertSender:
    """A `Notifier` that writes to the log and to the lists in `names`. `clock` dates the alerts."""

    ports: Ports
    ids: IdGenerator
    config: Config
    names: tuple[str, ...]
    clock: Clock | None = None
    unsent: asyncio.Queue[tuple[str, Alert, str]] = field(default_factory=asyncio.Queue)
    """List name, alert and message ID, for `retry_unsent`. Copies made with `replace` share the queue."""
    paused_until_s: dict[str, float] = field(default_factory=dict)
    """By list name, on the event loop's clock. Copies share this too."""

    async def alert(self, alert: Alert) -> None:
        log.warning("%s: %s", alert.kind, alert.summary, extra={"lines": " | ".join(alert.lines[:LINES_MAX])})
        for name in self.names:
            delivery = name, self._dated(alert), self.ids.new("alert")
            if self._remaining_pause_s(name) > 0 or not await self._send_and_log_failure(*delivery):
                self.unsent.put_nowait(delivery)

    async def retry_unsent(self) -> None:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as retries:
            while True:
                retries.create_task(self._retry_alert(*await self.unsent.get()))

    async def send(self, name: str, alert: Alert) -> str | None:
        """Send the alert to one list. Returns None if it was accepted for all recipients, otherwise an error code."""
        return _error_code(await self._send_alert_once(name, self._dated(alert), self.ids.new("alert")))

    def _dated(self, alert: Alert) -> Alert:
        return replace(alert, at_ms=alert.at_ms or (self.clock or SystemClock()).now_ms())

    async def _retry_alert(self, name: str, alert: Alert, alert_id: str) -> None:
        for delay_s in RETRY_DELAYS_S:
            await asyncio.sleep(delay_s)
            while (pause_s := self._remaining_pause_s(name)) > 0:  # noqa: ASYNC110 (another alert can extend the pause)
                await asyncio.sleep(pause_s)
            if await self._send_and_log_failure(name, alert, alert_id):
                break
        self.unsent.task_done()

    def _remaining_pause_s(self, name: str) -> float:
        if name not in self.paused_until_s:
            return 0.0
        return self.paused_until_s[name] - asyncio.get_running_loop().time()

    async def _send_and_log_failure(self, name: str, alert: Alert, alert_id: str) -> bool:
        """Send once and log a failure. Return False if the alert should be sent again."""
        if is_phone_of_removed_person(self.config.home, name):
            return True
        result = await self._send_alert_once(name, alert, alert_id)
        if code := _error_code(result):
            log.warning("the alert to list %s failed: %s. Run `remit notify test %s`", name, code, name)
        if not isinstance(result, Landed) and result.retry_after_s:
            pause_s = max(result.retry_after_s, self._remaining_pause_s(name))
            self.paused_until_s[name] = asyncio.get_running_loop().time() + pause_s
            return False
        transient = isinstance(result, Refused) and result.failure is FailureClass.TRANSIENT
        # 502 and 503 do not prove that nothing arrived, but a repeated alert does less harm than a lost one.
        return not (isinstance(result, Unsent) or transient or code in (ErrorCode.HTTP_502, ErrorCode.HTTP_503))

    async def _send_alert_once(self, name: str, alert: Alert, alert_id: str) -> WriteOutcome:
        try:
            return await send_unjournaled(self._prepare_request(name, alert, alert_id), DEADLINE_S)
        except Unprepared as error:
            return Refused(failure=error.failure, code=error.code)

    def _prepare_request(self, name: str, alert: Alert, alert_id: str) -> Prepared:
        alert = worded_for_readers(alert, self.config.settings)
        if (receiver := self.ports.webhooks.get(name)) is not None:
            data = {"summary": alert.summary, "lines": "\n".join([*alert.changes, *alert.lines[:LINES_MAX]])}
            kind, links = f"remit.{alert.kind}", self._console_links(alert)
            at = format_timestamp(alert.at_ms) if alert.at_ms else ""
            return receiver.send(WebhookEvent(event_id=alert_id, kind=kind, data=data, at=at, links=links))
        recipients = require_value(self.ports.recipients.get(name), "unknown_list")
        return require_value(self.ports.mail, "mail_not_configured").send(self._alert_mail(alert, alert_id, recipients))

    def _console_links(self, alert: Alert) -> tuple[tuple[str, str], ...]:
        console, pages = self.config.settings.console, (*alert.pages, ("Open the console",))
        return tuple((label, url) for label, *path in pages if (url := console.link(*path)))

    def _alert_mail(self, alert: Alert, alert_id: str, recipients: tuple[str, ...]) -> MailMessage:
        section = self.config.settings.mail
        domain = (section.sender if section else "").rpartition("@")[2]
        more = len(alert.lines) - LINES_MAX
        lines = [*alert.changes, *alert.lines[:LINES_MAX], *([f"... and {more} more"] if more > 0 else [])]
        lines += [f"\n{label}:\n{url}" for label, url in self._console_links(alert)]
        home = f"Tenant {self.config.settings.gateway.tenant}, home {self.config.home}."
        has_terminal = everyone_uses_terminal(self.config.settings)
        footer = [home, "Run `remit ls` to list recent commands.", ""] if has_terminal else []
        return MailMessage(
            message_id=f"<remit.{alert_id}@{domain}>",
            recipients=recipients,
            subject=f"Remit: {alert.summary}",
            text="\n".join([alert.summary, "", *lines, "", *footer]),
            date_ms=self.clock.now_ms() if self.clock else None,
        )


def _error_code(result: WriteOutcome) -> str | None:
    if not isinstance(result, Landed):
        return result.code
    return "recipients_refused" if result.receipt.data.get("refused") else None
