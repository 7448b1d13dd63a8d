"""All fake systems of one schedule. Their state is the ground truth for the invariants."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass

from execution.articles.ports.sites import SitePorts
from execution.ports import Ports
from execution.store.writer import Store
from server.simulation.engine.fakes.database_mail import FakeMailRelay, FakePublications, JournalArtifacts
from server.simulation.engine.fakes.git_cache_webhook import HOOK, SecondarySystems
from server.simulation.engine.fakes.media import FakeMediaLibrary
from server.simulation.engine.fakes.monitoring import FakeMonitoring
from server.simulation.engine.fakes.wordpress import FakePost, SimulatedWordPress
from server.simulation.engine.loop import SimulatedProcess, VirtualLoop
from server.simulation.engine.network import EffectLog, FaultRates, RecordedEffect, SimulatedNetwork
from server.simulation.engine.scenario import BLOG


@dataclass(slots=True, kw_only=True)
class SimulatedWorld:
    """The modelled systems with their true history."""

    loop: VirtualLoop
    log: EffectLog
    sites: Mapping[str, SimulatedWordPress]
    table: FakePublications | None
    relay: FakeMailRelay | None
    edge: SecondarySystems | None = None
    checks: FakeMonitoring | None = None
    libraries: Mapping[str, FakeMediaLibrary]

    def ports(self, store: Store, opening: Callable[[], Awaitable[None]] | None = None) -> Ports:
        """The ports of one worker. `opening`: what happens when it reads content."""
        edge = self.edge
        return SitePorts(
            artifacts=JournalArtifacts(store, opening),
            wordpress=self.sites,
            media=self.libraries,
            publications=self.table,
            mail=self.relay,
            monitoring=self.checks,
            repository=None if edge is None else edge.branches,
            caches={} if edge is None else dict.fromkeys(self.sites, edge.copies),
            webhooks={} if edge is None else {HOOK: edge.receiver},
        )

    @property
    def site(self) -> SimulatedWordPress:
        """The site on which manual edits happen."""
        return self.sites[BLOG]

    def post(self, post_id: str | int) -> FakePost | None:
        """Find a post on any site. Ids are unique across sites."""
        found = (site.posts.get(int(post_id)) for site in self.sites.values())
        return next((post for post in found if post is not None), None)

    @property
    def wires(self) -> tuple[SimulatedNetwork, ...]:
        """All connections."""
        others = [system.wire for system in (self.table, self.relay, self.checks) if system is not None]
        beside = () if self.edge is None else self.edge.wires
        return (*(site.wire for site in self.sites.values()), *others, *beside)

    def stop_faults(self) -> None:
        """Stop external faults. In-flight requests still arrive."""
        for wire in self.wires:
            wire.trouble = FaultRates()

    def unbounded_pause(self, process: SimulatedProcess) -> float | None:
        """The longest pause that the declared bounds allow this process now; None when any pause is allowed."""
        limits = [
            wire.limits.pause_s
            for wire in self.wires
            if wire.limits.incomplete_s is None and process in wire.unwritten.values()
        ]
        return min(limits, default=None)

    def effects(self, operation: str, by: str = "remit") -> list[RecordedEffect]:
        """The true effects of one kind."""
        return [effect for effect in self.log.effects if effect.operation == operation and effect.by == by]

    def was_published(self, digests: Collection[str]) -> bool:
        """Whether a publication with one of those request digests ever took effect."""
        return any(effect.digest in digests for effect in self.effects("publish"))

    def was_published_by_hand(self) -> bool:
        """Whether a person ever published one of our posts."""
        return bool(self.effects("publish", by="person"))

    def is_live(self, digests: Collection[str]) -> bool:
        """Whether content published by one of these request digests is live and unchanged."""
        for effect in self.effects("publish"):
            post = self.post(effect.key)
            version = effect.now
            for tagging in self.effects("complete"):
                if (tagging.key, tagging.was) == (effect.key, version):
                    version = tagging.now
            if effect.digest in digests and post is not None and post.version == version:
                return True
        return False

    def was_edited_manually(self, post_id: str) -> bool:
        """Whether a person ever wrote that post."""
        return any(effect.by == "person" and effect.key == post_id for effect in self.log.effects)
