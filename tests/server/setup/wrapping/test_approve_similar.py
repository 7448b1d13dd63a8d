"""The command line's rules for a wrapped tool, which has arguments but no facts."""

from tests.support.wrapping.rules import DONE, WAITS, add, approve_similar, serving_like_up, states
from tests.support.wrapping.rules import upstream as upstream


async def test_allow_similar_keeps_the_folder_and_a_rule_on_facts_is_refused(desk, upstream):
    refused = await add(desk, "--intent", "files", "--fact", "rows=1..5")
    assert "has no facts" in refused.document["error"]["message"]
    desk.edit("files", "write", paths=["path"], free=["content"])
    async with serving_like_up(desk) as agent:
        assert (await approve_similar(desk, await agent.propose("files_wipe", {}))).error == "usage"
        first = await agent.propose("files_write", {"path": "/notes/drafts/a.md", "content": "one"})
        assert (await approve_similar(desk, first)).code == 0
        assert (await agent.settled(first))["state"] == DONE
        calls = [("write", {"path": f"/notes/{name}", "content": "two"}) for name in ("drafts/b.md", "c.md")]
        assert await states(agent, *calls) == [DONE, WAITS]
    assert len(upstream.received()) == 2
