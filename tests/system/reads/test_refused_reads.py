"""A read that the system refused is listed as refused. The lasting record has its code, and never its message."""

import json
import re

from capabilities.keys import load_operator_key
from execution.intents.reads.runner import _success_columns
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from tests.adapters.database.conftest import lite as lite
from tests.server.console.visitor import Visitor
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.connectors import connected
from tests.testbeds.tools_mcp import Upstream, tool


async def listed(desk):
    """Return the reads as JSON, oldest first, and the text of `remit reads` and of the Activity page."""
    reads = (await desk.asks("reads")).document["reads"][::-1]
    table = (await desk.asks("reads", as_json=False)).stdout
    async with open_installation(load_config(desk.home)) as at:
        visitor = Visitor(console_app(at))
        await visitor.logs_in(key=load_operator_key(next(desk.home.glob("operators/*.pem"))))
        page = (await visitor.get("/acts")).text
    return reads, table, page


def outcomes_on(page):
    return re.findall(r'<span class="state[^>]*>([^<]*)', page.partition('id="reads"')[2])[::-1]


async def test_a_query_of_a_hidden_column_is_listed_as_refused(desk, lite):
    lite.sql("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, password_hash TEXT)")
    lite.sql("INSERT INTO customer VALUES (1, 'ROW-VALUE', 'HASH')")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    async with connected(desk) as agent:
        await agent.read("shop_sql", sql="SELECT name FROM customer")
        hidden = await agent.read("shop_sql", sql="SELECT password_hash FROM customer")
        quoting = await agent.read("shop_sql", sql="SELECT json_extract('{}', name) FROM customer")
        again = await agent.send("query_command_status", {"command_id": hidden["command_id"]})
    assert (hidden["untrusted"]["code"], again["untrusted"]) == ("permission_denied", hidden["untrusted"])
    assert "ROW-VALUE" in quoting["untrusted"]["message"]

    reads, table, page = await listed(desk)
    assert [(read["state"], read["error_code"]) for read in reads] == [
        ("SUCCESS", None),
        ("REFUSED", "permission_denied"),
        ("REFUSED", quoting["untrusted"]["code"]),
    ]
    assert outcomes_on(page)[:2] == ["success", "refused: permission denied"]
    assert (table.count("SUCCESS"), table.count("refused: permission_denied")) == (1, 1)
    assert "ROW-VALUE" not in str(reads) + table + page
    assert (await desk.asks("status", hidden["command_id"])).document["result"] == hidden["untrusted"]


async def test_error_results_of_a_wrapped_server_are_listed_as_refused(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("look", read_only=True), tool("save"))
    await desk.wrapped("notes", command=upstream.command)
    unflagged = json.dumps({"object": "error", "code": "private_value"})
    async with desk.serving() as agent:
        for text, is_error in (("No access to private_value", True), (unflagged, False), ("Error: a log line", False)):
            upstream.answer_with(text, isError=is_error)
            assert (await agent.read("notes_look"))["untrusted"]["text"] == text

    reads, table, page = await listed(desk)
    assert outcomes_on(page) == ["refused: tool error", "refused: tool error", "success"]
    assert "private_value" not in str(reads) + table + page


def test_only_an_http_status_or_a_plain_code_is_recorded_as_the_reason():
    def reason(**result):
        return _success_columns({"is_error": True, **result}, ["the_api_secret"])["refusal_code"]

    assert reason(status=403, body={"code": "private_value"}) == "http_403"
    assert reason(status=200, body={"ok": False, "error": "private_value"}) == "tool_error"
    assert {reason(code=code) for code in ("the_api_secret", "ann@example.com", 7, "")} == {"tool_error"}
