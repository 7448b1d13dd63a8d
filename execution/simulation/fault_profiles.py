"""The fault profiles ("worlds") of `remit simulate --world`. Each makes one kind of fault frequent."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from random import Random
from typing import Final

from execution.simulation.network import OUTAGE_ERRORS, Limits, Outage, Trouble
from execution.simulation.scenario import (
    BLOG,
    OTHER,
    SHOP,
    STEPS_TYPICAL,
    Act,
    Answer,
    Fault,
    Kind,
    Offer,
    Rules,
    Scenario,
    calm,
    limits_of,
    mixed,
)
from execution.simulation.seeded_machine import seeded

EXCHANGES_TYPICAL: Final = 50
"""About as many reads, connects and sends as a publication with every step makes."""
PAIRED: Final = (6, 7, 13)
"""The seeds, modulo 20, whose proposals need two approvers."""


def scenario(seed: int, kind: Kind = Kind.MIXED) -> Scenario:
    """The scenario of a seed."""
    drawn = _DRAWN.get(kind)
    found = mixed(seed, kind) if drawn is None else drawn(seed)
    return replace(found, approvals=2) if seed % 20 in PAIRED else found


def _undisturbed(kind: Kind, seed: int) -> Scenario:
    """Build a profile's base scenario, before the seed adds faults."""
    name = f"{kind} {seed}"
    return replace(calm(name), seed=name, kind=kind)


def _focused(seed: int) -> Scenario:
    """A short run with many unknown outcomes on one system, and reasons to compensate midway."""
    rng = seeded(f"scenario focus {seed}")
    later = Offer(at_s=rng.random() * 12.0, agent="second", version=2, title="More tea", notify=True)
    cancel = Fault(act=Act.CANCEL, at_s=rng.random() * 15.0)
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    freeze = Fault(act=Act.FREEZE, at_s=rng.random() * 20.0, amount=rng.choice((10.0, 300.0)), pick=rng.random())
    return replace(
        _undisturbed(Kind.FOCUS, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        table=limits_of(rng),
        relay=replace(limits_of(rng), run_known=True),
        trouble=Trouble(write=0.7, read=rng.choice((0.0, 0.3)), connect=rng.choice((0.0, 0.3))),
        focus=rng.choice(("wordpress", "publications", "mail")),
        offers=(calm("").offers[0], *((later,) if rng.random() < 0.5 else ())),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        faults=tuple(fault for fault in (cancel, kill, freeze) if rng.random() < 0.4),
        faults_until_s=60.0,
        grant_s=rng.choice((None, None, 8.0)),
    )


def _stalled(seed: int) -> Scenario:
    """Two workers and short server timeouts. A stalled worker loses its lease and then resumes."""
    rng = seeded(f"scenario stalled {seed}")
    later = Offer(at_s=rng.random() * 20.0, agent="second", version=2, title="More tea", notify=True)
    cancel = Fault(act=Act.CANCEL, at_s=rng.random() * 20.0)
    step = Fault(act=Act.WALL, at_s=rng.random() * 20.0, amount=rng.choice((-20.0, 20.0, 600.0)))
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _undisturbed(Kind.STALLED, seed),
        workers=2,
        site=_short(rng),
        table=_short(rng),
        relay=_short(rng),
        plugin=rng.random() < 0.3,
        trouble=Trouble(write=rng.choice((0.2, 0.5)), stalls=0.3),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(calm("").offers[0], *((later,) if rng.random() < 0.4 else ())),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        faults=tuple(fault for fault in (cancel, step, kill) if rng.random() < 0.3),
        faults_until_s=60.0,
        answer=rng.choice((Answer.APPROVE, Answer.APPROVE, Answer.WITHDRAW)),
    )


def _clocks(seed: int) -> Scenario:
    """Many unknown outcomes on a slow system, and a wall clock that jumps past its quiescence."""
    rng = seeded(f"scenario clocks {seed}")
    jumps = [Fault(act=Act.WALL, at_s=rng.random() * 40.0, amount=60.0 + rng.random() * 60.0) for _ in range(3)]
    slow = Limits(transit_s=8.0, run_s=25.0, pause_s=0.5)
    return replace(
        _undisturbed(Kind.CLOCKS, seed),
        workers=rng.choice((1, 2)),
        site=slow,
        table=Limits(),
        relay=Limits(),
        trouble=Trouble(write=0.7),
        focus="wordpress",
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        faults=tuple(jumps),
        faults_until_s=60.0,
    )


def _deadly(seed: int) -> Scenario:
    """A payload that crashes workers, with no other faults. An operator may review it, and the fleet may restart."""
    rng = seeded(f"scenario deadly {seed}")
    kills = [Fault(act=Act.KILL, at_s=rng.random() * 60.0, amount=1.0, pick=rng.random()) for _ in range(3)]
    return replace(
        _undisturbed(Kind.DEADLY, seed),
        workers=rng.choice((1, 2)),
        faults=tuple(kills[: rng.choice((0, 3))]),
        deadly=rng.choice((None, 0, 0, *range(1, 12))),
        trouble=Trouble(write=rng.choice((0.0, 0.7))),
        rules=rng.choice((Rules.SILENT, Rules.SILENT, Rules.CARELESS)),
    )


def _lying(seed: int) -> Scenario:
    """In every fifth schedule, approvals are slow and drafts arrive long after the declared bounds."""
    found = mixed(seed, Kind.LYING)
    if seed % 5 != 3:
        return found
    return replace(
        found,
        site=Limits(transit_s=1.0, run_s=1.0, incomplete_s=None),
        plugin=False,
        focus="wordpress",
        trouble=Trouble(lying=0.5),
        grant_s=None,
        answer=Answer.APPROVE,
        answer_s=600.0,
        approval_ttl_s=1200.0,
        deadline_s=3600.0,
        faults=tuple(fault for fault in found.faults if fault.act not in (Act.WALL, Act.CANCEL, Act.REVOKE)),
    )


def _short(rng: Random) -> Limits:
    return Limits(
        transit_s=1.0,
        run_s=rng.choice((1.0, 5.0)),
        incomplete_s=rng.choice((None, None, 3.0)),
        pause_s=rng.choice((0.5, 2.0)),
    )


def _restored(seed: int) -> Scenario:
    """A backup from a random instant is restored later, losing the record of requests sent since."""
    rng = seeded(f"scenario restored {seed}")
    again = Offer(at_s=5.0 + rng.random() * 60.0, agent="second", version=2, title="More tea", notify=True)
    backup = Fault(act=Act.RESTORE, at_s=rng.random() * 15.0, amount=0.5 + rng.random() * 20.0)
    cancel = Fault(act=Act.CANCEL, at_s=rng.random() * 40.0)
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _undisturbed(Kind.RESTORED, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        table=limits_of(rng),
        relay=limits_of(rng),
        plugin=rng.random() < 0.3,
        trouble=Trouble(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        offers=(calm("").offers[0], *((again,) if rng.random() < 0.5 else ())),
        answer=rng.choice((Answer.APPROVE, Answer.APPROVE, Answer.APPROVE, Answer.REJECT)),
        answer_s=rng.choice((0.0, 5.0)),
        rules=Rules.PATIENT if seed % 5 == 2 else rng.choice((Rules.HONEST, Rules.HONEST, Rules.CARELESS)),
        faults=(backup, *(fault for fault in (cancel, kill) if rng.random() < 0.3)),
        faults_until_s=80.0,
    )


def _twins(seed: int) -> Scenario:
    """One article on two sites, with lost responses and gateway crashes.

    One command is cancelled, deliberately repeated, and possibly cancelled again.
    """
    rng = seeded(f"scenario twins {seed}")
    first = calm("").offers[0]
    twin = replace(first, at_s=rng.random() * 5.0, site=SHOP, agent=rng.choice(("writer", "second")))
    repeats = [replace(first, at_s=40.0 + rng.random() * 80.0, repeats=True) for _ in range(rng.choice((1, 2, 3)))]
    cancels = [
        Fault(act=Act.CANCEL, at_s=1.0 + rng.random() * 6.0),
        *(Fault(act=Act.CANCEL, at_s=45.0 + rng.random() * 80.0, pick=0.99) for _ in range(rng.choice((0, 3)))),
    ]
    second = replace(first, at_s=rng.random() * 20.0, version=2, title="More tea", agent="second")
    deaths = [Fault(act=Act.KILL_GATEWAY, at_s=rng.random() * 120.0) for _ in range(6)]
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    return replace(
        _undisturbed(Kind.TWINS, seed),
        workers=rng.choice((1, 2)),
        plugin=rng.random() < 0.3,
        trouble=Trouble(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        disk_lost=rng.choice((0.0, 0.1, 0.3)),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(first, twin, *repeats, *((second,) if rng.random() < 0.2 else ())),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        answer_s=rng.choice((0.0, 5.0, 5.0)),
        faults=(*cancels, *deaths, *((kill,) if rng.random() < 0.5 else ())),
        faults_until_s=140.0,
        grant_s=None,
    )


def _upgraded(seed: int) -> Scenario:
    """A rolling upgrade during publications to two sites.

    Workers of both releases crash, and operators cancel commands started by either.
    """
    rng = seeded(f"scenario upgraded {seed}")
    first = calm("").offers[0]
    twin = replace(first, at_s=rng.random() * 15.0, site=SHOP)
    later = [
        replace(first, at_s=10.0 + rng.random() * 40.0, version=2, title="More tea", site=site) for site in (BLOG, SHOP)
    ]
    kills = [Fault(act=Act.KILL, at_s=rng.random() * 40.0, amount=1.0, pick=rng.random()) for _ in range(4)]
    cancels = [Fault(act=Act.CANCEL, at_s=rng.random() * 50.0, pick=rng.random()) for _ in range(2)]
    pause = Fault(act=Act.PAUSE, at_s=rng.random() * 30.0, amount=3.0 + rng.random() * 20.0, pick=rng.random())
    upgrade = Fault(act=Act.UPGRADE, at_s=rng.random() * 15.0, amount=2.0 + rng.random() * 25.0)
    return replace(
        _undisturbed(Kind.UPGRADED, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        plugin=rng.random() < 0.3,
        trouble=Trouble(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        bus_loses=rng.choice((0.0, 0.3)),
        offers=(first, twin, *(offer for offer in later if rng.random() < 0.6)),
        answer=rng.choice((Answer.APPROVE, Answer.APPROVE, Answer.APPROVE, Answer.REJECT)),
        answer_s=rng.choice((0.0, 5.0, 15.0)),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        faults=(upgrade, *(fault for fault in (*kills, *cancels, pause) if rng.random() < 0.4)),
        faults_until_s=60.0,
    )


def _windows(seed: int) -> Scenario:
    """Freeze windows start between decision and effect, responses are lost, and workers crash or stall."""
    rng = seeded(f"scenario windows {seed}")
    later = Offer(at_s=10.0 + rng.random() * 40.0, agent="second", version=2, title="More tea", notify=True)
    first_s = rng.random() * 12.0
    second_s = first_s + 20.0 + rng.random() * 60.0
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    pause = Fault(act=Act.PAUSE, at_s=rng.random() * 15.0, amount=1.0 + rng.random() * 20.0, pick=rng.random())
    return replace(
        _undisturbed(Kind.WINDOWS, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        trouble=Trouble(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        disk_slow=rng.choice((0.0, 0.3)),
        offers=(
            replace(calm("").offers[0], publish_after_s=rng.choice((None, None, 15.0))),
            *((later,) if rng.random() < 0.5 else ()),
        ),
        answer_s=rng.choice((0.0, 1.0, 5.0)),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS)),
        faults=tuple(fault for fault in (kill, pause) if rng.random() < 0.3),
        faults_until_s=60.0,
        windows=((first_s, first_s + 15.0), (second_s, second_s + rng.choice((5.0, 900.0)))),
    )


def _withdrawn(seed: int) -> Scenario:
    """A publication is withdrawn once or twice, at any time after its fence.

    Later versions arrive before, during and after the withdrawal, and responses are lost.
    """
    rng = seeded(f"scenario withdrawn {seed}")
    first = calm("").offers[0]
    later = [
        replace(first, at_s=rng.random() * 60.0, version=version, title="More tea", agent="second")
        for version in (2, 3)
    ]
    down = [Fault(act=Act.WITHDRAW, at_s=1.0 + rng.random() * 50.0, pick=rng.random()) for _ in range(4)]
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    cancel = Fault(act=Act.CANCEL, at_s=rng.random() * 50.0, pick=rng.random())
    edit = Fault(act=Act.EDIT, at_s=rng.random() * 40.0, pick=rng.random())
    return replace(
        _undisturbed(Kind.WITHDRAWN, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        table=limits_of(rng),
        relay=limits_of(rng),
        plugin=rng.random() < 0.3,
        trouble=Trouble(write=rng.choice((0.0, 0.3)), read=rng.choice((0.0, 0.1))),
        offers=(first, *(offer for offer in later if rng.random() < 0.5)),
        answer_s=rng.choice((0.0, 1.0, 5.0)),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS, Rules.PATIENT)),
        faults=(*down, *(fault for fault in (kill, cancel, edit) if rng.random() < 0.3)),
        faults_until_s=70.0,
        monitoring=limits_of(rng),
    )


def _edge(seed: int) -> Scenario:
    """Faults in the repository, cache, webhook and monitoring.

    Each loses responses, commits late and fails after the effect, while operators cancel and new versions arrive.
    """
    rng = seeded(f"scenario edge {seed}")
    first = calm("").offers[0]
    later = replace(first, at_s=rng.random() * 40.0, version=2, title="More tea", agent="second")
    cancel = Fault(act=Act.CANCEL, at_s=rng.random() * 15.0, pick=rng.random())
    kill = Fault(act=Act.KILL, at_step=int(rng.random() * STEPS_TYPICAL), amount=1.0)
    focus = rng.choice(("github", "cloudflare", "webhook", "monitoring", None))
    watching, again = limits_of(rng), 0.4
    if focus == "monitoring":  # an earlier version's write may arrive after a later one's
        watching, again = replace(watching, run_s=rng.choice((5.0, 60.0))), 0.8
    return replace(
        _undisturbed(Kind.EDGE, seed),
        workers=rng.choice((1, 2)),
        edge=limits_of(rng),
        trouble=Trouble(write=rng.choice((0.3, 0.7)), read=rng.choice((0.0, 0.1)), connect=rng.choice((0.0, 0.1))),
        focus=focus,
        offers=(first, *((later,) if rng.random() < again else ())),
        answer=rng.choice((Answer.APPROVE, Answer.APPROVE, Answer.REJECT)),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS, Rules.PATIENT)),
        faults=tuple(fault for fault in (cancel, kill) if rng.random() < 0.3),
        faults_until_s=60.0,
        monitoring=watching,
    )


def _whole(seed: int) -> Scenario:
    """The secondary-systems scenario with every optional publishing step enabled."""
    rng, drawn = seeded(f"scenario whole {seed}"), _edge(seed)
    extras = seeded(f"scenario whole extras {seed}")
    by_hand = [Fault(act=act, at_s=rng.random() * 25.0, pick=rng.random()) for act in (Act.PUSH, Act.MERGE, Act.CLOSE)]
    return replace(
        drawn,
        seed=f"{Kind.WHOLE} {seed}",
        kind=Kind.WHOLE,
        site=limits_of(rng),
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


def _tenants(seed: int) -> Scenario:
    """One tenant has heavy faults, a freeze and an exhausted quota.

    Another publishes an article of the same name on its own site.
    """
    rng = seeded(f"scenario tenants {seed}")
    first = calm("").offers[0]
    many = [replace(first, at_s=rng.random() * 40.0, version=version, title="More tea") for version in (2, 3)]
    other = replace(first, at_s=rng.random() * 50.0, site=SHOP, tenant=OTHER, agent="other")
    freezes = [Fault(act=Act.FREEZE, at_s=rng.random() * 40.0, amount=300.0, pick=rng.random()) for _ in range(2)]
    return replace(
        _undisturbed(Kind.TENANTS, seed),
        workers=rng.choice((1, 2)),
        site=limits_of(rng),
        trouble=Trouble(write=0.7, read=0.3, connect=0.3),
        focus="wordpress",
        offers=(first, *many, other),
        rules=rng.choice((Rules.HONEST, Rules.CARELESS, Rules.SILENT)),
        faults=tuple(freezes),
        faults_until_s=100.0,
    )


def with_outage(outage: Outage | None, seed: int = 0) -> Scenario:
    """Return a publication with every step, in which nothing fails except for that outage."""
    return replace(
        _undisturbed(Kind.OUTAGE, seed),
        edge=Limits(),
        monitoring=Limits(),
        pulls=True,
        offers=(replace(calm("").offers[0], image=True),),
        deadline_s=7 * 86_400.0,
        approval_ttl_s=72 * 3_600.0,
        outage=outage,
        faults_until_s=30.0 + (outage.seconds if outage else 0.0),
    )


def _outage(seed: int) -> Scenario:
    """One system goes down at a random exchange, while the article is published or compensated after a rejection."""
    rng = seeded(f"scenario outage {seed}")
    outage = Outage(
        at_exchange=rng.randrange(EXCHANGES_TYPICAL),
        error=rng.choice(OUTAGE_ERRORS),
        seconds=rng.choice((20.0, 120.0, 900.0)),
        writes_only=rng.random() < 0.3,
    )
    return replace(
        with_outage(outage, seed),
        workers=rng.choice((1, 2)),
        plugin=rng.random() < 0.3,
        answer=rng.choice((Answer.APPROVE, Answer.APPROVE, Answer.REJECT)),
    )


_DRAWN: Final[Mapping[Kind, Callable[[int], Scenario]]] = {
    Kind.CALM: lambda seed: calm(str(seed)),
    Kind.FOCUS: _focused,
    Kind.STALLED: _stalled,
    Kind.CLOCKS: _clocks,
    Kind.DEADLY: _deadly,
    Kind.RESTORED: _restored,
    Kind.TWINS: _twins,
    Kind.UPGRADED: _upgraded,
    Kind.WINDOWS: _windows,
    Kind.WITHDRAWN: _withdrawn,
    Kind.EDGE: _edge,
    Kind.WHOLE: _whole,
    Kind.TENANTS: _tenants,
    Kind.LYING: _lying,
    Kind.OUTAGE: _outage,
}
