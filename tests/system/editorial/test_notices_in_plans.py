"""An edit has the same notices among `more_edits` as it has alone."""

import html

import pytest

from tests.support.added_steps import chain_at

DATA = (
    '<script type="application/ld+json">{"@context": "https://schema.org", "@type": "Recipe", "name": "Jam"}</script>'
)
NOTICES = {
    "reverted": 'In WordPress, someone changed "Plum jma" to "Plum jam" in the title.',
    "broken link": "The site has no page at these relative links",
    "removed tag": 'tag "Plums"',
    "removed data": "structured data (Recipe)",
}


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        await made.restart()
        yield made


async def edit_of(chain, post, **changes):
    return (await chain.room.query(post=str(post)))["edit"]["arguments"] | changes


async def texts_of(chain, status):
    return [(risk["call"], risk["text"]) for risk in (await chain.shown(status))["risks"] if risk["gravity"] != "label"]


async def test_each_edit_of_a_plan_has_its_own_notices(chain):
    article = await chain.article("jam", title="Plum jma", tags=["Plums"])
    post = await chain.draft(article)
    await chain.run(article)
    await chain.write(f"posts/{post}", title="Plum jam", content=f"<p>On 3 May.</p>{DATA}")
    plain = [await chain.post(content="<p>On 3 May.</p>") for _ in range(3)]
    ordinary = [await edit_of(chain, each, replacements=[{"old": "3 May", "new": "4 May"}]) for each in plain]
    risky = await edit_of(chain, post, title="Plum jma", tags=["Preserves"], content="On [3 May](/no-such-page/).")
    risky["clear"] = ["structured_data"]

    alone = await chain.room.propose(**risky)
    shown = " ".join(text for _, text in await texts_of(chain, alone))
    assert [name for name, notice in NOTICES.items() if notice not in shown] == []
    assert (await chain.shown(alone))["subject"]["new_tags"] == ["Preserves"]
    await chain.room.remit(f"cancel {alone['command_id']} --operator-key {chain.home}/operators/olivia.pem")
    await chain.until(alone, lambda view: view.done)

    risky |= await edit_of(chain, post)
    plan = await chain.room.propose(**ordinary[0], more_edits=[risky])
    found = await texts_of(chain, plan)
    assert {call for call, _ in found} == {2}
    page, terminal = await chain.screens(plan)
    notices = NOTICES | {"new tag": 'Creates the tag "Preserves"'}
    for screen in (" ".join(text for _, text in found), html.unescape(page), terminal.replace("| ", "")):
        assert [name for name, notice in notices.items() if notice not in screen] == []
    assert (await chain.run(plan))["state"] == "SUCCESS"

    assert await texts_of(chain, await chain.room.propose(**ordinary[1], more_edits=ordinary[2:])) == []


async def test_a_plan_with_a_tag_that_cannot_be_created_is_refused_before_anyone_is_asked(chain):
    chain.base = chain.base.replace("[site.blog]\n", "[site.blog]\ncreate_tags = false\n")
    await chain.restart()
    await chain.write("tags", name="Plums")
    posts = [await chain.post() for _ in range(2)]
    before = [await chain.stored(post) for post in posts]
    known = await edit_of(chain, posts[0], tags=["Plums"])

    plan = await chain.room.propose(**known, more_edits=[await edit_of(chain, posts[1], tags=["Plums", "Quinces"])])
    assert plan["state"] == "FAILED", plan
    assert 'Tag "Quinces" does not exist' in plan["untrusted"]["messages"][0]["text"]
    assert chain.sql("SELECT approval_id FROM approvals") == []
    assert [await chain.stored(post) for post in posts] == before
