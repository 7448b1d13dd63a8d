"""Without Remit's plugin, a visitor finds no waiting picture, and gets the cover of every public post."""

import itertools
import re
from dataclasses import replace

import pytest

from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.support.pictures import data_url, png
from tests.support.wordpress.correcting import report_worker
from tests.support.wordpress.editing import MARCH, Site
from tests.support.wordpress.visitors import routes_that_show
from tests.system.editorial.steps import new_article

LISTED = "Visitors can already list the new picture"
_WIDTHS = itertools.count(700)


def picture():
    return data_url(png(1, next(_WIDTHS), 30))


class Blog(Site):
    async def new(self, **arguments):
        return await self.room.propose(**new_article(**{"featured_image": picture()} | arguments))

    async def uploads(self, proposed):
        """Return the IDs of a command's uploads, the cover first."""
        saga = await self.room.at.status.saga(proposed["command_id"])
        return [row.external_resource_id for row in saga.members if row.command_type.startswith("UPLOAD_")]

    async def waiting(self, kind):
        """Propose a cover and a picture in the text. Return the status and the post that will show them."""
        pictures = {"featured_image": picture(), "content": f"Jam\n\n![Plums]({picture()})"}
        if kind == "edit":
            post_id = await self.post(content="<p>Plums.</p>")
            return await self.edit(post_id, **pictures), post_id
        proposed = await self.new(post_type=kind, **pictures)
        return proposed, await self.draft(proposed)

    async def is_listed(self, media_id):
        by_id = await self.room.person.get(f"media/{media_id}", auth=None)
        listed = await self.room.person.get("media", params={"include": media_id}, auth=None)
        assert (by_id.status_code == 200) == bool(listed.raise_for_status().json())
        return by_id.status_code == 200

    async def has_public_cover(self, post_id, base="posts"):
        """The sandbox has no `_embed`, which makes the same request as a visitor would."""
        post = (await self.room.person.get(f"{base}/{post_id}?_embed", auth=None)).raise_for_status().json()
        if hasattr(self.room, "sandbox"):
            return await self.is_listed(post["featured_media"])
        return "source_url" in post["_embedded"]["wp:featuredmedia"][0]

    async def reject(self, proposed):
        key = self.room.desk.home / "operators/olivia.pem"
        await self.room.remit(f"reject {proposed['command_id']} --reason no --operator-key {key}")
        return await self.status(proposed)


@pytest.fixture
def blog(real_room):
    return Blog(real_room)


@pytest.mark.services
@pytest.mark.parametrize("kind", ["post", "edit"])
async def test_no_route_shows_a_waiting_picture(wordpress, real_room, kind):
    blog = Blog(real_room)
    proposed, post_id = await blog.waiting(kind)
    rows = [wordpress.rest("GET", f"/wp/v2/media/{each}").body for each in await blog.uploads(proposed)]
    names = [row["source_url"].rpartition("/")[2].removesuffix(".png") for row in rows]

    def routes():
        return [
            routes_that_show(wordpress, row["id"], name, row["slug"]) for row, name in zip(rows, names, strict=True)
        ]

    assert routes() == [[], []]
    assert all(re.search(r"-[a-z2-7]{16}$", name) for name in names)
    assert (await real_room.person.get(rows[0]["source_url"], auth=None)).status_code == 200  # for the draft's preview
    await blog.approve(proposed)
    assert all(routes())
    assert await blog.has_public_cover(post_id)


@pytest.mark.parametrize("kind", ["post", "page", "edit"])
async def test_pictures_are_listed_only_after_the_approval(room, kind):
    blog = Blog(room)
    proposed, _ = await blog.waiting(kind)
    uploads = await blog.uploads(proposed)
    assert [await blog.is_listed(each) for each in uploads] == [False, False]
    assert LISTED not in (await blog.screens(proposed))[0]
    await blog.approve(proposed)
    assert [await blog.is_listed(each) for each in uploads] == [True, True]


@pytest.mark.services
@pytest.mark.parametrize("kind", ["page", "edit"])
async def test_a_rejection_deletes_hidden_pictures(blog, kind):
    proposed, _ = await blog.waiting(kind)
    assert (await blog.reject(proposed))["state"] == "COMPENSATED"
    for media_id in await blog.uploads(proposed):
        assert (await blog.room.person.get(f"media/{media_id}")).status_code == 404


@pytest.mark.services
async def test_the_cover_of_a_kept_draft_stays_hidden_until_an_editor_publishes_it(blog):
    proposed = await blog.new()
    draft, (cover,) = await blog.draft(proposed), await blog.uploads(proposed)
    await blog.write(f"posts/{draft}", title="Her title")
    assert (await blog.reject(proposed))["state"] == "COMPENSATED"
    assert not await blog.is_listed(cover)
    await blog.write(f"posts/{draft}", status="publish")
    assert await blog.has_public_cover(draft)


@pytest.mark.services
async def test_the_cover_of_a_scheduled_post_appears_with_it(blog):
    post_id = await blog.post(content="<p>Plums.</p>", status="future", date_gmt=MARCH)
    await blog.room.token("--site blog --read-drafts")
    proposed = await blog.edit(post_id, featured_image=picture())
    await blog.approve(proposed)
    assert not await blog.is_listed(*await blog.uploads(proposed))
    await blog.write(f"posts/{post_id}", status="publish", date_gmt="2020-01-01T00:00:00")
    assert await blog.has_public_cover(post_id)


@pytest.mark.services
@pytest.mark.parametrize("kind", ["post", "edit"])
async def test_a_publication_releases_the_waiting_picture_that_it_reuses(blog, kind):
    await blog.room.token("--site blog --read-drafts")
    first, _ = await blog.waiting(kind)
    cover, inline = await blog.uploads(first)
    second = await blog.new(featured_image=f"media:{cover}")
    post_id = await blog.draft(second)
    assert not await blog.is_listed(cover)
    await blog.approve(second)
    assert await blog.has_public_cover(post_id)
    assert not await blog.is_listed(inline)
    await blog.approve(first)
    assert await blog.has_public_cover(post_id)


@pytest.mark.parametrize("kind", ["post", "edit"])
async def test_an_agent_that_cannot_read_drafts_cannot_use_their_pictures(room, kind):
    blog = Blog(room)
    first, _ = await blog.waiting(kind)
    cover, _ = await blog.uploads(first)
    refused = await blog.new(featured_image=f"media:{cover}")
    assert "no image with that ID" in " ".join(refused["problems"])


@pytest.mark.services
async def test_a_reused_cover_outlasts_the_post_that_it_came_with(blog):
    proposed = await blog.new()
    first, (cover,) = await blog.draft(proposed), await blog.uploads(proposed)
    await blog.approve(proposed)
    second = await blog.post(featured_media=int(cover))
    await blog.write(f"posts/{first}", status="draft")
    assert await blog.has_public_cover(second)


async def test_a_cover_that_an_editor_replaced_stays_hidden(room):
    blog = Blog(room)
    proposed = await blog.new()
    draft, (cover,) = await blog.draft(proposed), await blog.uploads(proposed)
    await blog.write(f"posts/{draft}", featured_media=0)
    await report_worker(room)
    await blog.screens(proposed)
    await blog.approve(await blog.status(proposed))
    assert not await blog.is_listed(cover)


async def test_the_pivot_moves_a_picture_that_could_not_be_attached_to_its_draft(room):
    blog = Blog(room)
    room.sandbox.faults.arm(ArmedFault(match="POST /wp-json/wp/v2/media/", kind=FaultKind.DROP_BEFORE, left=1))
    proposed = await blog.new()
    draft, (cover,) = await blog.draft(proposed), await blog.uploads(proposed)
    assert (await room.person.get(f"media/{cover}")).json()["status"] == "private"
    await blog.approve(proposed)
    assert await blog.has_public_cover(draft)


async def test_an_article_of_the_previous_saga_version_keeps_its_listed_picture(room, monkeypatch):
    blog = Blog(room)
    with monkeypatch.context() as released:
        intent = room.at.catalog.intents["propose_publish"]
        version_5 = room.at.catalog.definition(intent.definition.name, 5)
        released.setitem(room.at.catalog.intents, intent.name, replace(intent, definition=version_5))
        proposed = await blog.new()
    assert await blog.is_listed(*await blog.uploads(proposed))
    page, _ = await blog.screens(proposed)
    assert LISTED in page
    assert "Check before approving" not in page
    draft = await blog.draft(proposed)
    await blog.approve(proposed)
    assert await blog.has_public_cover(draft)
