"""An open home: its configuration, its journal and the services on top of them. `server.app` builds it.

Services are imported on first use, so that workers and CLI commands never load MCP.
"""

import asyncio
import os
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING

from capabilities.jwks import KeySource
from capabilities.token import TokenVerifier
from execution.articles.status.reader import ArticleStatusReader
from execution.bus.signals import Signals
from execution.catalog import Catalog
from execution.ports import Ports
from execution.settings import EngineSettings
from execution.store.incarnation import JournalIdentity
from execution.store.rate_limits import SharedRates
from execution.store.writer import Store
from server.configuration.loader import Config
from server.configuration.settings import RateLimitedSection, Settings
from server.machine import SystemClock, SystemJitter, UlidGenerator

if TYPE_CHECKING:
    from execution.admin.inbox import Inbox
    from execution.admin.operations import Operations
    from execution.admission.intake import Intake
    from execution.bus.protocol import Bus
    from execution.core.command import DueSaga
    from execution.engine.observer import Observer
    from execution.engine.scheduling.throttle import Throttle, ThrottleRules
    from execution.worker import Worker
    from server.gateway.callers import TokenFile
    from server.gateway.tools import GatewayTools


@dataclass(frozen=True, slots=True, kw_only=True)
class Installation:
    """The configuration and open journal of one home. `wake` notifies a worker when no bus is open."""

    config: Config
    clock: SystemClock
    ids: UlidGenerator
    store: Store
    catalog: Catalog
    status: ArticleStatusReader
    engine: EngineSettings
    identity: JournalIdentity
    signals: Signals = field(default_factory=Signals)
    wake: Callable[[DueSaga], None] | None = None

    @property
    def tenant(self) -> str:
        """The one tenant of this installation."""
        return self.config.settings.gateway.tenant

    def operations(self) -> Operations:
        """Return the operator actions."""
        from execution.admin.operations import Operations

        return Operations(self.store, self.clock, self.wake)

    def intake(self, wake: Callable[[DueSaga], None] | None = None) -> Intake:
        """Return the service that accepts proposals. `wake` notifies a worker."""
        from execution.admission.intake import Intake
        from server.permissions.agent_owners import ProposalOwners

        wake = wake or self.wake
        return Intake(
            self.store,
            self.catalog,
            self.clock,
            self.ids,
            self.engine,
            wake=wake,
            offload=asyncio.to_thread,
            person_of=ProposalOwners(self.config, self.store, self.clock).person_of,
        )

    def inbox(self) -> Inbox:
        """Return the inbox for external reports. The caller must authenticate their source."""
        from execution.admin.inbox import Inbox

        return Inbox(self.store, self.clock, self.ids, self.tenant)

    def worker(self, ports: Ports, bus: Bus) -> Worker:
        """Build a worker. `bus` announces the commands that need work."""
        from execution.articles.hooks import STANDARD_HOOKS
        from execution.worker import Worker
        from server.permissions.operators import ConfiguredOperators, approvers_of, known_operators
        from server.permissions.person_limits import PersonLimits
        from server.permissions.size_limits import ConfiguredSizeLimits

        self.status.assume_worker()
        return Worker(
            hooks=STANDARD_HOOKS,
            store=self.store,
            catalog=self.catalog,
            ports=ports,
            clock=self.clock,
            ids=self.ids,
            chance=SystemJitter(),
            settings=self.engine,
            owner=f"{socket.gethostname()}:{os.getpid()}",
            installation=self.identity.installation,
            incarnation=self.identity.incarnation,
            approvers=ConfiguredOperators(self.config, approvers_of),
            operators=ConfiguredOperators(self.config, known_operators),
            size_limits=ConfiguredSizeLimits(self.config).current,
            limits_of=PersonLimits(self.config, self.store).of_command,
            bus=bus,
            pace=self.throttle(),
            signals=self.signals,
        )

    def rates(self) -> SharedRates:
        """Return the rate limit counters that all processes share."""
        return SharedRates(self.store, self.clock.now_ms)

    def throttle(self) -> Throttle:
        """Build a throttle for the external systems."""
        from execution.engine.scheduling.throttle import Throttle

        return Throttle(self.clock, throttle_rules(self.config.settings, self.catalog), shared=self.rates())

    def build_observer(self, ports: Ports, pace: Throttle, patience_s: float = 0.0) -> Observer:
        """Build an observer, which reads external systems without holding a lease."""
        from execution.engine.observer import Observer
        from execution.engine.performer import Performer

        performer = Performer(
            ports=ports, observe_deadline_s=self.engine.observe_deadline_s, ceiling_s=self.engine.preview_ceiling_s
        )
        installation = self.identity.installation
        return Observer(
            performer=performer, clock=self.clock, pace=pace, installation=installation, patience_s=patience_s
        )

    def verifier(self) -> TokenVerifier:
        """Build the token verifier. Raises KeyFileError."""
        gateway = self.config.settings.gateway
        keys, custom = KeySource(self.config.path(gateway.jwks)), tuple(self.config.settings.intent)
        return TokenVerifier(
            keys=keys, issuer=gateway.issuer, audience=gateway.audience, tenant=gateway.tenant, custom=custom
        )

    def token_file(self) -> TokenFile:
        """Return the caller of a stdio gateway, identified by its token file. Raises KeyFileError."""
        from server.gateway.callers import TokenFile

        return TokenFile(path=self.config.token_file, verifier=self.verifier(), clock=self.clock)

    def tools(self, wake: Callable[[DueSaga], None] | None = None, stop: asyncio.Event | None = None) -> GatewayTools:
        """Build the MCP tools. `wake` notifies a worker, and `stop` ends all waits."""
        from capabilities.details import grant_action_named
        from execution.admission.reads import ReadQuotas
        from execution.admission.withdrawals import Withdrawals
        from server.configuration.phones import phone_owner
        from server.gateway.advice.token_origin import with_origin_advice
        from server.gateway.gateway import Gateway
        from server.gateway.offers import propose_tools_for
        from server.gateway.preview import PlanPreviewer
        from server.gateway.proposals.plans import plan_offers
        from server.gateway.proposals.undo import UndoAuthorizer, undo_offers
        from server.gateway.queries.reads import ReadService
        from server.gateway.records import StoreRecords
        from server.gateway.tools import GatewayTools
        from server.gateway.wrapped import wrapped_offers, wrapped_queries
        from server.permissions.former_agents import FormerAgents
        from server.permissions.operators import ConfiguredOperators, known_operators
        from server.permissions.person_limits import PersonLimits

        settings, intake = self.config.settings, self.intake(wake)
        gateway = Gateway(
            verifier=self.verifier(),
            proposals=intake,
            statuses=self.status,
            records=StoreRecords(self.store, self.clock, ConfiguredOperators(self.config, known_operators)),
            clock=self.clock,
            rates=self.rates(),
            limits_of=PersonLimits(self.config, self.store).of_agent,
            former_work_of=FormerAgents(self.config, self.store).work_before,
            advise=partial(with_origin_advice, self.store),
            lists=frozenset(name for name in settings.notify if phone_owner(self.config, name) is None),
            places={grant_action_named(name): places for name, places in settings.grants().items()},
        )
        quotas = ReadQuotas(settings.limits.reads_per_hour, settings.limits.read_mib_per_hour * 2**20)
        reads = ReadService(
            gateway=gateway,
            store=self.store,
            catalog=self.catalog,
            clock=self.clock,
            ids=self.ids,
            quotas=quotas,
            console_link=settings.console.link,
            signals=self.signals,
            stop=stop,
        )
        single = [name for name in settings.grants() if name not in self.catalog.servers]
        offers = (*propose_tools_for(self.catalog, single), *wrapped_offers(self.catalog))
        return GatewayTools(
            reads=reads,
            gateway=gateway,
            previewer=PlanPreviewer(intake, self.catalog),
            clock=self.clock,
            ids=self.ids,
            stop=stop,
            offers=(*offers, *plan_offers(offers), *undo_offers(offers)),
            undos=UndoAuthorizer(gateway, self.store, self.catalog, Withdrawals(self.store, self.clock, wake)),
            outage=self.store.outage,
            queries=tuple(wrapped_queries(self.catalog)),
            is_running=self.status.is_running,
            settings=settings,
            signals=self.signals,
        )


def throttle_rules(settings: Settings, catalog: Catalog | None = None) -> dict[str, ThrottleRules]:
    """Return the rate limits of each external system, by throttle name."""
    systems: dict[str, RateLimitedSection | None] = {f"wordpress/{name}": site for name, site in settings.site.items()}
    systems |= {f"services/{name}": section for name, section in settings.service.items()}
    systems |= {
        "github": settings.github,
        "publications": settings.publications,
        "monitoring": settings.monitoring,
        "mail": settings.mail,
    }
    shared: dict[str, Sequence[RateLimitedSection]] = {
        "cloudflare": [site.cloudflare for site in settings.site.values() if site.cloudflare is not None],
        "webhook": [found for found in settings.notify.values() if found.is_webhook],
    }
    throttles: dict[str, set[str]] = {name: set() for name in settings.intent}
    for intent in catalog.intents.values() if catalog else ():
        for place, limits in settings.intent[intent.grant].places().items() if intent.grant in settings.intent else ():
            for name in {action.throttled_as(place) for action in intent.definition.actions}:
                shared[name] = [*shared.get(name, ()), limits, *filter(None, [systems.get(name)])]
                throttles[intent.grant].add(name)
    for server in catalog.servers.values() if catalog else ():
        for place, limits in settings.intent[server.grant].places().items():
            for name in {read.throttle(place) for read in server.reads}:
                shared[name] = [*shared.get(name, ()), limits]
                throttles[server.grant].add(name)
    paces = {name: _rules_of_section(section) for name, section in systems.items() if section is not None}
    paces |= {name: _strictest_rules(sections) for name, sections in shared.items() if sections}
    for site, section in settings.site.items():
        if of_intents := {name for grant in settings.site_intents(site) for name in throttles[grant]}:
            host = f"site:{site}"
            paces |= {name: replace(paces[name], within=host) for name in (f"wordpress/{site}", *of_intents)}
            paces[host] = _rules_of_section(section)
    return paces


def _strictest_rules(sections: Sequence[RateLimitedSection]) -> ThrottleRules:
    """Combine sections that share a throttle: Cloudflare limits per account, and webhooks count as one system."""
    from execution.engine.scheduling.throttle import ThrottleRules

    limits = [section.per_minute for section in sections if section.per_minute is not None]
    return ThrottleRules(
        concurrent=min(section.concurrent for section in sections),
        per_minute=min(limits, default=None),
        burst=min(section.burst for section in sections),
    )


def _rules_of_section(section: RateLimitedSection) -> ThrottleRules:
    from execution.engine.scheduling.throttle import ThrottleRules

    return ThrottleRules(concurrent=section.concurrent, per_minute=section.per_minute, burst=section.burst)
