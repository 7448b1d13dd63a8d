"""One suite for six SEO plugins, an unknown one and a theme with its own tags, judged by the public HTML and sitemap.

The six are imitations, unless REMIT_TEST_WORDPRESS names a folder with the real ones.
"""

import pytest

from tests.support.pictures import png
from tests.support.wordpress.editing import Site
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import RELEASED, head_of, stored_meta, with_plugins
from tests.support.wordpress.seo_editors import KNOWN, UNKNOWN, save_form, sitemap_of
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.editorial.steps import approve, edit, edit_of, new_article, problem_of

pytestmark = pytest.mark.services
BY_HAND = "Written by hand."
LATER = "Corrected later."
TEXT = 'Plums & "pears", 100%ab of C:\\jam 糖'
ORIGINAL = "https://example.org/jam/"
NEWLY_KNOWN = ("aioseo", "seopress", "seo-framework", "slim-seo")
WITHOUT_KEYPHRASE = ("seo-framework", "slim-seo")
TITLES = {
    "yoast": "Jam at %%sitename%%",
    "rank-math": "Jam at %sitename%",
    "aioseo": "Jam at #site_title",
    "seopress": "Jam at %%sitetitle%%",
    "seo-framework": "Jam at Test bed",
    "slim-seo": "Jam at {{ site.title }}",
}
INHERITED = {"nofollow", "noarchive", "noimageindex"}
INHERITING = {
    "rank-math": """$flags = ['robots_global' => ['index', 'nofollow', 'noarchive', 'noimageindex']];
        foreach (['option', 'default_option'] as $hook)
            add_filter("{$hook}_rank-math-options-titles", fn($all) => $flags + ($all ?: []));""",
    "aioseo": """$flags = ['default' => false, 'nofollow' => true, 'noarchive' => true, 'noimageindex' => true];
        $own = ['searchAppearance' => ['advanced' => ['globalRobotsMeta' => $flags]]];
        add_filter('pre_option_aioseo_options', fn() => json_encode($own));""",
}


async def verified(room, proposed):
    """Approve, and return the subject, the status and the public head."""
    subject, done = await approve(room, proposed)
    assert (done["state"], done["live"]) == ("SUCCESS", True), done
    assert not (await room.at.status.saga(done["command_id"])).reviews, done
    return subject, done, head_of(done["url"])


async def editors_post(room, wordpress, seo, **fields):
    post = await room.write(title=f"Jam {fresh_name()} 2024", content="<p>Boil the plums.</p>")
    if fields:
        save_form(wordpress, seo, post["id"], **fields)
    return post


async def read(room, post):
    return (await room.query(post=str(post["id"])))["untrusted"]


async def listed(room, post):
    rows = (await room.query(read="seo"))["untrusted"]["posts"]
    return next(row for row in rows if row["post_id"] == str(post["id"]))


async def picture(room):
    """Some plugins print no picture that is smaller than social networks accept."""
    files = {"file": (f"{fresh_name()}.png", png(1, 400, 300), "image/png")}
    return (await room.person.post("media", files=files)).raise_for_status().json()


def warnings_of(status):
    return " ".join(status.get("warnings", ()))


@pytest.mark.parametrize("seo", KNOWN)
async def test_a_description_is_read_set_corrected_cleared_and_restored(real_room, wordpress, seo):
    room = real_room
    with with_plugins(wordpress, seo):
        post = await editors_post(room, wordpress, seo, description=BY_HAND)
        assert head_of(post["link"]).descriptions == [BY_HAND]
        assert [(await look(room, post))["meta_description"] for look in (listed, read)] == [BY_HAND] * 2

        subject, _, head = await verified(room, await edit(room, post["id"], meta_description=TEXT))
        assert subject["replaces"]["meta_description"] == subject["search"]["before"]["description"] == BY_HAND
        # The SEO Framework curls quotes.
        printed = TEXT.replace('"pears"', "“pears”") if "“" in head.descriptions[0] else TEXT
        assert (head.descriptions, head.card["description"]) == ([printed], printed)
        assert subject["search"]["card"]["after"]["description"] == TEXT
        with with_plugins(wordpress, seo, remit=False):
            assert head_of(post["link"]).descriptions == [printed]

        save_form(wordpress, seo, post["id"], description=LATER)
        assert head_of(post["link"]).descriptions == [LATER]

        _, done, head = await verified(room, await edit(room, post["id"], clear=["meta_description"]))
        assert LATER not in (*head.descriptions, *head.card.values())
        assert (await listed(room, post))["meta_description"] == ""

        _, _, head = await verified(room, await room.propose(undo=done["command_id"]))
        assert head.descriptions == [LATER]


@pytest.mark.parametrize("seo", KNOWN)
async def test_the_page_and_the_sitemap_follow_an_article(real_room, wordpress, seo):
    room = real_room
    await room.token("--site blog --unpublish")
    with with_plugins(wordpress, seo):
        await editors_post(room, wordpress, seo)
        sitemap_of(wordpress, seo)  # now it is cached
        fields = {"title": TITLES[seo], "index": True} | ({} if seo in WITHOUT_KEYPHRASE else {"keyphrase": "R&D jam"})
        subject, done, head = await verified(room, await room.propose(**new_article(seo=fields)))
        url, post = done["url"], {"id": subject["target"]["post_id"]}
        assert head.titles == [subject["search"]["after"]["title"]]
        assert head.titles[0].startswith("Jam at Test bed")
        assert (await read(room, post))["seo"] == fields | {"canonical": ""}
        assert url in sitemap_of(wordpress, seo)

        _, hidden, head = await verified(room, await edit(room, post["id"], seo={"index": False}, clear=["seo.title"]))
        assert ("noindex" in head.robots, head.titles[0].startswith("Jam at")) == (True, False)
        assert url not in sitemap_of(wordpress, seo)

        _, _, head = await verified(room, await room.propose(undo=hidden["command_id"]))
        assert ("noindex" in head.robots, head.titles[0].startswith("Jam at")) == (False, True)
        assert url in sitemap_of(wordpress, seo)

        _, withdrawn = await approve(room, await edit(room, post["id"], unpublish=True))
        assert (withdrawn["state"], head_of(url).status) == ("SUCCESS", 404)
        assert url not in sitemap_of(wordpress, seo)


@pytest.mark.parametrize("seo", KNOWN)
async def test_noindex_on_the_waiting_draft_is_shown_before_it_goes_live(real_room, wordpress, seo):
    with with_plugins(wordpress, seo):
        proposed = await real_room.propose(**new_article())
        save_form(wordpress, seo, await Site(real_room).draft(proposed), noindex=True)
        _, again = await approve(real_room, proposed)
        assert again["state"] == "AWAITING_APPROVAL"
        assert "will have noindex" in warnings_of(again)
        subject, _, head = await verified(real_room, again)
        assert "noindex" in head.robots

        changes = {"seo": {"canonical": ORIGINAL}, "clear": ["seo.index"]}
        _, _, head = await verified(real_room, await edit(real_room, subject["target"]["post_id"], **changes))
        assert ("noindex" in head.robots, head.canonicals) == (False, [ORIGINAL])


@pytest.mark.parametrize("seo", KNOWN)
async def test_a_refresh_shows_the_share_card_and_can_reset_it(real_room, wordpress, seo):
    room = real_room
    with with_plugins(wordpress, seo):
        old = await picture(room)
        own = {"card_title": "Best of 2024", "card_description": "Now $10.", "card_image": old}
        post = await editors_post(room, wordpress, seo, **own)
        first = head_of(post["link"]).card
        assert first["image"] == old["source_url"]

        subject, done, head = await verified(room, await edit(room, post["id"], title="Jam in 2027"))
        assert (subject["search"]["card"]["before"], subject["search"]["card"]["after"]) == (first, head.card)
        assert "seo.social" in warnings_of(done)
        kept = head.card

        proposed = await edit(room, post["id"], meta_description="Now $12.", clear=["seo.social"])
        for screen in await Site(room).screens(proposed):
            assert ("Share card" in screen, old["source_url"] in screen) == (True, True)
            assert f'src="{old["source_url"]}' not in screen
        subject, done, head = await verified(room, proposed)
        assert "search_risks" not in subject
        assert head.card["title"].startswith("Jam in 2027")
        assert (head.card["description"], head.card.get("image") == first["image"]) == ("Now $12.", False)
        assert subject["search"]["card"]["after"] == head.card | {"image": None}

        _, undone, head = await verified(room, await room.propose(undo=done["command_id"]))
        assert (head.card, "seo.social" in warnings_of(undone)) == (kept, False)


async def test_a_whole_article_resets_the_card_and_a_new_picture_alone_shows_it(real_room, wordpress):
    room = real_room
    with with_plugins(wordpress, "yoast"):
        old, new = await picture(room), await picture(room)
        post = await editors_post(room, wordpress, "yoast", card_title="Best of 2024", card_image=old)
        subject, done, head = await verified(room, await edit(room, post["id"], featured_image=new["id"]))
        assert subject["search"] == {
            "card": {"before": {"description": ""} | head.card, "after": {"description": ""} | head.card}
        }
        assert "seo.social" in warnings_of(done)

        arguments = await edit_of(room, post)
        del arguments["base_version"]
        article = new_article(slug=post["slug"], featured_image=new["id"], clear=["seo.social"]) | arguments
        _, done, head = await verified(room, await room.propose(**article))
        assert (head.card["title"].startswith(article["title"]), head.card["image"]) == (True, new["source_url"])
        _, _, head = await verified(room, await room.propose(undo=done["command_id"]))
        assert (head.card["title"], head.card["image"]) == ("Best of 2024", old["source_url"])


@pytest.mark.parametrize("seo", INHERITING)
async def test_indexing_leaves_the_inherited_robots_settings(real_room, wordpress, seo):
    with with_plugins(wordpress, seo):
        with hosted_with(wordpress, INHERITING[seo]):
            post = await editors_post(real_room, wordpress, seo)
            assert head_of(post["link"]).robots >= INHERITED
            _, done, head = await verified(real_room, await edit(real_room, post["id"], seo={"index": False}))
            assert head.robots >= INHERITED | {"noindex"}
            _, _, head = await verified(real_room, await real_room.propose(undo=done["command_id"]))
            assert (head.robots >= INHERITED, "noindex" in head.robots) == (True, False)
        assert head_of(post["link"]).robots.isdisjoint(INHERITED)  # the post follows the site again


@pytest.mark.parametrize(
    ("seo", "arguments", "named"),
    [
        ("slim-seo", {"seo": {"keyphrase": "jam"}}, "seo.keyphrase"),
        ("seo-framework", {"seo": {"title": "Jam %%sitename%%"}}, "%%sitename%%"),
        ("aioseo", {"meta_description": "All about Vec<T>"}, "<T>"),
        ("seopress", {"seo": {"index": True}}, "noindex"),
    ],
)
async def test_what_a_plugin_cannot_do_is_refused_by_name(real_room, wordpress, seo, arguments, named):
    closed = "['seopress_titles_single_titles' => ['post' => ['noindex' => '1']]]"
    settings = hosted_with(wordpress, f"add_filter('pre_option_seopress_titles_option_name', fn() => {closed});")
    with with_plugins(wordpress, seo), settings:
        article = new_article(**arguments)
        assert named in await problem_of(real_room, **article)
        assert not rows_of(wordpress, article["title"])


@pytest.mark.parametrize("seo", UNKNOWN)
async def test_what_someone_else_prints_is_reported_and_left_alone(real_room, wordpress, seo):
    room = real_room
    with with_plugins(wordpress, seo):
        own = {"title": "Of 2024", "description": BY_HAND, "noindex": True, "card_title": "Best of 2024"}
        post = await editors_post(room, wordpress, seo, **own)
        row = await listed(room, post)
        assert (row["meta_description"], row["seo"]["title"], row["seo"]["index"]) == ("unknown",) * 3
        found = await read(room, post)
        assert (found["meta_description"], found["seo"]["title"], found["seo"]["index"]) == (BY_HAND, "Of 2024", False)

        for name, change in (
            ("meta_description", {"meta_description": "New."}),
            ("meta_description", {"clear": ["meta_description"]}),
            ("seo.title", {"seo": {"title": "New"}}),
            ("seo.index", {"clear": ["seo.index"]}),
            ("seo.social", {"clear": ["seo.social"]}),
        ):
            problem = await problem_of(room, **await edit_of(room, post), **change)
            assert (name in problem, "upload" in problem) == (True, False)
        bulk = [await edit_of(room, post) | {"meta_description": "New."}]
        bulk.append(await edit_of(room, await editors_post(room, wordpress, seo)) | {"append": "More."})
        refused = await room.propose(more_edits=bulk)
        assert (refused.get("state") == "AWAITING_APPROVAL", BY_HAND in str(refused)) == (False, True)

        subject, done, head = await verified(room, await edit(room, post["id"], title="Jam in 2027"))
        assert (head.titles, head.descriptions) == (["Of 2024"], [BY_HAND])
        assert subject["search"]["after"] == subject["search"]["before"]
        assert subject["search"]["card"]["after"]["title"] == head.card["title"] == "Best of 2024"
        assert all(kept in warnings_of(done) for kept in ('"Of 2024"', '"Best of 2024"', "noindex"))


async def test_remits_description_gives_way_to_one_in_an_unknown_plugin(real_room, wordpress):
    room = real_room
    with with_plugins(wordpress, "unknown"):
        post = await editors_post(room, wordpress, "unknown")
        assert "meta_description" not in await read(room, post)
        _, done, head = await verified(room, await edit(room, post["id"], meta_description=TEXT))
        assert (head.descriptions, (await listed(room, post))["meta_description"]) == ([TEXT], TEXT)

        save_form(wordpress, "unknown", post["id"], description=LATER)
        assert head_of(post["link"]).descriptions == [LATER]
        assert [(await look(room, post))["meta_description"] for look in (listed, read)] == ["unknown", LATER]
        assert LATER in await problem_of(room, undo=done["command_id"])


async def test_a_new_article_is_told_that_the_theme_prints_its_own_description(real_room, wordpress):
    with with_plugins(wordpress, "theme"):
        await editors_post(real_room, wordpress, "theme")
        proposed = await real_room.propose(**new_article(meta_description="Ours."))
        assert "prints its own descriptions" in warnings_of(proposed)
        assert all("such as another title or noindex" in screen for screen in await Site(real_room).screens(proposed))
        _, done, head = await verified(real_room, proposed)
        assert head.descriptions == ["Boil the plums."]
        assert "not the proposed one" in warnings_of(done)


async def test_a_list_calls_a_value_empty_where_nobody_else_can_print_one(real_room, wordpress):
    with with_plugins(wordpress):
        row = await listed(real_room, await editors_post(real_room, wordpress, ""))
        assert (row["meta_description"], row["seo"]["title"], row["seo"]["index"]) == ("", "", None)


@pytest.mark.parametrize("seo", NEWLY_KNOWN)
async def test_a_site_with_the_released_plugin_gets_no_false_claim(real_room, wordpress, seo):
    room = real_room
    with with_plugins(wordpress, seo, remit=RELEASED):
        post = await editors_post(room, wordpress, seo, description=BY_HAND)
        is_readable = seo == "seopress"  # its description is on the post's own route
        assert (await listed(room, post))["meta_description"] == (BY_HAND if is_readable else "unknown")
        assert (await read(room, post))["meta_description"] == BY_HAND
        changes = [{"seo": {"title": "New"}}]
        changes += [] if is_readable else [{"meta_description": "New."}, {"clear": ["meta_description"]}]
        for change in changes:
            assert "plugin is outdated" in await problem_of(room, **await edit_of(room, post), **change)
        assert head_of(post["link"]).descriptions == [BY_HAND]

        proposed = await room.propose(**new_article(meta_description="Ours."))
        assert "another title or noindex" in warnings_of(proposed)
        _, _, head = await verified(room, proposed)
        assert head.descriptions == ["Ours."]


@pytest.mark.parametrize("seo", [*KNOWN, *UNKNOWN])
async def test_no_description_disappears_through_the_upgrade(real_room, wordpress, seo):
    with with_plugins(wordpress, seo, remit=RELEASED):
        posts = [await editors_post(real_room, wordpress, seo, description=text) for text in ("", BY_HAND, BY_HAND)]
        for post in posts[:2]:
            await real_room.write(f"posts/{post['id']}", remit_seo={"description": "From Remit."})
        before = [head_of(post["link"]).descriptions for post in posts]
        assert before == [["From Remit."], ["From Remit."], [BY_HAND]]
    with with_plugins(wordpress, seo):
        assert [head_of(post["link"]).descriptions for post in posts] == before
        assert (await read(real_room, posts[1]))["meta_description"] == "From Remit."
        if seo in UNKNOWN:
            return
        # Saving the form as it is must not remove Remit's copy, and a correction must.
        save_form(wordpress, seo, posts[0]["id"], title="Another title", description=_form_text(wordpress, posts[0]))
        assert head_of(posts[0]["link"]).descriptions == ["From Remit."]
        save_form(wordpress, seo, posts[1]["id"], description=LATER)
        assert head_of(posts[1]["link"]).descriptions == [LATER]


def _form_text(wordpress, post):
    """The released plugin gave the description to Yoast SEO and Rank Math, and kept it itself beside the others."""
    return "" if stored_meta(wordpress, post["id"]).get("_remit_description") else "From Remit."
