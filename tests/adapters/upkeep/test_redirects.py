"""Redirects lead from dead URLs to live pages, and cost a page that exists nothing."""

import re

import httpx
import pytest

from tests.adapters.upkeep.filing import answer, counted_queries, refusal, shown, tables
from tests.adapters.upkeep.site import object_cache, php, survive_kill
from tests.support.services import REST_MAX_S
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins

pytestmark = pytest.mark.services
ONE = "/cup-one/"
BOTH = "/cup-both/"


def pairs(*urls):
    return [{"from_url": source, "to_url": target} for source, target in urls]


def take_down(site, post_id, target):
    response = site.rest("POST", f"/wp/v2/posts/{post_id}", {"status": "draft", "remit_redirect": target})
    return response.status


def as_user(site, role):
    """Return a client with the cookies of a login."""
    code = f"""$id = get_user_by('login', '{site.users[role].login}')->ID;
        $expiry = time() + HOUR_IN_SECONDS;
        $token = WP_Session_Tokens::get_instance($id)->create($expiry);
        return [AUTH_COOKIE => wp_generate_auth_cookie($id, $expiry, 'auth', $token),
            LOGGED_IN_COOKIE => wp_generate_auth_cookie($id, $expiry, 'logged_in', $token)];"""
    return httpx.Client(base_url=site.url, cookies=php(site, code), trust_env=False, timeout=REST_MAX_S)


async def test_redirects_are_added_replaced_removed_and_restored(site, tools, ids):
    empty = tables(site)
    urls = pairs((f"{site.url}/old/café.html", ONE), ("/cup-o/", f"{BOTH}#top"), ("/?p=99999999", "/"))
    step = await tools.preview("add_redirects", redirects=urls)
    assert shown(step) == {
        "/old/caf%C3%A9.html": (None, {"to": ONE}),
        "/cup-o/": (None, {"to": f"{BOTH}#top"}),
        "/?p=99999999": (None, {"to": "/"}),
    }
    dead, guessed, _ = (each.context for each in step.preview.changes.changes)
    assert dead == {"URL answers now": "not found (404)", "target answers now": "a page (200)"}
    assert guessed["URL answers now"].startswith(f"a redirect to {site.url}/cup-o")
    added = await tools.apply(step)
    paths = ("/old/café.html", "/Cup-O?utm_source=x", "/?p=99999999", "/cup-x/", "/old/café.html/more")
    assert [answer(site, path) for path in paths] == [ONE, f"{BOTH}?utm_source=x#top", "/", 404, 404]
    assert shown(await tools.preview("add_redirects", redirects=urls)) == {}
    with_three = tables(site)

    replaced = await tools.run("add_redirects", redirects=pairs(("/cup-o/", ONE)))
    assert shown(replaced) == {"/cup-o/": ({"to": f"{BOTH}#top"}, {"to": ONE})}
    assert await refusal(tools.preview_undo(added)) == "changed_since"
    removed = await tools.run("remove_redirects", from_urls=["/old/café.html"])
    assert (shown(removed), answer(site, paths[0])) == ({"/old/caf%C3%A9.html": ({"to": ONE}, None)}, 404)
    await tools.undo(removed)
    await tools.undo(replaced)
    assert tables(site) == with_three
    await tools.undo(added)
    assert tables(site) == empty


async def test_every_redirect_passes_on_the_visitors_query(site, tools, ids):
    await tools.run("add_redirects", redirects=pairs(("/dead/", f"{ONE}?ref=old"), ("/?p=99999999", ONE)))
    await tools.run("merge_terms", kind="tag", term="Expresso", into="Espresso")
    assert take_down(site, ids["other"], ONE) == 200
    query = "utm_source=a+b&x.y=1&x.y=2&l[]=%C3%A9&flag"
    expected = {
        f"/dead/?ref=new&{query}": f"{ONE}?ref=old&{query}",
        f"/?p=99999999&{query}": f"{ONE}?{query}",
        f"/cup-other/?{query}": f"{ONE}?{query}",
        "/cup-other/?price=$5|6&tag=partner-21": f"{ONE}?price=%245%7C6&tag=partner-21",
        f"/tag/expresso/?{query}": f"/tag/espresso/?{query}",
        f"/tag/expresso/?paged=2&{query}": f"/tag/espresso/page/2/?{query}",
        f"/tag/expresso/feed/?{query}": f"/tag/espresso/feed/?{query}",
        f"/?tag=expresso&{query}": f"/tag/espresso/?{query}",
    }
    assert {path: answer(site, path) for path in expected} == expected


@pytest.mark.parametrize("write", ["merge", "rename", "delete"])
async def test_every_url_of_a_former_archive_redirects(site, tools, ids, write):
    parts = {
        "/brews/": "",
        "/category/brews/page/2/": "page/2/",
        "/category/brews/feed/": "feed/",
        "/category/brews/": "",
        "/?category_name=brews": "",
    }
    with with_plugins(site, permalinks="/%category%/%postname%/"):
        assert [answer(site, path) for path in ("/brews/", "/category/brews/feed/", "/category/brews/")] == [200] * 3
        if write == "merge":
            done = await tools.run("merge_terms", kind="category", term="Brews", into="Beans")
            expected = {path: f"/category/beans/{part}" for path, part in parts.items()}
        elif write == "rename":
            done = await tools.run("change_term", kind="category", term="Brews", slug="pots")
            expected = {path: f"/category/drinks/pots/{part}" for path, part in parts.items()}
        else:
            done = await tools.run("delete_term", kind="category", term="Brews", redirect_to="/")
            expected = dict.fromkeys(parts, "/")
        found = {path: answer(site, path) for path in expected}
        assert found == expected
        assert [answer(site, path) for path in ("/brew/", "/tag/brews/", "/brews/no-such-post/")] == [404] * 3
        await tools.undo(done)
        assert answer(site, "/brews/") == 200


async def test_a_redirect_that_would_not_work_is_refused(site, tools, ids):
    cases = [
        ("url_not_dead", [(ONE, BOTH)]),
        ("url_not_dead", [("/cup-one", BOTH)]),
        ("url_not_dead", [(f"/?p={ids['one']}", BOTH)]),
        ("url_bypasses_plugin", [("/gone.php", ONE)]),
        ("target_not_live", [("/dead/", "/nowhere/")]),
        ("target_not_live", [("/dead/", "/cup-one")]),
        ("target_not_live", [("/dead/", f"/?p={ids['draft']}")]),
        ("not_on_site", [("/dead/", "https://elsewhere.example/")]),
        ("not_on_site", [("/dead/", "//elsewhere.example/")]),
        ("not_on_site", [("dead", ONE)]),
        ("unsupported_url", [("/dead/?id=5", ONE)]),
        ("unsupported_url", [("/dead's/", ONE)]),
        ("redirect_loop", [("/dead/", "/DEAD")]),
        ("redirect_loop", [("/dead/", "/gone/"), ("/gone/", "/dead/")]),
        ("duplicate_redirect", [("/dead/", ONE), ("/Dead", BOTH)]),
    ]
    for code, urls in cases:
        assert await refusal(tools.preview("add_redirects", redirects=pairs(*urls))) == code, urls
    assert await refusal(tools.preview("remove_redirects", from_urls=["/dead/"])) == "unknown_redirect"


async def test_stored_redirects_and_those_of_posts_are_checked_and_listed_together(site, tools, ids):
    await tools.run("add_redirects", redirects=pairs(("/cup-later/", ONE)))
    assert take_down(site, ids["one"], "/cup-later/") == 400  # a loop
    later = site.rest("POST", "/wp/v2/posts", {"title": "cup-later", "status": "publish"}).body["id"]
    assert answer(site, "/cup-later/") == 200
    assert take_down(site, later, BOTH) == 200
    assert answer(site, "/cup-later/") == BOTH
    assert await refusal(tools.preview("add_redirects", redirects=pairs((BOTH, "/cup-later/")))) == "redirect_loop"

    await tools.run("add_redirects", redirects=pairs(("/dead/", BOTH)))
    await tools.run("change_term", kind="tag", term="Expresso", slug="cup-both")
    assert (await tools.read("redirects", search="cup-both"))["redirects"] == [
        {"from": "/tag/expresso/", "to": "/tag/cup-both/", "kind": "former archive"},
        {"from": "/dead/", "to": BOTH, "kind": "added"},
        {"from": "/cup-later", "to": BOTH, "kind": "unpublished post"},
    ]


async def test_nothing_is_written_after_someones_change(site, tools, ids):
    await tools.run("add_redirects", redirects=pairs(("/dead/", ONE)))
    addition = await tools.preview("add_redirects", redirects=pairs(("/gone/", ONE), ("/dead/", "/")))
    removal = await tools.preview("remove_redirects", from_urls=["/dead/"])
    await tools.run("add_redirects", redirects=pairs(("/dead/", BOTH)))
    before = tables(site)
    assert await refusal(tools.apply(addition)) == await refusal(tools.apply(removal)) == "current_value_changed"
    assert tables(site) == before


@pytest.mark.parametrize("when", ["before", "after"])
async def test_each_write_and_undo_takes_effect_once_when_php_is_killed(site, tools, ids, when):
    before = tables(site)
    with object_cache(site):
        step = await tools.preview("add_redirects", redirects=pairs(("/dead/", ONE), ("/gone/", BOTH)))
        added = await survive_kill(site, tools, step, when)
        removed = await survive_kill(site, tools, await tools.preview("remove_redirects", from_urls=["/dead/"]), when)
        assert (answer(site, "/dead/"), answer(site, "/gone/")) == (404, BOTH)
        await survive_kill(site, tools, await tools.preview_undo(removed), when)
        assert answer(site, "/dead/") == ONE
        await survive_kill(site, tools, await tools.preview_undo(added), when)
        assert (answer(site, "/gone/"), tables(site)) == (404, before)


async def test_pages_that_exist_never_read_the_redirects(site, tools, ids):
    paths = ("/", ONE, "/category/drinks/brews/", "/tag/espresso/page/2/", "/tag/espresso/feed/")
    refuses = "add_filter('query', fn($sql) => strpos($sql, 'remit_redirect_') ? wp_die('', '', 500) : $sql);"
    with hosted_with(site, refuses):
        assert [answer(site, path) for path in (*paths, "/dead/")] == [200] * len(paths) + [500]
    with counted_queries(site, "template_include") as without:
        assert answer(site, ONE) == 200
    code = f"""$GLOBALS['wpdb']->query('START TRANSACTION');
        foreach (range(1, 5000) as $n)
            Remit\\store_redirect("/cup-old-$n?", ['from' => "/cup-old-$n/", 'to' => '{ONE}']);
        return $GLOBALS['wpdb']->query('COMMIT');"""
    php(site, code)
    with counted_queries(site, "template_include") as with_many:
        assert answer(site, ONE) == 200
    assert with_many[0] <= without[0]
    assert php(site, "return preg_grep('~^remit_redirect~', array_keys(wp_load_alloptions()));") == []
    listed = await tools.read("redirects", search="/cup-old-", page=50)
    assert (answer(site, "/cup-old-4321/"), listed["total"], listed["next_page"]) == (ONE, 5000, None)


async def test_an_editor_sees_and_removes_redirects_in_wp_admin(site, tools, ids):
    await tools.run("add_redirects", redirects=pairs(("/dead&gone/", ONE)))
    list_page = "/wp-admin/tools.php?page=remit-redirects"
    with as_user(site, "editor") as editor, as_user(site, "author") as author:
        page = editor.get(list_page).text
        assert "<td>/dead&amp;gone/</td>" in page
        assert author.get(list_page).status_code == 403
        form = {"action": "remit_remove_redirect", "from": "/dead&gone/"}
        signed = form | {"_wpnonce": re.findall(r'name="_wpnonce" value="(\w+)"', page)[0]}
        assert editor.post("/wp-admin/admin-post.php", data=form).status_code == 403
        assert author.post("/wp-admin/admin-post.php", data=signed).status_code == 403
        assert answer(site, "/dead&gone/") == ONE
        assert editor.post("/wp-admin/admin-post.php", data=signed).status_code == 302
    assert answer(site, "/dead&gone/") == 404
