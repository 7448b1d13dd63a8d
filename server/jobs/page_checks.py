"""Checks on a schedule that published pages are served and withdrawn ones are not.

Each run fetches the next `[monitoring] pages_max` articles in rotation, plus those that failed last time. Results go to
Healthchecks if it is configured, and changes go to the `[alerts]` lists. The position and the failing pages are kept in
the journal database, so that any worker can do the next run and a restart repeats no alert.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import aclosing
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import Final

from adapters.web.page_status import PageStatusChecker
from execution.admission.history import load_object_history, load_object_state
from execution.articles.publishing.steps.monitoring import article_check_key
from execution.articles.purge_urls import live_url
from execution.catalog import PreviousVersion
from execution.core.identity import ARTICLE, workflow_id
from execution.ports import Ports
from execution.ports.alerts import Alert, Notifier
from execution.ports.monitoring import PageReport, ReceivesReports
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.objects import objects
from execution.text.plurals import count_of
from server.intents.ports import build_page_checker
from server.jobs import schedule
from server.jobs.alert_readers import divided
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation

JOB: Final = "page_checks"
STATE: Final = "page_checks_state"
POLL_S: Final = 20.0
CONCURRENT: Final = 4
ARTICLES_MAX: Final = 100_000

log = logging.getLogger("remit.monitoring")


@dataclass(frozen=True, slots=True, kw_only=True)
class _PageCheckState:
    """after: the check key at which the last run stopped. failing: a line of text by check key."""

    after: str = ""
    failing: dict[str, str] = field(default_factory=dict)
    report_error: str | None = None


async def check_pages_periodically(at: Installation, ports: Ports, notifier: Notifier, every_min: float) -> None:
    """Run until cancelled. Only one worker does each run."""
    every_ms = int(every_min * 60_000)
    while True:
        await asyncio.sleep(POLL_S)  # first, so that recovery after a restart goes ahead
        try:
            if await at.store.transact(
                partial(schedule.claim_job, name=JOB, now_ms=at.clock.now_ms(), every_ms=every_ms), locks=schedule.LOCKS
            ):
                await check_pages(at, ports, notifier)
        except StoreError as error:
            if not at.store.outage.explains(error):
                log.warning("the page check was interrupted: %s", error.code)


async def check_pages(at: Installation, ports: Ports, notifier: Notifier) -> None:
    """Fetch the pages that are due, report the results and send alerts about changes."""
    section = at.config.settings.monitoring
    assert section is not None, "scheduled only when [monitoring] exists"
    before, articles = await at.store.read(lambda conn: (_load_state(conn), _articles_by_check_key(conn, at)))
    rotation = sorted(articles, key=lambda key: (key <= before.after, key))
    batch = rotation[: section.pages_max]
    due = sorted({*batch, *[key for key in rotation if key in before.failing][: section.pages_max]})
    slots = asyncio.Semaphore(CONCURRENT)
    async with aclosing(build_page_checker(at.config)) as pages:
        results = dict(
            zip(due, await asyncio.gather(*(_check_page(at, pages, slots, articles[k]) for k in due)), strict=True)
        )
        # Check failures twice: one request can be dropped, or race with a withdrawal.
        again = [key for key in due if results[key] and key not in before.failing]
        results |= zip(
            again, await asyncio.gather(*(_check_page(at, pages, slots, articles[k]) for k in again)), strict=True
        )
    failing = {key: line for key, line in (before.failing | results).items() if line and key in articles}
    report = PageReport(
        shared_key=f"remit-pages-{at.identity.installation}".lower(),
        shared_name=f"Remit: published pages ({at.tenant})",
        every_s=int(section.every_min * 60),
        articles=frozenset(articles),
        checked=frozenset(due),
        failing=failing,
    )
    monitoring: object = ports.monitoring
    error = await monitoring.report(report) if isinstance(monitoring, ReceivesReports) else None
    state = _PageCheckState(after=batch[-1] if batch else "", failing=failing, report_error=error)
    for alert in _change_alerts(before, state, articles):
        await notifier.alert(alert)
    await at.store.transact(
        lambda conn: schedule.save_state(conn, STATE, asdict(state), at.clock.now_ms()), locks=schedule.LOCKS
    )


async def _check_page(
    at: Installation, pages: PageStatusChecker, slots: asyncio.Semaphore, article: objects.BusinessObject
) -> str:
    """Return a line that describes the article's problem, or an empty string."""
    async with slots:
        url, published = await at.store.read(lambda conn: _latest_publication(conn, at, article))
        problem = await pages.problem(url, live=published.live) if url else ""
        if problem and not published.live and await at.store.read(lambda conn: _is_url_reused(conn, at, url)):
            return ""
    return problem and f"{article.object_id} on {article.site}: {problem} at {url} ({published.command_id})"


def _latest_publication(
    conn: Connection, at: Installation, article: objects.BusinessObject
) -> tuple[str, PreviousVersion]:
    """Return the article's latest publication and its URL, which is empty if there is no page to check."""
    standing = load_object_state(conn, at.tenant, workflow_id(at.tenant, ARTICLE, article.site, article.object_id))
    if standing is not None and standing.saved_as:  # people may publish a saved draft whenever they like
        return "", PreviousVersion()
    published = load_object_history(
        conn, at.tenant, workflow_id(at.tenant, ARTICLE, article.site, article.object_id)
    ).previous
    return live_url(published.url or "", published.plan.get("url", "")), published


def _is_url_reused(conn: Connection, at: Installation, url: str) -> bool:
    """Return whether another article is now published at a withdrawn article's URL."""
    others = (_latest_publication(conn, at, article) for article in _articles_by_check_key(conn, at).values())
    return any(published.live and other == url for other, published in others)


def _articles_by_check_key(conn: Connection, at: Installation) -> dict[str, objects.BusinessObject]:
    return {
        article_check_key(at.identity.installation, at.tenant, found.site, found.object_id): found
        for found in objects.recent_objects(conn, at.tenant, ARTICLE, limit=ARTICLES_MAX)
        if found.site in at.config.settings.site
    }


def _load_state(conn: Connection) -> _PageCheckState:
    return _PageCheckState(**schedule.load_state(conn, STATE))


def _change_alerts(
    before: _PageCheckState, now: _PageCheckState, articles: Mapping[str, objects.BusinessObject]
) -> list[Alert]:
    def build(describe: Callable[[list[str]], Alert], lines: dict[str, str], viewer: Viewer) -> Alert | None:
        own = [line for key, line in lines.items() if key in articles and viewer.sees_site(articles[key].site)]
        return describe(own) if own else None

    failed = {key: line for key, line in now.failing.items() if key not in before.failing}
    fixed = {key: line for key, line in before.failing.items() if key not in now.failing}
    alerts = [
        divided(describe(list(lines.values())), partial(build, describe, lines))
        for describe, lines in ((_failure_alert, failed), (_recovery_alert, fixed))
        if lines
    ]
    if now.report_error and not before.report_error:
        summary = f"Healthchecks may not alert on failing pages: {now.report_error}"
        advice = "Run `remit doctor`, and check that the Healthchecks account has room for one more check."
        alerts.append(Alert(kind="monitoring.not_reported", summary=summary, lines=(advice,)))
    return alerts


def _failure_alert(lines: list[str]) -> Alert:
    advice = "Check the site. `remit audit --command COMMAND` compares a post with the approved version."
    return Alert(kind="pages.failing", summary=f"{_format_page_count(lines)} failed the check", lines=(*lines, advice))


def _recovery_alert(lines: list[str]) -> Alert:
    resolved = tuple(f"Resolved: {line}" for line in lines)
    return Alert(kind="pages.recovered", summary=f"{_format_page_count(lines)} recovered", lines=resolved)


def _format_page_count(lines: list[str]) -> str:
    return count_of(len(lines), "page")
