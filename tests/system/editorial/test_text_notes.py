"""Notes on an article's text reach the agent and every approval screen, and restrict nothing."""

# ruff: noqa: RUF001 - the samples contain CJK punctuation

import io

import pytest
from PIL import Image

from execution.articles.text import markdown
from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.console.signing import selection
from tests.support.pictures import data_url, photo
from tests.support.wordpress.editing import CONTENT, Site

DOUBTFUL = "获奖者：张*、李*。"
QUOTED = "张*、李*"


async def test_an_article_with_a_note_can_be_approved_in_a_selection(room):
    site = Site(room)
    routine = await room.remit("access open --agent writer --site blog --risk low")
    await room.token(f"--access {routine['decision_id']}")
    noted = await site.article("winners", title='今年"618"大促', excerpt='他说"好"', content=DOUBTFUL)
    warned = await site.article("formula", content="$x^2$")
    assert [QUOTED in text for text in noted["warnings"]] == [True]
    assert all(QUOTED in screen and "May not read as written" in screen for screen in await site.screens(noted))

    listed = {each["command_id"]: each for each in (await room.remit("approve --many --show"))["items"]}
    assert [listed[each["command_id"]]["by_itself"] for each in (noted, warned)] == [None, "needs_own_look"]
    assert QUOTED in (await room.desk.asks("approve", "--many", "--show", as_json=False)).stdout

    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    inbox = (await visitor.get("/")).text
    assert (QUOTED in inbox, f'name="reject-{warned["command_id"]}"' in inbox) == (True, True)
    draft = await site.draft(noted)
    await visitor.post("/queue", await selection(visitor, noted["command_id"]))
    assert (await site.status(noted))["state"] == "SUCCESS"
    stored = await site.stored(draft)
    assert (stored["title"], stored["excerpt"]) == ("今年“618”大促", "他说“好”")


async def test_an_edit_gets_notes_only_on_the_text_that_it_adds(room):
    site = Site(room)
    title = '今年"618"大促'
    content = f'{CONTENT}\n\n<!-- wp:paragraph -->\n<p>他说"你好"。__重点。__后文</p>\n<!-- /wp:paragraph -->'
    number = await site.post(title=title, content=content)
    replaced = await site.edit(number, title=title, replacements=[{"old": "recieve", "new": "receive"}])
    assert "text_notes" not in (await site.shown(replaced))["subject"]
    await site.approve(replaced)
    stored = await site.stored(number)
    assert (stored["title"], stored["content"]) == (title, content.replace("recieve", "receive"))

    appended = await site.edit(number, append=DOUBTFUL)
    (note,) = (await site.shown(appended))["subject"]["text_notes"]
    assert (QUOTED in note, note in appended["warnings"]) == (True, True)


@pytest.mark.parametrize("has_notes", [True, False])
async def test_a_plan_shows_the_notes_and_one_that_was_signed_without_them_still_runs(room, monkeypatch, has_notes):
    site = Site(room)
    posts = [await site.post(content="<p>Old.</p>") for _ in range(2)]
    first, second = [(await room.query(post=str(each)))["edit"]["arguments"] | {"append": DOUBTFUL} for each in posts]
    with monkeypatch.context() as released:
        if not has_notes:
            released.setattr(markdown, "notes_on", lambda _: ())
        plan = await room.propose(**first, more_edits=[second])
    assert [QUOTED in screen for screen in await site.screens(plan)] == [has_notes] * 2
    await site.approve(plan)
    assert ["获奖者" in (await site.stored(each))["content"] for each in posts] == [True, True]


SIGNED = (
    "https://images.example/a.png?st=2030-01-01&se=2030-01-02&sp=r&sig=c2VjcmV0",
    "https://images.example/b.png?X-Amz-Expires=3600&X-Amz-Signature=c2VjcmV0",
)


async def test_an_expiring_picture_and_markdown_in_the_excerpt_get_notes_unless_the_post_has_them(room):
    site = Site(room)
    content = "\n\n".join(f"![Plums]({url})" for url in (*SIGNED, "https://images.example/c.png?w=800&e=webp"))
    proposed = await site.article("signed", content=content, excerpt="**Ripe** plums")
    excerpt, pictures = (await site.shown(proposed))["subject"]["text_notes"]
    assert ("**Ripe**" in excerpt, {excerpt, pictures} <= set(proposed["warnings"])) == (True, True)
    assert [each in pictures for each in ("a.png", "b.png", "/uploads", "c.png", "c2Vj")] == [True] * 3 + [False] * 2
    post = await site.draft(proposed)
    await site.approve(proposed)
    assert (await site.stored(post))["excerpt"] == "**Ripe** plums"

    kept = await site.edit(post, excerpt="**Ripe** pears", append="```html\n<p>Pears.</p>\n```")
    assert "text_notes" not in (await site.shown(kept))["subject"]
    await site.approve(kept)
    added = await site.edit(post, excerpt="`Figs`", append=f"![Figs]({SIGNED[0].replace('a.png', 'd.png')})")
    assert len((await site.shown(added))["subject"]["text_notes"]) == 2
    await site.approve(added)
    assert "text_notes" not in (await site.shown(await room.propose(undo=added["command_id"])))["subject"]


async def test_a_photo_is_uploaded_without_its_position_and_one_in_the_library_is_named(room):
    site = Site(room)
    located = photo(latitude=(51, 30, 2))
    headers = {"Content-Type": "image/jpeg", "Content-Disposition": 'attachment; filename="garden.jpg"'}
    listed = (await room.person.post("media", content=photo(latitude=(48, 8, 1)), headers=headers)).json()["source_url"]
    content = f"![Jars]({data_url(photo())})\n\n![Shed]({data_url(located)})\n\n![Our garden]({listed})"
    proposed = await site.article("garden", content=content.replace("image/png", "image/jpeg"))
    subject = (await site.shown(proposed))["subject"]
    (note,) = subject["picture_notes"]
    assert ('picture 3 ("Our garden")' in note, "Shed" in note, note in proposed["warnings"]) == (True, False, True)
    assert all("GPS position" in screen for screen in await site.screens(proposed))
    await site.approve(proposed)
    plain, cleaned = [(await room.person.get(each["url"])).content for each in subject["pictures"][:2]]
    assert plain == photo()
    assert not Image.open(io.BytesIO(cleaned)).getexif()
    assert Image.open(io.BytesIO(cleaned)).tobytes() == Image.open(io.BytesIO(located)).tobytes()
