"""What the approver of a declared intent reads in the terminal and the console."""

import asyncio
import base64
import json
import re

import pytest
from pydantic import BaseModel

import remit
from execution.intents.previews.compare import DIFF_CHARS_MAX
from remit.testing import Harness
from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.system.e2e.agent_home import advised, home_with, session

WRITE = """summary = "Write a file. Use with caution, because it overwrites existing files."
key = "request_id"
erasable = true
arguments = { request_id = "string", path = "string", content = "string", options = "json?" }
current = { request = "GET /files/${args.path}", proposed = "args.content" }
[[steps]]
name = "put"
request = "PUT /files/${args.path}"
body = "${args.content}\""""
OLD = "".join(f"setting_{number} = the value that was chosen for it\n" for number in range(500))
NEW = OLD.replace("setting_250 = the", "setting_250 = <b>[red]another")
CALL = {"request_id": "r1", "path": "app.ini", "content": NEW}
OPTIONS = {
    "owner": {"name": "Ann", "id": 7},
    "grants": [{"user": "ben", "write": True}, {"user": "cy"}],
    "banner": base64.b64encode(b"\tKeep out\r\n").decode(),
}


@pytest.fixture
def desk(api, tmp_path):
    api.routes |= {"GET /files/app.ini": (200, OLD), "PUT /files/app.ini": (204, "")}
    return home_with(tmp_path, api.url, write=WRITE)


async def test_both_screens_show_the_title_lines_tables_diff_and_recent_calls(desk):
    async with session(desk) as s:
        earlier = await s.call("propose_write", request_id="r0", path="new.ini", content="x")
        proposed = await s.call("propose_write", **CALL, options=OPTIONS)
        screen = (await desk.asks("approve", proposed["command_id"], "--show", "--full", as_json=False)).stdout
        visitor = Visitor(console_app(s.at))
        await visitor.logs_in()
        page = (await visitor.get(f"/approvals/{proposed['command_id']}")).text
        assert "missing" in (await s.remit("approve", earlier["command_id"], "--show"))["diff"][0]
        done = await s.approve(proposed["command_id"])
    for shown in (screen, re.sub("<[^>]+>", " ", re.sub("</?(b|ins|del)>", "", page))):
        words = " ".join(shown.split())
        for part in ("Write a file: app.ini", "Write a file: new.ini", "-setting_250 = the", "setting_499", "[red]"):
            assert part in words
        for part in ("options.owner.id 7", "user write", "⇥ Keep out␍"):
            assert part in words
        assert "\\nsetting" not in words
    assert "<b>[red]" not in page
    assert done["state"] == "SUCCESS"
    assert "setting_250" not in str([proposed, done]), "the agent was not granted a read of the current value"


async def test_a_value_that_changes_after_the_diff_is_not_overwritten(api, desk):
    async with session(desk) as s:
        command = (await s.call("propose_write", **CALL))["command_id"]
        visitor = Visitor(console_app(s.at))
        await visitor.logs_in()
        assert "out of date, because" not in text(await visitor.get(f"/approvals/{command}"))
        api.routes["GET /files/app.ini"] = 200, OLD + "added = by hand\n"
        async with asyncio.timeout(120):
            while "out of date, because" not in text(await visitor.get(f"/approvals/{command}")):
                pass
        assert (await s.remit("reads"))["reads"] == []
        assert (await s.approve(command))["error_code"] == "current_value_changed"
        assert re.search("Went wrong .* The value changed", text(await visitor.get("/")))
        assert api.sent("PUT /files/app.ini") == []
        again = await s.call("propose_write", **CALL, **advised(await s.call("propose_write", **CALL)))
        assert "-added = by hand" in (await s.remit("approve", again["command_id"], "--show"))["diff"]
        assert (await s.approve(again["command_id"]))["state"] == "SUCCESS"


async def test_a_python_check_makes_a_bounded_diff_without_secrets():
    class Arguments(BaseModel):
        name: str

    class Settings(BaseModel):
        key: remit.Secret

    check = remit.Check("changed", lambda ctx: remit.compare(ctx, "key = very-secret-key\n" + OLD * 9, None))
    steps = [remit.Step("delete", lambda ctx: None)]
    intent = remit.Intent(
        "drop", summary="Drop", arguments=Arguments, key="name", settings=Settings, checks=[check], steps=steps
    )
    async with Harness(intent, Settings(key=remit.Secret("very-secret-key"))) as h:
        done = await h.run(name="a")
        subject = json.loads((await h.saga(done.command_id)).approvals[0].subject)
    diff = subject["facts"]["changed"]["data"]["remit_diff"]
    assert (done.state, "-key = [redacted]" in diff, "not shown\n-" in diff) == ("SUCCESS", True, True)
    assert len(diff) <= DIFF_CHARS_MAX
