"""Search appearance on a real WordPress with Yoast SEO, Rank Math or neither, judged by the public HTML."""

import asyncio
import contextlib
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.editing import Site
from tests.support.wordpress.plugins import CATALOG, SEO_PLUGINS, head_of, set_search_fields, with_plugins
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.editorial.steps import applied, approve, edit, edit_of, new_article, plugin, problem_of
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
ORIGINAL = "https://example.org/jam/?a=1&b=2"
TEXT = 'Plums & "Vec<T>", 100%ab 糖'
SEO = {"title": TEXT, "keyphrase": "R&D jam", "canonical": ORIGINAL}
MARKS = {"yoast": "%%", "rank-math": "%"}
TYPES = ("page", "recipe", "post")
NOINDEX = "will have noindex"


def room_with(settings, tmp_path, wordpress):
    editor = wordpress.users["editor"]
    return newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, settings)


async def verified(room, proposed):
    """Approve, and return the subject, the status and the public head."""
    subject, done = await approve(room, proposed)
    assert (done["state"], done["live"]) == ("SUCCESS", True), done
    assert not (await room.at.status.saga(done["command_id"])).reviews, done
    return subject, done, head_of(done["url"])


async def old_post(room, wordpress, base="posts", **search):
    post = await room.write(base, title=f"Jam {fresh_name()} 2024", content="<p>Boil the plums.</p>")
    if search:
        set_search_fields(wordpress, post["id"], **search)
    return post


async def listed_through(room, kind, post_ids):
    """Return a list's rows by ID, up to these posts. Other tests change the time zone, and with it the order."""
    rows, next_page = {}, {}
    while True:
        found = await room.query(read=kind, **next_page)
        rows |= {int(row["post_id"]): row for row in found["untrusted"]["posts"]}
        if post_ids <= rows.keys() or "cursor" not in found:
            return rows
        next_page = {"cursor": found["cursor"]}


def warnings_of(status):
    return " ".join(status.get("warnings", ()))


@pytest.mark.parametrize(
    ("seo", "post_type"),
    sampled(list(zip(SEO_PLUGINS, TYPES, strict=True)), full=[(seo, each) for seo in SEO_PLUGINS for each in TYPES]),
)
async def test_the_fields_are_written_read_cleared_and_restored(tmp_path, wordpress, seo, post_type):
    async with room_with(CATALOG, tmp_path, wordpress) as room:
        with with_plugins(wordpress, seo):
            article = new_article(post_type=post_type, seo=SEO, meta_description=TEXT)
            subject, _, first = await verified(room, await room.propose(**article))
            assert (first.titles, first.descriptions, first.canonicals) == ([TEXT], [TEXT], [ORIGINAL])
            assert subject["search"]["after"].items() >= (SEO | {"description": TEXT, "index": True}).items()
            assert [ORIGINAL in risk for risk in subject["search_risks"]] == [True]

            post_id = subject["target"]["post_id"]
            read = (await room.query(post=post_id))["untrusted"]
            assert (read["seo"], read["meta_description"]) == (SEO | {"index": None}, TEXT)

            cleared = ["meta_description", "seo.title", "seo.keyphrase", "seo.canonical"]
            subject, done, head = await verified(room, await edit(room, post_id, clear=cleared, seo={"index": False}))
            assert [NOINDEX in risk for risk in subject["search_risks"]] == [True]
            assert subject["search"]["before"]["title"] == TEXT
            assert head.titles[0].startswith(subject["search"]["after"]["title"])
            assert "noindex" in head.robots
            assert {TEXT, ORIGINAL}.isdisjoint((*head.titles, *head.descriptions, *head.canonicals))

            _, _, head = await verified(room, await room.propose(undo=done["command_id"]))
            assert (head.titles, head.descriptions, head.canonicals) == ([TEXT], [TEXT], [ORIGINAL])
            assert head.robots == first.robots


@pytest.mark.parametrize(
    ("seo", "remit"),
    [("yoast", "released"), ("rank-math", "current"), *sampled([], full=[("yoast", ""), ("yoast", "current")])],
)
async def test_an_undo_restores_a_description_with_variables(tmp_path, wordpress, seo, remit):
    template = "Best picks of {0}currentyear{0} in {0}category{0}.".format(MARKS[seo])
    released = wordpress.key_plugin() if remit == "released" else contextlib.nullcontext()
    async with room_with('key_strategy = "plugin"' if remit else "", tmp_path, wordpress) as room:
        with with_plugins(wordpress, seo, remit=remit == "current"), released:
            if remit == "released":  # that plugin's sanitizer removes "%ca"
                template = "Best picks of %%currentyear%%."
            post = await old_post(room, wordpress, description=template)
            before = head_of(post["link"]).descriptions
            _, done, head = await verified(room, await edit(room, post["id"], meta_description="Plain."))
            assert head.descriptions == ["Plain."]
            _, _, head = await verified(room, await room.propose(undo=done["command_id"]))
            assert head.descriptions == before != [template]


@pytest.mark.parametrize(
    ("seo", "remit", "base"),
    [("yoast", False, "pages"), ("rank-math", True, "posts"), *sampled([], full=[("rank-math", False, "posts")])],
)
async def test_a_retitled_post_that_keeps_its_seo_title_is_reported(real_room, wordpress, seo, remit, base):
    with with_plugins(wordpress, seo, remit=remit):
        post = await old_post(real_room, wordpress, base, title="The best jam of 2024")
        proposed = await edit(real_room, post["id"], title="Jam in 2027")
        assert "The best jam of 2024" in warnings_of(proposed)
        subject = (await Site(real_room).shown(proposed))["subject"]
        assert subject["search"]["after"]["title"] == "The best jam of 2024"
        assert "The best jam of 2024" in subject["search_risks"][0]

        post = await old_post(real_room, wordpress, base)
        subject, _, head = await verified(real_room, await edit(real_room, post["id"], title="Jam in 2027"))
        assert ([subject["search"]["after"]["title"]], subject.get("search_risks")) == (head.titles, None)


async def test_a_stale_canonical_url_and_image_are_repaired(real_room, wordpress):
    with with_plugins(wordpress, "yoast", remit=False, permalinks="/%category%/%postname%/"):
        post = await old_post(real_room, wordpress)
        category = await real_room.write("categories", name=fresh_name())
        proposed = await edit(real_room, post["id"], categories=[category["name"]])
        subject, done, head = await verified(real_room, proposed)
        assert (subject["search"]["before"]["url"], subject["search"]["after"]["url"]) == (post["link"], done["url"])
        assert category["slug"] in done["url"]
        assert head.canonicals == [done["url"]]

        image = (await real_room.person.get(f"media/{await Site(real_room).image()}")).json()
        _, done, head = await verified(real_room, await edit(real_room, post["id"], featured_image=image["id"]))
        assert head.images == [image["source_url"]]
        _, _, head = await verified(real_room, await real_room.propose(undo=done["command_id"]))
        assert head.images == []


@pytest.mark.parametrize(
    ("seo", "remit"), [("yoast", False), ("rank-math", False), *sampled([], full=[("rank-math", True)])]
)
async def test_noindex_on_the_waiting_draft_needs_a_new_approval(real_room, wordpress, seo, remit):
    with with_plugins(wordpress, seo, remit=remit):
        proposed = await real_room.propose(**new_article())
        set_search_fields(wordpress, await Site(real_room).draft(proposed), index=False)
        first, again = await approve(real_room, proposed)
        assert (first.get("search_risks"), again["state"]) == (None, "AWAITING_APPROVAL")
        assert NOINDEX in warnings_of(again)
        subject, _, head = await verified(real_room, again)
        assert (subject["search"]["after"]["index"], "noindex" in head.robots) == (False, True)


@pytest.mark.parametrize(("seo", "remit"), [("", False), ("yoast", True), *sampled([], full=[("rank-math", False)])])
async def test_a_site_that_is_closed_to_search_engines_is_a_risk(real_room, wordpress, seo, remit):
    with with_plugins(wordpress, seo, remit=remit, public=False):
        proposed = await real_room.propose(**new_article())
        assert "whole site" in warnings_of(proposed)
        assert all("whole site" in screen for screen in await Site(real_room).screens(proposed))


@pytest.mark.parametrize(("seo", "base"), [("yoast", "pages"), ("rank-math", "posts")])
async def test_what_the_site_would_ignore_is_refused(real_room, wordpress, seo, base):
    with with_plugins(wordpress, seo, remit=False):
        post = await old_post(real_room, wordpress, base, description="Old.")
        for change in ({"clear": ["meta_description"]}, {"seo": {"title": "New"}, "append": "More."}):
            assert "Remit's WordPress plugin" in await problem_of(real_room, **await edit_of(real_room, post), **change)
        article = new_article(seo={"index": False})
        assert "seo.index" in await problem_of(real_room, **article)
        assert not rows_of(wordpress, article["title"])


async def test_yoasts_posts_take_a_title_without_remits_plugin(real_room, wordpress):
    with with_plugins(wordpress, "yoast", remit=False):
        article = new_article(seo={"title": "Jam %%sep%% %%sitename%%", "keyphrase": "jam"})
        subject, _, head = await verified(real_room, await real_room.propose(**article))
        assert head.titles == [subject["search"]["after"]["title"]] == ["Jam - Test bed"]
        assert "%sitename%" in await problem_of(real_room, **new_article(seo={"title": "Jam %sitename%"}))


@pytest.mark.parametrize("whole", [False, True])
async def test_a_colleagues_seo_title_is_not_overwritten(real_room, wordpress, whole):
    with with_plugins(wordpress, "rank-math"):
        post = await old_post(real_room, wordpress, title="Old")
        arguments = new_article(slug=post["slug"], take_over=True) if whole else await edit_of(real_room, post)
        proposed = await real_room.propose(**arguments, seo={"title": "Ours"})
        set_search_fields(wordpress, post["id"], title="Theirs")
        _, ended = await approve(real_room, proposed)
        assert (ended.get("error_code"), head_of(post["link"]).titles) == ("base_changed", ["Theirs"])


async def test_a_replacement_keeps_the_fields_that_it_does_not_name(real_room, wordpress):
    with with_plugins(wordpress, "yoast"):
        post = await old_post(
            real_room, wordpress, title="Old %%sitename%%", description="Of %%sitename%%", index=False
        )
        article = new_article(slug=post["slug"], take_over=True, seo={"title": "New"}, tags=[fresh_name()])
        subject, done, head = await verified(real_room, await real_room.propose(**article))
        assert (head.titles, head.descriptions, "noindex" in head.robots) == (["New"], [], True)
        assert NOINDEX in subject["search_risks"][0]
        _, _, head = await verified(real_room, await real_room.propose(undo=done["command_id"]))
        assert (head.titles, head.descriptions) == (["Old Test bed"], ["Of Test bed"])


async def test_a_draft_keeps_its_fields_until_it_is_published(real_room, wordpress):
    with with_plugins(wordpress):
        article = new_article(status="draft", seo={"title": "Later", "index": False})
        subject, _ = await approve(real_room, await real_room.propose(**article))
        proposed = await edit(real_room, subject["target"]["post_id"], status="publish")
        assert NOINDEX in warnings_of(proposed)
        _, _, head = await verified(real_room, proposed)
        assert (head.titles, "noindex" in head.robots) == (["Later"], True)


async def test_a_page_that_does_not_print_the_fields_is_not_verified(real_room, wordpress):
    theme = "add_action('wp', fn() => ob_start(fn($page) => str_replace(['noindex', 'Ours'], 'other', $page)));"
    with with_plugins(wordpress), plugin(wordpress, theme):
        proposed = await real_room.propose(**new_article(seo={"title": "Ours", "index": False}))
        _, done = await approve(real_room, proposed)
        assert "lacks the approved noindex" in warnings_of(done)
        assert "title for search engines" in warnings_of(done)
        assert (await real_room.at.status.saga(done["command_id"])).reviews


async def test_one_list_finds_what_is_missing_and_one_plan_adds_it(real_room, wordpress):
    with with_plugins(wordpress, "rank-math"):
        posts = [await old_post(real_room, wordpress, base) for base in ("posts", "pages")]
        described = await old_post(real_room, wordpress, description="There.", index=False)
        for kind in ("seo", "posts"):
            rows = await listed_through(real_room, kind, {each["id"] for each in (*posts, described)})
            assert [rows[each["id"]]["meta_description"] for each in (*posts, described)] == ["", "", "There."]
            assert rows[described["id"]]["seo"]["index"] is False
        change = {"meta_description": "New.", "seo": {"index": False}}
        proposed = await real_room.propose(more_edits=[await edit_of(real_room, post) | change for post in posts])
        for screen in await Site(real_room).screens(proposed):
            assert ("2 edited" in screen, "unknown effect" in screen, NOINDEX in screen) == (True, False, True)
        await applied(real_room, proposed)
        assert [head_of(post["link"]).descriptions for post in posts] == [["New."]] * 2


async def test_a_plan_says_when_it_cannot_see_an_seo_title(real_room, wordpress):
    with with_plugins(wordpress, "yoast", remit=False):
        pages = [await old_post(real_room, wordpress, "pages", title=title) for title in ("Of 2024", "%%title%%")]
        edits = [await edit_of(real_room, page) | {"title": "Jam in 2027"} for page in pages]
        proposed = await real_room.propose(more_edits=edits)
        for text in (*await Site(real_room).screens(proposed), str(proposed)):
            assert "Of 2024" in text
            assert "if the post has its own SEO title" in text


async def test_a_schedule_does_not_publish_an_editors_noindex_unseen(real_room, wordpress):
    with with_plugins(wordpress, "rank-math"):
        soon = (datetime.now(UTC) + timedelta(seconds=4)).isoformat()
        article = new_article(publish_at=soon, seo={"title": "Later"})
        proposed = await real_room.propose(**article)
        set_search_fields(wordpress, await Site(real_room).draft(proposed), index=False)
        _, status = await approve(real_room, proposed)
        async with asyncio.timeout(60):
            while status["state"] not in ("AWAITING_APPROVAL", "SUCCESS"):
                await asyncio.sleep(0.2)  # a scheduled article's status returns at once, and queries are rate-limited
                status = await real_room.query(command_id=status["command_id"], wait_seconds=5)
        assert NOINDEX in warnings_of(status)
        assert [row.status for row in rows_of(wordpress, article["title"])] == ["draft"]


@pytest.mark.parametrize("seo", sampled(["rank-math"], full=SEO_PLUGINS))
async def test_the_fields_add_at_most_three_requests(hosted_room, host, wordpress, seo):
    async def requests_for(**fields):
        before = len(host.seen)
        await applied(hosted_room, await hosted_room.propose(**new_article(**fields)))
        return len(host.seen) - before

    with with_plugins(wordpress, seo):
        # The first article also pays for what Remit then remembers of the site.
        with_fields = await requests_for(seo=SEO | {"index": False}, meta_description=TEXT)
        without = await requests_for()
    assert with_fields <= without + 3
