"""Waiting and finished commands when Remit's plugin is installed or deactivated, or a firewall blocks batches."""

import contextlib

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name, statuses_of
from tests.system.editorial.steps import applied, approve, edit, new_article, paragraph, stored, swap
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
BLOCKS_BATCHES = """if ($_SERVER['REQUEST_METHOD'] === 'POST' && str_contains($uri, '/batch/v1')) {
    http_response_code(403);
    exit('<html>Forbidden</html>');
}"""


def room_with(strategy, home, wordpress):
    editor = wordpress.users["editor"]
    return newsroom(home, wordpress.url, editor.login, editor.application_password, f'key_strategy = "{strategy}"')


@contextlib.asynccontextmanager
async def restarted(room, before, after):
    room.desk.settings.write_text(room.desk.settings.read_text().replace(f'= "{before}"', f'= "{after}"'))
    async with contextlib.AsyncExitStack() as room.stack:
        await room.start()
        yield


async def drift(room):
    findings = (await room.desk.asks("audit")).document["findings"]
    return [each for each in findings if each["kind"] == "DRIFT"]


@pytest.mark.parametrize(
    ("seo", "before", "after", "is_installed"),
    [
        ("rank-math", "slug", "plugin", True),
        ("yoast", "plugin", "plugin", False),
        *sampled([], full=[("yoast", "plugin", "slug", False)]),
    ],
)
async def test_a_request_stays_valid_and_the_audit_finds_no_drift(
    tmp_path, wordpress, seo, before, after, is_installed
):
    article = new_article(meta_description="Plums.")
    with with_plugins(wordpress, seo, remit=not is_installed):
        async with room_with(before, tmp_path, wordpress) as room:
            await room.publish(**new_article(meta_description="Pears."))
            waiting = await room.propose(**article)
    with with_plugins(wordpress, seo, remit=is_installed):
        async with restarted(room, before, after):
            assert await drift(room) == []
            _, done = await applied(room, waiting)
            assert head_of(done["url"]).descriptions == ["Plums."]
            assert (statuses_of(wordpress, article["title"]), await drift(room)) == (["publish"], [])


async def test_an_article_that_needs_the_deactivated_plugin_does_not_go_live(tmp_path, wordpress):
    article = new_article(seo={"index": False})
    async with room_with("plugin", tmp_path, wordpress) as room:
        with with_plugins(wordpress):
            waiting = await room.propose(**article)
        _, stopped = await approve(room, waiting)
    assert ("plugin_missing" in str(stopped), statuses_of(wordpress, article["title"])) == (True, ["draft"]), stopped


async def test_a_post_without_revisions_is_edited_where_a_firewall_blocks_batches(real_room, wordpress):
    post = await real_room.write(title=fresh_name(), content=paragraph("You recieve plums."))
    with hosted_with(wordpress, BLOCKS_BATCHES):
        await applied(real_room, await edit(real_room, post["id"], **swap("recieve", "receive")))
    assert (await stored(real_room, post))["content"]["raw"] == paragraph("You receive plums.")
