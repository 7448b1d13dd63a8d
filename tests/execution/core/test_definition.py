"""Unsafe saga definitions are rejected at construction."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import pytest

from execution.core.command import StepContext
from execution.core.definition import (
    Action,
    ApprovalGate,
    CheckFinding,
    CheckGate,
    LookupContract,
    OnRefused,
    Part,
    SagaDefinition,
    StepDefinition,
    UnsafeDefinition,
)
from execution.core.outcomes import Absent, CannotTell, LookupResult, Unprepared
from execution.core.request import Prepared
from execution.core.states import EffectClass, ResendPolicy

LOOKUP = LookupContract(strength="strong", covers="all", authority="login", cache_bypass="none needed")


async def forward(ports: None, context: StepContext) -> Prepared:
    raise Unprepared(failure=None, code="unused")  # type: ignore[arg-type]  # never called: only the shape counts


async def observe(ports: None, context: StepContext) -> LookupResult:
    return Absent()


async def check(ports: None, context: StepContext) -> tuple[CheckFinding, ...] | CannotTell:
    return ()


async def subject(ports: None, context: StepContext) -> Mapping[str, Any] | CannotTell:
    return {}


def resource(params: Mapping[str, Any]) -> str:
    return "site/blog/a"


ACTION: Action[None] = Action(system="s", operation="o", forward=forward, observe=observe, lookup=LOOKUP)
BLIND: Action[None] = Action(system="s", operation="last", forward=forward, observe=None, looks_first=False)
COMPENSABLE: StepDefinition[None] = StepDefinition(
    name="FIRST",
    effect=EffectClass.COMPENSABLE,
    action=ACTION,
    compensation=replace(ACTION, operation="undo"),
    compensation_type="UNDO_FIRST",
    compensable_while="nobody changed it",
    resource=resource,
    receipt_columns=("status",),
    summary="do the first",
    manual="undo it by hand",
)
PIVOT: StepDefinition[None] = StepDefinition(
    name="TURN",
    effect=EffectClass.PIVOT,
    action=replace(ACTION, operation="turn"),
    resource=resource,
    receipt_columns=("status",),
    summary="turn",
    manual="look",
)
RETRYABLE: StepDefinition[None] = replace(
    PIVOT, name="LATER", effect=EffectClass.RETRYABLE, action=replace(ACTION, operation="later")
)
IRREVERSIBLE: StepDefinition[None] = replace(PIVOT, name="LAST", effect=EffectClass.IRREVERSIBLE, action=BLIND)
GATE: CheckGate[None] = CheckGate(name="CHECK", check=check, summary="look whether all is well")
APPROVAL: ApprovalGate[None] = ApprovalGate(
    name="APPROVAL", guards="TURN", subject=subject, planned=dict, summary="a person says yes"
)


def saga(*parts: Part[None], **changed: Any) -> SagaDefinition[None]:
    given = {"summary": "an example", "target": "site/blog/a", "decision": "the grant alone", **changed}
    return SagaDefinition(name="EXAMPLE", version=1, intent="propose", operation="do", parts=parts, **given)


def test_saga_with_correctly_ordered_effect_classes_is_accepted() -> None:
    made = saga(COMPENSABLE, GATE, APPROVAL, PIVOT, RETRYABLE, IRREVERSIBLE)
    assert made.pivot is PIVOT
    assert made.steps == (COMPENSABLE, PIVOT, RETRYABLE, IRREVERSIBLE)
    assert made.part("CHECK") is GATE
    assert made.requirements("TURN") == ("FIRST", "CHECK", "APPROVAL")


def test_explicit_requires_replaces_the_default_dependencies() -> None:
    made = saga(COMPENSABLE, PIVOT, replace(RETRYABLE, requires=("TURN",)))
    assert made.requirements("LATER") == ("TURN",)
    assert saga(COMPENSABLE).pivot is None


@pytest.mark.parametrize("lookup", ["part", "requirements"])
def test_unknown_part_name_raises_key_error(lookup: str) -> None:
    with pytest.raises(KeyError):
        getattr(saga(COMPENSABLE), lookup)("OTHER")


UNSAFE: dict[str, tuple[Callable[[], object], str]] = {
    "no part at all": (lambda: saga(), "at least one part"),
    "a name twice": (lambda: saga(COMPENSABLE, COMPENSABLE), "unique"),
    "a name in lower case": (lambda: saga(replace(COMPENSABLE, name="first")), "upper case"),
    "a requirement that comes later": (
        lambda: saga(replace(COMPENSABLE, requires=("TURN",)), PIVOT),
        "earlier parts",
    ),
    "a requirement that does not exist": (lambda: saga(PIVOT, replace(RETRYABLE, requires=("X",))), "earlier parts"),
    "an approval of an earlier step": (lambda: saga(PIVOT, replace(APPROVAL, guards="TURN")), "does not come after"),
    "an approval of nothing": (lambda: saga(replace(APPROVAL, guards="NOTHING"), PIVOT), "does not come after"),
    "a gate that reads for nothing": (lambda: saga(replace(GATE, reads="NOTHING"), PIVOT), "reads names a step"),
    "two pivots": (lambda: saga(PIVOT, replace(PIVOT, name="TURN_AGAIN")), "order must be"),
    "compensable after the pivot": (lambda: saga(PIVOT, COMPENSABLE), "order must be"),
    "retryable before the pivot": (lambda: saga(RETRYABLE, PIVOT), "order must be"),
    "irreversible before something retryable": (lambda: saga(IRREVERSIBLE, RETRYABLE), "order must be"),
    "irreversible before the pivot": (lambda: saga(IRREVERSIBLE, PIVOT), "order must be"),
    "a gate after the pivot": (lambda: saga(PIVOT, GATE), "could not stop anything"),
    "compensable without compensation": (
        lambda: saga(replace(COMPENSABLE, compensation=None)),
        "without a compensation",
    ),
    "a compensation without a type": (lambda: saga(replace(COMPENSABLE, compensation_type=None)), "without a comp"),
    "a pivot with a compensation": (lambda: saga(replace(PIVOT, compensation=ACTION)), "only COMPENSABLE"),
    "irreversible and repeated": (
        lambda: saga(replace(IRREVERSIBLE, action=replace(BLIND, repeat=ResendPolicy.BY_KEY))),
        "must use Repeat",
    ),
    "irreversible and independent": (lambda: saga(PIVOT, replace(IRREVERSIBLE, requires=())), "waits for everything"),
    "a compensation that cannot be seen": (lambda: saga(replace(COMPENSABLE, compensation=BLIND)), "read-back"),
    "a pivot that cannot be seen": (lambda: saga(replace(PIVOT, action=BLIND)), "must be observable"),
    "a saga without a purpose": (lambda: saga(PIVOT, summary=""), r"COMMAND \(summary\) is not specified"),
    "nobody who decides": (lambda: saga(PIVOT, decision=""), r"DECISION \(.*decision.*\) is not specified"),
    "no resource": (lambda: saga(PIVOT, target=""), r"TARGET \(target\) is not specified"),
    "one key for two effects": (
        lambda: saga(replace(COMPENSABLE, compensation=ACTION)),
        "share one idempotency key",
    ),
    "a part without a purpose": (lambda: saga(replace(GATE, summary=""), PIVOT), "EXECUTION"),
    "compensable until whenever": (lambda: saga(replace(COMPENSABLE, compensable_while="")), "COMPENSATION"),
    "nothing that can be seen of it": (lambda: saga(replace(PIVOT, receipt_columns=())), "OBSERVABILITY"),
    "nothing that a person can do": (lambda: saga(replace(PIVOT, manual="")), "RECOVERY"),
    "looking first without a way to look": (lambda: replace(BLIND, looks_first=True), "requires an observe function"),
    "a read-back without its contract": (lambda: replace(ACTION, lookup=None), "LookupContract"),
    "no deadline": (lambda: replace(ACTION, deadline_s=0), "deadline"),
    "a deadline of an hour": (lambda: replace(ACTION, deadline_s=3600), "deadline"),
    "a deadline that is no number": (lambda: replace(ACTION, deadline_s=float("nan")), "deadline"),
}


@pytest.mark.parametrize("shape", UNSAFE)
def test_unsafe_definition_is_rejected(shape: str) -> None:
    make, reason = UNSAFE[shape]
    with pytest.raises(UnsafeDefinition, match=reason):
        make()


def test_approval_can_replace_decision_and_evidence_can_replace_receipt_columns() -> None:
    assert saga(APPROVAL, PIVOT, decision="").parts == (APPROVAL, PIVOT)
    told = replace(PIVOT, receipt_columns=(), evidence=lambda context: {"key": context.key})
    assert saga(told).parts == (told,)


def test_refusal_and_exhausted_retries_unwind_by_default() -> None:
    assert (COMPENSABLE.on_refused, COMPENSABLE.on_exhausted) == (OnRefused.UNWIND, OnRefused.UNWIND)
