"""Generates a schedule's proposals, operators, systems and faults from its seed."""

from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Final

from server.simulation.engine.journal_io import CommitSide
from server.simulation.engine.network import FaultRates, Outage, SystemLimits
from server.simulation.engine.seeded_machine import seeded_random

TENANT: Final = "acme"
OTHER: Final = "umbrella"
"""The tenants; most schedules have the first alone."""
ARTICLE: Final = "article-0028"
BLOG: Final = "blog"
SHOP: Final = "shop"
"""The sites."""

IMAGE: Final = b"\x89PNG\r\n\x1a\n a cup of tea"
"""Stored before anybody proposes anything."""


class WorldKind(StrEnum):
    """Which world a schedule plays in.

    MIXED: every fault, bounds kept. CALM: none. FOCUS: one system misbehaves badly while people turn back. STALLED:
    workers stand still between fence and write and go on later, over slow disks and clocks that are set. CLOCKS: the
    wall clock jumps forward while requests linger. DEADLY: what is to be published ends every process that opens it.
    RESTORED: a backup takes the journal's place. TWINS: one article on two sites, published again on purpose. UPGRADED:
    another release, whose saga has one step more, takes the place of the one that is there, process by process.
    WITHDRAWN: an operator has taken down what was published, while later versions come. EDGE: with a repository, a
    cache and a receiver of events. WHOLE: with every step that a publication can have, and people who work in those
    systems too. TENANTS: one is in trouble, the other is not. WINDOWS: freeze windows begin and end while articles are
    decided and sent. FRONT: a front repeats requests. LYING: bounds do not hold. In the last two nobody can promise
    more than that ghosts are known.

    OUTAGE: one system is down for a while, the engine has its default settings and no operator helps.
    SLOW: like MIXED, and each read takes seconds, so that a check outlasts a lease and a lookup its freshness.
    """

    MIXED = "mixed"
    CALM = "calm"
    FOCUS = "focus"
    STALLED = "stalled"
    CLOCKS = "clocks"
    DEADLY = "deadly"
    RESTORED = "restored"
    TWINS = "twins"
    UPGRADED = "upgraded"
    WITHDRAWN = "withdrawn"
    EDGE = "edge"
    WHOLE = "whole"
    TENANTS = "tenants"
    WINDOWS = "windows"
    OUTAGE = "outage"
    SLOW = "slow"
    FRONT = "front"
    LYING = "lying"

    @property
    def respects_bounds(self) -> bool:
        """Whether external systems respect their declared bounds."""
        return self not in (WorldKind.FRONT, WorldKind.LYING)


class ApprovalBehaviour(StrEnum):
    """What the modelled operator does with an approval request."""

    APPROVE = "approve"
    REJECT = "reject"
    IGNORE = "ignore"
    WITHDRAW = "withdraw"
    WRONG_HASH = "wrong_hash"


class RulingBehaviour(StrEnum):
    """How the simulated operator rules: after checking, at random, never, or by trying each verdict in turn."""

    HONEST = "honest"
    CARELESS = "careless"
    SILENT = "silent"
    PATIENT = "patient"


class FaultAction(StrEnum):
    """Something that happens to the schedule."""

    KILL = "kill"
    KILL_GATEWAY = "kill_gateway"
    PAUSE = "pause"
    SUSPEND = "suspend"
    WALL = "wall"
    FREEZE = "freeze"
    REVOKE = "revoke"
    CANCEL = "cancel"
    EDIT = "edit"
    TRASH = "trash"
    SQUAT = "squat"
    PUBLISH = "publish"
    RESTORE = "restore"
    UPGRADE = "upgrade"
    WITHDRAW = "withdraw"
    PUSH = "push"
    MERGE = "merge"
    CLOSE = "close"


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduledFault:
    """A fault, triggered at a callback count or a time.

    `amount` is in seconds: the length of a pause or clock jump, or the time until the restart, unfreeze, restore or
    end of the upgrade.
    """

    act: FaultAction
    at_step: int | None = None
    at_s: float | None = None
    amount: float = 0.0
    pick: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduledProposal:
    """One proposal by an agent, at that second. repeats: what was published first is to be published again."""

    at_s: float
    agent: str
    version: int
    title: str
    site: str = BLOG
    tenant: str = TENANT
    repeats: bool = False
    notify: bool = False
    publish_after_s: float | None = None
    image: bool = False
    inline_image: bool = False
    tags: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class CrashPoint:
    """The process that makes the k-th commit dies there (counted over all processes)."""

    commit: int
    side: CommitSide


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """The inputs of one simulation, with times in virtual seconds.

    deadly: from this read of the content onwards, the reading worker crashes.
    windows: the start and end of each freeze window.
    approvals: approvers required per proposal.
    pulls: whether archiving opens a pull request.
    """

    seed: str
    kind: WorldKind
    workers: int
    site: SystemLimits
    table: SystemLimits | None
    relay: SystemLimits | None
    plugin: bool
    alters: bool
    trouble: FaultRates
    disk_slow: float
    disk_lost: float
    disk_away: float
    bus_loses: float
    bus_doubles: float
    offers: tuple[ScheduledProposal, ...]
    answer: ApprovalBehaviour
    answer_s: float
    rules: RulingBehaviour
    faults: tuple[ScheduledFault, ...]
    faults_until_s: float
    grant_s: float | None
    max_uses: int | None
    deadline_s: float
    approval_ttl_s: float
    deaths: tuple[CrashPoint, ...] = ()
    focus: str | None = None
    deadly: int | None = None
    edge: SystemLimits | None = None
    monitoring: SystemLimits | None = None
    pulls: bool = False
    windows: tuple[tuple[float, float], ...] = ()
    approvals: int = 1
    outage: Outage | None = None

    @property
    def is_shared(self) -> bool:
        """Whether two tenants have one installation."""
        return any(offer.tenant == OTHER for offer in self.offers)


STEPS_TYPICAL: Final = 500
"""Callbacks within which an undisturbed publication ends: where faults are aimed."""


def mixed_scenario(seed: int, kind: WorldKind = WorldKind.MIXED) -> Scenario:
    """The mixed world of a seed, and those that differ from it in one thing."""
    rng = seeded_random(f"scenario {kind} {seed}")
    offers = _random_proposals(rng)
    mail = any(offer.notify for offer in offers)
    intensity = rng.choice((0.0, 0.1, 0.3, 0.6))
    return Scenario(
        seed=f"{kind} {seed}",
        kind=kind,
        workers=rng.choice((1, 2, 2, 3)),
        site=random_limits(rng),
        table=random_limits(rng) if rng.random() < 0.7 else None,
        relay=random_limits(rng) if mail else None,
        plugin=rng.random() < 0.3,
        alters=rng.random() < 0.3,
        trouble=_random_fault_rates(rng, kind, intensity),
        disk_slow=rng.choice((0.0, 0.0, 0.1)),
        disk_lost=rng.choice((0.0, 0.0, 0.05)),
        disk_away=rng.choice((0.0, 0.0, 0.05)),
        bus_loses=rng.choice((0.0, 0.3)),
        bus_doubles=rng.choice((0.0, 0.3)),
        offers=offers,
        answer=rng.choices(tuple(ApprovalBehaviour), (12, 2, 1, 2, 1))[0],
        answer_s=rng.choice((0.0, 1.0, 5.0, 25.0)),
        rules=rng.choice(
            (RulingBehaviour.HONEST, RulingBehaviour.HONEST, RulingBehaviour.CARELESS, RulingBehaviour.SILENT)
        ),
        faults=_random_faults(rng),
        faults_until_s=rng.choice((30.0, 60.0)),
        grant_s=rng.choice((None, None, None, None, 8.0, 20.0)),
        max_uses=rng.choice((None, 1, 2)),
        deadline_s=rng.choice((3600.0, 3600.0, 40.0)),
        approval_ttl_s=40.0,
    )


def fault_free_scenario(
    seed: str, deaths: tuple[CrashPoint, ...] = (), *, versions: int = 1, workers: int = 1
) -> Scenario:
    """An undisturbed publication with every step; only the named deaths happen."""
    limits = SystemLimits()
    offers = tuple(
        ScheduledProposal(at_s=30.0 * (number - 1), agent="writer", version=number, title="Tea", notify=True)
        for number in range(1, versions + 1)
    )
    return Scenario(
        seed=f"calm {seed}",
        kind=WorldKind.CALM,
        workers=workers,
        site=limits,
        table=limits,
        relay=limits,
        plugin=False,
        alters=False,
        trouble=FaultRates(),
        disk_slow=0.0,
        disk_lost=0.0,
        disk_away=0.0,
        bus_loses=0.0,
        bus_doubles=0.0,
        offers=offers,
        answer=ApprovalBehaviour.APPROVE,
        answer_s=0.0,
        rules=RulingBehaviour.SILENT,
        faults=(),
        faults_until_s=30.0 * versions,
        grant_s=None,
        max_uses=None,
        deadline_s=3600.0,
        approval_ttl_s=600.0,
        deaths=deaths,
    )


def _random_proposals(rng: Random) -> tuple[ScheduledProposal, ...]:
    notify = rng.random() < 0.5
    later = rng.choice((None, None, None, 15.0))
    first = ScheduledProposal(at_s=0.0, agent="writer", version=1, title="Tea", notify=notify, publish_after_s=later)
    more: list[ScheduledProposal] = []
    if rng.random() < 0.3:
        agent = rng.choice(("writer", "second"))
        more.append(ScheduledProposal(at_s=rng.random() * 6.0, agent=agent, version=1, title="Tea", notify=notify))
    if rng.random() < 0.15:
        more.append(
            ScheduledProposal(at_s=rng.random() * 6.0, agent="second", version=1, title="Coffee", notify=notify)
        )
    if rng.random() < 0.45:
        at_s = rng.choice((rng.random() * 8.0, 20.0 + rng.random() * 20.0))
        agent = rng.choice(("writer", "second"))
        more.append(
            ScheduledProposal(at_s=at_s, agent=agent, version=2, title=rng.choice(("Tea", "More tea")), notify=notify)
        )
    return (first, *more)


def random_limits(rng: Random) -> SystemLimits:
    return SystemLimits(
        transit_s=rng.choice((1.0, 4.0, 8.0)),
        run_s=rng.choice((1.0, 5.0, 25.0)),
        incomplete_s=rng.choice((None, 3.0, 8.0)),
        stale_s=rng.choice((0.0, 0.0, 3.0)),
        pause_s=rng.choice((0.5, 2.0)),
        run_known=rng.random() < 0.9,
    )


def _random_fault_rates(rng: Random, kind: WorldKind, intensity: float) -> FaultRates:
    return FaultRates(
        write=intensity,
        read=rng.choice((0.0, 0.1, 0.3)),
        connect=rng.choice((0.0, 0.1, 0.3)),
        duplicates=0.3 if kind is WorldKind.FRONT else 0.0,
        lying=0.2 if kind is WorldKind.LYING else 0.0,
    )


_ACTS: Final = (
    (FaultAction.KILL, 6.0),
    (FaultAction.KILL_GATEWAY, 1.0),
    (FaultAction.PAUSE, 5.0),
    (FaultAction.SUSPEND, 2.0),
    (FaultAction.WALL, 2.0),
    (FaultAction.FREEZE, 2.0),
    (FaultAction.REVOKE, 1.5),
    (FaultAction.CANCEL, 1.5),
    (FaultAction.EDIT, 1.5),
    (FaultAction.TRASH, 0.5),
    (FaultAction.SQUAT, 0.5),
    (FaultAction.PUBLISH, 0.7),
)


def _random_faults(rng: Random) -> tuple[ScheduledFault, ...]:
    many = rng.choice((0, 1, 2, 3, 5))
    acts = rng.choices([act for act, _ in _ACTS], [weight for _, weight in _ACTS], k=many)
    return tuple(_random_fault(rng, act) for act in acts)


def _random_fault(rng: Random, act: FaultAction) -> ScheduledFault:
    by_step = rng.random() < 0.7
    amount = rng.choice((0.5, 3.0, 12.0, 25.0)) * (0.5 + rng.random())
    if act is FaultAction.WALL:
        amount = rng.choice((-20.0, -2.0, 2.0, 20.0, 600.0)) * (0.5 + rng.random() / 2)
    return ScheduledFault(
        act=act,
        at_step=int(rng.random() * STEPS_TYPICAL) if by_step else None,
        at_s=None if by_step else rng.random() * 30.0,
        amount=amount,
        pick=rng.random(),
    )
