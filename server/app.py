"""The composition root: the one place where time, identity and chance enter, and where parts are joined by hand.

`opened` joins what every process needs (configuration, clock, journal, catalog, services without credentials);
`outside` adds the ports, which read production credentials; `tools` adds the gateway. What a process does not do is
not imported: commands and workers never import MCP.
"""

from __future__ import annotations

import asyncio
import logging
import os
import random
import secrets
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from capabilities.jwks import KeySource
from capabilities.token import Verifier
from execution.catalog import Catalog
from execution.engine.throttle import Pace, Rules
from execution.ports import Ports
from execution.settings import EngineSettings, Quotas
from execution.store.errors import StoreUnusable
from execution.store.incarnation import Identity, establish, has_changed
from execution.store.incarnation import identity as stored_identity
from execution.store.opening import open_store
from execution.store.writer import Store
from execution.views.status import StatusReader
from server.configuration.loader import CONFIG_NAME, Config, ConfigError
from server.configuration.settings import Paced, Settings
from server.configuration.windows import windows_of

if TYPE_CHECKING:
    from execution.admin.inbox import Inbox
    from execution.admin.operations import Operations
    from execution.admission.intake import Intake
    from execution.bus.memory import MemoryBus
    from execution.core.command import Due
    from execution.engine.observer import Looker
    from execution.engine.worker import Worker
    from server.agent_api.callers import TokenFile
    from server.agent_api.tools import Tools

log = logging.getLogger("remit.app")

_ALPHABET: Final = "0123456789abcdefghjkmnpqrstvwxyz"
MIB: Final = 1_048_576


class SystemClock:
    """The machine's clocks."""

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def awake_s(self) -> float:
        return time.monotonic()

    def boot_s(self) -> float:
        return time.clock_gettime(time.CLOCK_BOOTTIME)


class Ulids:
    """Prefixed lower-case ULIDs: 48 bits of time, 80 of the system's randomness (github.com/ulid/spec)."""

    def new(self, prefix: str) -> str:
        number = (time.time_ns() // 1_000_000) << 80 | secrets.randbits(80)
        return f"{prefix}_{''.join(_ALPHABET[number >> shift & 31] for shift in range(125, -1, -5))}"


class SystemChance:
    """Randomness for jitter; nothing secret depends on it."""

    def __init__(self) -> None:
        self._random = random.Random()  # noqa: S311 (jitter)

    def uniform(self) -> float:
        return self._random.random()


def new_secret() -> str:
    """A password nobody has to remember."""
    return secrets.token_urlsafe(24)


@dataclass(frozen=True, slots=True, kw_only=True)
class Installation:
    """One home, opened."""

    config: Config
    clock: SystemClock
    ids: Ulids
    store: Store
    catalog: Catalog
    status: StatusReader
    engine: EngineSettings
    identity: Identity

    @property
    def tenant(self) -> str:
        """The one tenant of this installation."""
        return self.config.settings.gateway.tenant

    def operations(self) -> Operations:
        """What operators do. Workers notice within a sweep."""
        from execution.admin.operations import Operations

        return Operations(self.store, self.clock)

    def intake(self, wake: Callable[[Due], None] | None = None) -> Intake:
        """Acceptance. `wake` tells a worker in this process of what was accepted."""
        from execution.admission.intake import Intake

        return Intake(self.store, self.catalog, self.clock, self.ids, self.engine, wake=wake, offload=asyncio.to_thread)

    def inbox(self) -> Inbox:
        """Facts from outside. Whoever hands one over has authenticated its source."""
        from execution.admin.inbox import Inbox

        return Inbox(self.store, self.clock, self.ids, self.tenant)

    def worker(self, ports: Ports, bus: MemoryBus) -> Worker:
        """A worker of this process; `bus` is where this process says what was accepted."""
        from execution.engine.worker import Worker
        from server.operators import AsConfigured, approvers_of, known_operators

        return Worker(
            store=self.store,
            catalog=self.catalog,
            ports=ports,
            clock=self.clock,
            ids=self.ids,
            chance=SystemChance(),
            settings=self.engine,
            owner=f"{socket.gethostname()}:{os.getpid()}",
            installation=self.identity.installation,
            incarnation=self.identity.incarnation,
            approvers=AsConfigured(self.config, approvers_of),
            operators=AsConfigured(self.config, known_operators),
            bus=bus,
            pace=Pace(self.clock, paces(self.config.settings)),
        )

    def looker(self, ports: Ports, pace: Pace, patience_s: float = 0.0) -> Looker:
        """Whoever looks at reality without owning anything."""
        from execution.engine.observer import Looker
        from execution.engine.performer import Performer

        performer = Performer(ports=ports, observe_deadline_s=self.engine.observe_deadline_s)
        installation = self.identity.installation
        return Looker(
            performer=performer, clock=self.clock, pace=pace, installation=installation, patience_s=patience_s
        )

    def verifier(self) -> Verifier:
        """Whom the gateway believes. Raises KeyFileError."""
        gateway = self.config.settings.gateway
        keys = KeySource(self.config.path(gateway.jwks))
        return Verifier(keys=keys, issuer=gateway.issuer, audience=gateway.audience, tenant=gateway.tenant)

    def token_file(self) -> TokenFile:
        """The caller of a gateway on stdin and stdout. Raises KeyFileError."""
        from server.agent_api.callers import TokenFile

        return TokenFile(path=self.config.token_file, verifier=self.verifier(), clock=self.clock)

    def tools(self, wake: Callable[[Due], None] | None = None, stop: asyncio.Event | None = None) -> Tools:
        """The agent's tools behind their gateway. `wake` tells a worker in this process of what was accepted; `stop`
        ends all waiting."""
        from capabilities.details import Intent
        from server.agent_api.gateway import Gateway
        from server.agent_api.preview import PlanPreview
        from server.agent_api.records import StoreRecords
        from server.agent_api.tools import Tools

        settings, intake = self.config.settings, self.intake(wake)
        gateway = Gateway(
            verifier=self.verifier(),
            proposals=intake,
            statuses=self.status,
            records=StoreRecords(self.store, self.clock),
            clock=self.clock,
            lists=frozenset(settings.notify),
            places={Intent.PUBLISH: settings.site.keys(), Intent.PROVISION: settings.service.keys()},
        )
        return Tools(
            gateway=gateway, previewer=PlanPreview(intake, self.catalog), clock=self.clock, ids=self.ids, stop=stop
        )


Identify = Callable[[Config, Store, SystemClock, Ulids], Awaitable[Identity]]


@asynccontextmanager
async def opened(config: Config) -> AsyncIterator[Installation]:
    """Open the journal of a home and join the services over it. Raises StoreError."""
    async with _joined(config, _identity) as at:
        yield at


@asynccontextmanager
async def looked_into(config: Config) -> AsyncIterator[Installation]:
    """The same for looking alone: a journal that was copied or restored is left as it is. Raises StoreError."""
    async with _joined(config, _identity_as_stored) as at:
        yield at


@asynccontextmanager
async def _joined(config: Config, identify: Identify) -> AsyncIterator[Installation]:
    from server.intents.registry import catalog_of

    clock, ids = SystemClock(), Ulids()
    store = open_store(config.database)
    try:
        identity = await identify(config, store, clock, ids)
        catalog = catalog_of(config)
        yield Installation(
            config=config,
            clock=clock,
            ids=ids,
            store=store,
            catalog=catalog,
            status=StatusReader(store, catalog, clock),
            engine=engine_settings(config.settings),
            identity=identity,
        )
    finally:
        await store.close()


async def _identity(config: Config, store: Store, clock: SystemClock, ids: Ulids) -> Identity:
    """Who this journal is. A history that may have gone back or split is frozen and put in doubt before anything runs
    on it; the new incarnation is written last, so that a start that was cut off does it again."""
    known = await store.hot(stored_identity)
    if known is not None:
        _check_identity(config, known)
    incarnation = ids.new("inc")
    if await has_changed(store):
        from execution.engine.after_restore import distrust

        log.warning(
            "this journal is a copy or was restored: %d unfinished commands are in doubt, older tokens are refused, "
            "and nothing is sent until `remit freeze off`",
            await distrust(store, clock, ids, incarnation),
        )
    await _erase_again(config, store, clock)
    identity = await establish(
        store, installation=config.settings.installation.id, incarnation=incarnation, now_ms=clock.now_ms()
    )
    _check_identity(config, identity)
    return identity


async def _erase_again(config: Config, store: Store, clock: SystemClock) -> None:
    """What was erased stays erased, whatever a backup brings back."""
    from execution.admin.erasure import erase_again
    from execution.store.diagnostics import empty_log
    from server.jobs.archive import erase_in_archives

    if again := await erase_again(store, clock):
        emptied = empty_log(config.database)
        rest = "" if emptied else "; a copy stays in the write-ahead log while another process reads it"
        for sha256 in again:
            await erase_in_archives(config, sha256, clock.now_ms())
        log.warning(
            "%d contents that had been erased came back with this journal: they are erased again%s", len(again), rest
        )


async def _identity_as_stored(config: Config, store: Store, clock: SystemClock, ids: Ulids) -> Identity:
    known = await store.hot(stored_identity)
    if known is None:
        raise StoreUnusable("the journal was never started", "run any other command on this home first")
    return known


def _check_identity(config: Config, identity: Identity) -> None:
    if identity.installation != config.settings.installation.id:
        fix = f'The journal here is of installation "{identity.installation}": put that id back, or name another home.'
        raise ConfigError(f"{config.home / CONFIG_NAME}, installation.id", "not the id of this journal", fix)


def paces(settings: Settings) -> dict[str, Rules]:
    """How much each system may be asked, by the name of its pace."""
    systems: dict[str, Paced | None] = {f"wordpress/{name}": site for name, site in settings.site.items()}
    systems |= {f"services/{name}": section for name, section in settings.service.items()}
    systems |= {
        "github": settings.github,
        "publications": settings.publications,
        "monitoring": settings.monitoring,
        "mail": settings.mail,
    }
    shared: dict[str, Sequence[Paced]] = {
        "cloudflare": [site.cloudflare for site in settings.site.values() if site.cloudflare is not None],
        "webhook": [found for found in settings.notify.values() if found.url is not None],
    }
    paces = {name: _pace(section) for name, section in systems.items() if section is not None}
    return paces | {name: _slowest(sections) for name, sections in shared.items() if sections}


def _slowest(sections: Sequence[Paced]) -> Rules:
    """Of several that share one pace: Cloudflare counts by account, and receivers are one system to us."""
    limits = [section.per_minute for section in sections if section.per_minute is not None]
    return Rules(
        concurrent=min(section.concurrent for section in sections),
        per_minute=min(limits, default=None),
        burst=min(section.burst for section in sections),
    )


def _pace(section: Paced) -> Rules:
    return Rules(concurrent=section.concurrent, per_minute=section.per_minute, burst=section.burst)


def engine_settings(settings: Settings) -> EngineSettings:
    """The engine's numbers as configured, hurried by `time_scale`."""
    section, scale, limits = settings.engine, settings.engine.time_scale, settings.limits
    return EngineSettings(
        lease_s=section.lease_s * scale,
        renew_s=section.renew_s * scale,
        sweep_s=section.sweep_s * scale,
        spacing_s={name: site.spacing_s * scale for name, site in settings.site.items()},
        windows=windows_of(settings),
        quotas=Quotas(
            open_commands=limits.open_commands,
            proposals_per_day=limits.proposals_per_day,
            content_bytes_per_day=limits.content_mib_per_day * MIB,
        ),
    )
