"""A wrapped tool has no key, so its revision is a separate command."""

import pytest

from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow


async def test_a_revised_call_is_compared_with_the_closest_returned_call(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("save"))
    await desk.wrapped("notes", command=upstream.command)
    async with desk.serving() as agent:
        calls = [await agent.propose("notes_save", {"path": path, "text": "10 percent"}) for path in "ab"]
        for call in calls:
            await desk.asks("request-changes", call["command_id"], "--comment", "Make it 15")
            status = await agent.settled(call)
            assert (status["next_action"], status.get("next_version")) == ("fix_input", None)
        revised = await agent.propose("notes_save", {"path": "a", "text": "15 percent"})
        shown = (await desk.asks("approve", revised["command_id"], "--show")).document["revises"]
        assert (shown["command_id"], list(shown["changes"])) == (calls[0]["command_id"], ["text"])
        await desk.approve(revised)
        await agent.settled(revised)
        unrelated = await agent.propose("notes_save", {"path": "c", "text": "Hello"})
        assert "revises" not in (await desk.asks("approve", unrelated["command_id"], "--show")).document
    assert [call["arguments"]["text"] for call in upstream.received()] == ["15 percent"]
