"""Keeps the recorded condition of each system true, so that people learn of a problem before an agent calls.

A call's result only prompts a check, and the check decides. One call can fail for its own reasons, or succeed with a
login other than the refused one.
"""

import asyncio
import math
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.sites import wordpress_sites
from execution.core.decisions.outage import BUSY, CONDITION_CODES, is_outage
from execution.engine.performer import Performer
from execution.ports import Ports, Severity, SupportsProbe
from execution.store.access import authority
from execution.store.fleet import conditions, server_checks
from execution.store.fleet.conditions import CONTACT, ConditionReport
from execution.store.fleet.server_checks import ServerCheck
from execution.views.waits.conditions import Condition, ConditionState, reported_as
from server.intents.scripted_secrets import renew_after_refusal
from server.runtime.conditions import findings
from server.runtime.conditions.findings import WORDPRESS, Explanation
from server.runtime.conditions.reporting import clear_change, report_change
from server.runtime.installation import Installation

FIRST_AFTER_S: Final = 3.0
"""Keeps the servers from competing with Remit's own start."""
LOOK_EVERY_S: Final = 60.0
CONTACT_EVERY_S: Final = 6 * 3_600.0
PROMPTED_EVERY_S: Final = 10.0
"""The least time between two checks that calls prompt in vain."""
RETRY_MIN_S: Final = 20.0
RETRY_MAX_S: Final = 300.0
PROBE_TIMEOUT_S: Final = 20.0
AT_ONCE_MAX: Final = 2
_TOOLS: Final = "tools"
"""The source of reports about a wrapped server's changed tools."""
_SYSTEM_FAILURES: Final = frozenset(CONDITION_CODES.values()) - {BUSY}


@dataclass(slots=True)
class _Watched:
    """One place of a system. `seen` is the error code of a site's latest read, or empty after a success."""

    system: str
    place: str
    contact_at_s: float
    prompt_after_s: float = 0.0
    report: ConditionReport | None = None
    finding: object = None
    seen: str | None = None


class ServerWatch:
    """Contacts a working system rarely, and a broken one with a backoff. In between it uses what calls have seen.

    A site is contacted only after a failure. With `is_passive`, so is every system.
    """

    def __init__(self, at: Installation, ports: Ports, *, is_passive: bool = False) -> None:
        self._at = at
        self._ports = ports
        self._turns = asyncio.Semaphore(AT_ONCE_MAX)
        self._has_news = asyncio.Event()
        first_contact_s = math.inf if is_passive else 0.0
        watched = [_Watched(WORDPRESS, site, math.inf) for site in wordpress_sites(ports)]
        watched += [_Watched(server, place, first_contact_s) for server, place in checked_places(at)]
        self._watched = {(each.system, each.place): each for each in watched}

    async def run(self) -> None:
        """Check until cancelled."""
        pause_s = FIRST_AFTER_S
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._has_news.wait()
            self._has_news.clear()
            await self.check()
            next_contact_s = min((each.contact_at_s for each in self._watched.values()), default=math.inf)
            pause_s = min(next_contact_s - self._at.clock.boot_s(), LOOK_EVERY_S)

    def notice_result(self, throttle: str, code: str, is_read: bool) -> None:
        """Look at a system soon if a request contradicts its recorded condition. `code` is empty after a success."""
        renew_after_refusal(self._at.catalog, throttle, code)
        watched = self._watched.get(reported_as(self._at.catalog, throttle))
        if watched is None or code == (watched.report.code if watched.report else ""):
            return
        if code and not is_outage(code):
            return
        server = self._at.catalog.servers.get(watched.system)
        if server is None:
            if code and not is_read:  # a waiting write shows its site's condition by itself
                return
            watched.seen = code
        elif server.targets:
            if code and code not in _SYSTEM_FAILURES:
                return
            watched.contact_at_s = min(watched.contact_at_s, watched.prompt_after_s)
        elif watched.finding is None:  # waking now would start all other servers before their time
            return
        self._has_news.set()

    async def check(self) -> None:
        """Record what is new about each system. Raises StoreError."""
        await self._load_reports()
        checks = [self._check_place(each) for each in self._watched.values()]
        for result in await asyncio.gather(*checks, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result

    async def _load_reports(self) -> None:
        """The worker that recorded a failure may have stopped, so every worker checks whether it has ended."""
        failures = {}
        for report in await self._at.store.read(conditions.load_all):
            key = (report.system, report.place)
            if key not in self._watched:
                await clear_change(self._at, *key, source=report.source)
            elif report.source == CONTACT:
                failures[key] = report
        for key, watched in self._watched.items():
            if key in failures and watched.report is None:
                watched.contact_at_s = 0.0
            watched.report = failures.get(key)

    async def _check_place(self, watched: _Watched) -> None:
        now_s = self._at.clock.boot_s()
        contact = now_s >= watched.contact_at_s
        if contact:
            watched.contact_at_s = now_s + LOOK_EVERY_S  # applies if this check has no result
            watched.prompt_after_s = now_s + PROMPTED_EVERY_S
            contact = not await is_frozen(self._at, watched.system, watched.place)
        async with self._turns:
            if watched.system in self._at.catalog.servers:
                await self._check_server(watched, contact=contact)
            else:
                await self._check_site(watched, contact=contact)

    async def _check_server(self, watched: _Watched, *, contact: bool) -> None:
        at = self._at
        name = watched.system
        place = watched.place
        finding = await self._ports.intents[f"propose_{name}"].examine(place, contact=contact)
        if finding is None or (finding == watched.finding and not contact):
            return
        if finding != watched.finding:
            watched.prompt_after_s = 0.0
        failure = None
        if finding.tools:
            change = findings.explain_changed_tools(name, finding.tools)
            await report_change(at, name, place, source=_TOOLS, cause=change.cause, fix=change.fix)
        elif finding.app_tools:
            change = findings.explain_app_tools(name, finding.app_tools)
            await report_change(at, name, place, source=_TOOLS, cause=change.cause, fix=change.fix)
        elif not finding.code:
            await clear_change(at, name, place, source=_TOOLS)
        elif at.catalog.servers[name].targets:
            failure = finding.explanation
        else:
            failure = findings.explain_server(at, name, finding.code)
        await self._record(watched, failure, working_pause_s=CONTACT_EVERY_S)
        check = ServerCheck(server=name, place=place, at_ms=at.clock.now_ms(), code=finding.code, tools=finding.tools)
        save = partial(server_checks.save, check=check, servers=at.catalog.servers)
        await at.store.transact(save, locks=server_checks.LOCKS)
        watched.finding = finding

    async def _check_site(self, watched: _Watched, *, contact: bool) -> None:
        code = watched.seen
        watched.seen = None
        was_refused = watched.report is not None and watched.report.code == ErrorCode.NOT_AUTHORISED
        if code == ErrorCode.NOT_AUTHORISED or (code == "" and was_refused):
            # One forbidden post gives this code too, and public data can be read with a wrong password.
            now_s = self._at.clock.boot_s()
            if now_s < watched.prompt_after_s and not contact:
                return
            watched.prompt_after_s = now_s + PROMPTED_EVERY_S
            code = "" if await self._site_works(watched.place) else ErrorCode.NOT_AUTHORISED
        elif code is None and contact and watched.report is not None:
            code = "" if await self._site_works(watched.place) else watched.report.code
        if code is not None:
            failure = findings.explain_site(watched.place, code) if code else None
            await self._record(watched, failure, working_pause_s=math.inf)

    async def _site_works(self, site: str) -> bool:
        adapter = wordpress_sites(self._ports)[site]
        if not isinstance(adapter, SupportsProbe):
            return True
        symptoms = await Performer(ports=self._ports, observe_deadline_s=PROBE_TIMEOUT_S).probe(adapter)
        return all(each.severity is not Severity.PROBLEM for each in symptoms)

    async def _record(self, watched: _Watched, failure: Explanation | None, *, working_pause_s: float) -> None:
        """Store the result of a check, and schedule the next one."""
        clock = self._at.clock
        if failure is None:
            if watched.report is not None:
                await clear_change(self._at, watched.system, watched.place, source=CONTACT)
            watched.report = None
            watched.contact_at_s = clock.boot_s() + working_pause_s
            return
        since_ms = watched.report.since_ms if watched.report else clock.now_ms()
        report = failure.report(watched.system, watched.place, since_ms)
        if report != watched.report:
            await self._at.store.transact(partial(conditions.save, report=report), locks=conditions.LOCKS)
        watched.report = report
        watched.contact_at_s = clock.boot_s() + _retry_pause_s(report, clock.now_ms())


async def is_frozen(installation: Installation, system: str, place: str) -> bool:
    """An operator who froze a server may not want its program to run at all."""
    server = installation.catalog.servers.get(system)
    systems = server.systems if server else (system,)
    scopes = ["all", f"tenant:{installation.tenant}", f"site:{place}", *(f"system:{name}" for name in systems)]
    freezes = {f"freeze:{scope}" for scope in scopes}.union(installation.catalog.site_freezes(system))
    return any(each.scope in freezes for each in await installation.store.read(authority.restrictions))


def _retry_pause_s(report: ConditionReport, now_ms: int) -> float:
    if Condition.from_report(report).state is ConditionState.SLOW:  # checks would add to its load
        return RETRY_MAX_S
    lasted_s = (now_ms - report.since_ms) / 1000
    return min(max(lasted_s / 4, RETRY_MIN_S), RETRY_MAX_S)


def checked_places(at: Installation) -> list[tuple[str, str]]:
    """Return each server with each place in which one of its MCP tools is on, and each connector with its places."""
    return [
        (name, place)
        for name, server in at.catalog.servers.items()
        for place in server.targets
        or dict.fromkeys(place for tool in server.tools.values() if tool.is_mcp for place in tool.places)
    ]
