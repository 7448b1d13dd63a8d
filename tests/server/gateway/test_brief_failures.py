"""A brief status says that a failed command is done, however long its text is."""

import json

from mcp.types import CallToolResult

from server.endpoints.brief import brief_result


def test_a_long_failure_keeps_done():
    status = {"state": "FAILED", "done": True, "say_to_user": "x" * 450, "untrusted": {"messages": [{"text": "No."}]}}
    brief = brief_result(CallToolResult(content=[], structured_content=status))
    assert json.loads(brief.content[0].text)["done"] is True
