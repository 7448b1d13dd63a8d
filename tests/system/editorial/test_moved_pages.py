"""With Remit's plugin, the former addresses of a page redirect. Judged by what a visitor gets."""

import pytest

from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, edit

pytestmark = pytest.mark.services


def destinations(*urls):
    """Return where each URL redirects, or else its status."""
    return [head.location if head.status == 301 else head.status for head in map(head_of, urls)]


async def test_a_page_and_those_below_it_redirect_and_the_undo_reverses_that(real_room, wordpress):
    room, slug = real_room, fresh_name()
    with with_plugins(wordpress):
        page = await room.write("pages", title=fresh_name(), content="Text.")
        child = await room.write("pages", title="猫", parent=page["id"])
        grandchild = await room.write("pages", title=fresh_name(), parent=child["id"])
        old = [each["link"] for each in (page, child, grandchild)]
        new = [url.replace(page["slug"], slug) for url in old]

        subject, done = await applied(room, await edit(room, page["id"], slug=slug))
        assert (f"{old[0]} will redirect" in subject, "stop working" in subject) == (True, False)
        assert "and verified" in done["say_to_user"]
        assert destinations(*old, *new) == [*new, 200, 200, 200]

        await applied(room, await room.propose(undo=done["command_id"]))
        assert destinations(*old, *new) == [200, 200, 200, *old]


async def test_a_redirect_that_was_promised_and_is_missing_is_reported(real_room, wordpress):
    room = real_room
    with with_plugins(wordpress):
        page, parent = [await room.write("pages", title=fresh_name(), content="Text.") for _ in range(2)]
        proposed = await edit(room, page["id"], slug=fresh_name(), parent=str(parent["id"]))
    with with_plugins(wordpress, remit=False):
        _, done = await applied(room, proposed)
        assert destinations(page["link"]) == [404]
    assert ("does not redirect" in done["say_to_user"], page["link"] in str(done["warnings"])) == (True, True)


def test_former_addresses_follow_a_persons_later_changes(wordpress):
    def save(path="", **fields):
        return wordpress.rest("POST", f"/wp/v2/pages{path}", fields, role="editor").body

    with with_plugins(wordpress):
        page, other = [save(title=fresh_name(), status="publish") for _ in range(2)]
        second = save(f"/{page['id']}", slug=fresh_name())["link"]
        third = save(f"/{page['id']}", parent=other["id"])["link"]
        assert destinations(page["link"], second) == [third, third]

        successor = save(title="Successor", slug=page["slug"], status="publish")
        save(f"/{page['id']}", status="draft", remit_redirect=successor["link"])
        assert destinations(page["link"], second, third) == [200, page["link"], page["link"]]
        save(f"/{page['id']}", remit_redirect="")
        assert destinations(second, third) == [404, 404]


async def test_the_edit_of_a_terms_slug_says_whether_its_archive_redirects(real_room, wordpress):
    room, slug = real_room, fresh_name()
    with with_plugins(wordpress):
        tag = await room.write("tags", name=fresh_name())
        old, new = tag["link"], tag["link"].replace(tag["slug"], slug)
        subject, done = await applied(room, await edit(room, f"tag:{tag['id']}", slug=slug))
        assert ("will redirect" in subject, "stop working" in subject) == (True, False)
        assert destinations(old, f"{old}feed/", new) == [new, f"{new}feed/", 200]

        subject, _ = await applied(room, await room.propose(undo=done["command_id"]))
        assert ("stop working" in subject, destinations(old, new)) == (False, [200, old])
    with with_plugins(wordpress, remit=False):
        subject, _ = await applied(room, await edit(room, f"tag:{tag['id']}", slug=slug))
        assert ("stop working" in subject, destinations(old)) == (True, [404])
