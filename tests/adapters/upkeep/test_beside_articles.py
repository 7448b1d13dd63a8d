"""Upkeep and the articles that wait, are scheduled or were published know of each other."""

from functools import partial

import pytest

from server.jobs.alerts.revised_schedules import times_at_stake
from tests.adapters.upkeep.filing import answer
from tests.adapters.upkeep.office import BLAMES_EDITOR, next_week
from tests.system.integration.plans.conftest import call

pytestmark = pytest.mark.services
EXPRESSO = {"kind": "tag", "term": "Expresso", "into": "Espresso"}
BREWS = {"kind": "category", "term": "Brews", "into": "Beans"}


async def test_a_waiting_article_gets_the_category_that_its_own_was_merged_into(ids, office):
    fields = {"categories": ["Brews", "Cold"], "primary_category": "Brews", "tags": ["Iced"]}
    article = await office.article(title="Cold brew", **fields)
    merge = await office.upkeep("merge_terms", **BREWS)
    assert "Cold brew" in await office.page(merge)
    await office.apply(merge)

    page = await office.page(article)
    assert 'Remit has merged the category "Brews" into "Beans"' in page
    assert not BLAMES_EDITOR.search(page)
    done = await office.apply(article)
    assert not BLAMES_EDITOR.search(done["say_to_user"])
    post = await office.post(await office.post_id(article))
    (cold,) = (await office.room.person.get("categories?slug=cold")).json()
    assert sorted(post["categories"]) == [ids["beans"], cold["id"]]
    assert post["remit_primary_category"] == ids["beans"]
    assert len(post["tags"]) == 1


async def test_an_editor_chooses_another_category_after_a_deletion(ids, office):
    article = await office.article(categories=["Brews"])
    await office.tidy("delete_term", kind="category", term="Brews")
    page = await office.page(article)
    assert 'Remit has deleted the category "Brews"' in page
    assert not BLAMES_EDITOR.search(page)

    draft = await office.post_id(article)
    await office.room.write(f"posts/{draft}", categories=[ids["beans"]])
    assert BLAMES_EDITOR.search(await office.page(article))
    assert await office.corrected_fields(await office.apply(article)) == ("categories",)
    assert (await office.post(draft))["categories"] == [ids["beans"]]


async def test_a_merge_names_a_scheduled_article_and_an_alert_asks_for_its_approval(ids, office):
    article = await office.approve(await office.article(title="Crema", tags=["Expresso"], publish_at=next_week()))
    other = await office.approve(await office.article(title="Roasts", tags=["Espresso"], publish_at=next_week()))
    calls = [call("blog_upkeep_merge_terms", **EXPRESSO), call("blog_upkeep_merge_terms", **BREWS)]
    plan = await office.room.settled(await office.room.call("propose_plan", {"title": "Tidy up", "calls": calls}))
    page = await office.page(plan)
    assert "Crema" in page.partition("which is approved and scheduled for")[0].rpartition("This also changes")[2]
    assert page.count("This also changes") == 1
    await office.apply(plan)

    await office.renew(article, other)
    at = office.room.at
    (alert,) = await at.store.read(partial(times_at_stake, at.config.settings, at.clock.now_ms()))
    assert alert.subject == article["command_id"]
    assert "upkeep by Remit" in alert.headline
    assert not BLAMES_EDITOR.search(await office.page(article))
    assert (await office.approve(article))["state"] == "SCHEDULED"

    undo = await office.undo(plan)
    assert "Crema" in await office.page(undo)
    await office.apply(undo)
    await office.renew(article)
    assert not BLAMES_EDITOR.search(await office.page(article))


async def test_rejecting_an_article_after_a_merge_keeps_only_a_draft_that_an_editor_has_changed(ids, office):
    untouched, corrected = [await office.article(tags=["Expresso"]) for _ in range(2)]
    await office.room.write(f"posts/{await office.post_id(corrected)}", title="Better")
    await office.tidy("merge_terms", **EXPRESSO)
    for article, status in ((untouched, "trash"), (corrected, "draft")):
        rejected = await office.reject(article)
        assert rejected["state"] == "COMPENSATED"
        assert "tags" not in await office.corrected_fields(article)
        assert (await office.post(await office.post_id(article)))["status"] == status


async def test_renaming_or_moving_a_term_voids_no_approval(ids, office):
    terms = {"categories": ["Drinks > Brews"], "tags": ["Expresso"]}
    scheduled = await office.article(publish_at=next_week(), **terms)
    await office.room.write(f"posts/{await office.post_id(scheduled)}", tags=[ids["expresso"], ids["espresso"]])
    await office.approve(scheduled)
    waiting = await office.article(**terms)
    await office.tidy("change_term", kind="category", term="Brews", name="Hot drinks", parent=0)
    await office.tidy("change_term", kind="tag", term="Expresso", name="Short")

    await office.renew(scheduled)
    assert (await office.status(scheduled))["state"] == "SCHEDULED"
    await office.apply(waiting)
    post = await office.post(await office.post_id(waiting))
    assert (post["categories"], post["tags"]) == ([ids["brews"]], [ids["expresso"]])


async def test_waiting_edits_and_a_next_version_go_on_after_a_merge(ids, office):
    first = {"article_id": "crema", "title": "Crema", "tags": ["Expresso"]}
    await office.apply(await office.article(**first))
    retitling = await office.approve(await office.edit(ids["one"], title="One cup", publish_at=next_week()))
    foam = (await office.room.write("tags", name="Foam"))["id"]
    await office.room.write(f"posts/{ids['both']}", tags=[ids["expresso"], foam])
    retagging = await office.edit(ids["both"], tags=["Expresso"])
    merge = await office.upkeep("merge_terms", **EXPRESSO)
    assert (await office.page(merge)).count("This also changes") == 1
    await office.apply(merge)

    await office.renew(retitling)
    assert (await office.status(retitling))["state"] == "SCHEDULED"
    await office.apply(retagging)
    assert (await office.post(ids["both"]))["tags"] == [ids["espresso"]]
    await office.apply(await office.undo(retagging))
    assert sorted((await office.post(ids["both"]))["tags"]) == [ids["espresso"], foam]
    second = await office.article(**first | {"version": 2, "content": "More.", "tags": ["Espresso"]})
    assert not BLAMES_EDITOR.search(await office.page(second))
    await office.apply(second)


async def test_an_audit_does_not_report_a_merge(ids, office):
    await office.apply(await office.article(tags=["Expresso"], categories=["Brews"]))
    await office.apply(await office.edit(ids["other"], tags=["Expresso"]))
    await office.tidy("merge_terms", **EXPRESSO)
    await office.tidy("delete_term", kind="category", term="Brews")
    audit = await office.room.desk.asks("audit", as_json=False)
    assert "Audited 4 commands" in audit.stdout
    assert "4 still there" in audit.stdout  # the site also has other tests' posts, which are orphans here
    assert "changed since" not in audit.stdout
    await office.room.write(f"posts/{ids['other']}", tags=[])
    assert "changed since" in (await office.room.desk.asks("audit", as_json=False)).stdout


async def test_a_next_version_must_keep_an_editors_tag_but_not_that_of_a_merge(ids, office):
    first = {"article_id": "crema", "title": "Crema", "tags": ["Expresso"]}
    draft = await office.post_id(await office.article(**first))
    foam = (await office.room.write("tags", name="Foam"))["id"]
    await office.room.write(f"posts/{draft}", tags=[ids["expresso"], foam])
    await office.tidy("merge_terms", **EXPRESSO)
    second = await office.article(**first | {"version": 2, "tags": ["Foam"]})
    assert not BLAMES_EDITOR.search(await office.page(second))


async def test_a_next_version_still_stops_at_an_editors_tags_after_a_merge(ids, office):
    first = {"article_id": "crema", "title": "Crema", "tags": ["Expresso"]}
    post_id = await office.post_id(await office.apply(await office.article(**first)))
    await office.tidy("merge_terms", **EXPRESSO)
    await office.room.write(f"posts/{post_id}", tags=[])
    second = await office.article(**first | {"version": 2, "content": "More.", "tags": ["Espresso"]})
    assert second["state"] != "AWAITING_APPROVAL"


async def test_the_undo_of_a_publication_names_the_redirects_that_lead_to_it(site, ids, office):
    published = await office.apply(await office.article(slug="crema"))
    redirects = [{"from_url": "/foam/", "to_url": "/crema/"}, {"from_url": "/mug/", "to_url": "/cup-one/"}]
    await office.tidy("add_redirects", redirects=redirects)
    await office.tidy("delete_term", kind="tag", term="Expresso", redirect_to="/crema/")
    undo = await office.undo(published)
    assert "not found: /foam/, /tag/expresso/." in await office.page(undo)
    await office.apply(undo)
    assert answer(site, "/crema/") == 404


async def test_a_blocked_undo_names_the_merges_in_its_way(ids, office):
    published = await office.apply(await office.article(categories=["Mocha"]))
    first = await office.tidy("merge_terms", kind="category", term="Mocha", into="Brews")
    await office.tidy("merge_terms", **EXPRESSO)
    second = await office.tidy("merge_terms", **BREWS)
    _, in_the_way = await office.advice(await office.undo(published))
    assert in_the_way == [each["command_id"] for each in (second, first, published)]
    for each in (second, first, published):
        await office.apply(await office.undo(each))


@pytest.mark.parametrize("tool", ["merge_terms", "delete_term"])
async def test_the_blocked_undo_of_a_removal_names_the_edit_in_its_way(ids, office, tool):
    removal = await office.tidy(
        tool, **{name: BREWS[name] for name in BREWS if name != "into" or tool == "merge_terms"}
    )
    await office.apply(await office.edit(ids["both"], title="Both cups"))
    edit = await office.apply(await office.edit(ids["one"], categories=["Drinks"]))
    blocked = await office.undo(removal)
    assert (await office.advice(blocked))[1] == [edit["command_id"], removal["command_id"]]
    assert "no later command" not in await office.history(blocked)
    for each in (edit, removal):
        await office.apply(await office.undo(each))


async def test_a_blocked_undo_names_the_undo_that_gave_its_post_a_term_back(ids, office):
    deletion = await office.tidy("delete_term", kind="tag", term="Expresso")
    edit = await office.apply(await office.edit(ids["one"], tags=["Espresso"]))
    restoration = await office.apply(await office.undo(deletion))
    advice, to_undo = await office.advice(await office.undo(edit))
    assert restoration["command_id"] in advice
    assert to_undo == []


async def test_the_blocked_undo_of_a_new_term_names_the_article_that_has_it(ids, office):
    created = await office.tidy("create_term", kind="tag", name="Crema")
    article = await office.article(title="Foam", tags=["Crema"])
    blocked = await office.undo(created)
    advice, to_undo = await office.advice(blocked)
    assert article["command_id"] in advice
    assert to_undo == []
    assert "Foam" in await office.history(blocked)
