"""A rollback deletes an uploaded picture only if nothing on the site uses it."""

import contextlib
import json

import pytest

from execution.core.outcomes import Absent, CannotTell, Foreign
from tests.support.pictures import data_url, png
from tests.support.wordpress.content import picture, uploaded
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins
from tests.system.conformance.beds import real_bed
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import new_article

pytestmark = pytest.mark.services
with_and_without_plugin = pytest.mark.parametrize("has_plugin", [False, True], ids=["plain", "plugin"])
HIDDEN_TYPE = "add_action('init', fn() => register_post_type('flyer', ['public' => true]));"
SIDEBAR = "add_action('wp_footer', fn() => is_single() && print(get_option('widget_teaser')));"
HEADER = "add_action('wp_head', fn() => print(wp_get_attachment_url((int) get_option('theme_header_image'))));"
TEASER = "add_action('wp_head', fn() => is_single() && print(wp_get_attachment_url((int) get_post()->teaser)));"
LOGIN = "add_action('template_redirect', 'auth_redirect');"


@contextlib.contextmanager
def created(site, route, **fields):
    made = site.rest("POST", f"/wp/v2/{route}", {"title": fresh_name(), "status": "publish"} | fields)
    assert made.status == 201, made
    try:
        yield made.body["id"]
    finally:
        site.rest("DELETE", f"/wp/v2/{route}/{made.body['id']}?force=true")


@contextlib.contextmanager
def option(site, name, value):
    site.sql(f"REPLACE INTO wp_options (option_name, option_value) VALUES ('{name}', '{value}')")
    try:
        yield
    finally:
        site.sql(f"DELETE FROM wp_options WHERE option_name = '{name}'")


@contextlib.contextmanager
def in_custom_field(site, number, url):
    with created(site, "posts") as post, created(site, "posts"):
        assert site.rest("POST", f"/testbed/v1/meta/{post}", {"teaser": number}).status == 200
        yield


@contextlib.contextmanager
def in_type_without_api(site, number, url):
    with created(site, "posts", content=f'<img src="{url}">') as post:
        site.sql(f"UPDATE wp_posts SET post_type = 'flyer' WHERE ID = {post}")
        try:
            yield
        finally:
            site.sql(f"UPDATE wp_posts SET post_type = 'post' WHERE ID = {post}")


def block(name, **settings):
    return f"<!-- wp:{name} {json.dumps(settings, separators=(',', ':'))} /-->"


USES = {
    "pattern": lambda site, number, url: created(site, "blocks", content=f'<img src="{url}">'),
    "icon": lambda site, number, url: option(site, "site_icon", number),
    "logo": lambda site, number, url: option(site, "site_logo", number),
    "template part": lambda site, number, url: created(
        site, "template-parts", slug="aside", content=f"<img src={url}>"
    ),
    "cover of a custom type": lambda site, number, url: created(site, "recipes", status="draft", featured_media=number),
    "gallery": lambda site, number, url: created(site, "pages", status="draft", content=f'[gallery ids="1,{number}"]'),
    "block": lambda site, number, url: created(
        site, "posts", status="draft", content=block("shop/tile", imageId=number)
    ),
    "widget": lambda site, number, url: option(site, "widget_teaser", f'<img src="{url}">'),
    "theme": lambda site, number, url: option(site, "theme_header_image", number),
    "custom field": in_custom_field,
    "type without an API": in_type_without_api,
}


async def lookup(library, receipt):
    return await library.observe_deleted(media_id=receipt.resource_id, expected_version=receipt.version)


@with_and_without_plugin
async def test_any_use_keeps_a_picture(wordpress, has_plugin):
    with with_plugins(wordpress, remit=has_plugin), hosted_with(wordpress, HIDDEN_TYPE + SIDEBAR + HEADER + TEASER):
        async with real_bed(wordpress).site() as site:
            receipt = await uploaded(site.media, *picture())
            kept = []
            for name, use in USES.items():
                with use(wordpress, int(receipt.resource_id), receipt.reference):
                    found = await lookup(site.media, receipt)
                if isinstance(found, Foreign) and found.code == "in_use":
                    kept.append(name)
            assert kept == list(USES)
            with option(wordpress, "rows_per_page", receipt.resource_id):
                assert isinstance(await lookup(site.media, receipt), Absent)


@with_and_without_plugin
async def test_only_the_plugin_can_prove_a_picture_unused_behind_a_login(wordpress, has_plugin):
    with with_plugins(wordpress, remit=has_plugin), hosted_with(wordpress, LOGIN):
        async with real_bed(wordpress).site() as site:
            receipt = await uploaded(site.media, *picture())
            found = await lookup(site.media, receipt)
    assert found == (Absent(receipt=receipt) if has_plugin else CannotTell(code="image_use_unknown"))


async def test_the_plugin_finds_a_use_that_no_page_shows(wordpress):
    with with_plugins(wordpress):
        async with real_bed(wordpress).site() as site:
            receipt = await uploaded(site.media, *picture())
            settings = f'a:1:{{s:4:"mail";a:1:{{s:7:"logo_id";i:{receipt.resource_id};}}}}'
            with option(wordpress, "shop_settings", settings):
                assert (await lookup(site.media, receipt)).code == "in_use"


async def test_a_rejection_deletes_only_the_picture_that_no_pattern_shows(wordpress, real_room):
    with with_plugins(wordpress, remit=False):
        before = wordpress.images()
        content = "\n\n".join(f"![Jam]({data_url(png(1, width, 31))})" for width in (41, 42))
        proposed = await real_room.propose(**new_article(content=content))
        used, _ = (each for each in wordpress.images() if each not in before)
        url = wordpress.rest("GET", f"/wp/v2/media/{used.media_id}").body["source_url"]
        with created(wordpress, "blocks", content=f'<img src="{url}">'):
            key = real_room.desk.home / "operators/olivia.pem"
            await real_room.remit(f"reject {proposed['command_id']} --reason no --operator-key {key}")
            status = await real_room.settled(await real_room.query(command_id=proposed["command_id"]))
        assert [each for each in wordpress.images() if each not in before] == [used], status
        assert status["state"] == "COMPENSATED"


@with_and_without_plugin
@pytest.mark.parametrize("use", ["text", "cover of a private post", "attached"])
async def test_a_rejection_ends_and_names_the_post_for_which_a_picture_stays(wordpress, real_room, has_plugin, use):
    with with_plugins(wordpress, remit=has_plugin):
        before = wordpress.images()
        proposed = await real_room.propose(**new_article(content=f"![Jam]({data_url(png(1, 43, 31))})"))
        (used,) = (each for each in wordpress.images() if each not in before)
        route = f"/wp/v2/media/{used.media_id}"
        fields = {
            "text": {"content": f'<img src="{wordpress.rest("GET", route).body["source_url"]}">'},
            "cover of a private post": {"featured_media": int(used.media_id), "status": "private"},
            "attached": {},
        }
        with created(wordpress, "posts", title="Pears & quinces", **fields[use]) as post:
            if use == "attached":
                assert wordpress.rest("POST", route, {"post": post, "alt_text": "Pears"}).status == 200
            key = real_room.desk.home / "operators/olivia.pem"
            await real_room.remit(f"reject {proposed['command_id']} --reason no --operator-key {key}")
            status = await real_room.settled(await real_room.query(command_id=proposed["command_id"]))
            assert used.media_id in [each.media_id for each in wordpress.images()]
    assert (status["state"], status["error_code"]) == ("COMPENSATED", "rejected_other")
    assert not (await real_room.at.status.saga(status["command_id"])).reviews
    assert f"post {post}" in status["say_to_user"]
    assert ("Pears & quinces" in str(status)) is ("private" not in use)
