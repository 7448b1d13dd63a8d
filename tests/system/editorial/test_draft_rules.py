"""A signed rule approves new drafts, and nothing else on a site."""

import base64

import pytest

from execution.articles.publishing.gates import picture_notes
from execution.engine import gates
from execution.engine.approval import rule_approval
from tests.support.pictures import data_url, png
from tests.support.wordpress.editing import Site
from tests.system.editorial.steps import edit, new_article, stored

RULE = "rule add drafts --intent publish --drafts"


async def test_drafts_are_saved_under_their_own_slugs_until_the_budget_is_spent(room):
    await room.token("--site blog --allow-rules")
    await room.write("tags", name="plums")
    assert (await room.remit(f"{RULE} --count 2"))["state"] == "active"
    articles = [new_article(status="draft", tags=["plums"]) for _ in range(3)]
    results = [await room.propose(**each) for each in articles]
    assert [each["state"] for each in results] == ["SUCCESS", "SUCCESS", "AWAITING_APPROVAL"]
    slugs = {each["slug"] for each in (await room.person.get("posts?status=draft&context=edit")).json()}
    assert [each["title"] in slugs for each in articles] == [True, True, False]
    assert "not saved" not in results[2]["say_to_user"]
    assert f"post {await Site(room).draft(results[2])}" in results[2]["say_to_user"]


async def test_everything_else_needs_a_person(room):
    await room.remit(f"{RULE} --count 20")
    assert (await room.propose(**new_article(status="draft")))["state"] == "AWAITING_APPROVAL"  # the token forbids it
    await room.token("--site blog --allow-rules")
    own = new_article(status="draft")
    assert (await room.propose(**own))["state"] == "SUCCESS"
    await room.write(title="Theirs", slug="theirs", status="draft")
    picture = f"data:image/png;base64,{base64.b64encode(png(1)).decode()}"
    others = [
        new_article(),
        new_article(status="draft", tags=["unheard of"]),
        new_article(status="draft", content=f"![A plum]({picture})"),
        new_article(status="draft", slug="theirs", take_over=True),
        own | {"version": 2, "content": "Stew the pears."},
    ]
    results = [await room.propose(**each) for each in others]
    results.append(await edit(room, (await room.write(title="Public"))["id"], title="Pears"))
    assert [each.get("state") for each in results] == ["AWAITING_APPROVAL"] * len(results)


@pytest.mark.parametrize("options", ["", "--pictures", "--new-tags", "--pictures --new-tags"])
async def test_pictures_and_new_tags_are_each_allowed_by_their_own_term(room, options):
    await room.token("--site blog --allow-rules")
    signed = await room.desk.asks(*f"{RULE} --count 20 {options}".split(), as_json=False)
    said = " ".join(signed.stdout.split())
    has_pictures, has_tags = "--pictures" in options, "--new-tags" in options
    assert ("public by their URLs" in said) is has_pictures
    assert ("new tags are public" in said) is has_tags

    async def is_saved(**arguments):
        return (await room.propose(**new_article(status="draft") | arguments))["state"] == "SUCCESS"

    assert await is_saved(featured_image=data_url(png(1))) is has_pictures
    assert await is_saved(content=f"![A plum]({data_url(png(2))})") is has_pictures
    assert await is_saved(tags=["plums"]) is has_tags
    assert await is_saved(tags=["pears"], featured_image=data_url(png(3))) is (has_pictures and has_tags)
    assert not await is_saved(status="publish", featured_image=data_url(png(4)))
    assert len((await room.person.get("tags")).json()) == has_tags + (has_pictures and has_tags)
    assert (await room.person.get("posts")).json() == []


async def test_a_photo_that_keeps_its_position_needs_a_person(room, monkeypatch):
    monkeypatch.setattr(picture_notes, "has_position", lambda content: True)
    await room.token("--site blog --allow-rules")
    await room.remit(f"{RULE} --count 20 --pictures")
    uploaded = await room.propose(**new_article(status="draft", featured_image=data_url(png(1))))
    assert uploaded["state"] == "SUCCESS"
    headers = {"Content-Type": "image/png", "Content-Disposition": 'attachment; filename="jam.png"'}
    listed = (await room.person.post("media", content=png(2), headers=headers)).json()["id"]
    proposed = await room.propose(**new_article(status="draft", featured_image=str(listed)))
    assert proposed["state"] == "AWAITING_APPROVAL"


async def test_the_fence_refuses_a_publication_that_the_journal_shows_as_approved_by_the_rule(room, monkeypatch):
    def any_rule_once(leased, request, approvers, began_ms, conn):
        return [] if leased.saga.approvals else rule_approval._rules_covering(conn, "publish"), []

    monkeypatch.setattr(gates, "saves_draft", lambda root: True)
    monkeypatch.setattr(rule_approval, "_matching_rules", any_rule_once)
    await room.token("--site blog --allow-rules")
    await room.remit(f"{RULE} --count 20")
    proposed = await room.propose(**new_article())
    first, second = (await room.at.status.saga(proposed["command_id"])).approvals
    assert (first.decided_by, second.state) == ("rule:drafts", "PENDING")
    assert (await stored(room, {"id": await Site(room).draft(proposed)}))["status"] == "draft"


async def test_rules_that_would_mean_something_else_are_refused(room):
    for options in (
        "--intent publish --count 5",
        "--intent publish --drafts",
        "--intent publish --drafts --count 5 --where status=publish",
        "--intent publish --drafts --count 5 --place nowhere",
        "--intent refund --drafts --count 5",
        "--intent refund --pictures --count 5",
        "--intent publish --new-tags --count 5",
    ):
        assert (await room.desk.asks("rule", "add", "drafts", *options.split())).error == "usage", options
    unknown = await room.desk.asks("rule", "add", "refunds", "--intent", "refund", "--count", "5")
    assert all(advice in unknown.stdout for advice in ("remit wrap", "--drafts"))


async def test_the_publication_of_a_draft_has_the_warnings_that_the_rule_passed(room):
    await room.token("--site blog --allow-rules")
    await room.remit(f"{RULE} --count 2")
    saved = await room.propose(**new_article(status="draft", content="Boil\u200b the [plums](/no-such-page/)."))
    assert saved["state"] == "SUCCESS"
    (post,) = (await room.person.get("posts?status=draft&context=edit")).json()
    publication = await edit(room, post["id"], status="publish")
    cautions = (await room.remit(f"approve {publication['command_id']} --show"))["cautions"]
    assert "U+200B" in str(cautions.get("Invisible characters")), cautions
    assert "/no-such-page/" in str(cautions.get("Found on the site")), cautions
