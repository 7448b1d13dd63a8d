"""The cases of `remit prove`: the complete protocol, and variants that each omit one rule and must fail."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from execution.simulation.protocol_model import Bounds, Checked, Drop, check

PATIENT: Final = Bounds(pause=None, idle=1)
"""Pauses and ways without bound, before a server that drops what is incomplete after H."""
STALE: Final = Bounds(stale=1)
UNIQUE: Final = Bounds(unique=True)
LAWFUL: Final[Mapping[str, Bounds]] = {
    "every delay bounded": Bounds(),
    "unbounded pauses and network delays, known server idle timeout": PATIENT,
    "stale reads": STALE,
}
LAWFUL_LONG: Final[Mapping[str, Bounds]] = {"a server that enforces the idempotency key": UNIQUE}
TIGHT: Final[Mapping[str, Bounds]] = {
    "every delay bounded, one tick too early": Bounds(early=1),
    "known server idle timeout, one tick too early": Bounds(pause=None, idle=1, early=1),
}
SHOWN_IN: Final[Mapping[Drop, Bounds]] = {
    Drop.CONNECTION: PATIENT,
    Drop.EVIDENCE: STALE,
    Drop.ALL_ATTEMPTS: UNIQUE,
}
"""Where a law shows its worth, when that is not the plain world."""


def without(law: Drop) -> Checked:
    """Check with that law left out."""
    return check(frozenset({law}), SHOWN_IN.get(law, Bounds()))


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One search. lawful: whether every promise has to hold in it."""

    name: str
    lawful: bool
    found: Checked

    @property
    def as_expected(self) -> bool:
        """A lawful world keeps its promises, and a dropped law breaks one."""
        return self.lawful == (self.found.broken is None)

    def lines(self) -> Iterator[str]:
        """As people read it; with the way to what should not have happened."""
        if self.found.broken is None:
            outcome = f"every invariant holds in {self.found.states:,} states"
        else:
            outcome = f"broken after {len(self.found.way)} events: {self.found.broken}"
        yield f"{' ' if self.as_expected else '!'} {self.name:<64} {outcome}"
        if self.lawful and self.found.broken is not None:
            yield from (f"      {event}" for event in self.found.way)


def cases(*, long: bool = False) -> Iterator[Case]:
    """Each as soon as it is searched. long: also the worlds that take minutes."""
    for name, bounds in {**LAWFUL, **(LAWFUL_LONG if long else {})}.items():
        yield Case(name=name, lawful=True, found=check(frozenset(), bounds))
    for name, bounds in TIGHT.items():
        yield Case(name=name, lawful=False, found=check(frozenset(), bounds))
    for law in Drop:
        yield Case(name=f"without: {law}", lawful=False, found=without(law))
