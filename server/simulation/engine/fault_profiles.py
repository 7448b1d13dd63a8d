"""The fault profiles ("worlds") of `remit simulate --world`. Each makes one kind of fault frequent."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from random import Random
from typing import Final

from execution.core.definition import APPROVAL_TTL_S
from server.simulation.engine.network import OUTAGE_ERRORS, FaultRates, Outage, SystemLimits
from server.simulation.engine.scenario import (
    BLOG,
    OTHER,
    SHOP,
    STEPS_TYPICAL,
    ApprovalBehaviour,
    FaultAction,
    RulingBehaviour,
    Scenario,
    ScheduledFault,
    ScheduledProposal,
    WorldKind,
    fault_free_scenario,
    mixed_scenario,
    random_limits,
)
from server.simulation.engine.seeded_machine import seeded_random

EXCHANGES_TYPICAL: Final = 50
"""About as many reads, connects and sends as a publication with every step makes."""
PAIRED: Final = (6, 7, 13)
"""The seeds, modulo 20, whose proposals need two approvers."""


def scenario_for_seed(seed: int, kind: WorldKind = WorldKind.MIXED) -> Scenario:
    """The scenario of a seed."""
    drawn = _DRAWN.get(kind)
    found = mixed_scenario(seed, kind) if drawn is None else drawn(seed)
    return replace(found, approvals=2) if seed % 20 in PAIRED else found


def _base_scenario(kind: WorldKind, seed: int) -> Scenario:
    """Build a profile's base scenario, before the seed adds faults."""
    name = f"{kind} {seed}"
    return replace(fault_free_scenario(name), seed=name, kind=kind)


def _focused_scenario(seed: int) -> Scenario:
    """A short run with many unknown outcomes on one system, and reasons to compensate midway."""
    rng = seeded_random(f"scenario focus {seed}")
    later = ScheduledProposal(at_s=rng.random() * 12.0, agent="second", version=2, title="More tea", notify=True)
    cancel = ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 15.0)
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    freeze = ScheduledFault(
        act=FaultAction.FREEZE, at_s=rng.random() * 20.0, amount=rng.choice((10.0, 300.0)), pick=rng.random()
    )
    return replace(
        _base_scenario(WorldKind.FOCUS, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        table=random_limits(rng),
        relay=replace(random_limits(rng), run_known=True),
        trouble=FaultRates(write=0.7, read=rng.choice((0.0, 0.3)), connect=rng.choice((0.0, 0.3))),
        focus=rng.choice(("wordpress", "publications", "mail")),
        offers=(fault_free_scenario("").offers[0], *((later,) if rng.random() < 0.5 else ())),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=tuple(fault for fault in (cancel, kill, freeze) if rng.random() < 0.4),
        faults_until_s=60.0,
        grant_s=rng.choice((None, None, 8.0)),
    )


def _stalled_worker_scenario(seed: int) -> Scenario:
    """Two workers and short server timeouts. A stalled worker loses its lease and then resumes."""
    rng = seeded_random(f"scenario stalled {seed}")
    later = ScheduledProposal(at_s=rng.random() * 20.0, agent="second", version=2, title="More tea", notify=True)
    cancel = ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 20.0)
    step = ScheduledFault(act=FaultAction.WALL, at_s=rng.random() * 20.0, amount=rng.choice((-20.0, 20.0, 600.0)))
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _base_scenario(WorldKind.STALLED, seed),
        workers=2,
        site=_short_limits(rng),
        table=_short_limits(rng),
        relay=_short_limits(rng),
        plugin=rng.random() < 0.3,
        trouble=FaultRates(write=rng.choice((0.2, 0.5)), stalls=0.3),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(fault_free_scenario("").offers[0], *((later,) if rng.random() < 0.4 else ())),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=tuple(fault for fault in (cancel, step, kill) if rng.random() < 0.3),
        faults_until_s=60.0,
        answer=rng.choice((ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.WITHDRAW)),
    )


def _clock_jump_scenario(seed: int) -> Scenario:
    """Many unknown outcomes on a slow system, and a wall clock that jumps past its quiescence."""
    rng = seeded_random(f"scenario clocks {seed}")
    jumps = [
        ScheduledFault(act=FaultAction.WALL, at_s=rng.random() * 40.0, amount=60.0 + rng.random() * 60.0)
        for _ in range(3)
    ]
    slow = SystemLimits(transit_s=8.0, run_s=25.0, pause_s=0.5)
    return replace(
        _base_scenario(WorldKind.CLOCKS, seed),
        workers=rng.choice((1, 2)),
        site=slow,
        table=SystemLimits(),
        relay=SystemLimits(),
        trouble=FaultRates(write=0.7),
        focus="wordpress",
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=tuple(jumps),
        faults_until_s=60.0,
    )


def _crashing_payload_scenario(seed: int) -> Scenario:
    """A payload that crashes workers, with no other faults. An operator may review it, and the fleet may restart."""
    rng = seeded_random(f"scenario deadly {seed}")
    kills = [
        ScheduledFault(act=FaultAction.KILL, at_s=rng.random() * 60.0, amount=1.0, pick=rng.random()) for _ in range(3)
    ]
    return replace(
        _base_scenario(WorldKind.DEADLY, seed),
        workers=rng.choice((1, 2)),
        faults=tuple(kills[: rng.choice((0, 3))]),
        deadly=rng.choice((None, 0, 0, *range(1, 12))),
        trouble=FaultRates(write=rng.choice((0.0, 0.7))),
        rules=rng.choice((RulingBehaviour.SILENT, RulingBehaviour.SILENT, RulingBehaviour.CARELESS)),
    )


def _broken_bounds_scenario(seed: int) -> Scenario:
    """In every fifth schedule, approvals are slow and drafts arrive long after the declared bounds."""
    found = mixed_scenario(seed, WorldKind.LYING)
    if seed % 5 != 3:
        return found
    return replace(
        found,
        site=SystemLimits(transit_s=1.0, run_s=1.0, incomplete_s=None),
        plugin=False,
        focus="wordpress",
        trouble=FaultRates(lying=0.5),
        grant_s=None,
        answer=ApprovalBehaviour.APPROVE,
        answer_s=600.0,
        approval_ttl_s=1200.0,
        deadline_s=3600.0,
        faults=tuple(
            fault
            for fault in found.faults
            if fault.act not in (FaultAction.WALL, FaultAction.CANCEL, FaultAction.REVOKE)
        ),
    )


def _slow_system_scenario(seed: int) -> Scenario:
    """The mixed world, with its faults spread over the longer time that the work takes."""
    mixed = mixed_scenario(seed, WorldKind.SLOW)
    read_s = seeded_random(f"slowness {seed}").choice((1.5, 3.0, 7.0))
    faults = (replace(fault, at_s=fault.at_s * read_s) if fault.at_s else fault for fault in mixed.faults)
    return replace(
        mixed,
        site=replace(mixed.site, read_s=read_s),
        table=mixed.table and replace(mixed.table, read_s=read_s),
        faults=tuple(faults),
        faults_until_s=mixed.faults_until_s * read_s,
        approval_ttl_s=600.0,
    )


def _short_limits(rng: Random) -> SystemLimits:
    return SystemLimits(
        transit_s=1.0,
        run_s=rng.choice((1.0, 5.0)),
        incomplete_s=rng.choice((None, None, 3.0)),
        pause_s=rng.choice((0.5, 2.0)),
    )


def _restore_scenario(seed: int) -> Scenario:
    """A backup from a random instant is restored later, losing the record of requests sent since."""
    rng = seeded_random(f"scenario restored {seed}")
    again = ScheduledProposal(at_s=5.0 + rng.random() * 60.0, agent="second", version=2, title="More tea", notify=True)
    backup = ScheduledFault(act=FaultAction.RESTORE, at_s=rng.random() * 15.0, amount=0.5 + rng.random() * 20.0)
    cancel = ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 40.0)
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _base_scenario(WorldKind.RESTORED, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        table=random_limits(rng),
        relay=random_limits(rng),
        plugin=rng.random() < 0.3,
        trouble=FaultRates(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        offers=(fault_free_scenario("").offers[0], *((again,) if rng.random() < 0.5 else ())),
        answer=rng.choice(
            (ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.REJECT)
        ),
        answer_s=rng.choice((0.0, 5.0)),
        rules=RulingBehaviour.PATIENT
        if seed % 5 == 2
        else rng.choice((RulingBehaviour.HONEST, RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=(backup, *(fault for fault in (cancel, kill) if rng.random() < 0.3)),
        faults_until_s=80.0,
    )


def _two_site_scenario(seed: int) -> Scenario:
    """One article on two sites, with lost responses and gateway crashes.

    One command is cancelled, deliberately repeated, and possibly cancelled again.
    """
    rng = seeded_random(f"scenario twins {seed}")
    first = fault_free_scenario("").offers[0]
    twin = replace(first, at_s=rng.random() * 5.0, site=SHOP, agent=rng.choice(("writer", "second")))
    repeats = [replace(first, at_s=40.0 + rng.random() * 80.0, repeats=True) for _ in range(rng.choice((1, 2, 3)))]
    cancels = [
        ScheduledFault(act=FaultAction.CANCEL, at_s=1.0 + rng.random() * 6.0),
        *(
            ScheduledFault(act=FaultAction.CANCEL, at_s=45.0 + rng.random() * 80.0, pick=0.99)
            for _ in range(rng.choice((0, 3)))
        ),
    ]
    second = replace(first, at_s=rng.random() * 20.0, version=2, title="More tea", agent="second")
    deaths = [ScheduledFault(act=FaultAction.KILL_GATEWAY, at_s=rng.random() * 120.0) for _ in range(6)]
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _base_scenario(WorldKind.TWINS, seed),
        workers=rng.choice((1, 2)),
        plugin=rng.random() < 0.3,
        trouble=FaultRates(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        disk_lost=rng.choice((0.0, 0.1, 0.3)),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(first, twin, *repeats, *((second,) if rng.random() < 0.2 else ())),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        answer_s=rng.choice((0.0, 5.0, 5.0)),
        faults=(*cancels, *deaths, *((kill,) if rng.random() < 0.5 else ())),
        faults_until_s=140.0,
        grant_s=None,
    )


def _upgrade_scenario(seed: int) -> Scenario:
    """A rolling upgrade during publications to two sites.

    Workers of both releases crash, and operators cancel commands started by either.
    """
    rng = seeded_random(f"scenario upgraded {seed}")
    first = fault_free_scenario("").offers[0]
    twin = replace(first, at_s=rng.random() * 15.0, site=SHOP)
    later = [
        replace(first, at_s=10.0 + rng.random() * 40.0, version=2, title="More tea", site=site) for site in (BLOG, SHOP)
    ]
    kills = [
        ScheduledFault(act=FaultAction.KILL, at_s=rng.random() * 40.0, amount=1.0, pick=rng.random()) for _ in range(4)
    ]
    cancels = [ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 50.0, pick=rng.random()) for _ in range(2)]
    pause = ScheduledFault(
        act=FaultAction.PAUSE, at_s=rng.random() * 30.0, amount=3.0 + rng.random() * 20.0, pick=rng.random()
    )
    upgrade = ScheduledFault(act=FaultAction.UPGRADE, at_s=rng.random() * 15.0, amount=2.0 + rng.random() * 25.0)
    return replace(
        _base_scenario(WorldKind.UPGRADED, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        plugin=rng.random() < 0.3,
        trouble=FaultRates(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        bus_loses=rng.choice((0.0, 0.3)),
        offers=(first, twin, *(offer for offer in later if rng.random() < 0.6)),
        answer=rng.choice(
            (ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.REJECT)
        ),
        answer_s=rng.choice((0.0, 5.0, 15.0)),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=(upgrade, *(fault for fault in (*kills, *cancels, pause) if rng.random() < 0.4)),
        faults_until_s=60.0,
    )


def _freeze_window_scenario(seed: int) -> Scenario:
    """Freeze windows start between decision and effect, responses are lost, and workers crash or stall."""
    rng = seeded_random(f"scenario windows {seed}")
    later = ScheduledProposal(at_s=10.0 + rng.random() * 40.0, agent="second", version=2, title="More tea", notify=True)
    first_s = rng.random() * 12.0
    second_s = first_s + 20.0 + rng.random() * 60.0
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    pause = ScheduledFault(
        act=FaultAction.PAUSE, at_s=rng.random() * 15.0, amount=1.0 + rng.random() * 20.0, pick=rng.random()
    )
    return replace(
        _base_scenario(WorldKind.WINDOWS, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        trouble=FaultRates(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(
            replace(fault_free_scenario("").offers[0], publish_after_s=rng.choice((None, None, 15.0))),
            *((later,) if rng.random() < 0.5 else ()),
        ),
        answer_s=rng.choice((0.0, 1.0, 5.0)),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS)),
        faults=tuple(fault for fault in (kill, pause) if rng.random() < 0.3),
        faults_until_s=60.0,
        windows=((first_s, first_s + 15.0), (second_s, second_s + rng.choice((5.0, 900.0)))),
    )


def _withdrawal_scenario(seed: int) -> Scenario:
    """A publication is withdrawn once or twice, at any time after its fence.

    Later versions arrive before, during and after the withdrawal, and responses are lost.
    """
    rng = seeded_random(f"scenario withdrawn {seed}")
    first = fault_free_scenario("").offers[0]
    later = [
        replace(first, at_s=rng.random() * 60.0, version=version, title="More tea", agent="second")
        for version in (2, 3)
    ]
    down = [
        ScheduledFault(act=FaultAction.WITHDRAW, at_s=1.0 + rng.random() * 50.0, pick=rng.random()) for _ in range(4)
    ]
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    cancel = ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 50.0, pick=rng.random())
    edit = ScheduledFault(act=FaultAction.EDIT, at_s=rng.random() * 40.0, pick=rng.random())
    return replace(
        _base_scenario(WorldKind.WITHDRAWN, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        table=random_limits(rng),
        relay=random_limits(rng),
        plugin=rng.random() < 0.3,
        trouble=FaultRates(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        offers=(first, *(offer for offer in later if rng.random() < 0.5)),
        answer_s=rng.choice((0.0, 1.0, 5.0)),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS, RulingBehaviour.PATIENT)),
        faults=(*down, *(fault for fault in (kill, cancel, edit) if rng.random() < 0.3)),
        faults_until_s=70.0,
        monitoring=random_limits(rng),
    )


def _secondary_systems_scenario(seed: int) -> Scenario:
    """Faults in the repository, cache, webhook and monitoring.

    Each loses responses, commits late and fails after the effect, while operators cancel and new versions arrive.
    """
    rng = seeded_random(f"scenario edge {seed}")
    first = fault_free_scenario("").offers[0]
    later = replace(first, at_s=rng.random() * 40.0, version=2, title="More tea", agent="second")
    cancel = ScheduledFault(act=FaultAction.CANCEL, at_s=rng.random() * 15.0, pick=rng.random())
    kill = ScheduledFault(act=FaultAction.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    focus = rng.choice(("github", "cloudflare", "webhook", "monitoring", None))
    watching, again = random_limits(rng), 0.4
    if focus == "monitoring":  # an earlier version's write may arrive after a later one's
        watching, again = replace(watching, run_s=rng.choice((5.0, 60.0))), 0.8
    return replace(
        _base_scenario(WorldKind.EDGE, seed),
        workers=rng.choice((1, 2)),
        edge=random_limits(rng),
        trouble=FaultRates(write=rng.choice((0.3, 0.7)), read=rng.choice((0.0, 0.1)), connect=rng.choice((0.0, 0.1))),
        focus=focus,
        offers=(first, *((later,) if rng.random() < again else ())),
        answer=rng.choice((ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.REJECT)),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS, RulingBehaviour.PATIENT)),
        faults=tuple(fault for fault in (cancel, kill) if rng.random() < 0.3),
        faults_until_s=60.0,
        monitoring=watching,
    )


def _all_steps_scenario(seed: int) -> Scenario:
    """The secondary-systems scenario with every optional publishing step enabled."""
    rng, drawn = seeded_random(f"scenario whole {seed}"), _secondary_systems_scenario(seed)
    extras = seeded_random(f"scenario whole extras {seed}")
    by_hand = [
        ScheduledFault(act=act, at_s=rng.random() * 25.0, pick=rng.random())
        for act in (FaultAction.PUSH, FaultAction.MERGE, FaultAction.CLOSE)
    ]
    return replace(
        drawn,
        seed=f"{WorldKind.WHOLE} {seed}",
        kind=WorldKind.WHOLE,
        site=random_limits(rng),
        plugin=rng.random() < 0.3,
        pulls=True,
        offers=tuple(
            replace(
                offer,
                image=rng.random() < 0.7,
                inline_image=extras.random() < 0.3,
                tags=("tea", f"tea {offer.version}") if extras.random() < 0.4 else (),
            )
            for offer in drawn.offers
        ),
        faults=(*drawn.faults, *(fault for fault in by_hand if rng.random() < 0.1)),
        focus=rng.choice(("github", "wordpress", None)),
    )


def _two_tenant_scenario(seed: int) -> Scenario:
    """One tenant has heavy faults, a freeze and an exhausted quota.

    Another publishes an article of the same name on its own site.
    """
    rng = seeded_random(f"scenario tenants {seed}")
    first = fault_free_scenario("").offers[0]
    many = [replace(first, at_s=rng.random() * 40.0, version=version, title="More tea") for version in (2, 3)]
    other = replace(first, at_s=rng.random() * 50.0, site=SHOP, tenant=OTHER, agent="other")
    freezes = [
        ScheduledFault(act=FaultAction.FREEZE, at_s=rng.random() * 40.0, amount=300.0, pick=rng.random())
        for _ in range(2)
    ]
    return replace(
        _base_scenario(WorldKind.TENANTS, seed),
        workers=rng.choice((1, 2)),
        site=random_limits(rng),
        trouble=FaultRates(write=0.7, read=0.3, connect=0.3),
        focus="wordpress",
        offers=(first, *many, other),
        rules=rng.choice((RulingBehaviour.HONEST, RulingBehaviour.CARELESS, RulingBehaviour.SILENT)),
        faults=tuple(freezes),
        faults_until_s=100.0,
    )


def scenario_with_outage(outage: Outage | None, seed: int = 0) -> Scenario:
    """Return a publication with every step, in which nothing fails except for that outage."""
    return replace(
        _base_scenario(WorldKind.OUTAGE, seed),
        edge=SystemLimits(),
        monitoring=SystemLimits(),
        pulls=True,
        offers=(replace(fault_free_scenario("").offers[0], image=True),),
        deadline_s=7 * 86_400.0,
        approval_ttl_s=APPROVAL_TTL_S,
        outage=outage,
        faults_until_s=30.0 + (outage.seconds if outage else 0.0),
    )


def _random_outage_scenario(seed: int) -> Scenario:
    """One system goes down at a random exchange, while the article is published or compensated after a rejection."""
    rng = seeded_random(f"scenario outage {seed}")
    outage = Outage(
        at_exchange=rng.randrange(EXCHANGES_TYPICAL),
        error=rng.choice(OUTAGE_ERRORS),
        seconds=rng.choice((20.0, 120.0, 900.0)),
        writes_only=rng.random() < 0.3,
    )
    return replace(
        scenario_with_outage(outage, seed),
        workers=rng.choice((1, 2)),
        plugin=rng.random() < 0.3,
        answer=rng.choice((ApprovalBehaviour.APPROVE, ApprovalBehaviour.APPROVE, ApprovalBehaviour.REJECT)),
    )


_DRAWN: Final[Mapping[WorldKind, Callable[[int], Scenario]]] = {
    WorldKind.CALM: lambda seed: fault_free_scenario(str(seed)),
    WorldKind.FOCUS: _focused_scenario,
    WorldKind.STALLED: _stalled_worker_scenario,
    WorldKind.CLOCKS: _clock_jump_scenario,
    WorldKind.DEADLY: _crashing_payload_scenario,
    WorldKind.RESTORED: _restore_scenario,
    WorldKind.TWINS: _two_site_scenario,
    WorldKind.UPGRADED: _upgrade_scenario,
    WorldKind.WINDOWS: _freeze_window_scenario,
    WorldKind.WITHDRAWN: _withdrawal_scenario,
    WorldKind.EDGE: _secondary_systems_scenario,
    WorldKind.WHOLE: _all_steps_scenario,
    WorldKind.TENANTS: _two_tenant_scenario,
    WorldKind.LYING: _broken_bounds_scenario,
    WorldKind.SLOW: _slow_system_scenario,
    WorldKind.OUTAGE: _random_outage_scenario,
}
