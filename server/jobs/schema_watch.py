"""Lets connectors follow changes of their systems, and records what agents gained and what needs a person."""

import asyncio
import hashlib
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from execution.core.decisions.outage import SYSTEM_CHANGED, UNREACHABLE
from execution.intents.model import Unavailable
from execution.policy.restrictions import ITSELF
from execution.ports import Ports
from execution.store.access import changes
from execution.store.connection import Connection
from execution.store.fleet import conditions
from server.jobs.server_checks import is_frozen
from server.jobs.trigger_tables import keep_for_earlier_rules
from server.runtime.conditions.findings import with_system_name
from server.runtime.conditions.held import SOURCE_PREFIX, decision_on
from server.runtime.conditions.reporting import clear_change, report_change
from server.runtime.installation import Installation

FIRST_AFTER_S: Final = 3.0
"""Keeps the systems from competing with Remit's own start."""
EVERY_S: Final = 20.0
_SOURCE: Final = "schema"
_DECIDE: Final = "An administrator decides on the Systems page of the console."


class SchemaWatch:
    """Every worker runs one, because each has its own clients."""

    def __init__(self, installation: Installation, ports: Ports) -> None:
        self._installation = installation
        self._ports = ports
        self._recorded: dict[tuple[str, str], Mapping[str, str]] = {}
        self._rules_have_tables = False
        servers = installation.catalog.servers
        self._places = [(name, place) for name, server in servers.items() for place in server.targets]

    async def run(self) -> None:
        """Follow until cancelled."""
        await asyncio.sleep(FIRST_AFTER_S)
        while True:
            await self.check()
            await asyncio.sleep(EVERY_S)

    async def check(self) -> None:
        """Follow each system once. Raises StoreError."""
        if not self._rules_have_tables:
            self._rules_have_tables = await keep_for_earlier_rules(self._installation, self._find_tables)
        checks = (self._check_place(system, place) for system, place in self._places)
        for result in await asyncio.gather(*checks, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result

    async def _find_tables(self, system: str, place: str, names: list[str]) -> Mapping[str, Any]:
        if await is_frozen(self._installation, system, place):
            raise Unavailable
        return dict(await self._ports.intents[f"propose_{system}"].find_tables(place, names))

    async def _check_place(self, system: str, place: str) -> None:
        installation = self._installation
        if await is_frozen(installation, system, place):
            return
        followed = await self._ports.intents[f"propose_{system}"].follow(place)
        if followed is None:
            return
        if followed.changes and followed.changes != self._recorded.get((system, place)):
            await installation.store.transact(
                lambda conn: self._record(conn, system, followed.changes), locks=changes.LOCKS
            )
            self._recorded[system, place] = followed.changes
        if followed.obstacle:
            fix = with_system_name(followed.fix, system)
            code = UNREACHABLE if followed.is_outage else SYSTEM_CHANGED
            await report_change(
                installation, system, place, source=_SOURCE, cause=followed.obstacle, fix=fix, code=code
            )
        else:
            await clear_change(installation, system, place, source=_SOURCE)
        if not followed.is_outage:
            await self._check_held(system, place, followed.held)

    async def _check_held(self, system: str, place: str, held: Mapping[str, str]) -> None:
        """Pass on the decisions that people have made, and report the items that still wait."""
        installation = self._installation
        waiting = set()
        for item_id, sentence in held.items():
            source = SOURCE_PREFIX + item_id
            is_allowed = await installation.store.read(partial(decision_on, system=system, place=place, source=source))
            if is_allowed is None:
                waiting.add(source)
                await report_change(installation, system, place, source=source, cause=sentence, fix=_DECIDE)
            else:
                await self._ports.intents[f"propose_{system}"].decide(place, item_id, is_allowed=is_allowed)
        for report in await installation.store.read(conditions.load_all):
            is_own = (report.system, report.place) == (system, place) and report.source.startswith(SOURCE_PREFIX)
            if is_own and report.source not in waiting:
                await clear_change(installation, system, place, source=report.source)

    def _record(self, conn: Connection, system: str, sentences: Mapping[str, str]) -> None:
        for entry_id, sentence in sentences.items():
            digest = hashlib.sha256(f"{system} {entry_id}".encode()).hexdigest()
            change = changes.AccessChange(
                change_id=f"act_{digest[:26].upper()}",
                by=ITSELF,
                action="follow migration",
                subject=system,
                details=sentence,
                at_ms=self._installation.clock.now_ms(),
            )
            if not changes.is_recorded(conn, change.change_id):
                changes.record(conn, change)
