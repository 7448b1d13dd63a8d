"""Inbound reports are stored once as evidence, and open a review if they contradict an outcome."""

from dataclasses import replace
from typing import Any

import pytest

from execution.admin.inbox import InboundReport, Inbox, InboxRefused, ReceivedReport
from execution.core.reviews.inbound import ReportedOutcome
from execution.core.states import Verdict
from execution.store.approvals import inbox as stored
from execution.store.commands import journal
from server.simulation.sandbox.faults import FaultKind
from tests.system.integration.world import CountedIds, World, proposal


def inbox(world: World) -> Inbox:
    return Inbox(world.store, world.clock, CountedIds("i"), "acme")


def fact(command_id: str = "", says: ReportedOutcome = ReportedOutcome.GONE, **more: Any) -> InboundReport:
    given = {"source": "webhook:cms", "delivery_id": "evt_1", "code": "page_missing", **more}
    return InboundReport(says=says, command_id=command_id, **given)


async def kept(world: World) -> list[tuple[str, str]]:
    found = await world.store.read(lambda conn: stored.recent(conn, "acme"))
    return [(each.delivery_id, each.outcome) for each in found]


async def message_of(world: World, command_id: str) -> str:
    """The Message-ID of its notification."""
    return str((await world.step(command_id, "SEND_NOTIFICATION")).external_resource_id)


@pytest.mark.behaviour("incident.76")
@pytest.mark.behaviour("incident.15")
@pytest.mark.behaviour("inbox.once")
async def test_report_contradicting_the_outcome_opens_one_review_and_changes_no_state(world: World) -> None:
    command_id = await world.published()
    before = world.reality()
    received = await inbox(world).receive(fact(command_id))
    assert (received.delivery.outcome, received.again) == ("contradicts", False)
    view = await world.view(command_id)
    assert (view.state, view.done) == ("SUCCESS", False)
    assert [(r.kind, r.review_id) for r in view.reviews] == [("LATE_FACT", received.delivery.review_id)]

    again = await inbox(world).receive(fact(command_id))
    assert again == ReceivedReport(delivery=received.delivery, again=True)
    other = await inbox(world).receive(fact(command_id, delivery_id="evt_2"))
    assert (other.delivery.outcome, other.delivery.review_id) == ("contradicts", received.delivery.review_id)
    assert (await world.facts(command_id)).count("FACT_RECEIVED") == 2
    assert world.reality() == before

    assert (await world.rule(command_id, Verdict.CONTINUE)).done
    batches = await world.store.read(lambda conn: list(journal.verify_all(conn)))
    assert [finding for batch in batches for finding in batch.findings] == []


async def test_reused_delivery_id_with_a_different_report_is_refused_and_not_stored(world: World) -> None:
    command_id = await world.published()
    await inbox(world).receive(fact(command_id))
    before = await world.facts(command_id)
    with pytest.raises(InboxRefused, match="delivery_conflict"):
        await inbox(world).receive(fact(command_id, ReportedOutcome.THERE))
    assert await world.facts(command_id) == before
    assert await kept(world) == [("evt_1", "contradicts")]
    elsewhere = await inbox(world).receive(fact(command_id, source="webhook:other"))
    assert not elsewhere.again


@pytest.mark.behaviour("inbox.evidence")
async def test_report_about_a_running_command_is_stored_without_changing_its_state(world: World) -> None:
    command_id = await world.until_approval()
    before = await world.saga(command_id)
    received = await inbox(world).receive(fact(command_id, ReportedOutcome.THERE))
    assert received.delivery.outcome == "noted"
    saga = await world.saga(command_id)
    assert [row.state for row in saga.members] == [row.state for row in before.members]
    assert saga.reviews == ()
    await world.approve(command_id)
    assert (await world.settle(command_id)).done


async def test_report_matching_the_outcome_is_recorded_without_a_review(world: World) -> None:
    command_id = await world.published()
    assert (await inbox(world).receive(fact(command_id, ReportedOutcome.THERE))).delivery.outcome == "noted"
    assert (await world.view(command_id)).done


async def test_report_about_a_superseded_publication_is_not_a_contradiction(world: World) -> None:
    first = await world.published(proposal(content="<p>1</p>", content_format="html"))
    await world.published(proposal(version=2, content="<p>2</p>", content_format="html"))
    assert (await inbox(world).receive(fact(first))).delivery.outcome == "noted"
    down = await world.withdrawal(await world.published(proposal(article="other", slug="other")))
    await world.settle(down)
    await world.approve(down, "operator:pat")
    await world.settle(down)
    published = (await world.saga(down)).root
    assert published.object_id == "other"
    back = await inbox(world).receive(fact(down, delivery_id="evt_back"))
    assert back.delivery.outcome == "contradicts"  # the withdrawal is said not to hold


async def test_a_bounce_finds_the_message_by_its_id(world: World) -> None:
    command_id = await world.published(proposal(notify=["team"]))
    bounce = fact(system="mail", resource_id=await message_of(world, command_id), code="bounced")
    received = await inbox(world).receive(bounce)
    assert (received.delivery.outcome, received.delivery.root_id) == ("contradicts", command_id)
    (review,) = (await world.view(command_id)).reviews
    assert review.step == "SEND_NOTIFICATION"
    unknown = await inbox(world).receive(replace(bounce, resource_id="<nobody@x>", delivery_id="evt_3"))
    assert (unknown.delivery.outcome, unknown.delivery.command_id) == ("unmatched", None)
    found = await world.store.read(lambda conn: stored.recent(conn, "acme", outcome="unmatched"))
    assert [each.resource_id for each in found] == ["<nobody@x>"]


async def test_bounce_does_not_resolve_an_unknown_email_outcome(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    view = await world.settle(command_id)
    assert [r.kind for r in view.reviews] == ["OUTCOME_UNKNOWN"]
    await inbox(world).receive(fact(command_id, step="SEND_NOTIFICATION", code="bounced"))
    view = await world.view(command_id)
    assert [r.kind for r in view.reviews] == ["OUTCOME_UNKNOWN"]
    assert "SEND_NOTIFICATION" not in view.answers.succeeded
    assert len(world.reality().messages) == 1


@pytest.mark.parametrize(
    ("change", "code", "field"),
    [
        ({"source": "Has Spaces"}, "invalid_fact", "source"),
        ({"source": ""}, "invalid_fact", "source"),
        ({"delivery_id": ""}, "invalid_fact", "delivery_id"),
        ({"delivery_id": "x" * 201}, "invalid_fact", "delivery_id"),
        ({"delivery_id": "a\nb"}, "invalid_fact", "delivery_id"),
        ({"code": "550 5.1.1 User unknown"}, "invalid_fact", "code"),
        ({"note": "x" * 501}, "invalid_fact", "note"),
        ({"command_id": ""}, "invalid_fact", "command_id"),
        ({"system": "mail", "resource_id": "<x>"}, "invalid_fact", "command_id"),
        ({"command_id": "cmd_none"}, "unknown_command", "command_id"),
        ({"step": "NOTHING"}, "unknown_step", "step"),
    ],
)
async def test_invalid_report_is_refused_and_not_stored(
    world: World, change: dict[str, Any], code: str, field: str
) -> None:
    command_id = await world.accepted()
    with pytest.raises(InboxRefused) as caught:
        await inbox(world).receive(replace(fact(command_id), **change))
    assert (caught.value.code, caught.value.field) == (code, field)
    assert await kept(world) == []
    assert "FACT_RECEIVED" not in await world.facts(command_id)
