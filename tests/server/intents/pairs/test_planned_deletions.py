"""A plan asks again only about a deletion that differs from what its page showed."""

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.connectors import call, connected
from tests.support.wrapping.tracker import delete, update
from tests.support.wrapping.tracker import tracker as tracker

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("options", [{}, {"permanent": True}])
async def test_one_approval_covers_deletions_that_are_as_shown(desk, tracker, options):
    calls = (update(1, state="closed"), delete(2), delete(3))
    planned = [call(tool, **arguments, **(options if "delete" in tool else {})) for tool, arguments in calls]
    async with connected(desk) as agent:
        ended = await agent.run_plan(*planned)
    assert ended["state"] == "SUCCESS", ended
    assert sorted(tracker.state()["issues"]) == ["1", "4", "5"]
