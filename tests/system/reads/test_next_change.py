"""What people wrote survives the agent's next change of the same post."""

import base64

import pytest

from execution.articles.ports.live_post import LivePost
from execution.articles.publishing.planning.plan import plan_publication
from execution.articles.settings import PublishSettings, SiteRules
from execution.catalog import PreviousVersion
from execution.proposal import Proposal
from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.pictures import png
from tests.support.wordpress.editing import CONTENT, FIXED, MARCH, TYPO, Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import approve
from tests.system.integration.world import eventually


@pytest.fixture
def site(room):
    return Site(room)


async def for_edit(site, name):
    return (await site.room.query(article_id=name, for_edit=True))["edit"]["arguments"]


async def published(site, name, **more):
    proposed = await site.article(name, **more)
    number = await site.draft(proposed)
    await site.approve(proposed)
    return number


@pytest.mark.services
@pytest.mark.parametrize("ending", ["rejected", "superseded"])
async def test_a_draft_that_an_editor_changed_is_kept_with_its_picture(real_room, ending):
    site, name = Site(real_room), fresh_name()
    first = await site.article(name, featured_image=f"data:image/png;base64,{base64.b64encode(png(2)).decode()}")
    number = await site.draft(first)
    await site.write(f"posts/{number}", content="On 4 May.")
    before = await site.stored(number)
    if ending == "rejected":
        await site.room.remit(f"reject {first['command_id']} --reason later")
    second = await site.article(name, version=2, title="Spring fair", content="On 4 May.")
    ended = await site.status(first)
    assert (ended["state"], f"post {number}" in ended["say_to_user"]) == ("COMPENSATED", True), ended
    second = await site.status(second)
    assert f"post {number}" in str((await site.shown(second))["cautions"])
    await site.approve(second)
    assert await site.stored(number) == before
    assert (await site.room.person.get(f"media/{before['featured_media']}")).status_code == 200
    await site.write(f"posts/{number}", status="publish", slug=f"{name}-mine")
    audit = (await site.room.desk.asks("audit")).document
    assert [each for each in audit["findings"] if each["kind"] != "ORPHAN"] == []  # other tests share the site


async def test_the_approver_sees_an_editors_picture_and_the_next_version_keeps_their_work(any_room):
    site, name = Site(any_room), fresh_name()
    headers = {"Content-Type": "image/png", "Content-Disposition": 'attachment; filename="jam.png"'}
    image = (await site.room.person.post("media", content=png(3), headers=headers)).json()["id"]
    proposed = await site.article(name)
    number = await site.draft(proposed)
    await site.write(f"posts/{number}", content="On 4 May.", featured_media=image)
    again = await site.approve(proposed, "AWAITING_APPROVAL")
    visitor = Visitor(console_app(site.room.at))
    await visitor.logs_in()
    assert (await visitor.get(f"/pictures/{again['command_id']}")).content == png(3)
    assert "editor" in (await site.room.query(article_id=name, for_edit=True))["note"]
    await site.write(f"posts/{number}", content="On 4 May.")  # a save without a change needs no further approval
    await site.approve(again)
    await site.approve(await site.room.propose(**await for_edit(site, name) | {"title": "Spring fair"}))
    assert (await site.stored(number)).items() >= {"content": "On 4 May.", "featured_media": image}.items()


@pytest.mark.parametrize("author", ["agent", "person"])
async def test_republished_post_keeps_manually_edited_text(site, author):
    await site.room.token("--site blog --unpublish")
    number = await (published(site, "fair") if author == "agent" else site.post())
    await site.write(f"posts/{number}", content="On 4 May.")
    await site.approve(await site.edit(number, unpublish=True))
    arguments = await for_edit(site, "fair" if author == "agent" else f"post-{number}")
    await site.approve(await site.room.propose(**arguments | {"status": "publish"}))
    assert (await site.stored(number)).items() >= {"content": "On 4 May.", "status": "publish"}.items()


async def test_full_replacement_after_an_edit_warns_about_removed_fields(site):
    tag = await site.write("tags", name="Preserves")
    number = await site.post(tags=[tag["id"]], excerpt="Sweet")
    await site.approve(await site.edit(number, **TYPO))
    shown = await site.shown(await site.article(f"post-{number}", version=2))
    assert shown["cautions"].get("Removed from the live article") == ['tag "Preserves"', "excerpt"]


@pytest.mark.parametrize("change", [{"status": "publish"}, {"status": "future", "date_gmt": MARCH}])
async def test_saving_a_draft_again_does_not_undo_a_persons_publication(site, change):
    number = await published(site, "fair", status="draft")
    await site.write(f"posts/{number}", **change)
    ended = await site.article("fair", version=2, status="draft")
    assert (ended["error_code"], ended["next_action"]) == ("not_a_draft", "fix_input")


async def test_editing_a_persons_draft_gives_no_lasting_access_to_it(site):
    await site.room.token("--site blog --read-drafts")
    number = await site.post(status="draft")
    await site.approve(await site.edit(number, **TYPO))
    await site.room.token("--site blog")
    assert (await site.room.query(post=str(number)))["untrusted"] == {"posts": []}


async def test_only_its_own_agent_finds_a_saved_draft_by_slug_or_title(any_room):
    site, name = Site(any_room), fresh_name()
    number = await published(site, f"fair-{name}", title=f"Fair {name}", status="draft")
    for reference in (f"fair-{name}", f"/fair-{name}/", f"Fair {name}"):
        post = (await site.room.query(post=reference))["untrusted"]
        assert (post["post_id"], post["author_name"]) == (number, "editor1")
    await site.room.token("--site blog", agent="other")
    assert (await site.room.query(post=f"fair-{name}"))["untrusted"] == {"posts": []}


async def test_values_copied_from_a_read_result_are_accepted_in_a_proposal(site):
    number = await site.post(title="Jam &amp; jely", content=CONTENT)
    post = (await site.room.query(post=str(number)))["untrusted"]
    changes = {"title": post["title"].replace("jely", "jelly"), "content": FIXED}
    proposed = await site.edit(number, **changes)
    assert "is not applied" in proposed["say_to_user"]
    await site.approve(proposed)
    assert (await site.stored(number)).items() >= {"title": "Jam &amp; jelly", "content": FIXED}.items()


@pytest.mark.parametrize(
    ("status", "protected", "archived"), [("publish", False, True), ("publish", True, False), ("private", False, False)]
)
def test_an_edit_does_not_copy_a_hidden_post_to_the_git_archive(status, protected, archived):
    texts = dict.fromkeys(("slug", "url", "title", "content", "excerpt", "version", "raw_hash"), "jam")
    base = LivePost(post_id="4", post_type="post", status=status, protected=protected, **texts).to_json()
    proposal = Proposal(
        intent="propose_publish", site="blog", object_id="post-4", version=1, arguments={}, content=b"Plums", base=base
    )
    settings = PublishSettings(sites={"blog": SiteRules()}, archive=True, pull_request=True)
    params = plan_publication(settings, proposal, "", PreviousVersion()).params
    assert (params["archive"], params["pull_request"]) == (archived, archived)


@pytest.mark.services
async def test_a_description_written_during_the_approval_is_not_overwritten(real_room, wordpress):
    site, name, key = Site(real_room), fresh_name(), "_yoast_wpseo_metadesc"
    plugin = wordpress.directory / "site/wp-content/mu-plugins/description.php"
    options = "['show_in_rest' => true, 'single' => true, 'auth_callback' => '__return_true']"
    plugin.write_text(f"<?php register_post_meta('post', '{key}', {options});")
    try:
        number = await published(site, name)
        proposed = await site.article(name, version=2, title="Spring fair")
        first = (await site.room.person.get(f"posts/{number}")).json()["modified_gmt"]

        async def saved_later():
            return (await site.write(f"posts/{number}", meta={key: "By a person"}))["modified_gmt"] != first

        await eventually(saved_later, "a save in a later second")
        _, stopped = await approve(site.room, proposed)
        assert (stopped["state"], (await site.stored(number))["meta"][key]) == ("NEEDS_REVIEW", "By a person")
    finally:
        plugin.unlink()
