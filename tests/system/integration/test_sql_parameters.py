"""Text from users reaches the journal and the business tables as parameters, never as SQL."""

import pytest

from tests.support.intents.built_in import applied, change, opening
from tests.system.integration.world import proposal

pytestmark = pytest.mark.behaviour("threat.38")
TEXT = "O'Brien'); DROP TABLE commands; -- %s :name ?"


async def test_sql_in_an_article_is_stored_as_text(world):
    command_id = await world.until_approval(proposal(title=TEXT, content=TEXT, excerpt=TEXT))
    assert TEXT in (await world.approve(command_id)).subject
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert len(world.rows()) == 1


async def test_sql_in_a_customer_name_is_stored_as_text(world):
    applied(world)
    change(world, customer=TEXT)
    await world.published(opening())
    assert [row["customer"] for row in world.services("remit_entitlements")] == [TEXT]
