"""A waiting plan keeps its text. An older one, whose text would now differ, is not reported as someone's edit."""

import asyncio
from dataclasses import replace

import pytest

from execution.articles.publishing.content.content import RenderedContent
from execution.articles.publishing.planning import edit_plan, edit_text
from tests.support.wordpress.editing import Site
from tests.support.wordpress.structured_data import faq, script


async def test_a_plan_that_rewrites_structured_data_is_named_before_and_after_the_upgrade(room, monkeypatch):
    site = Site(room)
    content = f"Old text.\n{script(faq('Why?', 'Because.'))}"
    posts = [await site.post(content=content) for _ in range(2)]
    first, second = [(await room.query(post=str(each)))["edit"]["arguments"] | {"content": "New."} for each in posts]
    with monkeypatch.context() as released:  # 0.7.0 dropped the script
        released.setattr(edit_text, "with_appendices_of", lambda base, html: html)
        released.setattr(edit_text.EditedText, "to_derived", lambda text: {})
        plan = await room.propose(**first, more_edits=[second])
        assert (await room.desk.asks("upgrade", "--check")).code == 0

    check = await room.desk.asks("upgrade", "--check", as_json=False)
    assert (check.code, plan["command_id"] in check.stdout, "It is safe" in check.stdout) == (1, True, False)
    async with asyncio.timeout(60):
        while "cannot run" not in (page := (await site.screens(plan))[0]):
            pass
    assert "after an upgrade" in page
    assert ("the value changed" in page, "Preview again" in page) == (False, False)
    assert [(await site.stored(each))["content"] for each in posts] == [content] * 2


async def test_a_plan_writes_the_text_that_was_approved_whatever_is_rendered_later(room, monkeypatch):
    site = Site(room)
    posts = [await site.post(content="Old text.") for _ in range(2)]
    edits = [(await room.query(post=str(each)))["edit"]["arguments"] | {"append": "**Quince** jam"} for each in posts]
    plan = await room.propose(**edits[0], more_edits=edits[1:])
    monkeypatch.setattr(edit_text, "render", lambda *given, **options: RenderedContent(html="<p>Another text</p>"))

    assert (await room.desk.asks("upgrade", "--check")).code == 0
    await site.approve(plan)
    for post in posts:
        assert "<strong>Quince</strong>" in (await site.stored(post))["content"]


@pytest.mark.parametrize("notices", ["text_notes", "warnings", "hidden", "site_links"])
async def test_a_plan_that_was_signed_with_fewer_notices_covers_its_calls(room, monkeypatch, notices):
    site = Site(room)
    content = "Plum\u202e jam, and [more](/no-such-page/). <script>1</script>\n\nTODO: [insert name]\n\n张*、李*"
    posts = [await site.post(content="Old text.") for _ in range(2)]
    edits = [(await room.query(post=str(each)))["edit"]["arguments"] | {"content": content} for each in posts]
    frozen_edit, dropped = edit_plan.frozen_edit, []

    def without_notices(plan, params, *more):
        dropped.extend(getattr(params, notices))
        return frozen_edit(plan, replace(params, **{notices: ()}), *more)

    with monkeypatch.context() as released:
        released.setattr(edit_plan, "frozen_edit", without_notices)
        plan = await room.propose(**edits[0], more_edits=edits[1:])
    assert dropped
    await site.approve(plan)
    for post in posts:
        assert "Plum" in (await site.stored(post))["content"]


async def test_erasing_a_plan_erases_the_text_that_it_kept(room):
    site = Site(room)
    posts = [await site.post(content="Old text.") for _ in range(2)]
    edits = [(await room.query(post=str(each)))["edit"]["arguments"] | {"append": "**Quince** jam"} for each in posts]
    plan = await room.propose(**edits[0], more_edits=edits[1:])
    with_html = "SELECT count(*) FROM artifacts WHERE instr(CAST(content AS text), '<strong>Quince')"
    assert site.sql(with_html) != [(0,)]

    await room.remit(f"reject {plan['command_id']} --reason unwanted")
    await site.status(plan)
    await room.remit(f"artifact erase {plan['command_id']} --reason asked --yes")
    assert site.sql(with_html) == [(0,)]
    assert site.sql("SELECT command_id FROM commands WHERE instr(params, 'Quince')") == []


async def test_a_plan_that_kept_no_text_joins_its_lines_as_its_release_did(room, monkeypatch):
    site = Site(room)
    posts = [await site.post(content="Old text.") for _ in range(2)]
    addition = {"append": 'It rained.\nWe stayed in.\n\n<p align="center">The end</p>'}
    edits = [(await room.query(post=str(each)))["edit"]["arguments"] | addition for each in posts]
    render = edit_text.render

    def render_as_released(*given, **options):
        return replace(render(*given, **options | {"assume_wrapped": True}), removed_layout=())

    with monkeypatch.context() as released:
        released.setattr(edit_text, "render", render_as_released)
        released.setattr(edit_text.EditedText, "to_derived", lambda text: {})
        plan = await room.propose(**edits[0], more_edits=edits[1:])

    assert (await room.desk.asks("upgrade", "--check")).code == 0
    await site.approve(plan)
    for post in posts:
        assert "It rained. We stayed in." in (await site.stored(post))["content"]
