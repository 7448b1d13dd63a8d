"""WordPress filters stored texts again on every save. An edit or undo never loses markup unannounced."""

import httpx
import pytest

from adapters.wordpress.save_filter import CONTENT, TERM_DESCRIPTION, TITLE, removed_markup
from execution.articles.text.markup_loss import lost_markup
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, approve, edit, edit_of, paragraph, plugin, stored, swap

pytestmark = pytest.mark.services
RICH = '<h2>Our bread</h2><p>Fresh daily.</p><ul><li>Rye</li></ul><img src="https://example.com/a.png" alt="">'
RICH_DESCRIPTIONS = "remove_filter('pre_term_description', 'wp_filter_kses');"
FILTER_EVERYONE = "define('DISALLOW_UNFILTERED_HTML', true);"
MAP = '<iframe src="https://example.com/map"></iframe>'
KEPT = [
    "Jam &amp; tea, 1 &lt; 2",
    '<a href="/a.pdf" download>a</a>',
    '<a href="https://example.com/a:b" target="_blank" rel="noopener">a</a> <a href="tel:+15550100">b</a>',
    '<img src="/a.png" alt="A" class="wp-image-1" style="aspect-ratio:4/3;width:20px;"/>',
    '<div data-id="1" aria-label="x" style="padding-top:var(--wp--preset--spacing--50); color: #fff">a</div>',
    '<p style="background:linear-gradient(135deg,rgba(6,147,227,1) 0%,rgb(155,81,224) 100%)">a</p>',
    '<p style="background-image:url(https://example.com/a.png);font-size:clamp(1rem, calc(1rem + 1vw), 2rem)">a</p>',
    '<!-- wp:heading {"level":3,"style":{"color":{"text":"#f00"}}} --><h3>a</h3><!-- /wp:heading -->',
]
REMOVED = [
    MAP,
    '<video controls><source src="/a.mp4"></video>',
    '<time datetime="2026-01-01">a</time>',
    '<img src="/a.png" srcset="/a.png 2x">',
    '<a href="whatsapp://send?phone=1">a</a>',
    '<a href="/a" download="b.pdf">a</a>',
    '<a href="/a" title="b > c">a</a>',
    '<b onclick="go()">a</b>',
    '<p style="color:red;transform:rotate(3deg)">a</p>',
    '<p style="color:rgb(1,2,3)">a</p>',
]


def test_the_prediction_agrees_with_wordpress(wordpress):
    def save(role, route, **fields):
        user = wordpress.users[role]
        url = f"{wordpress.url}/wp-json/wp/v2/{route}"
        reply = httpx.post(url, json=fields, auth=(user.login, user.application_password), timeout=60, trust_env=False)
        return reply.raise_for_status().json()

    everything = [
        f"""<{element} {name.replace("*", "x")}="{"color:red" if name == "style" else ""}"></{element}>"""
        for element, names in CONTENT.elements.items()
        for name in names
    ]
    samples = [*everything, *KEPT, *REMOVED]
    sent = "|".join(samples)
    post = save("author", "posts", title=sent, content=sent)
    term = save("editor", "tags", name=fresh_name(), description=sent)
    results = (
        (CONTENT, post["content"]["raw"]),
        (TITLE, post["title"]["raw"]),
        (TERM_DESCRIPTION, term["description"]),
    )
    for rules, result in results:
        for sample, kept in zip(samples, result.split("|"), strict=True):
            assert removed_markup(sample, rules) or not lost_markup(sample, kept), (sample, kept)
    assert [each for each in samples if removed_markup(each, CONTENT)] == REMOVED
    assert all(map(lost_markup, REMOVED, post["content"]["raw"].split("|")[-len(REMOVED) :]))


async def test_a_term_with_a_formatted_description_is_never_saved(real_room, wordpress):
    room = real_room
    with plugin(wordpress, RICH_DESCRIPTIONS):
        rich = await room.write("categories", name=fresh_name(), description=RICH)
    for change in ({"title": "Bread"}, {"slug": fresh_name()}, swap("Rye", "Spelt"), {"content": "Plain."}):
        refused = await edit(room, f"category:{rich['id']}", **change)
        assert (refused["code"], "<h2>" in refused["fix"]) == ("not_editable", True), refused

    simple = '<a href="https://example.com/" rel="me">Rye</a> &amp; <em>spelt</em>'
    tag = await room.write("tags", name=fresh_name(), description=simple)
    assert "<br>" in (await edit(room, f"tag:{tag['id']}", append="<br>More"))["problems"][0]
    name = f"50%de {fresh_name()}"
    _, done = await applied(room, await edit(room, f"tag:{tag['id']}", title=name))
    renamed = await stored(room, tag, "tags")
    assert (renamed["name"], renamed["description"]) == (name.replace("%", "&#037;"), simple)

    undo = await room.propose(undo=done["command_id"])
    with plugin(wordpress, RICH_DESCRIPTIONS):
        await room.write(f"tags/{tag['id']}", description=RICH)
    assert (await approve(room, undo))[1]["error_code"] == "base_changed"
    for term, base in ((rich, "categories"), (tag, "tags")):
        assert (await stored(room, term, base))["description"] == RICH


async def test_a_description_that_the_site_alters_during_a_rename_is_reported(real_room, wordpress):
    room = real_room
    category = await room.write("categories", name=fresh_name(), description="<em>Fresh</em> daily")
    proposed = await edit(room, f"category:{category['id']}", title=fresh_name())
    with plugin(wordpress, "add_filter('pre_term_description', 'strip_tags');"):
        _, ended = await approve(room, proposed)
    assert (ended["answers"]["diverged"], "something other than" in ended["say_to_user"]) == (True, True), ended
    assert '"Fresh daily"' in " ".join(ended["warnings"])
    (review,) = (await room.at.status.saga(ended["command_id"])).reviews
    shown = str(await room.remit(f"review show {review.review_id}"))
    assert ("<em>Fresh</em> daily" in shown, "Fresh daily" in shown) == (True, True), shown


async def test_a_pattern_keeps_markup_that_the_account_could_not_write(real_room, wordpress):
    room = real_room
    text = paragraph('Open <time datetime="09:00">at nine</time>')
    pattern = await room.write("blocks", title="Hours", status="publish", content=text)
    titled = await room.write("blocks", title="<span>Hours</span>", status="publish", content=paragraph("Open"))
    with plugin(wordpress, FILTER_EVERYONE):
        assert "<time>" in (await edit(room, f"pattern:{pattern['id']}", title="Times"))["problems"][0]
        assert "<span>" in (await edit(room, f"pattern:{titled['id']}", **swap("Open", "Shut")))["problems"][0]
    await applied(room, await edit(room, f"pattern:{pattern['id']}", title="Times"))
    assert (await stored(room, pattern, "blocks"))["content"]["raw"] == text


async def test_an_embed_that_a_person_adds_after_the_read_survives_an_edit_of_the_title(real_room, wordpress):
    room = real_room
    post = await room.write(title=fresh_name(), content="<p>Find us</p>")
    proposed = await edit(room, post["id"], title="Directions")
    await room.write(f"posts/{post['id']}", content=f"<p>Find us</p>{MAP}")
    with plugin(wordpress, FILTER_EVERYONE):
        assert (await approve(room, proposed))[1]["error_code"] == "base_changed"
    assert MAP in (await stored(room, post))["content"]["raw"]


async def test_an_edit_is_called_final_if_the_account_could_not_write_the_old_text_back(real_room, wordpress):
    room = real_room
    first, second = [await room.write(title=fresh_name(), content=f"<p>Find us</p>{MAP}") for _ in range(2)]
    _, by_editor = await applied(room, await edit(room, second["id"], content="Closed."))
    with plugin(wordpress, FILTER_EVERYONE):
        both = [await edit_of(room, each) | {"content": "Moved."} for each in (second, first)]
        assert "by itself" in (await room.propose(**both[0], more_edits=both[1:]))["fix"]
        subject, done = await applied(room, await room.propose(**both[1]))
        assert "cannot be undone" in subject
        assert (await room.propose(undo=done["command_id"]))["code"] == "not_undoable"
        assert (await room.propose(undo=by_editor["command_id"]))["error_code"] == "markup_stripped"
    assert "Closed." in (await stored(room, second))["content"]["raw"]


async def test_the_approver_is_told_of_markup_that_an_edit_or_a_takedown_loses(real_room, wordpress):
    room = real_room
    await room.token("--site blog --unpublish")
    styled = await room.write(title=fresh_name(), content='<p style="color:red">Offer</p>')
    embedding = await room.write(title=fresh_name(), content=MAP)
    with plugin(wordpress, FILTER_EVERYONE):
        subject, _ = await approve(
            room, await edit(room, styled["id"], **swap('"color:red"', '"color:red;transform:none"'))
        )
        assert "the style transform" in subject["losses"][0]
        subject, _ = await approve(room, await room.propose(**await edit_of(room, embedding), unpublish=True))
        assert "<iframe>" in subject["visibility_change"][0]


async def test_the_undo_of_several_edits_does_not_start_if_one_cannot_be_restored(real_room, wordpress):
    room = real_room
    posts = [await room.write(title=fresh_name(), content=text) for text in (MAP, "<p>Open</p>")]
    both = [await edit_of(room, each) | {"content": "Closed."} for each in posts]
    _, done = await applied(room, await room.propose(**both[0], more_edits=both[1:]))
    with plugin(wordpress, FILTER_EVERYONE):
        refused = await room.propose(undo=done["command_id"])
    assert (refused.get("error_code"), refused["done"]) == ("markup_stripped", True), refused
    assert all(["Closed." in (await stored(room, each))["content"]["raw"] for each in posts])
