"""Reduces a failing scenario to the smallest one that violates the same invariant.

Each kind of random choice has its own stream derived from the seed, so removing one element does not change the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from typing import Any, Final

from execution.simulation.scenario import Scenario, calm

TRIES_MAX: Final = 200
"""Schedules that are run for one violation."""
_FEWER: Final = ("faults", "offers", "deaths")
"""Scenario fields that are shrunk one element at a time."""
_FIXED: Final = frozenset({"seed", "kind", "faults_until_s", *_FEWER})


def smallest(scenario: Scenario, breaks: Callable[[Scenario], bool]) -> Scenario:
    """Shrink a scenario as far as possible. `breaks` tests whether the violation still occurs."""
    tries = 0
    simpler = _simpler(scenario)
    while (candidate := next(simpler, None)) is not None and tries < TRIES_MAX:
        tries += 1
        if breaks(candidate):
            scenario = candidate
            simpler = _simpler(scenario)
    return scenario


def remaining(scenario: Scenario) -> tuple[str, ...]:
    """Describe how the scenario differs from a fault-free publication."""
    undisturbed = calm("")
    names = [field.name for field in fields(Scenario) if field.name not in ("seed", "kind")]
    return tuple(
        f"{name}={getattr(scenario, name)}" for name in names if getattr(scenario, name) != getattr(undisturbed, name)
    )


def _simpler(scenario: Scenario) -> Iterator[Scenario]:
    """Yield variants of the scenario, each with one element removed."""
    for name in _FEWER:
        parts: tuple[Any, ...] = getattr(scenario, name)
        for place in range(len(parts)):
            if len(parts) > (name == "offers"):
                yield _with(scenario, name, parts[:place] + parts[place + 1 :])
    undisturbed = calm("")
    for name in (field.name for field in fields(Scenario) if field.name not in _FIXED):
        without = getattr(undisturbed, name)
        if getattr(scenario, name) not in (without, None):
            yield _with(scenario, name, without)


def _with(scenario: Scenario, name: str, value: Any) -> Scenario:
    changed: dict[str, Any] = {name: value}
    return replace(scenario, **changed)
