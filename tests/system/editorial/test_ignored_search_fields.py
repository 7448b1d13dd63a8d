"""Remit learns from public pages which search fields have no effect on a site, and says so before an approval."""

import pytest

from execution.store.objects import site_receipts
from server.operations.history.lookup import find_status
from tests.support.wordpress.editing import Site
from tests.support.wordpress.plugins import head_of, stored_meta, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import approve, edit, edit_of, new_article, plugin
from tests.system.integration.world import eventually

pytestmark = pytest.mark.services
NO_EFFECT = "had no effect"
PLUGIN_THAT_OWNS_THE_HEAD = """add_action('template_redirect', function () {
    if (!is_singular()) return;
    $post = get_queried_object();
    remove_action('wp_head', 'wp_robots', 1);
    remove_action('wp_head', 'rel_canonical');
    add_filter('pre_get_document_title', fn() => "$post->post_title - Test bed", 99);
    $tags = '<meta name="description" content="%s"><link rel="canonical" href="%s">';
    add_action('wp_head', fn() => printf($tags, esc_attr(wp_strip_all_tags($post->post_content)), get_permalink()));
});"""
FIELDS = {"meta_description": "Ours.", "seo": {"title": "Ours", "index": False, "canonical": "https://example.org/"}}
NAMES = {"meta_description", "seo.title", "seo.index", "seo.canonical"}


def ignored_in(status):
    assert status["state"] == "AWAITING_APPROVAL", status
    return {warning.split()[0] for warning in status.get("warnings", ()) if NO_EFFECT in warning}


async def publish(room, **arguments):
    _, done = await approve(room, await room.propose(**new_article(**arguments)))
    return done


async def editors_post(room):
    return await room.write(title=fresh_name(), content="<p>Boil the plums.</p>")


async def test_a_field_without_effect_is_named_until_it_has_worked(real_room, wordpress):
    room = real_room
    with with_plugins(wordpress):
        with plugin(wordpress, PLUGIN_THAT_OWNS_THE_HEAD):
            waiting = await room.propose(**new_article(**FIELDS))
            assert ignored_in(waiting) == set()
            head = head_of((await publish(room, **FIELDS))["url"])
            assert (head.descriptions, head.robots, "Ours" in head.titles) == (["Boil the plums."], set(), False)

            # The page would print these values anyway, so they prove nothing.
            title = fresh_name()
            defaults = {"title": f"{title} - Test bed", "index": True}
            await publish(room, title=title, seo=defaults, meta_description="Boil the plums.")

            proposed = await room.propose(**new_article(**FIELDS))
            assert ignored_in(proposed) == NAMES
            assert "will have noindex" not in str(proposed)
            for request in (waiting, proposed):
                page, terminal = await Site(room).screens(request)
                assert all(f"{name} {NO_EFFECT}" in page for name in NAMES)
                assert f"seo.title {NO_EFFECT}" in terminal
                shown = await room.remit(f"approve {request['command_id']} --show")
                assert str(shown["cautions"]).count(NO_EFFECT) == len(NAMES)
            assert ignored_in(await room.propose(**new_article())) == set()

        await publish(room, seo={"title": "Ours"})
        proposed = await room.propose(**new_article(**FIELDS))
        assert ignored_in(proposed) == NAMES - {"seo.title"}
        await approve(room, proposed)
        assert ignored_in(await room.propose(**new_article(**FIELDS))) == set()


async def test_edits_plans_and_the_publication_of_a_draft_are_warned(real_room, wordpress, monkeypatch):
    room = real_room
    hidden = {"seo": {"index": False}}
    with with_plugins(wordpress), plugin(wordpress, PLUGIN_THAT_OWNS_THE_HEAD):
        first, second, *others = [await editors_post(room) for _ in range(4)]
        await approve(room, await edit(room, first["id"], **hidden))
        assert ignored_in(await edit(room, second["id"], **hidden)) == {"seo.index"}

        plan = await room.propose(more_edits=[await edit_of(room, post) | hidden for post in others])
        assert all(f"seo.index {NO_EFFECT}" in screen for screen in await Site(room).screens(plan))

        draft, _ = await approve(room, await room.propose(**new_article(status="draft", **hidden)))
        monkeypatch.setattr(site_receipts, "SITE_WRITES_MAX", 1)  # as on a site with a long history
        assert ignored_in(await edit(room, draft["target"]["post_id"], status="publish")) == {"seo.index"}
        monkeypatch.setattr(site_receipts, "RECENT_COMMANDS_MAX", 2)
        assert ignored_in(await room.propose(**new_article(**hidden))) == set()


async def test_an_edit_whose_fields_had_no_effect_can_be_undone(real_room, wordpress):
    with with_plugins(wordpress), plugin(wordpress, PLUGIN_THAT_OWNS_THE_HEAD):
        post = await editors_post(real_room)
        _, done = await approve(real_room, await edit(real_room, post["id"], seo=FIELDS["seo"]))
        assert stored_meta(wordpress, post["id"])["_remit_title"] == "Ours"

        async def has_ended():
            return (await real_room.at.status.saga(done["command_id"])).root.is_terminal

        await eventually(has_ended, "the edit, whose review opens before its last steps")
        _, undone = await approve(real_room, await real_room.propose(undo=done["command_id"]))
        assert (undone["state"], stored_meta(wordpress, post["id"]).get("_remit_title")) == ("SUCCESS", None)


async def test_a_maintenance_page_says_nothing_about_the_fields(real_room, wordpress):
    with with_plugins(wordpress):
        with plugin(wordpress, "add_action('template_redirect', fn() => exit('<title>Back soon</title>'));"):
            await publish(real_room, **FIELDS)
        assert ignored_in(await real_room.propose(**new_article(**FIELDS))) == set()


@pytest.mark.parametrize(("has_remit_plugin", "status"), [(True, "publish"), (False, "publish"), (False, "draft")])
async def test_a_dropped_description_is_not_verified(real_room, wordpress, has_remit_plugin, status):
    with with_plugins(wordpress, remit=has_remit_plugin), plugin(wordpress, PLUGIN_THAT_OWNS_THE_HEAD):
        plain = await publish(real_room, status=status)
        done = await publish(real_room, status=status, meta_description="Ours.")
    assert (await find_status(real_room.at, plain["command_id"])).verified is True
    assert (await find_status(real_room.at, done["command_id"])).verified is False
    assert (done["state"], "dropped its meta description" in done["say_to_user"]) == ("SUCCESS", True)
    assert not (await real_room.at.status.saga(done["command_id"])).reviews
