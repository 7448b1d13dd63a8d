"""A post type with capabilities of its own, like WooCommerce's products, which an Editor may not edit."""

import contextlib

import pytest

from adapters.wordpress import WordPressSite
from execution.core.quiescence import Bounds
from tests.support.desk import Desk
from tests.support.wordpress.hosting import hosted_with
from tests.system.e2e.real import fresh_name
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
PRODUCTS = """add_action('init', fn() => register_post_type('product',
    ['public' => true, 'show_in_rest' => true, 'capability_type' => 'product', 'map_meta_cap' => true]));"""


async def test_a_public_product_is_found_and_the_missing_role_is_named(tmp_path, wordpress):
    editor, name = wordpress.users["editor"], fresh_name()
    post = wordpress.rest("POST", "/wp/v2/posts", {"title": name, "content": "A pan.", "status": "publish"}).body
    wordpress.sql(f"UPDATE wp_posts SET post_type = 'product' WHERE ID = {post['id']}")
    account = (wordpress.url, editor.login, editor.application_password)
    with hosted_with(wordpress, PRODUCTS):
        async with newsroom(tmp_path, *account, 'post_types = { product = "product" }') as room:
            for query in ({"post": f"{wordpress.url}/product/{name}/"}, {"search": name}):
                found = await room.query(**query)
                assert found["untrusted"]["post_id"] == str(post["id"]), found
            refused = await room.propose(**found["edit"]["arguments"], title="Pot")
            assert (refused["code"], "Shop Manager" in refused["fix"]) == ("not_editable", True)
            assert '"product"' in (await room.query(search=fresh_name()))["untrusted"]["not_searched"]
        async with contextlib.aclosing(WordPressSite(*account, Bounds(), post_types={"product": "product"})) as site:
            assert "cannot_edit_type" in [each.code for each in await site.probe()]


def test_setup_refuses_a_type_that_the_account_may_not_edit(tmp_path, wordpress):
    editor, desk = wordpress.users["editor"], Desk(tmp_path / "home")
    (tmp_path / "password").write_text(editor.application_password)
    account = ("--wordpress", wordpress.url, "--user", editor.login, "--password-file", str(tmp_path / "password"))
    with hosted_with(wordpress, PRODUCTS):
        refused = desk.remit("init", *account, "--post-type", "product")
    assert (refused.error, "Shop Manager" in str(refused.document), desk.home.exists()) == ("usage", True, False)
