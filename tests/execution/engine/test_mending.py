"""Partial writes are repaired on the same object.

Like WordPress, the fake site writes terms, featured image, thumbnails and alt text after the row.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from execution.core.quiescence import Bounds
from execution.core.states import ApprovalState, AttemptSettlement, ReviewKind, State
from execution.proposal import Proposal
from server.simulation.sandbox.faults import FaultKind
from tests.support.pictures import png
from tests.system.integration.passage import (
    CANCEL,
    COMPLETE,
    COMPLETE_IMAGE,
    CREATE,
    DELETE,
    RECORD,
    STAGE,
    TRASH,
    UPDATE,
    UPLOAD,
)
from tests.system.integration.world import World, proposal, world_at

POSTS = "/wp-json/wp/v2/posts"
TURNS = 20
DRAFT, PIVOT = "CREATE_WORDPRESS_DRAFT", "PUBLISH_WORDPRESS_POST"


def tagged(world: World, **more: Any) -> Proposal:
    """A proposal with a tag that exists on the site."""
    if not world.sandbox._state.terms("tags"):
        world.sandbox._state.add_term("tags", "coffee", "coffee")
    return proposal(tags=["coffee"], **more)


def live_tags(world: World) -> int:
    """How many tags the public post has."""
    (post,) = world.reality().live
    return len(post["tags"])


def images(world: World) -> list[Any]:
    """The media library."""
    found: Any = world.sandbox.effects()["media"]
    return list(found)


async def second_version(world: World) -> str:
    """Version 1 is live without tags; version 2, with one, waits for its approval, and its publication will die."""
    await world.published()
    command_id = await world.until_approval(tagged(world, version=2, content="# Second"))
    world.passage.sent.clear()
    world.arm(f"POST {POSTS}/", FaultKind.DIE)
    await world.approve(command_id)
    return command_id


@pytest.mark.behaviour("mend.whole")
async def test_draft_with_missing_terms_is_repaired_before_approval(world: World) -> None:
    world.arm(f"POST {POSTS}", FaultKind.DIE)
    command_id = await world.until_approval(tagged(world))
    (post,) = world.reality().posts.values()
    assert (post["status"], len(post["tags"])) == ("draft", 1)
    assert world.passage.sent == [CREATE, COMPLETE, STAGE]
    saga = await world.saga(command_id)
    first, second = saga.attempts_of((await world.step(command_id, DRAFT)).command_id)
    assert (first.settlement, second.settlement) == (AttemptSettlement.LANDED, AttemptSettlement.LANDED)
    assert second.fenced_at_ms - first.fenced_at_ms >= 1000 * (first.quiescent_after_s or 0)
    assert saga.reviews == ()


@pytest.mark.behaviour("mend.whole")
async def test_publication_with_missing_terms_is_repaired_with_the_approved_request(world: World) -> None:
    command_id = await second_version(world)
    view = await world.settle(command_id)
    assert (view.state, view.live, view.done, live_tags(world)) == ("SUCCESS", True, True, 1)
    assert world.passage.sent == [UPDATE, UPDATE, RECORD, TRASH]
    saga = await world.saga(command_id)
    first, second = saga.attempts_of((await world.step(command_id, PIVOT)).command_id)
    assert first.request_digest == second.request_digest
    assert [approval.state for approval in saga.approvals] == [ApprovalState.CONSUMED]
    assert saga.reviews == ()


async def test_partial_write_is_reported_as_unknown_until_repaired(world: World) -> None:
    command_id = await second_version(world)

    async def freeze() -> None:
        await world.restrict("freeze:all")

    world.passage.after_send[UPDATE] = freeze
    for _ in range(TURNS):
        await world.turn(command_id)
        world.clock.move_on(5.0)
    view = await world.view(command_id)
    assert (view.state, view.live, view.done, view.answers.executed) == ("HELD", False, False, "unknown")
    assert "some fields are missing" in view.say_to_user
    assert (view.phase, live_tags(world)) == ("POST_PIVOT", 0)
    await world.lift("freeze:all")
    view = await world.settle(command_id)
    assert (view.state, view.live, live_tags(world)) == ("SUCCESS", True, 1)


async def test_partial_write_is_repaired_even_after_revocation(world: World) -> None:
    command_id = await second_version(world)

    async def revoke() -> None:
        await world.restrict("revoked:agent:agent:writer")

    world.passage.after_send[UPDATE] = revoke
    await world.settle(command_id)
    assert (live_tags(world), (await world.step(command_id, PIVOT)).state) == (1, State.SUCCESS)


async def test_repeatedly_failing_repair_leaves_the_post_live_and_opens_a_drift_review(world: World) -> None:
    command_id = await second_version(world)
    world.arm(f"POST {POSTS}/", FaultKind.DIE, left=0)
    view = await world.settle(command_id)
    assert (view.live, view.done, live_tags(world)) == (True, False, 0)
    review = await world.review(command_id)
    assert (review.kind, json.loads(review.facts)["difference"]) == (ReviewKind.DRIFT, ["tags"])
    assert world.passage.sent.count(UPDATE) == 3


async def test_repair_does_not_overwrite_a_manual_edit(world: World) -> None:
    command_id = await second_version(world)

    async def edit() -> None:
        (post,) = world.reality().live
        await world.edit(post["id"], content="<p>edited</p>")

    world.passage.after_send[UPDATE] = edit
    view = await world.settle(command_id)
    (post,) = world.reality().live
    assert (post["content"], world.passage.sent.count(UPDATE), view.live) == ("<p>edited</p>", 1, False)
    assert (await world.review(command_id)).kind in (ReviewKind.CONFLICT, ReviewKind.DRIFT)


async def test_repair_with_a_lost_response_is_reconciled_and_not_resent(world: World) -> None:
    command_id = await second_version(world)
    world.arm(f"POST {POSTS}/", FaultKind.DROP_AFTER)  # the second write, once the first has died
    view = await world.settle(command_id)
    assert (view.state, view.live, live_tags(world)) == ("SUCCESS", True, 1)
    assert world.passage.sent == [UPDATE, UPDATE, RECORD, TRASH]


async def test_deleted_tag_stops_the_repair_and_opens_a_drift_review(world: World) -> None:
    command_id = await second_version(world)

    async def lose_the_tag() -> None:
        world.sandbox._state._db.execute("DELETE FROM term WHERE taxonomy = 'tags'")

    world.passage.after_send[UPDATE] = lose_the_tag
    view = await world.settle(command_id)
    assert (view.live, view.done) == (True, False)
    assert (await world.review(command_id)).kind is ReviewKind.DRIFT
    assert world.passage.sent.count(UPDATE) == 1


@pytest.mark.behaviour("incident.45")
async def test_cancelled_partial_draft_is_trashed_without_repair(world: World) -> None:
    world.arm(f"POST {POSTS}", FaultKind.DIE)
    command_id = await world.accepted(tagged(world))

    async def cancel() -> None:
        await world.operations.cancel(command_id, operator="operator:olivia", reason="no")

    world.passage.after_send[CREATE] = cancel
    view = await world.settle(command_id)
    assert (view.state, view.ending) == ("COMPENSATED", "cancelled")
    assert world.passage.sent == [CREATE, TRASH]


async def test_partial_draft_goes_to_review_unrepaired_without_time_bounds(tmp_path: Path) -> None:
    async with world_at(tmp_path, bounds=Bounds()) as world:
        world.arm(f"POST {POSTS}", FaultKind.DIE)
        command_id = await world.accepted(tagged(world))
        view = await world.settle(command_id)
        assert view.state == "NEEDS_REVIEW"
        assert world.passage.sent == [CREATE, STAGE]
        kinds = {review.kind for review in (await world.saga(command_id)).reviews}
        assert kinds == {ReviewKind.DRIFT, ReviewKind.VALIDATION_FINDINGS}


@pytest.mark.behaviour("incident.5")
@pytest.mark.behaviour("mend.whole")
async def test_partial_image_upload_is_repaired_without_uploading_again(world: World) -> None:
    world.arm("POST /wp-json/wp/v2/media", FaultKind.DIE)
    ref = await world.stored(png(1))
    command_id = await world.until_approval(proposal(featured_image=ref))
    (image,) = images(world)
    (post,) = world.reality().posts.values()
    assert (image["processed"], image["alt"], post["featured_media"]) == (True, "How to brew coffee", image["id"])
    assert world.passage.sent == [UPLOAD, COMPLETE_IMAGE, COMPLETE_IMAGE, CREATE, STAGE]
    assert (await world.saga(command_id)).reviews == ()
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent[-3:] == [CANCEL, TRASH, DELETE]
    assert images(world) == []
