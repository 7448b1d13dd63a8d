"""The publication webhook is sent once, with a stable id, to the approved receiver."""

from dataclasses import replace

import pytest

from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.mail import SEND_NOTIFICATION
from execution.articles.publishing.steps.webhook import SEND_WEBHOOK
from execution.core.definition import StepDefinition
from execution.core.outcomes import Receipt, Unprepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import WebhookEvent
from tests.execution.articles.world import PUBLISHED, World, planned


async def sent(world: World) -> WebhookEvent:
    world.receipts.setdefault(PUBLISH, PUBLISHED)
    await SEND_WEBHOOK.action.forward(world.ports, world.context(SEND_WEBHOOK.name))
    return world.receiver.sent[-1]


def told(generation: str = "") -> World:
    return World(planned(notify=["team", "hook"]), generation=generation)


async def test_webhook_event_describes_the_published_article() -> None:
    world = told()
    world.receipts[PUBLISH] = replace(PUBLISHED, data={"modified_gmt": "2026-11-30T12:00:00"})
    event = await sent(world)
    assert (event.kind, event.at) == ("article.published", "2026-11-30T12:00:00Z")
    assert event.data == {
        "site": "blog",
        "article_id": "article-0028",
        "version": 1,
        "title": "How to brew",
        "url": PUBLISHED.reference,
    }


@pytest.mark.parametrize("time", ["", "yesterday", "2026-11-30", None])
async def test_missing_or_invalid_modification_time_is_omitted(time: str | None) -> None:
    world = told()
    world.receipts[PUBLISH] = Receipt(resource_id="7", data={"modified_gmt": time})
    assert (await sent(world)).at == ""


@pytest.mark.behaviour("incident.76")
async def test_event_id_is_stable_across_retries_and_differs_for_a_repeat() -> None:
    world = told()
    event = await sent(world)
    context = replace(world.context(SEND_WEBHOOK.name), attempt_number=2, correlation_id="req_2")
    await SEND_WEBHOOK.action.forward(world.ports, context)
    assert world.receiver.sent[-1] == event
    assert event.event_id == f"msg_{context.marker}"
    assert (await sent(told("#abcdefghijklmnop"))).event_id != event.event_id


async def test_unconfigured_webhook_is_not_sent() -> None:
    world = World(planned(notify=["other-hook"]), receipts={PUBLISH: PUBLISHED})
    with pytest.raises(Unprepared, match="webhook_not_configured"):
        await SEND_WEBHOOK.action.forward(world.ports, world.context(SEND_WEBHOOK.name))


async def test_webhook_is_not_sent_before_publication() -> None:
    world = told()
    with pytest.raises(Unprepared, match="publication_missing"):
        await SEND_WEBHOOK.action.forward(world.ports, world.context(SEND_WEBHOOK.name))


def test_webhook_has_no_lookup_and_is_not_resent_on_unknown_outcome() -> None:
    step = SEND_WEBHOOK
    assert (step.effect, step.action.repeat, step.finish_only) == (EffectClass.IRREVERSIBLE, ResendPolicy.NEVER, False)
    assert step.action.observe is None
    assert step.when(told().plan.params)
    assert not step.when(planned(notify=["team"]).params)


@pytest.mark.parametrize(("step", "name"), [(SEND_WEBHOOK, "webhook_id"), (SEND_NOTIFICATION, "message_id")])
def test_review_evidence_includes_the_webhook_or_message_id(step: StepDefinition, name: str) -> None:  # type: ignore[type-arg]  # any ports
    world = told()
    context = world.context(step.name)
    assert context.marker in step.evidence(context)[name]
