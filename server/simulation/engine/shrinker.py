"""Reduces a failing scenario to the smallest one that violates the same invariant.

Each kind of random choice has its own stream derived from the seed, so removing one element does not change the others.
"""

from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from typing import Any, Final

from server.simulation.engine.scenario import Scenario, fault_free_scenario

TRIES_MAX: Final = 200
"""Schedules that are run for one violation."""
_FEWER: Final = ("faults", "offers", "deaths")
"""Scenario fields that are shrunk one element at a time."""
_FIXED: Final = frozenset({"seed", "kind", "faults_until_s", *_FEWER})


def shrink_scenario(scenario: Scenario, breaks: Callable[[Scenario], bool]) -> Scenario:
    """Shrink a scenario as far as possible. `breaks` tests whether the violation still occurs."""
    tries = 0
    simpler = _simpler_variants(scenario)
    while (candidate := next(simpler, None)) is not None and tries < TRIES_MAX:
        tries += 1
        if breaks(candidate):
            scenario = candidate
            simpler = _simpler_variants(scenario)
    return scenario


def describe_remaining_faults(scenario: Scenario) -> tuple[str, ...]:
    """Describe how the scenario differs from a fault-free publication."""
    undisturbed = fault_free_scenario("")
    names = [field.name for field in fields(Scenario) if field.name not in ("seed", "kind")]
    return tuple(
        f"{name}={getattr(scenario, name)}" for name in names if getattr(scenario, name) != getattr(undisturbed, name)
    )


def _simpler_variants(scenario: Scenario) -> Iterator[Scenario]:
    """Yield variants of the scenario, each with one element removed."""
    for name in _FEWER:
        parts: tuple[Any, ...] = getattr(scenario, name)
        for place in range(len(parts)):
            if len(parts) > (name == "offers"):
                yield _with_field(scenario, name, parts[:place] + parts[place + 1 :])
    undisturbed = fault_free_scenario("")
    for name in (field.name for field in fields(Scenario) if field.name not in _FIXED):
        without = getattr(undisturbed, name)
        if getattr(scenario, name) not in (without, None):
            yield _with_field(scenario, name, without)


def _with_field(scenario: Scenario, name: str, value: Any) -> Scenario:
    changed: dict[str, Any] = {name: value}
    return replace(scenario, **changed)
