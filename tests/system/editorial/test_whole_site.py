"""Edits reach every place where a site keeps text, several take one approval, and they can be undone."""

import asyncio
import json
import random
import re

import pytest

from server.console.app import console_app
from server.operations.access import read_grants
from tests.server.console.visitor import Visitor
from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name, page
from tests.system.editorial.steps import applied, approve, edit, paragraph, plugin, stored, swap
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
CLASSIC_THEME = """
    add_filter('get_block_templates', '__return_empty_array');
    add_action('widgets_init', fn() => register_sidebar(['id' => 'foot']));
    add_filter('pre_option_sidebars_widgets', fn() => ['foot' => ['%s'], 'array_version' => 3]);
"""
TROUBLE = """
    add_action('wp_after_insert_post', fn($post) => $post->ID == %(pattern)d && exit, 99); // the response is lost
    $refusal = new WP_Error('rest_invalid_param', 'Locked.', ['status' => 400]);
    add_filter('rest_pre_insert_post', fn($post) => ($post->ID ?? 0) == %(locked)d ? $refusal : $post);
"""
FOOTER = "template-parts/twentytwentyfive//footer"


@pytest.fixture
async def owner(tmp_path, wordpress):
    """A home whose account is an administrator."""
    admin = wordpress.users["administrator"]
    async with newsroom(tmp_path, wordpress.url, admin.login, admin.application_password) as room:
        yield room
        await room.person.post(FOOTER, json={"source": "theme"})


async def test_a_phone_number_is_changed_everywhere_with_one_approval_and_changed_back(owner):
    room, last = owner, str(random.randrange(1000, 9000))
    old, new = f"555 {last}", "555 9999"
    link = f'<a href="tel:+1555{last}">555-{last}</a>'
    pattern = await room.write("blocks", title="Contact", status="publish", content=paragraph(f"Call {old}"))
    item = f'<!-- wp:navigation-link {{"label":"Call us","url":"tel:555{last}"}} /-->'
    menu = await room.write("navigation", title="Menu", status="publish", content=item)
    await room.write(FOOTER, content=paragraph(link) + f'<!-- wp:navigation {{"ref":{menu["id"]}}} /-->')
    notes = {"footnotes": json.dumps([{"id": "aa", "content": f"Or {old}."}])}
    posts = [
        await room.write("pages", title="About", content=f'<!-- wp:block {{"ref":{pattern["id"]}}} /-->'),
        await room.write("pages", title="Contact", content=paragraph(f"Ring {link} or 555&nbsp;{last}.")),
        await room.write(title="Notes", content=paragraph("Hi") + "<!-- wp:footnotes /-->", meta=notes),
    ]

    def numbers():
        return [
            (
                html.count(f"555{last}") + sum(html.count(f"555{gap}{last}") for gap in (" ", "-", "&nbsp;")),
                "9999" in html,
            )
            for html in (page(post["link"])[1] for post in posts)
        ]

    before, found = numbers(), (await room.query(search=old))["untrusted"]
    places = [row["post_id"] for row in (*found["posts"], *found["parts"])]
    assert (len(places), all(row["matches"] for row in (*found["posts"], *found["parts"]))) == (5, True), found
    first, *more = [(await room.query(post=each))["edit"]["arguments"] | swap(old, new, all=True) for each in places]
    proposed = await room.propose(**first, more_edits=more)
    assert numbers() == before
    assert "template part on every page" in " ".join(await Site(room).screens(proposed))
    await applied(room, proposed)
    assert numbers() == [(0, True)] * 3
    assert (await room.propose(**first, more_edits=more))["command_id"] == proposed["command_id"]

    (earlier,) = (await room.query(post=posts[1]["link"]))["untrusted"]["earlier_edits"]
    assert (last in earlier["content"][0]["old"], "9999" in earlier["content"][0]["new"]) == (True, True)
    await applied(room, await room.propose(undo=earlier["together_with_others_in"]))
    assert [count for count, _ in numbers()] == [count for count, _ in before]
    assert (await stored(room, posts[1], "pages"))["content"]["raw"] == posts[1]["content"]["raw"]


async def test_several_edits_are_refused_or_stopped_as_a_whole(real_room):
    room = real_room
    posts = [await room.write(title=fresh_name(), content=paragraph("Open in March.")) for _ in range(2)]
    first, second = [(await room.query(post=each["id"]))["edit"]["arguments"] for each in posts]
    refused = await room.propose(**first, **swap("March", "April"), more_edits=[second | swap("May", "April")])
    assert (refused["code"], "2" in refused["fix"]) == ("text_not_found", True)
    proposed = await room.propose(**first, more_edits=[each | swap("March", "April") for each in (first, second)])
    await room.write(f"posts/{posts[1]['id']}", content="By a person.")
    _, ended = await approve(room, proposed)
    assert ended["state"] in ("FAILED", "COMPENSATED"), ended
    assert [(await stored(room, each))["content"]["raw"] for each in posts] == [
        paragraph("Open in March."),
        "By a person.",
    ]


async def test_an_undo_restores_every_field_unless_a_person_changed_one(real_room):
    room, name = real_room, fresh_name()
    category, tag = [(await room.write(kind, name=fresh_name()))["id"] for kind in ("categories", "tags")]
    text = paragraph('A <a href="bad link">link</a>, C:\\new')
    post = await room.write(
        title="Jam &amp; <em>tea</em>", content=text, excerpt="Sweet", categories=[category], tags=[tag]
    )
    changes = {
        "title": "New",
        "slug": name,
        "tags": [name],
        "clear": ["excerpt", "categories"],
        "comment_status": "closed",
    }
    _, done = await applied(room, await edit(room, post["id"], content="Other text.", **changes))
    assert (await room.query(command_id=done["command_id"]))["untrusted"]["changes"]["fields"]["slug"].startswith(name)
    await room.write(f"posts/{post['id']}", title="By a person")
    assert (await room.propose(undo=done["command_id"]))["error_code"] == "changed_since"
    await room.write(f"posts/{post['id']}", title="New", sticky=True)
    undo = await room.propose(undo=done["command_id"])
    assert (await room.propose(undo=done["command_id"]))["command_id"] == undo["command_id"]
    await applied(room, undo)
    after = await stored(room, post)
    await room.write(f"posts/{post['id']}", sticky=False)
    for field in ("title", "content", "excerpt", "slug", "categories", "tags", "comment_status"):
        assert after[field] == post[field], field
    assert after["sticky"]


async def test_an_editor_renames_a_category_and_is_told_where_other_text_lives(real_room, monkeypatch):
    room, name = real_room, fresh_name()
    category, taken = [await room.write("categories", name=f"{each} {name}") for each in ("Baking", "Tea")]
    assert "already has" in (await edit(room, f"category:Baking {name}", title=taken["name"]))["problems"][0]
    proposed = await edit(room, f"category:Baking {name}", title=f"Bread & {name}")
    for screen in await Site(room).screens(proposed):
        assert f"Baking {name}" in screen
    _, done = await applied(room, proposed)
    assert f"Bread &amp; {name}" in page(category["link"])[1]
    await applied(room, await room.propose(undo=done["command_id"]))
    assert f"Baking {name}" in page(category["link"])[1]

    pattern = await room.write("blocks", title="Hours", status="publish", content=paragraph(f"Open {name}"))
    post = await room.write(title="Shop", content=f'<!-- wp:block {{"ref":{pattern["id"]}}} /-->')
    assert f'post="pattern:{pattern["id"]}"' in (await edit(room, post["id"], **swap("Open", "Shut")))["fix"]
    proposed = await edit(room, f"pattern:{pattern['id']}", **swap("Open", "Shut"))
    await room.write(f"blocks/{pattern['id']}", content="By a person")
    assert (await approve(room, proposed))[1]["error_code"] == "base_changed"
    assert "edit_theme_options" in (await edit(room, "template-part:footer", append="Hello"))["fix"]

    arguments = (await room.query(post=f"category:{category['id']}"))["edit"]["arguments"]
    monkeypatch.setattr(read_grants, "DEFAULT_SCOPES", ("default",))  # as in a decision of an earlier release
    await room.token("--site blog")
    found = await room.query(post="template-part:footer")
    assert (found["untrusted"], "does not cover the footer" in found["note"]) == ({"posts": []}, True)
    assert (await room.query(post=post["id"]))["untrusted"]["patterns"] == [{"post_id": f"pattern:{pattern['id']}"}]
    assert (await room.propose(**arguments, title="Mine"))["code"] == "read_not_granted"


async def test_a_themes_own_template_widgets_menus_and_the_tagline_are_edited(owner, wordpress):
    room, name = owner, fresh_name()
    subject, _ = await applied(room, await edit(room, "template-part:footer", **swap("Designed with", f"{name} uses")))
    assert ("updates of the theme" in subject, f"{name} uses" in page(wordpress.url)[1]) == (True, True)
    await room.person.post(FOOTER, json={"source": "theme"})

    settings = {"title": "Hours", "text": f"{name} 555 0100"}
    widget = await room.write("widgets", id_base="text", sidebar="wp_inactive_widgets", instance={"raw": settings})
    with plugin(wordpress, CLASSIC_THEME % widget["id"]):
        menu = await room.write("menus", name=name)
        item = await room.write("menu-items", title=f"{name} 555 0100", url="tel:5550100", menus=menu["id"])
        await room.write("settings", description=f"{name} & 555 0100")
        found = (await room.query(search=name))["untrusted"]["parts"]
        assert len(found) == 3, found
        edits = [
            (await room.query(post=row["post_id"]))["edit"]["arguments"] | swap("555 0100", "555 0199") for row in found
        ]
        await applied(room, await room.propose(**edits[0], more_edits=edits[1:]))
        raw = (await stored(room, widget, "widgets"))["instance"]["raw"]
    assert (raw["title"], raw["text"]) == ("Hours", f"{name} 555 0199")
    assert (await stored(room, item, "menu-items"))["url"] == "tel:5550199"
    assert (await room.person.get("settings")).json()["description"] == f"{name} &amp; 555 0199"
    await room.write("settings", description="")


async def test_when_the_site_refuses_a_later_edit_the_earlier_ones_are_undone(real_room, wordpress):
    room, text = real_room, paragraph("Open in March.")
    pattern = await room.write("blocks", title="Hours", status="publish", content=text)
    first, locked = [await room.write(title=fresh_name(), content=text) for _ in range(2)]
    places = (f"pattern:{pattern['id']}", first["id"], locked["id"])
    edits = [(await room.query(post=each))["edit"]["arguments"] | swap("March", "April") for each in places]
    proposed = await room.propose(**edits[0], more_edits=edits[1:])
    with plugin(wordpress, TROUBLE % {"pattern": pattern["id"], "locked": locked["id"]}):
        _, ended = await approve(room, proposed)
        async with asyncio.timeout(120):
            while not ended["done"]:
                assert ended["state"] != "NEEDS_REVIEW", ended
                ended = await room.query(command_id=ended["command_id"], until="done")
    assert ended["state"] in ("FAILED", "COMPENSATED"), ended
    for post, base, saves in ((pattern, "blocks", 2), (first, "posts", 3), (locked, "posts", 0)):
        assert (await stored(room, post, base))["content"]["raw"] == text
        assert len((await room.person.get(f"{base}/{post['id']}/revisions")).json()) == saves


async def test_the_other_edits_can_be_read_and_undone_after_a_person_changed_one_of_them(real_room):
    room, swapped = real_room, swap("info@old.example", "info@new.example")
    post = await room.write("pages", title="Wholesale", content=paragraph("Write to info@old.example"))
    pattern = await room.write("blocks", title="Mail", status="publish", content=paragraph("Info@Old.example"))
    first, second = [
        (await room.query(post=each))["edit"]["arguments"] for each in (post["link"], f"pattern:{pattern['id']}")
    ]
    assert "Info@Old.example" in (await room.propose(**first, **swapped, more_edits=[second | swapped]))["fix"]
    second |= swap("Info@Old.example", "Info@New.example")
    _, done = await applied(room, await room.propose(**first, **swapped, more_edits=[second]))
    kept, changed = (each["command_id"] for each in done["untrusted"]["results"].values())
    await room.write(f"blocks/{pattern['id']}", content="By a person")

    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    for command_id, old in ((kept, "old"), (changed, "Old")):
        assert re.search(f"<del>[^<]*{old}[^<]*</del>", (await visitor.get(f"/commands/{command_id}")).text)
    refused = await room.propose(undo=done["command_id"])
    assert (refused["error_code"], re.findall(r"cmd_\w+", refused["fix"])) == ("changed_since", [changed, kept])
    undo = await room.propose(undo=kept, wait_seconds=20)
    assert '"verb">Undo the edit of<' in (await visitor.get(f"/approvals/{undo['command_id']}")).text
    _, undone = await applied(room, undo)
    assert "undo" in undone["say_to_user"]
    assert (await stored(room, post, "pages"))["content"]["raw"] == post["content"]["raw"]


async def test_an_undo_is_refused_if_a_category_that_it_would_restore_was_deleted(real_room):
    room = real_room
    old, new = [await room.write("categories", name=fresh_name()) for _ in range(2)]
    post = await room.write(title=fresh_name(), content="Rye", categories=[old["id"]])
    _, done = await applied(room, await edit(room, post["id"], categories=[new["name"]]))
    (await room.person.delete(f"categories/{old['id']}?force=true")).raise_for_status()
    refused = await room.propose(undo=done["command_id"])
    assert (refused["error_code"], "restore the categories" in str(refused)) == ("changed_since", True), refused
    assert (await stored(room, post))["categories"] == [new["id"]]
