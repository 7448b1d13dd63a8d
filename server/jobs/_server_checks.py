"""Checks the wrapped servers, so that operators learn of a broken or changed one before an agent calls it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from execution.ports import Ports
from execution.store._access import authority
from execution.store._fleet import server_checks
from execution.store._fleet.server_checks import ServerCheck
from server.installation import Installation

if TYPE_CHECKING:
    from server.intents._wrapped.health import ServerFinding

FIRST_AFTER_S: Final = 3.0
"""Keeps the servers from competing with Remit's own start."""
LOOK_EVERY_S: Final = 60.0
CONTACT_EVERY_S: Final = 6 * 3_600.0
RETRY_MAX_S: Final = 1_800.0
AT_ONCE_MAX: Final = 2


@dataclass(slots=True)
class _Schedule:
    contact_at_s: float = 0.0
    retry_s: float = LOOK_EVERY_S
    recorded: ServerFinding | None = None


class ServerWatch:
    """Contacts a working server rarely, and a broken one with a backoff. In between it uses what calls have seen."""

    def __init__(self, at: Installation, ports: Ports) -> None:
        self._at = at
        self._ports = ports
        self._turns = asyncio.Semaphore(AT_ONCE_MAX)
        self._schedules = {place: _Schedule() for place in checked_places(at)}

    async def run(self) -> None:
        """Check until cancelled."""
        await asyncio.sleep(FIRST_AFTER_S)
        while True:
            await self.check()
            await asyncio.sleep(LOOK_EVERY_S)

    async def check(self) -> None:
        """Record what is new about each server. Raises StoreError."""
        checks = (self._check_place(server, place) for server, place in self._schedules)
        for result in await asyncio.gather(*checks, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result

    async def _check_place(self, server: str, place: str) -> None:
        at = self._at
        schedule = self._schedules[server, place]
        async with self._turns:
            contact = at.clock.boot_s() >= schedule.contact_at_s and not await self._is_frozen(server, place)
            finding = await self._ports.intents[f"propose_{server}"].examine(place, contact=contact)
        if finding is None or (finding == schedule.recorded and not contact):
            return
        check = ServerCheck(server=server, place=place, at_ms=at.clock.now_ms(), code=finding.code, tools=finding.tools)
        save = partial(server_checks.save, check=check, servers=at.catalog.servers)
        await at.store.transact(save, locks=server_checks.LOCKS)
        is_down = bool(finding.code) and not finding.tools
        schedule.recorded = finding
        schedule.contact_at_s = at.clock.boot_s() + (schedule.retry_s if is_down else CONTACT_EVERY_S)
        schedule.retry_s = min(2 * schedule.retry_s, RETRY_MAX_S) if is_down else LOOK_EVERY_S

    async def _is_frozen(self, server: str, place: str) -> bool:
        """An operator who froze a server may not want its program to run at all."""
        systems = (f"system:{name}" for name in self._at.catalog.servers[server].systems)
        scopes = {f"freeze:{scope}" for scope in ("all", f"tenant:{self._at.tenant}", f"site:{place}", *systems)}
        return any(each.scope in scopes for each in await self._at.store.read(authority.restrictions))


def checked_places(at: Installation) -> list[tuple[str, str]]:
    """Return each server with each place in which one of its MCP tools is on, and each connector with its places."""
    return [
        (name, place)
        for name, server in at.catalog.servers.items()
        for place in server.targets
        or dict.fromkeys(place for tool in server.tools.values() if tool.is_mcp for place in tool.places)
    ]
