"""New tags and inline images through the whole saga, counted in the sandbox site."""

import json
from dataclasses import replace

import pytest

from execution.core.quiescence import Bounds
from execution.proposal import IntakeRefused
from execution.text.images import INLINE_IMAGES_MAX
from execution.views.causes import causes_of
from server.simulation.sandbox.faults import FaultKind
from tests.support.pictures import png
from tests.system.integration.world import proposal, world_at

API = "POST /wp-json/wp/v2"


def site_tags(world):
    return {tag["id"]: tag["name"] for tag in world.sandbox.effects()["tags"]}


def live_tags(world):
    (post,) = world.reality().live
    return sorted(site_tags(world)[tag] for tag in post["tags"])


async def illustrated(world, count=2):
    refs = [await world.stored(png(number)) for number in range(count)]
    return proposal(content="Beds.\n\n" + "\n\n".join(f"![A bed]({ref})" for ref in (*refs, refs[0])))


@pytest.mark.parametrize("plugin", [False, True])
async def test_new_tags_are_shown_then_created_and_later_commands_build_on_them(tmp_path, plugin):
    async with world_at(tmp_path, plugin=plugin) as world:
        world.sandbox._state.add_term("tags", "soil", "soil")
        first = await world.until_approval(proposal(tags=["Soil", "wood chips", "Wood Chips"]))
        _, approval = await world.operations.pending(first)
        assert json.loads(approval.subject)["new_tags"] == ["wood chips", "Wood Chips"]
        assert list(site_tags(world).values()) == ["soil"]
        await world.approve(first)
        view = await world.settle(first)
        assert (view.state, view.reviews, live_tags(world)) == ("SUCCESS", (), ["soil", "wood chips"])
        second = await world.published(
            proposal(version=2, content="Bark.", tags=["bark"], base_version=view.external_version)
        )
        assert live_tags(world) == ["bark"]
        withdrawal = await world.withdrawal(second)
        await world.settle(withdrawal)
        await world.approve(withdrawal, "operator:pat")
        assert (await world.settle(withdrawal)).state == "SUCCESS"


async def test_proposals_can_share_a_new_tag_and_a_rejected_one_creates_none(world):
    offers = [proposal(article=name, title=name, tags=["mulch", name]) for name in ("one", "two", "three")]
    rejected, *approved = [await world.until_approval(offer) for offer in offers]
    await world.operations.reject(rejected, operator="operator:olivia", reason="no")
    assert ((await world.settle(rejected)).state, site_tags(world)) == ("COMPENSATED", {})
    for command_id in approved:
        await world.approve(command_id)
        assert (await world.settle(command_id)).state == "SUCCESS"
    assert list(site_tags(world).values()) == ["mulch", "two", "three"]
    assert [len(post["tags"]) for post in world.reality().live] == [2, 2]


@pytest.mark.parametrize("kind", [FaultKind.DROP_BEFORE, FaultKind.DROP_AFTER, FaultKind.DIE])
async def test_a_tag_is_created_and_attached_once_when_requests_are_lost(world, kind):
    command_id = await world.until_approval(proposal(tags=["mulch"]))
    await world.approve(command_id)
    world.arm(f"{API}/tags", FaultKind.STATUS_BEFORE, status=429, headers={"Retry-After": "60"})
    await world.turn(command_id)
    assert live_tags(world) == []
    with pytest.raises(IntakeRefused, match="earlier_version_in_doubt"):
        await world.propose(proposal(version=2))
    world.arm(f"{API}/tags", kind)
    world.arm(f"{API}/posts", kind)
    view = await world.settle(command_id)
    assert (view.state, view.reviews, live_tags(world), len(site_tags(world))) == ("SUCCESS", (), ["mulch"], 1)


async def test_an_edit_between_publication_and_tagging_is_not_overwritten(world):
    command_id = await world.until_approval(proposal(tags=["mulch"]))
    await world.approve(command_id)
    world.arm(f"{API}/tags", FaultKind.STATUS_BEFORE, status=429, headers={"Retry-After": "60"})
    await world.turn(command_id)
    await world.edit(world.reality().live[0]["id"], tags=[world.sandbox._state.add_term("tags", "own", "own").term_id])
    assert ((await world.settle(command_id)).state, live_tags(world)) == ("NEEDS_REVIEW", ["own"])


async def test_every_unusable_term_is_named_and_nothing_is_written(world):
    add = world.sandbox._state.add_term
    for parent in ("Roses", "Tulips"):
        add("categories", "Care", "care", add("categories", parent, parent.lower()).term_id)
    world.publish.sites["blog"] = replace(world.publish.sites["blog"], create_tags=False)
    view = await world.settle(await world.accepted(proposal(categories=["Care", "Lawn"], tags=["mulch"])))
    assert (view.state, view.error_code, view.next_action) == ("FAILED", "ambiguous_category", "fix_input")
    assert [name for name in ("Roses > Care", "Tulips > Care", "Lawn", "mulch") if name not in repr(view)] == []
    assert world.sandbox.effects()["writes"] == {}


async def test_each_inline_image_is_uploaded_once_despite_a_lost_response(world):
    world.arm(f"{API}/media", FaultKind.DROP_AFTER)
    await world.published(await illustrated(world))
    (post,), media = world.reality().live, world.sandbox.effects()["media"]
    assert [(post["content"].count(image["file"]), image["alt"]) for image in media] == [(2, "A bed"), (1, "A bed")]
    assert "artifact://" not in post["content"]


async def test_rejection_deletes_the_inline_images(world):
    command_id = await world.until_approval(await illustrated(world))
    assert len(world.sandbox.effects()["media"]) == 2
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    assert ((await world.settle(command_id)).state, world.sandbox.effects()["media"]) == ("COMPENSATED", [])


async def test_an_upload_limit_fails_the_command_without_a_review(world):
    world.arm(f"{API}/media", FaultKind.STATUS_BEFORE, status=413, body="<html>Too large</html>")
    view = await world.settle(await world.accepted(await illustrated(world)))
    assert (view.state, view.error_code, view.reviews) == ("FAILED", "request_too_large", ())


def upload_error(message, code="rest_upload_sideload_error"):
    return json.dumps({"code": code, "message": message, "data": {"status": 500}})


NO_FOLDER = "Unable to create directory wp-content/uploads/2027/01. Is its parent directory writable by the server?"


@pytest.mark.parametrize(
    "body",
    [
        upload_error(NO_FOLDER),
        upload_error("无法创建目录 media/2027/01。它的父目录是否可以被服务器写入？"),  # noqa: RUF001 (Chinese punctuation)
        upload_error("The uploaded file could not be moved to files."),
        upload_error("Could not open file handle.", "rest_upload_file_error"),
    ],
)
async def test_an_upload_that_the_site_fails_to_store_once_is_repeated(world, body):
    world.arm(f"{API}/media", FaultKind.STATUS_BEFORE, status=500, body=body)
    await world.published(await illustrated(world))
    assert len(world.sandbox.effects()["media"]) == 2


@pytest.mark.parametrize(
    ("message", "code", "advice"),
    [(NO_FOLDER, "upload_not_stored", "uploads folder"), ("No image/png, please.", "image_refused", "format")],
)
async def test_an_upload_that_keeps_failing_ends_with_its_cause(tmp_path, message, code, advice):
    async with world_at(tmp_path, bounds=Bounds()) as world:  # the site's time limits are unknown
        world.arm(f"{API}/media", FaultKind.STATUS_BEFORE, status=500, body=upload_error(message), left=0)
        view = await world.settle(await world.accepted(await illustrated(world)))
        attempts = (await world.saga(view.command_id)).attempts
    assert (view.state, view.error_code, view.reviews) == ("FAILED", code, ())
    assert [each.text for each in view.messages] == [message]
    assert advice in repr(view)
    assert ("smaller file" in repr(view)) == (code == "image_refused")
    assert len(attempts) == (1 if code == "image_refused" else 5)


async def test_a_blocked_upload_names_the_firewall_without_a_review(tmp_path):
    async with world_at(tmp_path, bounds=Bounds()) as world:
        world.arm(f"{API}/media", FaultKind.STATUS_BEFORE, status=403, body="<html>Blocked</html>")
        view = await world.settle(await world.accepted(await illustrated(world)))
        (cause,) = causes_of(await world.saga(view.command_id))
        assert (view.error_code, view.reviews, "Ask the host" in cause) == ("firewall_blocked", (), True)


async def test_unusable_inline_images_are_refused_by_name(world):
    for ref, code in (("artifact://sha256/" + "0" * 64, "payload_missing"), (await world.stored(b"x"), "not_an_image")):
        with pytest.raises(IntakeRefused) as raised:
            await world.propose(proposal(content=f"![A bed]({ref})"))
        assert (raised.value.code, ref in raised.value.detail) == (code, True)
    with pytest.raises(IntakeRefused, match="too_long"):
        await world.propose(await illustrated(world, INLINE_IMAGES_MAX + 1))
