"""A waiting plan whose text a new release would make differently is reported as that, and not as someone's edit."""

import asyncio

from execution.sagas.publishing._planning import edit_text
from tests.support.wordpress.editing import Site
from tests.support.wordpress.structured_data import faq, script


async def test_a_plan_that_rewrites_structured_data_is_named_before_and_after_the_upgrade(room, monkeypatch):
    site = Site(room)
    content = f"Old text.\n{script(faq('Why?', 'Because.'))}"
    posts = [await site.post(content=content) for _ in range(2)]
    first, second = [(await room.query(post=str(each)))["edit"]["arguments"] | {"content": "New."} for each in posts]
    with monkeypatch.context() as released:  # 0.7.0 dropped the script
        released.setattr(edit_text, "with_appendices_of", lambda base, html: html)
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
