"""An agent lists the posts of a category or a tag."""

import pytest

from server.gateway.texts.tool_texts import PROPOSE
from tests.system.e2e.real import fresh_name

pytestmark = pytest.mark.services


async def test_posts_are_listed_by_category_and_tag(real_room):
    room = real_room
    name = fresh_name()
    category = await room.write("categories", name=f"Bread & {name}")
    tag = await room.write("tags", name=fresh_name())
    rye = await room.write(title="Rye", categories=[category["id"]], tags=[tag["id"]])
    spelt = await room.write(title="Spelt", categories=[category["id"]])
    await room.write(title="Secret", categories=[category["id"]], status="draft")
    await room.write(title="Tea")

    async def listed(**arguments):
        return {int(row["post_id"]) for row in (await room.query(**arguments))["untrusted"]["posts"]}

    assert f'category="{category["id"]}"' in (await room.query(post=f"category:Bread & {name}"))["note"]
    for reference in (f"bread & {name}", category["id"], f"category:{category['id']}"):
        assert await listed(category=reference) == {rye["id"], spelt["id"]}
    assert await listed(category=category["id"], tag=tag["name"], read="posts") == {rye["id"]}
    assert await listed(category=category["id"], search="spelt") == {spelt["id"]}
    assert 'read="tags"' in (await room.query(tag="no such tag"))["fix"]
    assert (await room.query(tag=tag["name"], read="media"))["code"] == "invalid_argument"


async def test_only_an_undo_needs_no_article(room):
    assert "article_id" not in PROPOSE.input_schema["required"]
    assert (await room.propose(site="blog", version=1, title="Jam", content="Jam"))["field"] == "article_id"
