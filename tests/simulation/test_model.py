"""Exhaustive model check for one key: all invariants hold, and dropping any law breaks one."""

import pytest

from server.simulation.engine.descriptions import RULES, VIOLATIONS
from server.simulation.engine.model_cases import LAWFUL, PATIENT, TIGHT, check_without_law
from server.simulation.engine.protocol_model import ModelBounds, ModelInvariant, OptionalLaw, check_model

SLOW = frozenset({OptionalLaw.ALL_ATTEMPTS})
"""Shown by `remit prove`; here it would cost a quarter of a minute."""


@pytest.mark.parametrize("name", sorted(LAWFUL))
def test_invariants_hold_in_every_state_when_all_rules_apply(name: str) -> None:
    found = check_model(bounds=LAWFUL[name])
    assert found.broken is None, found.way
    assert found.states > 50_000


@pytest.mark.parametrize("name", sorted(TIGHT))
def test_waiting_one_tick_less_than_the_bound_violates_an_invariant(name: str) -> None:
    assert check_model(bounds=TIGHT[name]).broken is not None


@pytest.mark.parametrize("law", sorted(set(OptionalLaw) - SLOW))
def test_dropping_any_rule_violates_an_invariant(law: OptionalLaw) -> None:
    found = check_without_law(law)
    assert found.broken is not None
    assert len(found.way) >= 9


def test_treating_a_timeout_as_a_failure_leaves_an_orphaned_effect() -> None:
    found = check_model(frozenset({OptionalLaw.DOUBT}), promises=frozenset({ModelInvariant.NO_ORPHAN}))
    assert found.broken is ModelInvariant.NO_ORPHAN
    assert found.way[-1].endswith("takes effect")


def test_quiescence_cannot_be_computed_for_unbounded_delays() -> None:
    with pytest.raises(ValueError, match="an operator must decide"):
        ModelBounds(pause=None).quiescence(frozenset())


def test_search_raises_an_error_when_it_exceeds_the_state_limit() -> None:
    with pytest.raises(MemoryError, match="more than 500"):
        check_model(bounds=PATIENT, states_max=500)


def test_every_rule_and_violation_has_a_description():
    assert (set(RULES), set(VIOLATIONS)) == (set(OptionalLaw), set(ModelInvariant))
