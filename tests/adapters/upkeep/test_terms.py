"""Categories and tags are created, changed, merged and deleted as their pages say, and come back exactly."""

import pytest

from tests.adapters.upkeep.filing import answer, counted_queries, refusal, shown, tables
from tests.adapters.upkeep.site import object_cache, php, survive_kill
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins

pytestmark = pytest.mark.services
BREWS = "/category/drinks/brews/"
MERGE_TAGS = {"kind": "tag", "term": "Expresso", "into": "Espresso"}
WRITES = {
    "create_term": {"kind": "category", "name": "Teas", "parent": "Drinks"},
    "change_term": {"kind": "category", "term": "Brews", "slug": "hot", "parent": "Beans"},
    "merge_terms": {"kind": "category", "term": "Brews", "into": "Beans"},
    "delete_term": {"kind": "category", "term": "Brews", "redirect_to": "/cup-one/"},
}


def seen(site, ids):
    """Return what WordPress's functions report, which also fills its cache."""
    posts = [ids[name] for name in ("one", "both", "draft", "recipe")]
    code = f"""$terms = get_terms(['taxonomy' => 'category', 'hide_empty' => false, 'include' => range({ids["drinks"]},
        {ids["drinks"] + 50})]);
    return [
        'terms' => array_map(fn($term) => [wp_make_link_relative(get_term_link($term)), $term->count], $terms),
        'posts' => array_map(fn($id) => array_column(get_the_category($id), 'name'), {posts}),
        'children' => count(get_term_children({ids["beans"]}, 'category')),
        'menu' => array_map(fn($item) => $item->title, wp_get_nav_menu_items('Cups')),
        'primary' => get_post_meta({ids["one"]}, '_yoast_wpseo_primary_category', true),
        'meta' => get_term_meta({ids["brews"]}, 'colour', true),
    ];"""
    return php(site, code)


def add_posts(site, tag_id, count):
    empty = ", ".join(["''"] * 5)
    site.sql(
        f"""INSERT INTO wp_posts (post_content, post_excerpt, to_ping, pinged, post_content_filtered, post_title)
        SELECT {empty}, 'bulk {tag_id}' FROM seq_1_to_{count};
        INSERT IGNORE INTO wp_term_relationships (object_id, term_taxonomy_id) SELECT ID, term_taxonomy_id
        FROM wp_posts, wp_term_taxonomy WHERE post_title = 'bulk {tag_id}' AND term_id = {tag_id}"""
    )


async def test_the_list_counts_drafts_and_other_types(site, tools, ids):
    listed = await tools.read("terms", kind="category", search="brew")
    brews = {"id": ids["brews"], "name": "Brews", "slug": "brews", "parent": "Drinks", "url": BREWS, "posts": 4}
    assert listed == {"terms": [brews], "next_page": None}


async def test_a_new_term_is_stored_as_shown_and_deleted_only_while_unused(site, tools, ids):
    before = tables(site)
    name = "Tea & <milk> 100%ab \\ é"
    step = await tools.preview("create_term", kind="category", name=name, slug="Thé vert", parent=ids["drinks"])
    fields = {"name": name, "slug": "the-vert", "parent": "Drinks", "url": "/category/drinks/the-vert/"}
    assert (shown(step), tables(site)) == ({name: (None, fields)}, before)
    done = await tools.apply(step)
    term_id = done.result.data["term_id"]
    assert (await tools.read("terms", kind="category", search="& <milk>"))["terms"] == [
        {"id": term_id, **fields, "posts": 0}
    ]
    assert done.result.url == site.url + fields["url"]

    undo = await tools.preview_undo(done)
    php(site, f"return wp_set_post_categories({ids['draft']}, [{term_id}], true);")
    assert await refusal(tools.apply(undo)) == await refusal(tools.preview_undo(done)) == "changed_since"
    php(site, f"return wp_remove_object_terms({ids['draft']}, {term_id}, 'category');")
    await tools.undo(done)
    assert tables(site) == before


async def test_a_moved_category_keeps_its_description_and_its_former_archives_redirect(site, tools, ids):
    before = tables(site)
    step = await tools.preview("change_term", kind="category", term="brews", parent=0)
    assert shown(step) == {
        "Brews": (
            {"parent": "Drinks", "url": BREWS},
            {"parent": "(top level)", "url": "/category/brews/"},
        ),
        f"{BREWS}mocha/": ({"url": f"{BREWS}mocha/"}, {"url": "/category/brews/mocha/"}),
    }
    done = await tools.apply(step)
    assert "<h2>Hot</h2>" in site.rest("GET", f"/wp/v2/categories/{ids['brews']}").body["description"]
    for part in ("", "page/2/", "feed/", "feed/atom/", "mocha/"):
        assert answer(site, BREWS + part) == f"/category/brews/{part}"
        assert answer(site, f"/category/brews/{part}") == 200
    await tools.undo(done)
    assert (tables(site), answer(site, BREWS)) == (before, 200)


async def test_any_edit_of_a_slug_redirects_in_one_step_until_the_url_is_used_again(site, tools, ids):
    for slug in ("second", "third"):
        assert site.rest("POST", f"/wp/v2/tags/{ids['expresso']}", {"slug": slug}, role="editor").status == 200
    assert [answer(site, f"/tag/{path}") for path in ("expresso/", "second/feed/")] == [
        "/tag/third/",
        "/tag/third/feed/",
    ]
    await tools.run("merge_terms", **MERGE_TAGS)
    assert answer(site, "/tag/expresso/page/2/") == "/tag/espresso/page/2/"

    await tools.run("create_term", kind="tag", name="Second")
    assert [answer(site, f"/tag/second/{part}") for part in ("", "feed/", "page/9/")] == [200, 200, 404]
    assert site.rest("DELETE", f"/wp/v2/tags/{ids['espresso']}?force=true").status == 200
    assert (answer(site, "/tag/expresso/"), tables(site)["redirects"]) == (404, [])


async def test_a_merge_moves_posts_of_every_kind_with_children_and_menu_items(site, tools, ids):
    before = tables(site)
    step = await tools.preview("merge_terms", **WRITES["merge_terms"])
    page = shown(step)
    assert page.pop("Brews")[1] is None
    refiled = ({"category": "Brews"}, {"category": "Beans"})
    assert page == {
        "in the status draft": refiled,
        "in the status published": refiled,
        "in the status published, of the type recipe": refiled,
        BREWS: (None, {"to": "/category/beans/"}),
        '"Brews" in the menu "Cups"': ({"links_to": "Brews"}, {"links_to": "Beans"}),
        "Mocha": ({"parent": "Drinks > Brews"}, {"parent": "Beans"}),
        f"{BREWS}mocha/": ({"url": f"{BREWS}mocha/"}, {"url": "/category/beans/mocha/"}),
    }
    done = await tools.apply(step)
    after = seen(site, ids)
    assert (after["posts"], after["menu"]) == ([["Beans"]] * 4, ["Beans", "Expresso"])
    assert (after["primary"], tables(site)["posts"]) == (str(ids["beans"]), before["posts"])
    for part in ("", "page/2/", "feed/", "mocha/"):
        assert answer(site, BREWS + part) == f"/category/beans/{part}"

    undo = await tools.preview_undo(done)
    assert shown(undo) == {name: (new, old) for name, (old, new) in shown(step).items()}
    await tools.apply(undo)
    assert tables(site) == before


@pytest.mark.parametrize(("kind", "term"), [("category", "brews"), ("tag", "expresso")])
async def test_a_deletion_and_its_undo(site, tools, ids, kind, term):
    before = tables(site)
    url = BREWS if kind == "category" else "/tag/expresso/"
    step = await tools.preview("delete_term", kind=kind, term=ids[term])
    notes = " ".join(step.preview.changes.notes)
    assert f"{url} will not be found" in notes
    assert ('"Uncategorized" goes to the 3 posts' in notes) == (kind == "category")
    assert shown(step)[f'"{term.title()}" in the menu "Cups"'][1] is None
    done = await tools.apply(step)
    after = seen(site, ids)
    assert (answer(site, url), len(after["menu"])) == (404, 1)
    if kind == "category":
        assert after["posts"] == [["Uncategorized"], ["Beans"], ["Uncategorized"], ["Uncategorized"]]
        assert answer(site, f"{BREWS}mocha/") == "/category/drinks/mocha/"
    await tools.undo(done)
    assert tables(site) == before

    await tools.run("delete_term", kind=kind, term=ids[term], redirect_to=f"{site.url}/cup-one/")
    assert {answer(site, url + part) for part in ("", "page/2/", "feed/")} == {"/cup-one/"}


async def test_archives_redirect_with_plain_permalinks(site, tools, ids):
    with with_plugins(site, permalinks=""):
        await tools.run("merge_terms", **MERGE_TAGS)
        await tools.run("merge_terms", **WRITES["merge_terms"])
        assert answer(site, "/?tag=expresso&paged=2") == "/?tag=espresso&paged=2"
        assert answer(site, f"/?cat={ids['brews']}") == f"/?cat={ids['beans']}"
        assert answer(site, f"/?feed=rss2&cat={ids['brews']}") == f"/?feed=rss2&cat={ids['beans']}"
        assert [answer(site, path) for path in ("/", "/?tag=espresso", "/?tag=never")] == [200, 200, 404]


async def test_the_page_says_that_posts_move_with_their_category(site, tools, ids):
    with with_plugins(site, permalinks="/%category%/%postname%/"):
        done = await tools.run("change_term", **WRITES["change_term"])
        assert "URLs of posts" in " ".join(done.preview.changes.notes)
        assert answer(site, "/drinks/brews/cup-one/") == "/beans/hot/cup-one/"


async def test_impossible_changes_are_refused_beforehand(site, tools, ids):
    await tools.run("create_term", kind="category", name="Mocha", parent="Beans")
    before = tables(site)
    cases = [
        ("default_term", "delete_term", {"term": 1}),
        ("default_term", "merge_terms", {"term": "Uncategorized", "into": "Beans"}),
        ("term_conflict", "change_term", {"term": "Drinks", "parent": ids["mocha"]}),
        ("term_conflict", "change_term", {"term": "Drinks", "parent": "Drinks"}),
        ("term_conflict", "change_term", {"term": "Drinks", "slug": "beans"}),
        ("term_conflict", "change_term", {"term": "Drinks", "name": "BEANS"}),
        ("term_conflict", "create_term", {"name": "beans"}),
        ("term_conflict", "merge_terms", {"term": "Drinks", "into": ids["mocha"]}),
        ("term_conflict", "merge_terms", {"term": "Drinks", "into": "drinks"}),
        ("term_conflict", "merge_terms", {"term": "Brews", "into": "Beans"}),  # both have a Mocha
        ("ambiguous_term", "delete_term", {"term": "Mocha"}),
        ("unknown_term", "delete_term", {"term": ids["espresso"]}),
        ("invalid_term", "change_term", {"term": "Drinks", "slug": "!!!"}),
        ("redirect_loop", "delete_term", {"term": "Brews", "redirect_to": BREWS}),
        ("redirect_loop", "delete_term", {"term": "Brews", "redirect_to": f"{BREWS}mocha/"}),
        ("target_not_live", "delete_term", {"term": "Brews", "redirect_to": "/nowhere/"}),
    ]
    for code, name, args in cases:
        assert await refusal(tools.preview(name, kind="category", **args)) == code, args
    assert tables(site) == before
    with hosted_with(site, "add_action('init', fn() => register_taxonomy('term_language', 'term'));"):
        php(site, f"return wp_set_object_terms({ids['expresso']}, 'English', 'term_language');")
        code = await refusal(tools.preview("merge_terms", **MERGE_TAGS))
        php(site, f"return wp_set_object_terms({ids['expresso']}, [], 'term_language');")
    assert code == "term_has_translations"


@pytest.mark.parametrize(
    ("name", "edit"),
    [
        ("create_term", "wp_update_term({drinks}, 'category', ['slug' => 'cold'])"),
        ("change_term", "wp_update_term({brews}, 'category', ['name' => 'BREWS'])"),
        ("merge_terms", "wp_set_post_categories({other}, [{brews}], true)"),
        ("merge_terms", "wp_update_term({beans}, 'category', ['slug' => 'pulses'])"),
        ("delete_term", "update_term_meta({brews}, 'colour', 'black')"),
        ("delete_term", "wp_update_post(['ID' => {brews item}, 'post_title' => 'Hot'])"),
    ],
)
async def test_nothing_is_written_after_someones_change(site, tools, ids, name, edit):
    step = await tools.preview(name, **WRITES[name])
    php(site, f"return {edit.format_map(ids)};")
    before = tables(site)
    assert (await refusal(tools.apply(step)), tables(site)) == ("current_value_changed", before)


@pytest.mark.parametrize(
    ("name", "edit"),
    [
        ("change_term", "wp_update_term({brews}, 'category', ['slug' => 'warm'])"),
        ("change_term", "wp_insert_term('Brews again', 'category', ['slug' => 'brews'])"),
        ("merge_terms", "wp_set_post_categories({one}, [{drinks}])"),
        ("merge_terms", "wp_update_term({mocha}, 'category', ['parent' => 0])"),
        ("merge_terms", "wp_insert_term('Brews', 'category')"),
        ("delete_term", "wp_delete_nav_menu('Cups')"),
    ],
)
async def test_an_undo_keeps_someones_change(site, tools, ids, name, edit):
    done = await tools.run(name, **WRITES[name])
    undo = await tools.preview_undo(done)
    php(site, f"return {edit.format_map(ids)};")
    before = tables(site)
    assert await refusal(tools.preview_undo(done)) == await refusal(tools.apply(undo)) == "changed_since"
    assert tables(site) == before


async def test_the_undo_of_a_merge_leaves_deleted_and_newly_tagged_posts(site, tools, ids):
    done = await tools.run("merge_terms", **MERGE_TAGS)
    php(site, f"wp_delete_post({ids['draft']}, true); return wp_add_post_tags({ids['recipe']}, 'Espresso');")
    await tools.undo(done)
    code = "return array_map(fn($id) => array_map('intval', get_objects_in_term($id, 'post_tag')), {});"
    expresso, espresso = map(set, php(site, code.format([ids["expresso"], ids["espresso"]])))
    assert (expresso, espresso) == ({ids["one"], ids["both"]}, {ids["both"], ids["other"], ids["recipe"]})


async def test_merges_that_share_posts_are_undone_in_reverse_order(site, tools, ids):
    php(site, f"return wp_add_post_tags({ids['one']}, 'Xpresso');")
    before = tables(site)
    planned = {}
    steps = [
        await tools.preview("merge_terms", planned, **MERGE_TAGS | {"term": term}) for term in ("Expresso", "Xpresso")
    ]
    assert not any(step.preview.is_provisional for step in steps)
    first, second = [await tools.apply(step) for step in steps]
    assert await refusal(tools.preview_undo(first)) == "changed_since"
    await tools.undo(second)
    await tools.undo(first)
    assert tables(site) == before


@pytest.mark.parametrize("when", ["before", "after"])
async def test_each_write_and_undo_takes_effect_once_when_php_is_killed(site, tools, ids, when):
    before = tables(site)
    with object_cache(site):
        at_first = seen(site, ids)
        for name, args in WRITES.items():
            done = await survive_kill(site, tools, await tools.preview(name, **args), when)
            assert seen(site, ids) != at_first, name
            await survive_kill(site, tools, await tools.preview_undo(done), when)
            assert (seen(site, ids), tables(site)) == (at_first, before), name


async def test_an_object_cache_shows_each_write_and_undo(site, tools, ids):
    expected = {}
    for name, args in WRITES.items():
        done = await tools.run(name, **args)
        expected[name] = seen(site, ids)
        await tools.undo(done)
    at_first = seen(site, ids)
    with object_cache(site):
        assert seen(site, ids) == at_first
        for name, args in WRITES.items():
            done = await tools.run(name, **args)
            assert seen(site, ids) == expected[name], name
            await tools.undo(done)
            assert seen(site, ids) == at_first, name


async def test_a_merge_makes_no_more_queries_for_more_posts_and_has_a_limit(site, tools, ids):
    counts = []
    for added in (5, 4_995):
        add_posts(site, ids["expresso"], added)
        step = await tools.preview("merge_terms", **MERGE_TAGS)
        with counted_queries(site, "rest_post_dispatch") as counted:
            await tools.undo(await tools.apply(step))
        counts.append(counted)
    assert step.preview.facts["posts"] == 5_003
    assert all(many <= few + 5 for few, many in zip(*counts, strict=True)), counts
    add_posts(site, ids["expresso"], 15_000)
    assert await refusal(tools.preview("merge_terms", **MERGE_TAGS)) == "term_too_large"
