"""A plan or a withdrawal is verified only if its public pages were checked and agreed."""

import pytest

from adapters.wordpress.public_site import PublicSite
from execution.articles.ports.wordpress import PublicPage
from execution.core.outcomes import CannotTell
from server.operations.history.lookup import find_status
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import approve, edit_of, plugin, stored, swap


@pytest.mark.parametrize("page", [None, CannotTell(code="http_503"), PublicPage(html="<p>Old offer</p>")])
async def test_a_plan_is_verified_only_if_its_pages_are(room, monkeypatch, page):
    fetch = PublicSite.page

    async def through_cache(site, url, *, bypass_cache):
        return page if page and not bypass_cache else await fetch(site, url, bypass_cache=bypass_cache)

    calls = []
    for _ in range(2):
        post = await room.write(title=fresh_name(), content="<p>Old offer</p>")
        calls.append(await edit_of(room, post) | swap("Old", "New"))
    monkeypatch.setattr(PublicSite, "page", through_cache)
    _, done = await approve(room, await room.propose(**calls[0], more_edits=calls[1:]))
    assert (done["state"], done["verified"]) == ("SUCCESS", page is None)
    assert ("verified" in done["say_to_user"]) == (page is None)
    assert ("public pages" in done["say_to_user"]) == (page is not None)


@pytest.mark.parametrize(
    ("cache", "said"),
    [
        ("", "and verified"),
        ("if (!$_GET) { status_header(200); exit('Old offer'); }", "but a cache still served"),
        ("status_header(200); exit('Old offer');", "but its URL still returned"),
        ("status_header(503); exit;", "but its public page could not be reached"),
    ],
)
async def test_a_withdrawal_is_verified_only_if_its_page_is_gone(real_room, wordpress, cache, said):
    room = real_room
    await room.token("--site blog --unpublish")
    post = await room.write(title=fresh_name(), content="<p>Old offer</p>")
    proposed = await room.propose(**await edit_of(room, post), unpublish=True)
    is_its_page = f"str_contains($_SERVER['REQUEST_URI'], '{post['slug']}')"
    with plugin(wordpress, f"add_action('template_redirect', function () {{ if ({is_its_page}) {{ {cache} }} }}, 0);"):
        _, done = await approve(room, proposed)
    assert (done["state"], (await stored(room, post))["status"]) == ("SUCCESS", "draft")
    assert said in done["say_to_user"]
    assert (await find_status(room.at, done["command_id"])).verified == (not cache)
