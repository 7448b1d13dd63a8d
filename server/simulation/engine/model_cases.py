"""The cases of `remit prove`: the complete protocol, and variants that each omit one rule and must fail."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from server.simulation.engine.descriptions import RULES, VIOLATIONS
from server.simulation.engine.protocol_model import ModelBounds, ModelCheckResult, OptionalLaw, check_model

PATIENT: Final = ModelBounds(pause=None, idle=1)
"""Unbounded pauses and network delays, with a server that drops incomplete requests after H."""
STALE: Final = ModelBounds(stale=1)
UNIQUE: Final = ModelBounds(unique=True)
LAWFUL: Final[Mapping[str, ModelBounds]] = {
    "every delay bounded": ModelBounds(),
    "unbounded pauses and network delays, known server idle timeout": PATIENT,
    "stale reads": STALE,
}
LAWFUL_LONG: Final[Mapping[str, ModelBounds]] = {"a server that enforces the idempotency key": UNIQUE}
TIGHT: Final[Mapping[str, ModelBounds]] = {
    "every delay bounded, one tick too early": ModelBounds(early=1),
    "known server idle timeout, one tick too early": ModelBounds(pause=None, idle=1, early=1),
}
SHOWN_IN: Final[Mapping[OptionalLaw, ModelBounds]] = {
    OptionalLaw.CONNECTION: PATIENT,
    OptionalLaw.EVIDENCE: STALE,
    OptionalLaw.ALL_ATTEMPTS: UNIQUE,
}
"""The bounds needed to expose a dropped law, where the defaults do not."""


def check_without_law(law: OptionalLaw) -> ModelCheckResult:
    """Check with that law left out."""
    return check_model(frozenset({law}), SHOWN_IN.get(law, ModelBounds()))


@dataclass(frozen=True, slots=True, kw_only=True)
class ModelCheckCase:
    """One model check. `lawful` means that every invariant is expected to hold."""

    name: str
    lawful: bool
    found: ModelCheckResult
    title: str = ""

    @property
    def as_expected(self) -> bool:
        """Whether the invariants held in a lawful case, or one failed in an unlawful case."""
        return self.lawful == (self.found.broken is None)

    def lines(self) -> Iterator[str]:
        """Format the result, with a counterexample for an unexpected violation."""
        if self.found.broken is None:
            outcome = f"every invariant holds in {self.found.states:,} states"
        else:
            outcome = f"broken after {len(self.found.way)} events: {VIOLATIONS[self.found.broken]}"
        yield f"{' ' if self.as_expected else '!'} {self.title or self.name:<64} {outcome}"
        if self.lawful and self.found.broken is not None:
            yield from (f"      {event}" for event in self.found.way)


def run_model_checks(*, long: bool = False) -> Iterator[ModelCheckCase]:
    """Yield each case as it is checked. `long` adds those that take minutes."""
    for name, bounds in {**LAWFUL, **(LAWFUL_LONG if long else {})}.items():
        yield ModelCheckCase(name=name, lawful=True, found=check_model(frozenset(), bounds))
    for name, bounds in TIGHT.items():
        yield ModelCheckCase(name=name, lawful=False, found=check_model(frozenset(), bounds))
    for law in OptionalLaw:
        yield ModelCheckCase(
            name=f"without: {law}", lawful=False, found=check_without_law(law), title=f"without {RULES[law]}"
        )
