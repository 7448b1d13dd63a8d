"""The approver and the agent learn what else an edit does, and an edit that cannot show is refused."""

import contextlib
import json

import pytest

from tests.support.pictures import png
from tests.system.e2e.real import fresh_name, page
from tests.system.editorial.steps import applied, approve, edit, paragraph, plugin, stored, swap
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
TYPO = swap("recieve", "receive")
TEXT = paragraph("You recieve plums.")


@contextlib.contextmanager
def options(wordpress, **values):
    update = "UPDATE wp_options SET option_value = '{1}' WHERE option_name = '{0}'"
    before = {
        name: wordpress.sql(f"SELECT option_value FROM wp_options WHERE option_name = '{name}'")[0][0]
        for name in values
    }
    wordpress.sql("; ".join(update.format(*each) for each in values.items()))
    try:
        yield
    finally:
        wordpress.sql("; ".join(update.format(*each) for each in before.items()))


async def test_a_missed_schedule_an_autosave_and_the_old_text_are_not_lost_silently(real_room, wordpress):
    room = real_room
    await room.token("--site blog --read-drafts")
    post = await room.write(title=fresh_name(), content=TEXT, date_gmt="2099-01-01T00:00:00")
    past = ", ".join(
        f"post_{name} = UTC_TIMESTAMP() - INTERVAL 2 HOUR" for name in ("date", "date_gmt", "modified_gmt")
    )
    wordpress.sql(f"UPDATE wp_posts SET {past} WHERE ID = {post['id']}")
    assert wordpress.rest("POST", f"/wp/v2/posts/{post['id']}/autosaves", {"content": "Half done"}).status == 200
    proposed = await edit(room, post["id"], **TYPO)
    subject, done = await applied(room, proposed)
    for told in (subject, str(proposed["warnings"])):
        assert ("publish it now" in told, "admin has unsaved work" in told, "stays" in told) == (True, True, False)
    assert ((await stored(room, post))["status"], done["live"]) == ("publish", True)
    revisions = (await room.person.get(f"posts/{post['id']}/revisions?context=edit")).json()
    assert TEXT in [each["content"]["raw"] for each in revisions]


async def test_the_plugin_keeps_the_old_text_as_a_revision(tmp_path, wordpress):
    editor, settings = wordpress.users["editor"], 'key_strategy = "plugin"'
    with wordpress.key_plugin():
        async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, settings) as room:
            post = await room.write(title=fresh_name(), content=TEXT)
            await applied(room, await edit(room, post["id"], **TYPO))
            revisions = (await room.person.get(f"posts/{post['id']}/revisions?context=edit")).json()
    assert TEXT in [each["content"]["raw"] for each in revisions]


async def test_addresses_that_stop_working_are_named(real_room, wordpress):
    room, name = real_room, fresh_name()
    await room.token("--site blog --unpublish")
    services, posts = [await room.write("pages", title=fresh_name(), content=TEXT) for _ in range(2)]
    child = await room.write("pages", title=fresh_name(), parent=services["id"])
    subject, _ = await applied(room, await edit(room, services["id"], slug=name))
    assert f"{services['link']} will stop working" in subject
    assert f"will move too: {child['link']}" in subject
    with options(wordpress, show_on_front="page", page_on_front=services["id"], page_for_posts=posts["id"]):
        assert "front page" in str((await edit(room, services["id"], unpublish=True))["warnings"])
        refused = await edit(room, posts["id"], **TYPO)
        assert (refused["code"], "lists the site's posts" in refused["fix"]) == ("not_editable", True)


async def test_a_page_builders_text_is_refused_and_a_link_that_stays_is_noticed(real_room, wordpress):
    room, link = real_room, '<a href="https://example.org/book">Book</a>'
    built, other = [await room.write("pages", title=fresh_name(), content=TEXT + paragraph(link)) for _ in range(2)]
    code = f"""
        $exposed = ['show_in_rest' => true, 'single' => true];
        add_action('init', fn() => register_post_meta('page', '_elementor_edit_mode', $exposed));
        $fixed = '<p>You recieve plums.</p><p>{link}</p>';
        add_filter('the_content', fn($html) => get_the_ID() == {other["id"]} ? $fixed : $html);
    """
    wordpress.sql(f"INSERT INTO wp_postmeta VALUES (NULL, {built['id']}, '_elementor_edit_mode', 'builder')")
    with plugin(wordpress, code):
        assert "Elementor" in (await room.query(post=built["id"]))["untrusted"]["content_unused"]
        refused = await edit(room, built["id"], **TYPO)
        assert (refused["code"], "Elementor" in refused["fix"]) == ("not_editable", True)
        _, done = await approve(room, await edit(room, other["id"], **swap(paragraph(link), "")))
    assert "removed link" in str(done["warnings"]), done


async def test_a_scheduled_post_is_moved_stopped_and_published_now(real_room):
    room = real_room
    await room.token("--site blog --read-drafts --unpublish")
    post = await room.write(title=fresh_name(), content=TEXT, date_gmt="2099-01-01T09:00:00")
    await applied(room, await edit(room, post["id"], publish_at="2099-01-08T09:00:00Z"))
    assert (await stored(room, post)).items() >= {"status": "future", "date_gmt": "2099-01-08T09:00:00"}.items()
    subject, _ = await applied(room, await edit(room, post["id"], unpublish=True))
    assert ("cancels the publication" in subject, (await stored(room, post))["status"]) == (True, "draft")
    draft = await room.write(title=fresh_name(), content=TEXT, status="draft", date="2099-01-01T09:00:00")
    _, done = await applied(room, await edit(room, draft["id"], status="publish"))
    assert "You recieve" in page(done["url"])[1]


async def test_a_title_and_excerpt_that_were_read_can_be_sent_back(real_room):
    room = real_room
    texts = {
        "title": "The <em>Iliad</em> &amp; its raeders",
        "excerpt": 'Soft raeders.\n<a href="/c/?a&amp;b">Care</a>',
    }
    post = await room.write(content=TEXT, **texts)
    read = (await room.query(post=post["id"]))["untrusted"]
    proposed = await edit(
        room, post["id"], prepend="**Note**", **{n: read[n].replace("raeders", "readers") for n in texts}
    )
    assert "warnings" not in proposed, proposed
    await applied(room, proposed)
    after = await stored(room, post)
    assert {name: after[name]["raw"] for name in texts} == {
        n: text.replace("raeders", "readers") for n, text in texts.items()
    }
    assert after["content"]["raw"] == f"{paragraph('<strong>Note</strong>')}\n\n{TEXT}"
    assert (await edit(room, post["id"], title="The <em>Odyssey"))["code"] == "markup_broken"


async def test_footnotes_are_found_edited_and_removed_with_their_marks(real_room):
    room, word = real_room, fresh_name()
    mark = '<sup data-fn="{0}" class="fn"><a href="#{0}" id="{0}-link">{1}</a></sup>'.format
    notes = [{"id": "aa", "content": "First note."}, {"id": "bb", "content": f"Teh {word}."}]
    content = paragraph(f"One.{mark('aa', 1)} Two.{mark('bb', 2)}") + "<!-- wp:footnotes /-->"
    post = await room.write(title="Notes", content=content, meta={"footnotes": json.dumps(notes)})
    found = await room.query(search=word)
    assert found["untrusted"]["footnotes"] == ["First note.", f"Teh {word}."]
    changes = [{"old": f"One.{mark('aa', 1)} ", "new": ""}, {"old": "Teh", "new": "The"}]
    proposed = await room.propose(**found["edit"]["arguments"], replacements=changes)
    assert "warnings" not in proposed, proposed
    subject, done = await applied(room, proposed)
    assert "removed (was: First note.)" in subject
    html = page(post["link"])[1]
    assert (f"The {word}." in html, "First note" in html, mark("bb", 1) in html) == (True, False, True)
    await applied(room, await room.propose(undo=done["command_id"]))
    after = await stored(room, post)
    assert (after["content"]["raw"], json.loads(after["meta"]["footnotes"])) == (content, notes)


async def test_searches_find_what_was_typed_and_quote_it(real_room):
    room, name = real_room, fresh_name()
    cold, _ = [await room.write(title=f"{name} 5", content=f"{name}: hardy to {n} degrees.") for n in ("-5", "30")]
    jam = await room.write(title=f"Pear {name} - the easy way...", content="Boil.")
    assert (await room.query(search=f"{name} Hardy to -5 degrees"))["untrusted"]["post_id"] == str(cold["id"])
    assert (await room.query(post=f"Pear {name} – the easy way…"))["untrusted"]["post_id"] == str(jam["id"])
    found = await room.query(search=f"{name}: hardy")
    assert [f"{name}: hardy to -5 degrees."] in [row["matches"] for row in found["untrusted"]["posts"]]
    assert "left out" in found["note"]


async def test_what_the_account_or_the_token_may_not_have_is_named_or_hidden(real_room, wordpress, tmp_path_factory):
    room, name = real_room, fresh_name()
    policy = await room.write("pages", title="Privacy", content=f"We keep {name}.")
    with options(wordpress, wp_page_for_privacy_policy=policy["id"]):
        found = await room.query(search=name)
        assert f"We keep {name}." in found["untrusted"]["content"]
        refused = await room.propose(**found["edit"]["arguments"], title="Data")
    assert (refused["code"], "manage_privacy_options" in refused["fix"]) == ("not_editable", True)

    image = (await room.person.post("media", files={"file": (f"{name}.png", png(1), "image/png")})).json()
    await room.write(f"media/{image['id']}", post=(await room.write(title="Embargo", status="draft"))["id"])
    stopped = await edit(room, policy["id"], featured_image=image["id"])
    assert stopped["error_code"] == "image_unavailable"
    assert image["source_url"] not in str(await room.query(command_id=stopped["command_id"], detail="detailed"))
    await room.token("--site blog --read-drafts")
    assert (await edit(room, policy["id"], featured_image=image["id"]))["state"] == "AWAITING_APPROVAL"

    author, home = wordpress.users["author"], tmp_path_factory.mktemp("author")
    async with newsroom(home, wordpress.url, author.login, author.application_password, "own_posts_only = true") as own:
        mine = await own.write(title=f"Mine {name}", content=TEXT)
        for query in ({"post": mine["link"]}, {"search": name}):
            assert (await own.query(**query))["untrusted"]["post_id"] == str(mine["id"])
        assert "Author" in (await own.query(read="posts"))["untrusted"]["not_searched"]
        assert (await own.query(post=policy["id"]))["untrusted"]["posts"] == []
