"""The tool list is the checked-in one, and it and an article's status leave room in an agent's context."""

import difflib
import json

from tests.support.transport.tool_list import TOOL_LIST, as_text, tools_of_new_home
from tests.system.evals.judging import CONCISE_TOKENS_MAX, DETAILED_TOKENS_MAX, tokens
from tests.system.evals.play import Play
from tests.system.integration.world import world_at

TOOL_LIST_CHARS_MAX = 27_500


async def test_the_tool_list_is_the_checked_in_one_and_stays_small(tmp_path):
    tools = await tools_of_new_home(tmp_path)
    lines = difflib.unified_diff(TOOL_LIST.read_text().splitlines(), as_text(tools).splitlines(), lineterm="")
    diff = "\n".join(lines)
    assert not diff, f"{diff}\nIf that is intended, run `python -m tests.support.transport.tool_list`."
    assert len(json.dumps({"tools": tools})) <= TOOL_LIST_CHARS_MAX


async def test_the_status_of_an_article_stays_small_before_and_after_its_approval(tmp_path):
    async with world_at(tmp_path) as world:
        play = Play(world, "size")
        command_id = await play.until_approval()
        waiting = await statuses(play, command_id)
        await world.approve(command_id)
        await world.settle(command_id)
        published = await statuses(play, command_id)
    for state, (concise, detailed) in (("AWAITING_APPROVAL", waiting), ("SUCCESS", published)):
        assert concise.state == state
        assert tokens(concise) <= CONCISE_TOKENS_MAX, concise
        assert tokens(detailed) <= DETAILED_TOKENS_MAX, detailed


async def statuses(play, command_id):
    queries = ({"command_id": command_id, "detail": detail} for detail in ("concise", "detailed"))
    return [await play.call("query_command_status", query) for query in queries]
