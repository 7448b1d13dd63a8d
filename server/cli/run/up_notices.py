"""Tells the person who runs `remit up` what waits for them, in the terminal and on the desktop."""

import asyncio
import logging
import math
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from adapters.notify.desktop import DesktopNotifier
from execution.store.approvals import pending
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.fleet import server_checks
from execution.views.waits.conditions import Condition, ConditionState
from server.cli.options import with_home
from server.configuration.loader import Config, environment_variable
from server.jobs.alerts.dropped_writes import dropped_writes_alert
from server.jobs.alerts.reminder_alerts import reminder_alerts
from server.jobs.alerts.waiting import describe_change
from server.runtime.conditions.current import current_conditions
from server.runtime.installation import Installation

REVIEWS_MAX: Final = 50
DESKTOP_EVERY_S: Final = 5.0
TITLES_SHOWN: Final = 3
_SEEN_WITHIN_MS: Final = 3_000
"""A failure waits this long for its notification, so that `remit approve` can show it first."""
_REMIND_EVERY_MS: Final = 20_000

log = logging.getLogger("remit.up")


@dataclass(frozen=True)
class _Waiting:
    """`kind` is "approval" or "review". `page` is its path in the console, and `command` handles it without one."""

    kind: str
    root_id: str
    page: tuple[str, str]
    command: str


def desktop_of(config: Config) -> DesktopNotifier | None:
    """Return the notifier, unless there is no desktop or it is turned off."""
    return DesktopNotifier.find(environment_variable) if config.settings.alerts.desktop else None


def describe_alerts(config: Config) -> str:
    """Say where alerts go, and how to get them elsewhere."""
    lists, desktop = config.settings.alerts.notify, ["this desktop"] if desktop_of(config) else []
    places = ", ".join([*desktop, *lists]) or "only this terminal"
    if config.settings.team.is_shared and not lists:
        return f"{places}. To send them to Slack, run `remit up --slack -` and paste a webhook URL."
    return places if lists else f"{places}. To get them on a phone, run `remit people add-phone`."


class ServerNotices:
    """Announces each system's condition once, and its recovery. The desktop gets only what needs a person."""

    def __init__(self, at: Installation, home: Path | None) -> None:
        self._at = at
        self._home = home
        self._desktop = desktop_of(at.config)
        self._started_ms = at.clock.now_ms()
        self._dropped_until_ms = self._started_ms
        self._reminded_ms = 0
        self._announced: dict[tuple[str, str], str] = {}
        self._showing: list[asyncio.Task[None]] = []

    async def announce(self) -> None:
        """Announce what is new. Raises StoreError."""
        current = {}
        for condition in await self._at.store.read(self._confirmed_conditions):
            key = (condition.name, condition.source)
            current[key] = " ".join(filter(None, (condition.headline, condition.details, condition.fix)))
            if self._announced.get(key) != current[key]:
                log.warning("%s", with_home(current[key], self._home))
                if condition.needs_person:
                    self._notify(condition.headline, condition.advice, "systems")
        for name in {name for name, _ in self._announced} - {name for name, _ in current}:
            log.info("%s works again.", name)
        self._announced = current
        if self._desktop:  # the terminal shows the worker's alert
            await self._announce_dropped_writes()
            await self._announce_reminders()

    async def aclose(self) -> None:
        """Stop waiting for clicks."""
        for task in self._showing:
            task.cancel()
        await asyncio.gather(*self._showing, return_exceptions=True)

    def _confirmed_conditions(self, conn: Connection) -> list[Condition]:
        """A restart is often the fix, so a condition from before this start waits for the system's next check."""
        checked = {each.server for each in server_checks.load(conn) if each.at_ms >= self._started_ms}
        return [
            each
            for each in current_conditions(self._at.catalog, self._at.clock.now_ms(), conn)
            if each.state is not ConditionState.SLOW and (each.since_ms >= self._started_ms or each.server in checked)
        ]

    async def _announce_dropped_writes(self) -> None:
        at, after_ms = self._at, self._dropped_until_ms
        until_ms = at.clock.now_ms() - _SEEN_WITHIN_MS
        due = await at.store.read(lambda conn: dropped_writes_alert(at, conn, at.config.settings, after_ms, until_ms))
        if due:
            alert, self._dropped_until_ms = due
            self._notify(alert.summary, alert.lines[0])

    async def _announce_reminders(self) -> None:
        now_ms = self._at.clock.now_ms()
        if abs(now_ms - self._reminded_ms) < _REMIND_EVERY_MS:
            return
        self._reminded_ms = now_ms
        for alert in await reminder_alerts(self._at, now_ms, "desktop"):
            page = alert.pages[0][1:] if len(alert.pages) == 1 else ()
            self._notify(alert.summary, "\n".join((alert.changes or alert.lines)[:TITLES_SHOWN]), *page)

    def _notify(self, title: str, text: str, *page: str) -> None:
        if self._desktop is None:
            return
        self._showing = [task for task in self._showing if not task.done()]
        for earlier in self._showing[:-TITLES_SHOWN]:  # each waits for a click in its own process
            earlier.cancel()
        showing = self._desktop.show(f"Remit: {title}", text, self._at.config.settings.console.link(*page))
        self._showing.append(asyncio.create_task(showing, name="desktop notification"))


class WaitingNotices:
    """Announces each approval and review once. Those that arrive close together share a desktop notification."""

    def __init__(self, at: Installation, home: Path | None) -> None:
        self._at, self._home, self._desktop = at, home, desktop_of(at.config)
        self._logged: set[_Waiting] = set()
        self._shown: set[_Waiting] = set()
        self._shown_at_s = -math.inf
        self._showing: set[asyncio.Task[None]] = set()

    @property
    def has_unshown(self) -> bool:
        """Whether a desktop notification is being held back, because the previous one was so recent."""
        return bool(self._desktop and self._logged - self._shown)

    async def announce(self) -> None:
        """Announce what is new. Raises StoreError."""
        at = self._at
        waiting = await at.store.read(self._load_waiting)
        for each in (each for each in waiting if each not in self._logged):
            way = at.config.settings.console.link(*each.page) or with_home(f"`{each.command}`", self._home)
            log.info("Waiting for your %s: %s", each.kind, way)
        self._logged, self._shown = set(waiting), self._shown.intersection(waiting)
        new = [each for each in waiting if each not in self._shown]
        if self._desktop and new and at.clock.awake_s() - self._shown_at_s >= DESKTOP_EVERY_S:
            notification = await at.store.read(partial(self._notification, new))
            self._shown, self._shown_at_s = set(waiting), at.clock.awake_s()
            for earlier in list(self._showing)[TITLES_SHOWN:]:  # each waits for a click in its own process
                earlier.cancel()
            task = asyncio.create_task(self._desktop.show(*notification), name="desktop notification")
            self._showing.add(task)
            task.add_done_callback(self._showing.discard)

    async def aclose(self) -> None:
        """Stop waiting for clicks."""
        for task in self._showing:
            task.cancel()
        await asyncio.gather(*self._showing, return_exceptions=True)

    def _load_waiting(self, conn: Connection) -> list[_Waiting]:
        wanted = pending.ReviewFilter(tenant=self._at.tenant)
        reviews = [each.review for each in pending.open_reviews(conn, wanted, REVIEWS_MAX).questions]
        roots = [each.root_id for each in registry.pending_approvals(conn)]
        return [
            *(
                _Waiting("review", r.root_id, ("reviews", r.review_id), f"remit review show {r.review_id}")
                for r in reviews
            ),
            *(_Waiting("approval", root, ("approvals", root), f"remit approve {root}") for root in roots),
        ]

    def _notification(self, new: list[_Waiting], conn: Connection) -> tuple[str, str, str | None]:
        settings = self._at.config.settings
        lines = [describe_change(conn, each.root_id) for each in new[:TITLES_SHOWN]]
        if len(new) == 1:
            return f"Remit: waiting for your {new[0].kind}", lines[0], settings.console.link(*new[0].page)
        more = [f"and {len(new) - len(lines)} more"] if new[TITLES_SHOWN:] else []
        return f"Remit: {len(new)} changes are waiting for you", "\n".join([*lines, *more]), settings.console.link()
