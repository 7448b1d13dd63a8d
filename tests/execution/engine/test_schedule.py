"""A scheduled pivot never runs early, and needs a ruling once it is too late."""

from typing import Any, Final

from execution.core.command import StepContext
from execution.core.decisions.progress import advance
from execution.core.definition import Action, LookupContract, SagaDefinition, StepDefinition
from execution.core.next_action import DecisionContext, Execute, Next, Wait
from execution.core.outcomes import Absent, LookupResult
from execution.core.request import Prepared
from execution.core.states import Blocker, EffectClass, ReviewKind, State
from execution.core.unit_of_work import UnitOfWork
from tests.execution.engine.sagas import PUBLISH, changed, saga

HOUR_MS: Final = 3_600_000
LOOKUP: Final = LookupContract(strength="strong", covers="all", authority="none needed", cache_bypass="none there")


async def _never(ports: Any, context: StepContext) -> Prepared:
    raise AssertionError("a pure test sends nothing")


async def _absent(ports: Any, context: StepContext) -> LookupResult:
    return Absent()


DEFINITION: Final[SagaDefinition[Any]] = SagaDefinition(
    name="PLAIN",
    version=1,
    intent="plain",
    operation="publish",
    parts=(
        StepDefinition(
            name=PUBLISH,
            effect=EffectClass.PIVOT,
            action=Action(system="site", operation="publish", forward=_never, observe=_absent, lookup=LOOKUP),
            resource=lambda params: "site/blog/a",
            receipt_columns=("status",),
            summary="publish",
            manual="look",
        ),
    ),
    summary="publish at a time",
    target="site/blog/a",
    decision="the grant alone",
    max_lateness_s=3_600.0,
)


def standing(now_ms: int, **publish: Any) -> tuple[UnitOfWork, Next]:
    """The saga at that moment, with its pivot scheduled for one hour after the epoch."""
    scheduled = saga(State.SUCCESS, State.SUCCESS, State.AUTHORIZED, State.SUCCESS, not_before_ms=HOUR_MS)
    draft = UnitOfWork(changed(scheduled, PUBLISH, **publish), actor="test", now_ms=now_ms)
    at = DecisionContext(
        now_ms=now_ms,
        quiet_at_ms={},
        new_id=lambda prefix: f"{prefix}_1",
        claims_max=12,
        review_owner="operators",
    )
    return draft, advance(draft, DEFINITION, at)


def test_scheduled_step_waits_until_its_start_time() -> None:
    draft, following = standing(HOUR_MS - 1)
    assert following == Wait(until_ms=HOUR_MS)
    assert Blocker.SCHEDULED in draft.root.blocked_by


def test_scheduled_step_starts_on_time() -> None:
    draft, following = standing(HOUR_MS)
    assert following == Execute(command_id="cmd_3")
    assert Blocker.SCHEDULED not in draft.root.blocked_by


def test_scheduled_step_starts_within_max_lateness() -> None:
    assert standing(2 * HOUR_MS)[1] == Execute(command_id="cmd_3")


def test_scheduled_step_past_max_lateness_opens_a_review() -> None:
    draft, following = standing(2 * HOUR_MS + 1)
    assert following == Wait(until_ms=None)
    assert draft.row("cmd_3").state is State.NEEDS_REVIEW
    assert [review.kind for review in draft.saga.reviews] == [ReviewKind.STUCK]


def test_max_lateness_also_applies_to_retries() -> None:
    draft, following = standing(2 * HOUR_MS + 1, state=State.RETRY_PENDING, attempt_count=1)
    assert following == Wait(until_ms=None)
    assert draft.row("cmd_3").state is State.NEEDS_REVIEW
