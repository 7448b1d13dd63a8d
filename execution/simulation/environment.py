"""Builds the virtual clock, fake systems, catalog and engine settings for one scenario."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final
from zoneinfo import ZoneInfo

from execution.catalog import Catalog
from execution.core.retry import RetryPolicy
from execution.core.windows import Dated, Window, Windows
from execution.sagas.publishing.plan import PublishSettings, SiteRules
from execution.sagas.publishing.saga import intent
from execution.sagas.withdrawal import saga
from execution.settings import EngineSettings, Quotas
from execution.simulation.bench import Bench
from execution.simulation.fakes.database_mail import Relay, Table
from execution.simulation.fakes.git_cache_webhook import HOOK, Branches, Copies, Edge, Receiver
from execution.simulation.fakes.media import Library
from execution.simulation.fakes.monitoring import Checks
from execution.simulation.fakes.wordpress import Site
from execution.simulation.fakes.world import World
from execution.simulation.journal_io import DiskTrouble
from execution.simulation.loop import VirtualLoop
from execution.simulation.monitors.witness import Witness
from execution.simulation.network import Limits, Log, Trouble, Wire
from execution.simulation.next_release import next_release
from execution.simulation.participants import Auditor, Callers
from execution.simulation.scenario import BLOG, SHOP, Act, Kind, Scenario
from execution.simulation.seeded_machine import EPOCH_MS, SeededIds, VirtualClock, Wall, seeded
from execution.store import authority

SETTINGS: Final = EngineSettings(
    lease_s=10.0,
    renew_s=3.0,
    sweep_s=12.0,
    relay_s=20.0,
    held_poll_s=300.0,
    lock_poll_s=2.0,
    observe_deadline_s=6.0,
    looks=RetryPolicy(attempts_max=12, base_s=0.5, cap_s=20.0),
)
DEFAULT_SETTINGS: Final = EngineSettings(sweep_s=SETTINGS.sweep_s, relay_s=SETTINGS.relay_s)
"""Production settings, except that idle workers poll less often, which keeps hours of virtual time cheap."""
QUOTAS: Final = Quotas(open_commands=2, proposals_per_day=3, content_bytes_per_day=1_000_000)
"""Per-tenant quotas in two-tenant scenarios."""
SHOP_IDS: Final = 1_000
"""The first post id on the second site."""


class Environment:
    """The state that all parts of one schedule share. `run.Schedule` adds the participants."""

    actors: Callers
    hunt: Auditor

    def __init__(self, bench: Bench, scenario: Scenario) -> None:
        self.bench = bench
        self.scenario = scenario
        self.loop = VirtualLoop(seeded(f"{scenario.seed} loop"))
        self.wall = Wall()
        self.disk_trouble = DiskTrouble(slow=scenario.disk_slow, lost=scenario.disk_lost, away=scenario.disk_away)
        self.world = self._world()
        self.witness = Witness(
            self.world,
            self._restrictions,
            self._grant_until,
            honest=scenario.kind.honest,
            approvals=scenario.approvals,
        )
        self.world.log.on_send = self.witness.sends
        self.ids = SeededIds(seeded(f"{scenario.seed} ids"))
        self.clock = VirtualClock(self.loop, self.wall, self.loop.world)
        offered = intent(_settings(scenario))
        upgraded = any(fault.act is Act.UPGRADE for fault in scenario.faults)
        down = any(fault.act is Act.WITHDRAW for fault in scenario.faults)
        intents = [offered, *([saga.intent(_settings(scenario))] if down else [])]
        self.releases: tuple[Catalog, ...] = (Catalog(intents), *((next_release(offered),) if upgraded else ()))
        quotas = QUOTAS if scenario.is_shared else None
        settings = DEFAULT_SETTINGS if scenario.kind is Kind.OUTAGE else SETTINGS
        if scenario.kind in (Kind.MIXED, Kind.FOCUS) and seeded(f"{scenario.seed} window").random() < 0.3:
            settings = replace(settings, retry_window_s=0.0)  # exercises what happens after the window has ended
        self.settings = replace(settings, windows=_windows(scenario), quotas=quotas)

    @property
    def catalog(self) -> Catalog:
        """Every definition that some process has."""
        return self.releases[-1]

    @property
    def _twins(self) -> bool:
        return any(offer.site == SHOP for offer in self.scenario.offers)

    def _world(self) -> World:
        log = Log(outage=self.scenario.outage)

        def wire(system: str, limits: Limits) -> Wire:
            rng = seeded(f"{self.scenario.seed} {system}")
            troubled = self.scenario.focus in (None, system)
            return Wire(self.loop, rng, log, system, limits, self.scenario.trouble if troubled else Trouble())

        def site(system: str, first_id: int) -> Site:
            made = wire(system, self.scenario.site)
            return Site(made, plugin=self.scenario.plugin, alters=self.scenario.alters, first_id=first_id)

        table, relay, edge = self.scenario.table, self.scenario.relay, self.scenario.edge
        watching = self.scenario.monitoring
        sites = {BLOG: site("wordpress", 1), **({SHOP: site("wordpress/shop", SHOP_IDS)} if self._twins else {})}
        return World(
            loop=self.loop,
            log=log,
            sites=sites,
            libraries={name: Library(one) for name, one in sites.items()},
            table=None if table is None else Table(wire("publications", table)),
            relay=None if relay is None else Relay(wire("mail", relay)),
            edge=None if edge is None else _edge(partial(wire, limits=edge)),
            checks=None if watching is None else Checks(wire("monitoring", watching)),
        )

    def _restrictions(self) -> frozenset[str]:
        return self.bench.read(lambda conn: frozenset(found.scope for found in authority.restrictions(conn)))

    def _grant_until(self, root_id: str) -> int | None:
        grant = self.bench.read(lambda conn: authority.find_grant(conn, root_id))
        return None if grant is None else grant.grant_until_ms


def _edge(wire: Callable[[str], Wire]) -> Edge:
    return Edge(
        branches=Branches(wire("github")), copies=Copies(wire("cloudflare")), receiver=Receiver(wire("webhook"))
    )


def _settings(scenario: Scenario) -> PublishSettings:
    beside = scenario.edge is not None
    purge = ("{url}",) if beside else ()
    return PublishSettings(
        sites={name: SiteRules(url=f"https://{name}.example/{{slug}}/", purge=purge) for name in (BLOG, SHOP)},
        archive=beside,
        pull_request=scenario.pulls,
        webhooks=frozenset({HOOK} if beside else ()),
        lists={"team": ("team@blog.example",)},
        publications=scenario.table is not None,
        monitoring=scenario.monitoring is not None,
        mail=scenario.relay is not None,
        mail_domain="remit.example",
        approval_ttl_s=scenario.approval_ttl_s,
        deadline_s=scenario.deadline_s,
    )


def _windows(scenario: Scenario) -> Windows:
    begun = datetime.fromtimestamp(EPOCH_MS // 1000, UTC)
    spans = [(begun + timedelta(seconds=first), begun + timedelta(seconds=last)) for first, last in scenario.windows]
    return Windows(tuple(Window(when=Dated(begins=a, ends=b), zone=ZoneInfo("UTC")) for a, b in spans))
