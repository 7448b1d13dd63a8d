"""A next version that would undo an editor's correction of an earlier draft is stopped, and the agent is told why."""

import pytest

from execution.articles.text.corrections import ValueChange, lost_corrections
from tests.support.pictures import data_url, png
from tests.support.wordpress.correcting import console_of, report_worker
from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, new_article, swap

TYPO = "You recieve the plums in May.\n\nBoil them for an hour."
FIXED = TYPO.replace("recieve", "receive")
REVERTS = "Reverts or drops a person's correction"


async def correct(site, proposed, **fields):
    """Change the draft in WordPress, and return its ID."""
    number = await site.draft(proposed)
    content = (await site.stored(number))["content"].replace("recieve", "receive")
    await site.write(f"posts/{number}", content=content, **fields)
    return number


async def seen(site, proposed):
    """Open the approval page, which reads the draft, and return the status."""
    await report_worker(site.room)
    await site.screens(proposed)
    return await site.status(proposed)


async def problem_of(room, **arguments):
    stopped = await room.propose(**arguments)
    assert (stopped["state"], stopped["error_code"]) == ("NEEDS_REVIEW", "correction_reverted"), stopped
    return " ".join(stopped["problems"])


async def warning_of(site, proposed):
    return " ".join((await site.shown(proposed))["cautions"].get(REVERTS, ()))


async def reject(site, proposed):
    key = site.room.desk.home / "operators/olivia.pem"
    await site.room.remit(f"reject {proposed['command_id']} --reason no --operator-key {key}")
    await site.status(proposed)


@pytest.mark.services
@pytest.mark.parametrize("fate", ["unseen", "rejected", "published"])
async def test_a_version_that_reverts_corrections_is_stopped_until_it_has_them(real_room, fate):
    site = Site(real_room)
    name = fresh_name()
    tag = await site.write("tags", name=f"Preserves {name}")
    category = await site.write("categories", name=f"Autumn {name}")
    article = new_article(title=f"Plum jma {name}", slug=name, content=TYPO)
    first = await real_room.propose(**article)
    fields = {"title": f"Plum jam {name}", "tags": [tag["id"]], "categories": [1, category["id"]]}
    draft = await correct(site, first, excerpt="Sweet.", **fields)
    if fate != "unseen":
        first = await seen(site, first)
    if fate == "rejected":
        await reject(site, first)
    if fate == "published":
        await site.approve(first)

    problem = await problem_of(real_room, **article | {"version": 2, "content": f"{TYPO}\n\nCool them."})
    for change in ('"You recieve the plums" to "You receive the plums"', "Plum jam", "Sweet.", "Preserves", "Autumn"):
        assert change in problem
    assert "Uncategorized" not in problem
    assert ("for_edit" if fate == "published" else f"post {draft}") in problem
    assert "You receive" in (await site.stored(draft))["content"]
    if fate == "unseen":
        assert "receive" in await problem_of(real_room, **article | {"version": 3})

    kept = {"title": fields["title"], "tags": [tag["name"].lower()], "categories": [category["name"]]}
    fourth = await real_room.propose(**article | kept | {"version": 4, "excerpt": "Sweet.", "content": FIXED})
    assert await warning_of(site, fourth) == ""


@pytest.mark.parametrize(
    ("before", "after", "proposed", "reverts"),
    [
        ("You recieve the plums.", "You receive the plums.", "You recieve ripe plums.", ['"You recieve the plums" to']),
        ("Boil them.", "Boil them. Stir often.", "Boil them. Cool them.", ["Stir often"]),
        ("<p>Boil.</p>", "<p>Boil.</p><p>Mind the steam.</p>", "<p>Simmer.</p>", ['added "Mind the steam."']),
        ("Boil them for an hour.", "Boil them.", "Boil them for an hour.", ['"Boil them for an hour." to']),
        ('<a href="/a/">Jam</a>', '<a href="/b/">Jam</a>', '<a href="/a/">Jam</a>', ["/b/"]),
        ("用八十度的水冲炮。", "用八十度的水冲泡。", "请用八十度的水冲炮。", ['"水冲炮。" to "水冲泡。"']),
        ("You recieve the plums.", "You receive the plums.", "We receive the plums.", []),
        ("You recieve the plums.", "You receive the plums.", "Damsons arrive by post.", []),
    ],
)
def test_a_revert_brings_back_the_passage_as_it_was(before, after, proposed, reverts):
    lost = lost_corrections({"content": ValueChange(before, after)}, {"content": proposed})
    found = [each.text for each in lost if each.is_revert]
    assert len(found) == len(reverts)
    assert all(words in text for words, text in zip(reverts, found, strict=True))


async def test_a_passage_that_was_written_again_only_has_a_warning(room):
    site = Site(room)
    article = new_article(content=TYPO)
    first = await room.propose(**article)
    await correct(site, first)
    await seen(site, first)
    second = await room.propose(**article | {"version": 2, "content": "Damsons arrive by post."})
    assert "You receive the plums" in await warning_of(site, second)


@pytest.mark.services
async def test_a_corrected_cover_and_a_further_field_count(real_room):
    site = Site(real_room)
    article = new_article(featured_image=data_url(png(3, 90, 40)), featured_image_alt="Jam", comment_status="closed")
    await correct(site, await real_room.propose(**article), featured_media=await site.image(), comment_status="open")
    problem = await problem_of(real_room, **article | {"version": 2})
    assert "changed the featured image" in problem
    assert "changed the comment status" in problem


async def test_an_edit_keeps_the_corrections_of_the_edit_that_it_replaces(room):
    site = Site(room)
    tag = await site.write("tags", name="Preserves")
    post = await site.post(content="<p>You recieve the plums in May.</p>")
    first = await site.edit(post, **swap("May", "June"))
    await correct(site, first, tags=[tag["id"]])
    await seen(site, first)
    arguments = (await room.query(post=str(post)))["edit"]["arguments"]
    problem = await problem_of(room, **arguments, **swap("May", "July"))
    assert "You receive the plums" in problem
    assert '"Preserves"' in problem
    await applied(room, await site.edit(post, tags=["Preserves"], **swap("recieve", "receive")))
    assert "recieve" in await warning_of(site, await site.edit(post, **swap("receive", "recieve")))


async def test_a_rejected_edit_does_not_hold_up_the_next_one(room):
    site = Site(room)
    post = await site.post(content="<p>You recieve the plums in May.</p>")
    first = await site.edit(post, **swap("May", "June"))
    await correct(site, first)
    await reject(site, first)
    assert (await site.edit(post, title="Jam"))["state"] == "AWAITING_APPROVAL"


async def test_trashing_the_corrected_draft_gives_its_corrections_up(room):
    site = Site(room)
    article = new_article(content=TYPO)
    draft = await correct(site, await room.propose(**article))
    await problem_of(room, **article | {"version": 2})
    (await room.person.delete(f"posts/{draft}")).raise_for_status()
    assert (await room.propose(**article | {"version": 3}))["state"] == "AWAITING_APPROVAL"


async def test_a_person_can_allow_the_revert_and_is_not_asked_again(room):
    site = Site(room)
    article = new_article(content=TYPO)
    first = await room.propose(**article)
    await correct(site, first)
    await site.approve(await seen(site, first))
    second = await room.propose(**article | {"version": 2})
    (review,) = (await room.at.status.saga(second["command_id"])).reviews
    assert (
        "You receive the plums" in (await (await console_of(site, "olivia")).get(f"/reviews/{review.review_id}")).text
    )
    key = room.desk.home / "operators/olivia.pem"
    await room.remit(f"review rule {review.review_id} continue --reason meant --operator-key {key}")
    second = await site.status(second)
    assert "You receive the plums" in await warning_of(site, second)
    await room.remit(f"approve {second['command_id']} --hash {second['approval']['content_hash']} --operator-key {key}")
    assert (await site.status(second))["state"] == "SUCCESS"
    assert await warning_of(site, await room.propose(**article | {"version": 3, "title": "Jam"})) == ""


async def test_an_edit_that_reverts_a_change_of_the_live_post_has_a_warning(room):
    site = Site(room)
    first = await room.propose(**new_article(title="Plum jma"))
    post = await site.draft(first)
    await site.approve(first)
    await site.write(f"posts/{post}", title="Plum jam")
    second = await site.edit(post, title="Plum jma")
    assert await warning_of(site, second) == 'In WordPress, someone changed "Plum jma" to "Plum jam" in the title.'
