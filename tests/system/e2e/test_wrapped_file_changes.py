"""Diffs and repeats on the real filesystem MCP server."""

import re

import pytest

from tests.repo.tree import text
from tests.system.e2e.agent_home import advised, home_with, session
from tests.testbeds.third_party.servers import installed

pytestmark = pytest.mark.services


async def test_file_change_can_be_reverted_and_no_rule_approves_repeating_a_failure(tmp_path, tmp_path_factory):
    desk, file = home_with(tmp_path), tmp_path_factory.mktemp("files") / "app.ini"
    server = [str(installed("mcp-servers", "mcp-server-filesystem")), str(file.parent)]
    assert (await desk.asks("wrap", "files", "--yes", "--no-profile", *server)).code == 0
    documented = re.search(r"\[tools.write_file\]\n[^`]*", text("docs/reference/intent-files.md"))[0]
    tools = tmp_path / "intents/files.toml"
    tools.write_text(tools.read_text().replace("[tools.write_file]\n", documented))
    async with session(desk, allow_rules=True) as s:
        for content in "ABA":
            arguments = {"path": str(file), "content": content}
            answer = await s.call("propose_files_write_file", arguments=arguments)
            if answer["deduplicated"]:
                answer = await s.call("propose_files_write_file", arguments=arguments, **advised(answer))
            shown = await s.remit("approve", answer["command_id"], "--show")
            await s.approve(answer["command_id"])
            assert file.read_text() == content
        assert (shown["diff"][-2:], len(shown["recent_calls"])) == (["-B", "+A"], 2)
        assert shown["subject"]["title"].endswith("app.ini")

        await s.remit("rule", "add", "edits", "--intent", "files.edit_file", "--count", "9", "--repeats")
        wrong, right = ({"path": str(file), "edits": [{"oldText": old, "newText": "C"}]} for old in "XA")
        failed = await s.call("propose_files_edit_file", arguments=wrong)
        again = await s.call("propose_files_edit_file", arguments=wrong, repeat_of=failed["command_id"])
        assert "returned an error" in again["approval"]["why_manual"]
        await s.call("propose_files_edit_file", arguments=right)
    assert file.read_text() == "C"
