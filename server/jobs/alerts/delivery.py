"""Delivers operator alerts to the log and to the configured notification lists.

An alert that a list did not accept is retried in the background, and that list's next alerts are sent there too, so
that it delays no other list. Retries are kept in memory only, because an alert repeats what the CLI and the console
show. So is a pause that a list has asked for with Retry-After, which holds back all of its alerts.

A person's phone is looked up in remit.toml for each delivery, because her limits and topic change without a restart.
"""

import asyncio
import logging
import re
from contextlib import aclosing, suppress
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.http.unjournaled import send_unjournaled
from execution.core.outcomes import FailureClass, Landed, Refused, Unprepared, Unsent, WriteOutcome, require_value
from execution.core.request import Prepared
from execution.ports import Clock, IdGenerator, MailMessage, Ports, WebhookEvent
from execution.ports.alerts import Alert
from execution.store.errors import StoreError
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config, ConfigError, load_config
from server.configuration.phones import may_be_phone, phone_owner
from server.jobs.alert_readers import part_for
from server.jobs.alerts.wording import worded_for_readers
from server.machine import SystemClock
from server.observability.logs import hide_in_logs
from server.permissions.reloading import with_current_people
from server.permissions.terminal import everyone_uses_terminal
from server.permissions.viewer import ADMINISTRATOR, Viewer

DEADLINE_S: Final = 20.0
LINES_MAX: Final = 100
RETRY_DELAYS_S: Final = (10, 20, 30, *(60,) * 4, *(300,) * 11, *(900,) * 20)
"""Six hours in total."""
_LASTING_RESPONSE: Final = re.compile(r"http_(?!408)[1-4]\d\d|no_acknowledgement")
"""The receiver works, and would give this response again."""
log = logging.getLogger("remit.alert")


@dataclass(frozen=True, slots=True)
class _Delivery:
    name: str
    alert: Alert
    alert_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertSender:
    """A `Notifier` that writes to the log and to the lists in `names`. `clock` dates the alerts."""

    ports: Ports
    ids: IdGenerator
    config: Config
    names: tuple[str, ...]
    clock: Clock | None = None
    includes_new_phones: bool = False
    """Whether it also sends to the phones that have been added to `[alerts] notify` since it started."""
    unsent: asyncio.Queue[tuple[_Delivery, tuple[float, ...]]] = field(default_factory=asyncio.Queue)
    """For `retry_unsent`, each with the delays before its attempts. Copies made with `replace` share the queue."""
    paused_until_s: dict[str, float] = field(default_factory=dict)
    """By list name, on the event loop's clock. Copies share this too."""
    failing: set[str] = field(default_factory=set)
    """The lists whose last attempt must be repeated. Copies share this too."""

    async def alert(self, alert: Alert) -> None:
        log.warning("%s: %s", alert.kind, alert.summary, extra={"lines": " | ".join(alert.lines[:LINES_MAX])})
        dated = self._dated(alert)
        async with asyncio.TaskGroup() as attempts:
            for name in self._current_names():
                attempts.create_task(self._send_or_queue(_Delivery(name, dated, self.ids.new("alert"))))

    async def retry_unsent(self) -> None:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as retries:
            while True:
                retries.create_task(self._retry_alert(*await self.unsent.get()))

    async def send(self, name: str, alert: Alert) -> str | None:
        """Send the alert to one list. Returns None if it was accepted for all recipients, otherwise an error code."""
        return _error_code(await self._send_alert_once(_Delivery(name, self._dated(alert), self.ids.new("alert"))))

    def _current_names(self) -> tuple[str, ...]:
        phones: list[str] = []
        if self.includes_new_phones:
            with suppress(ConfigError):  # the lookup of operators reports it
                current = load_config(self.config.home)
                phones = [name for name in current.settings.alerts.notify if phone_owner(current, name)]
        return tuple(dict.fromkeys((*self.names, *phones)))

    def _dated(self, alert: Alert) -> Alert:
        return replace(alert, at_ms=alert.at_ms or (self.clock or SystemClock()).now_ms())

    async def _send_or_queue(self, delivery: _Delivery) -> None:
        if delivery.name in self.failing or self._remaining_pause_s(delivery.name) > 0:
            self.unsent.put_nowait((delivery, (0, *RETRY_DELAYS_S)))
        elif not await self._send_and_log_failure(delivery):
            self.unsent.put_nowait((delivery, RETRY_DELAYS_S))

    async def _retry_alert(self, delivery: _Delivery, delays_s: tuple[float, ...]) -> None:
        for delay_s in delays_s:
            await asyncio.sleep(delay_s)
            while (pause_s := self._remaining_pause_s(delivery.name)) > 0:  # noqa: ASYNC110 (it can be extended)
                await asyncio.sleep(pause_s)
            if await self._send_and_log_failure(delivery):
                break
        self.unsent.task_done()

    def _remaining_pause_s(self, name: str) -> float:
        if name not in self.paused_until_s:
            return 0.0
        return self.paused_until_s[name] - asyncio.get_running_loop().time()

    async def _send_and_log_failure(self, delivery: _Delivery) -> bool:
        """Send once and log a failure. Return False if the alert should be sent again."""
        name = delivery.name
        try:
            result = await (self._send_to_phone(delivery) if may_be_phone(name) else self._send_alert_once(delivery))
        except (ConfigError, StoreError) as error:
            log.warning("the alert to list %s waits, because its reader's access is unknown: %s", name, error)
            return False
        if result is None:
            return True
        if code := _error_code(result):
            log.warning("the alert to list %s failed: %s. Run `remit notify test %s`", name, code, name)
        if not isinstance(result, Landed) and result.retry_after_s:
            pause_s = max(result.retry_after_s, self._remaining_pause_s(name))
            self.paused_until_s[name] = asyncio.get_running_loop().time() + pause_s
        if _is_worth_repeating(result, is_mail=name in self.ports.recipients):
            self.failing.add(name)
            return False
        self.failing.discard(name)
        return True

    async def _send_to_phone(self, delivery: _Delivery) -> WriteOutcome | None:
        """Send what its owner may see. Return None if that is nothing. Raises ConfigError or StoreError."""
        from server.intents.ports import webhook_adapter

        name = delivery.name
        current = load_config(self.config.home)
        viewer = Viewer.of_list(current, name)
        if viewer is ADMINISTRATOR:
            return await self._send_alert_once(delivery)
        if viewer is None or name not in (*current.settings.alerts.notify, *current.settings.audit.notify):
            return None
        part = await part_for(viewer, delivery.alert)
        if part is None:
            return None
        own = replace(delivery, alert=part)
        if not current.settings.notify[name].is_webhook:
            return await self._send_alert_once(own)
        hide_in_logs([current.webhook_url(name)])
        async with aclosing(webhook_adapter(current, self.clock or SystemClock(), name)) as phone:
            sender = replace(self, config=current, ports=replace(self.ports, webhooks={name: phone}))
            return await sender._send_alert_once(own)

    async def _send_alert_once(self, delivery: _Delivery) -> WriteOutcome:
        try:
            request = self._prepare_request(delivery.name, delivery.alert, delivery.alert_id)
            return await send_unjournaled(request, DEADLINE_S)
        except Unprepared as error:
            return Refused(failure=error.failure, code=error.code)

    def _prepare_request(self, name: str, alert: Alert, alert_id: str) -> Prepared:
        alert = worded_for_readers(alert, with_current_people(self.config))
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
        has_terminal = everyone_uses_terminal(with_current_people(self.config))
        footer = [home, "Run `remit ls` to list recent commands.", ""] if has_terminal else []
        return MailMessage(
            message_id=f"<remit.{alert_id}@{domain}>",
            recipients=recipients,
            subject=f"Remit: {alert.summary}",
            text="\n".join([alert.summary, "", *lines, "", *footer]),
            date_ms=self.clock.now_ms() if self.clock else None,
        )


def _is_worth_repeating(result: WriteOutcome, *, is_mail: bool) -> bool:
    """A receiver that failed or hung may have shown the alert, but a repeated one does less harm than a lost one.

    A mail relay that has read the whole message has most likely queued it.
    """
    if isinstance(result, Landed):
        return False
    if isinstance(result, Unsent) or result.retry_after_s:
        return True
    if isinstance(result, Refused):
        return result.failure is FailureClass.TRANSIENT
    return not is_mail and not _LASTING_RESPONSE.fullmatch(result.code)


def _error_code(result: WriteOutcome) -> str | None:
    if not isinstance(result, Landed):
        return result.code
    return "recipients_refused" if result.receipt.data.get("refused") else None
