"""Builds the virtual clock, fake systems, catalog and engine settings for one scenario."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final
from zoneinfo import ZoneInfo

from execution.articles.publishing.saga import publish_intent
from execution.articles.settings import PublishSettings, SiteRules
from execution.articles.withdrawal import saga
from execution.catalog import Catalog
from execution.core.retry import RetryPolicy
from execution.core.windows import FreezeWindow, FreezeWindows, OneOffPeriod
from execution.settings import EngineSettings, TenantQuotas
from execution.store.access import authority
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.fakes.database_mail import FakeMailRelay, FakePublications
from server.simulation.engine.fakes.git_cache_webhook import (
    HOOK,
    FakePageCache,
    FakeRepository,
    FakeWebhookReceiver,
    SecondarySystems,
)
from server.simulation.engine.fakes.media import FakeMediaLibrary
from server.simulation.engine.fakes.monitoring import FakeMonitoring
from server.simulation.engine.fakes.wordpress import SimulatedWordPress
from server.simulation.engine.fakes.world import SimulatedWorld
from server.simulation.engine.journal_io import DiskFaultRates
from server.simulation.engine.loop import VirtualLoop
from server.simulation.engine.monitors.witness import InvariantMonitor
from server.simulation.engine.network import EffectLog, FaultRates, SimulatedNetwork, SystemLimits
from server.simulation.engine.next_release import next_release
from server.simulation.engine.participants import AuditActor, CallerActors
from server.simulation.engine.scenario import BLOG, SHOP, FaultAction, Scenario, WorldKind
from server.simulation.engine.seeded_machine import EPOCH_MS, SeededIds, VirtualClock, VirtualWallClock, seeded_random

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
QUOTAS: Final = TenantQuotas(open_commands=2, proposals_per_day=3, content_bytes_per_day=1_000_000)
"""Per-tenant quotas in two-tenant scenarios."""
SHOP_IDS: Final = 1_000
"""The first post id on the second site."""


class ScheduleEnvironment:
    """The state that all parts of one schedule share. `run.Schedule` adds the participants."""

    actors: CallerActors
    hunt: AuditActor

    def __init__(self, bench: SimulationDatabase, scenario: Scenario) -> None:
        self.bench = bench
        self.scenario = scenario
        self.loop = VirtualLoop(seeded_random(f"{scenario.seed} loop"))
        self.wall = VirtualWallClock()
        self.disk_trouble = DiskFaultRates(slow=scenario.disk_slow, lost=scenario.disk_lost, away=scenario.disk_away)
        self.world = self._build_world()
        self.witness = InvariantMonitor(
            self.world,
            self._restricted_scopes,
            self._grant_expiry_ms,
            honest=scenario.kind.respects_bounds,
            approvals=scenario.approvals,
        )
        self.world.log.on_send = self.witness.check_send
        self.ids = SeededIds(seeded_random(f"{scenario.seed} ids"))
        self.clock = VirtualClock(self.loop, self.wall, self.loop.world)
        offered = publish_intent(_publish_settings(scenario))
        upgraded = any(fault.act is FaultAction.UPGRADE for fault in scenario.faults)
        down = any(fault.act is FaultAction.WITHDRAW for fault in scenario.faults)
        intents = [offered, *([saga.withdrawal_intent(_publish_settings(scenario))] if down else [])]
        self.releases: tuple[Catalog, ...] = (Catalog(intents), *((next_release(offered),) if upgraded else ()))
        quotas = QUOTAS if scenario.is_shared else None
        settings = DEFAULT_SETTINGS if scenario.kind is WorldKind.OUTAGE else SETTINGS
        if (
            scenario.kind in (WorldKind.MIXED, WorldKind.FOCUS)
            and seeded_random(f"{scenario.seed} window").random() < 0.3
        ):
            settings = replace(settings, retry_window_s=0.0)  # exercises what happens after the window has ended
        self.settings = replace(settings, windows=_freeze_windows(scenario), quotas=quotas)

    @property
    def catalog(self) -> Catalog:
        """Every definition that some process has."""
        return self.releases[-1]

    @property
    def _has_second_site(self) -> bool:
        return any(offer.site == SHOP for offer in self.scenario.offers)

    def _build_world(self) -> SimulatedWorld:
        log = EffectLog(outage=self.scenario.outage)

        def build_network(system: str, limits: SystemLimits) -> SimulatedNetwork:
            rng = seeded_random(f"{self.scenario.seed} {system}")
            troubled = self.scenario.focus in (None, system)
            return SimulatedNetwork(
                self.loop, rng, log, system, limits, self.scenario.trouble if troubled else FaultRates()
            )

        def build_site(system: str, first_id: int) -> SimulatedWordPress:
            made = build_network(system, self.scenario.site)
            return SimulatedWordPress(made, plugin=self.scenario.plugin, alters=self.scenario.alters, first_id=first_id)

        table, relay, edge = self.scenario.table, self.scenario.relay, self.scenario.edge
        watching = self.scenario.monitoring
        sites = {
            BLOG: build_site("wordpress", 1),
            **({SHOP: build_site("wordpress/shop", SHOP_IDS)} if self._has_second_site else {}),
        }
        return SimulatedWorld(
            loop=self.loop,
            log=log,
            sites=sites,
            libraries={name: FakeMediaLibrary(one) for name, one in sites.items()},
            table=None if table is None else FakePublications(build_network("publications", table)),
            relay=None if relay is None else FakeMailRelay(build_network("mail", relay)),
            edge=None if edge is None else _secondary_systems(partial(build_network, limits=edge)),
            checks=None if watching is None else FakeMonitoring(build_network("monitoring", watching)),
        )

    def _restricted_scopes(self) -> frozenset[str]:
        return self.bench.read(lambda conn: frozenset(found.scope for found in authority.restrictions(conn)))

    def _grant_expiry_ms(self, root_id: str) -> int | None:
        grant = self.bench.read(lambda conn: authority.find_grant(conn, root_id))
        return None if grant is None else grant.grant_until_ms


def _secondary_systems(wire: Callable[[str], SimulatedNetwork]) -> SecondarySystems:
    return SecondarySystems(
        branches=FakeRepository(wire("github")),
        copies=FakePageCache(wire("cloudflare")),
        receiver=FakeWebhookReceiver(wire("webhook")),
    )


def _publish_settings(scenario: Scenario) -> PublishSettings:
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


def _freeze_windows(scenario: Scenario) -> FreezeWindows:
    begun = datetime.fromtimestamp(EPOCH_MS // 1000, UTC)
    spans = [(begun + timedelta(seconds=first), begun + timedelta(seconds=last)) for first, last in scenario.windows]
    return FreezeWindows(
        tuple(FreezeWindow(when=OneOffPeriod(begins=a, ends=b), zone=ZoneInfo("UTC")) for a, b in spans)
    )
