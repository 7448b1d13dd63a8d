"""The removal of a term leaves no dead link and hides no item, in a block theme's menu or in a classic one."""

import json
import re

import pytest

from tests.adapters.upkeep.filing import answer, refusal, tables
from tests.adapters.upkeep.reading import worded
from tests.adapters.upkeep.site import object_cache, php
from tests.support.connectors import call
from tests.support.wordpress.visitors import visit

pytestmark = pytest.mark.services
BREWS = "/category/drinks/brews/"


def block(name, inner=None, **attributes):
    start = f"<!-- wp:navigation-{name} {json.dumps(attributes)}"
    return f"{start} /-->" if inner is None else f"{start} -->{inner}<!-- /wp:navigation-{name} -->"


@pytest.fixture
def menu(site, ids):
    """Give the theme's header a menu, and return its ID."""
    brews = {"type": "category", "kind": "taxonomy", "id": ids["brews"], "url": site.url + BREWS}
    expresso = {"type": "tag", "kind": "taxonomy", "id": ids["expresso"], "url": f"{site.url}/tag/expresso/"}
    content = "\n".join(
        [
            block("submenu", block("link", label="First cup", url="/cup-one/"), label="Hot brews", **brews),
            block("link", label="Typed link", kind="custom", url=BREWS),
            block("link", label="Short", **expresso),
            block("link", label="Same number", type="tag", kind="taxonomy", id=ids["brews"], url="/cup-both/"),
        ]
    )
    code = f"""kses_remove_filters();
        return wp_insert_post(wp_slash(['post_type' => 'wp_navigation', 'post_status' => 'publish',
            'post_title' => 'Header', 'post_content' => hex2bin('{content.encode().hex()}')]));"""
    return php(site, code)


def header_links(site):
    """Return the labels of the header's menu, with what a visitor gets who follows each."""
    header = visit(site, "/cup-one/").text.partition("</header>")[0]
    links = re.findall(r'<a class="wp-block-navigation-item__content"[^>]* href="([^"]*)"[^>]*>(.*?)</a>', header)
    return {re.sub("<[^>]*>", "", label): answer(site, url.removeprefix(site.url)) for url, label in links}


def classic_items(site):
    """A theme that shows two levels omits an item whose parent is gone."""
    html = php(site, "return wp_nav_menu(['menu' => 'Cups', 'depth' => 2, 'echo' => false]);")
    return re.findall(r">([^<]+)</a>", html)


def add_item(site, title, url, parent=0):
    fields = f"'menu-item-title' => '{title}', 'menu-item-url' => '{url}', 'menu-item-parent-id' => {parent}"
    menu_id = "wp_get_nav_menu_object('Cups')->term_id"
    return php(site, f"return wp_update_nav_menu_item({menu_id}, 0, [{fields}, 'menu-item-status' => 'publish']);")


async def test_a_deletion_takes_its_links_out_of_a_block_menu_until_it_is_undone(site, tools, ids, menu):
    before = tables(site)
    with object_cache(site):
        links = header_links(site)
        assert list(links) == ["Hot brews", "First cup", "Typed link", "Short", "Same number"]
        done = await tools.run("delete_term", kind="category", term="Brews")
        assert worded(done)["Delete 3 menu links"] == ["Brews", "Hot brews", "Typed link"]
        assert worded(done)["Move 1 menu item up one level"] == ["First cup"]
        assert header_links(site) == {"First cup": 200, "Short": 200, "Same number": 200}
        await tools.undo(done)
        assert header_links(site) == links
    assert tables(site) == before


@pytest.mark.parametrize(
    ("tool", "arguments", "target"),
    [
        ("merge_terms", {"into": "Beans"}, "/category/beans/"),
        ("delete_term", {"redirect_to": "/cup-one/"}, "/cup-one/"),
    ],
)
async def test_a_block_menu_keeps_the_links_that_redirect(site, tools, ids, menu, tool, arguments, target):
    done = await tools.run(tool, kind="category", term="Brews", **arguments)
    assert worded(done)["Keep 2 menu links that will redirect"] == ["Hot brews", "Typed link"]
    assert header_links(site)["Hot brews"] == target


async def test_a_link_that_the_page_did_not_name_stops_the_deletion_and_an_edit_stops_its_undo(site, tools, ids, menu):
    def append(text):
        site.sql(f"UPDATE wp_posts SET post_content = CONCAT(post_content, '{text}') WHERE ID = {menu}")

    step = await tools.preview("delete_term", kind="category", term="Brews")
    append(block("link", label="New", url=BREWS))
    assert await refusal(tools.apply(step)) == "current_value_changed"
    step = await tools.preview("delete_term", kind="category", term="Brews")
    append(block("link", label="Unrelated", url="/cup-other/"))
    done = await tools.apply(step)
    assert "Unrelated" in header_links(site)
    append(block("link", label="Later", url="/cup-other/"))
    assert await refusal(tools.preview_undo(done)) == "changed_since"


async def test_a_plan_deletes_two_terms_of_one_menu_and_is_undone(site, agent, ids, menu):
    before = tables(site)
    plan = await agent.plan(
        call("blog_upkeep_delete_term", kind="category", term="Brews"),
        call("blog_upkeep_delete_term", kind="tag", term="Expresso"),
    )
    done = await agent.ended(await agent.approve(plan))
    assert done["state"] == "SUCCESS", done
    assert list(header_links(site)) == ["First cup", "Same number"]
    assert (await agent.ended(await agent.undo(done)))["state"] == "SUCCESS"
    assert tables(site) == before


async def test_the_items_below_deleted_ones_move_up_in_a_classic_menu(site, tools, ids):
    typed = add_item(site, "Typed link", site.url + BREWS, ids["brews item"])
    add_item(site, "Recipes", "/cup-one/", ids["brews item"])
    add_item(site, "Deeper", "/cup-both/", typed)
    before = tables(site)
    done = await tools.run("delete_term", kind="category", term="Brews")
    assert worded(done)["Delete 2 menu links"] == ["Brews", "Typed link"]
    assert worded(done)["Move 2 menu items up one level"] == ["Recipes", "Deeper"]
    assert sorted(classic_items(site)) == ["Deeper", "Expresso", "Recipes"]
    await tools.undo(done)
    assert tables(site) == before
