"""Removing a duplicate leaves only the object in the receipt."""

import json
import sqlite3

import pytest

from execution.core.states import Verdict
from execution.proposal import CommandView
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.reviews import arrives
from tests.support.operators import ruled
from tests.system.integration.passage import CREATE, TRASH
from tests.system.integration.world import World, person

DRAFTS = "POST /wp-json/wp/v2/posts"


async def doubled(world: World) -> tuple[str, str]:
    """A publication whose draft a front asked for twice: the command, and the id of the draft that is too many."""
    world.arm(DRAFTS, FaultKind.REPLAY)
    command_id = await world.until_approval()
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, view.live, view.done) == ("SUCCESS", True, False)
    (extra,) = world.reality().with_status("draft")
    return command_id, str(extra["id"])


async def question(world: World, command_id: str) -> tuple[str, list[str], list[str]]:
    """Its kind, what it names as too many, and what may be ruled."""
    review = await world.review(command_id)
    extra = [named["id"] for named in json.loads(review.facts).get("extra", [])]
    return review.kind.value, extra, review.verdicts.split(",")


async def refusals(world: World, command_id: str) -> list[str]:
    events = await world.events(command_id)
    ruled = [json.loads(event.body) for event in events if event.type == "RULED"]
    return [body["refused"] for body in ruled if "refused" in body]


@pytest.mark.behaviour("review.removes")
async def test_compensate_ruling_trashes_the_duplicate_draft_without_a_receipt(world: World) -> None:
    command_id, extra = await doubled(world)
    assert await question(world, command_id) == ("DUPLICATE", [extra], ["compensate", "continue"])
    kept = (await world.step(command_id, "CREATE_WORDPRESS_DRAFT")).external_resource_id
    view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.state, view.live, view.done, view.reviews, view.blockers) == ("SUCCESS", True, True, (), ())
    assert {name: post["status"] for name, post in world.reality().posts.items()} == {kept: "publish", extra: "trash"}
    assert world.passage.sent.count(TRASH) == 1
    removal = await world.step(command_id, "TRASH_WORDPRESS_DRAFT")
    assert (removal.external_resource_id, removal.state, removal.verified_at_ms is not None) == (extra, "SUCCESS", True)
    assert view.answers.compensation == "none"  # nothing of what was asked for was undone


async def test_duplicate_draft_can_be_removed_while_approval_is_pending(world: World) -> None:
    world.arm(DRAFTS, FaultKind.REPLAY)
    command_id = await world.until_approval()
    view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.state, view.reviews) == ("AWAITING_APPROVAL", ())
    assert len(world.reality().with_status("draft")) == 1
    await world.approve(command_id)
    assert (await world.settle(command_id)).done
    assert [post["status"] for post in world.reality().posts.values()] == ["publish", "trash"]


async def one_of_two_requests_lost(world: World) -> str:
    """A command that waits for its approval. Of its two requests for a draft the first has not arrived yet."""
    world.arm(DRAFTS, FaultKind.DROP_BEFORE)
    command_id = await world.until_approval()
    assert (world.passage.sent.count(CREATE), len(world.reality().posts)) == (2, 1)
    return command_id


async def waits(world: World, command_id: str, seconds: float) -> CommandView:
    """Nobody decides for so long."""
    world.clock.move_on(seconds)
    return await world.settle(command_id)


@pytest.mark.behaviour("review.finds-late")
async def test_late_duplicate_draft_is_detected_and_removed_while_approval_is_pending(world: World) -> None:
    command_id = await one_of_two_requests_lost(world)
    kept = (await world.step(command_id, "CREATE_WORDPRESS_DRAFT")).external_resource_id
    assert (await waits(world, command_id, 3600)).reviews == ()
    extra = await arrives(world)
    view = await waits(world, command_id, 2 * 3600)
    assert (view.state, view.approval.state) == ("AWAITING_APPROVAL", "PENDING")
    assert await question(world, command_id) == ("DUPLICATE", [extra], ["compensate", "continue"])
    view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.state, view.reviews, world.reality().status_of(extra)) == ("AWAITING_APPROVAL", (), "trash")
    await world.approve(command_id)
    assert (await world.settle(command_id)).done
    assert {name: post["status"] for name, post in world.reality().posts.items()} == {kept: "publish", extra: "trash"}


async def test_duplicate_kept_by_a_ruling_is_not_reviewed_again(world: World) -> None:
    command_id = await one_of_two_requests_lost(world)
    extra = await arrives(world)
    assert len((await waits(world, command_id, 3600)).reviews) == 1
    assert (await world.rule(command_id, Verdict.CONTINUE)).reviews == ()
    assert (await waits(world, command_id, 3 * 3600)).reviews == ()
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.done, view.reviews, world.reality().status_of(extra)) == (True, (), "draft")


async def test_late_duplicate_draft_is_detected_during_a_freeze(world: World) -> None:
    command_id = await one_of_two_requests_lost(world)
    await world.restrict("freeze:all")
    await world.approve(command_id)
    await world.turn(command_id)
    extra = await arrives(world)
    world.clock.move_on(3600)
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "HELD"
    assert (await question(world, command_id))[1] == [extra]


async def test_waiting_command_without_unknown_outcomes_gets_no_duplicate_checks(world: World) -> None:
    command_id = await world.until_approval()
    before, events = (await world.saga(command_id)).root, await world.facts(command_id)
    assert before.next_check_at_ms == (await world.saga(command_id)).approvals[-1].expires_at_ms
    await waits(world, command_id, 3600)
    assert await world.facts(command_id) == events


async def test_removal_with_a_lost_response_is_reconciled_and_not_resent(world: World) -> None:
    command_id, extra = await doubled(world)
    world.arm(f"DELETE /wp-json/wp/v2/posts/{extra}", FaultKind.DROP_AFTER)
    assert (await world.rule(command_id, Verdict.COMPENSATE)).done
    assert world.reality().status_of(extra) == "trash"
    assert world.passage.sent.count(TRASH) == 1


async def test_duplicate_edited_during_review_is_kept_and_opens_a_conflict_review(world: World) -> None:
    command_id, extra = await doubled(world)
    await world.edit(int(extra), content="I was about to use this one")
    view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.state, view.done, [r.kind for r in view.reviews]) == ("SUCCESS", False, ["CONFLICT"])
    assert world.reality().status_of(extra) == "draft"
    assert TRASH not in world.passage.sent
    view = await world.rule(command_id, Verdict.ABANDON)
    assert (view.state, view.done, view.answers.compensation) == ("SUCCESS", True, "none")
    assert world.reality().status_of(extra) == "draft"


@pytest.mark.behaviour("review.removes")
async def test_duplicate_appearing_during_a_review_gets_its_own_review(world: World) -> None:
    command_id, extra = await doubled(world)
    alike = {name: world.reality().posts[extra][name] for name in ("title", "content", "excerpt", "slug")}
    await person(world.sandbox.url, None, alike | {"slug": str(alike["slug"]).removesuffix("-2")})
    (third,) = [str(post["id"]) for post in world.reality().with_status("draft") if str(post["id"]) != extra]
    await world.rule(command_id, Verdict.COMPENSATE)
    assert (world.reality().status_of(extra), world.reality().status_of(third)) == ("trash", "draft")
    assert await question(world, command_id) == ("DUPLICATE", [third], ["compensate", "continue"])
    view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.done, view.reviews, world.reality().status_of(third)) == (True, (), "trash")


async def test_duplicate_is_not_removed_when_the_original_is_missing(world: World) -> None:
    world.arm(DRAFTS, FaultKind.REPLAY)
    command_id = await world.until_approval()
    ((_, (extra,), _),) = [await question(world, command_id)]
    kept = (await world.step(command_id, "CREATE_WORDPRESS_DRAFT")).external_resource_id
    await person(world.sandbox.url, int(kept or 0), None, "DELETE")
    assert len((await world.rule(command_id, Verdict.COMPENSATE)).reviews) == 1
    assert await refusals(world, command_id) == ["not_seen_there"]
    assert world.reality().status_of(extra) == "draft"


async def test_compensate_ruling_is_refused_for_an_already_removed_duplicate(world: World) -> None:
    command_id, extra = await doubled(world)
    await person(world.sandbox.url, int(extra), None, "DELETE")
    await world.rule(command_id, Verdict.COMPENSATE)
    assert await refusals(world, command_id) == ["not_seen_there"]
    assert (await world.rule(command_id, Verdict.CONTINUE)).done


async def frozen(world: World) -> tuple[str, str]:
    """The removal is ruled and nothing may be sent."""
    command_id, extra = await doubled(world)
    await world.restrict("freeze:all")
    review = await world.review(command_id)
    said = ruled(review, Verdict.COMPENSATE, "olivia", "one too many", world.clock.now_ms())
    await world.operations.request_ruling(review.review_id, **said)
    await world.turn(command_id)
    view = await world.view(command_id)
    assert (view.state, view.done, view.waiting_for and view.waiting_for.who) == ("SUCCESS", False, "an operator")
    assert world.reality().status_of(extra) == "draft"
    return command_id, extra


async def go_on(world: World, command_id: str) -> CommandView:
    await world.lift("freeze:all")
    world.clock.move_on(60)
    return await world.settle(command_id)


async def test_a_removal_waits_for_the_end_of_a_freeze(world: World) -> None:
    command_id, extra = await frozen(world)
    view = await go_on(world, command_id)
    assert (view.done, view.blockers, world.reality().status_of(extra)) == (True, (), "trash")


@pytest.mark.behaviour("review.removes")
@pytest.mark.parametrize(
    "forgery",
    [
        "UPDATE reviews SET signature = 'forged'",
        """UPDATE reviews SET facts = replace(facts, '"id":"', '"id":"9')""",
        """UPDATE commands SET params = replace(params, '"id":"', '"id":"9') WHERE command_type LIKE 'TRASH%'""",
    ],
)
async def test_removal_without_a_valid_signature_is_not_executed(world: World, forgery: str) -> None:
    command_id, extra = await frozen(world)
    with sqlite3.connect(world.database) as database:
        assert database.execute(forgery).rowcount == 1
    database.close()
    view = await go_on(world, command_id)
    assert (view.done, [r.step for r in view.reviews]) == (False, ["TRASH_WORDPRESS_DRAFT"])
    assert world.reality().status_of(extra) == "draft"
