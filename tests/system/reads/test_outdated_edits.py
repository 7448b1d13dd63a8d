"""The page of a plan of WordPress edits says when a post has changed, in a home that has no other intent."""

import asyncio

from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.system.editorial.steps import paragraph, swap


async def test_the_page_names_the_edit_whose_post_has_changed(room):
    posts = [await room.write(title=title, content=paragraph("Open in March.")) for title in ("Shop", "Cafe")]
    first, second = [(await room.query(post=each["id"]))["edit"]["arguments"] | swap("March", "May") for each in posts]
    plan = await room.propose(**first, more_edits=[second])
    async with operating(room.desk) as operator, asyncio.timeout(60):
        assert "out of date, because" not in text(await operator.proposal(plan))
        await room.write(f"posts/{posts[1]['id']}", content="By a person.")
        while "call 2 is out of date" not in (page := text(await operator.proposal(plan))):
            pass
        assert "nothing is written" in page
