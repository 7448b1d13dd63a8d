"""Approving a call and allowing similar ones in the console, and revoking that rule."""

import re

import pytest

from tests.server.console.visitor import text
from tests.server.setup.wrapping.profiled import FILES, write
from tests.support.console.browsing import check_page
from tests.support.wrapping.rules import (
    DONE,
    TEXT,
    WAITS,
    add,
    choose,
    console_with_passkey,
    logged_in,
    rules,
    serving_like_up,
    sign,
    states,
)
from tests.support.wrapping.rules import upstream as upstream
from tests.testbeds.tools_mcp import Upstream, tool

FIRST = {"path": "/notes/drafts/a.md", "content": "private words"}


@pytest.fixture
async def visitor(desk, upstream):
    async with logged_in(desk) as made:
        yield made


async def test_only_what_the_operator_freed_may_differ(desk, upstream, visitor):
    async with serving_like_up(desk) as agent:
        first = await agent.propose("files_write", FIRST)
        assert (await sign(visitor, await choose(visitor, first, **{"folder-0": "1"}))).status_code == 200
        assert (await agent.settled(first))["state"] == DONE
        assert await states(
            agent,
            ("write", FIRST | {"path": "/notes/b.md"}),
            ("write", FIRST | {"content": "other words"}),
            ("write", FIRST | {"backupPath": "/notes/c.md"}),
            ("write", {"path": "/notes/d.md"}),
            ("move", {"source": "/notes/a.md", "destination": "/notes/e.md"}),
        ) == [DONE, WAITS, WAITS, WAITS, WAITS]
    assert [call["arguments"]["path"] for call in upstream.received()] == ["/notes/drafts/a.md", "/notes/b.md"]
    assert "private words" not in (await desk.asks("acts")).stdout


async def test_a_choice_that_was_not_offered_or_signed_changes_nothing(desk, upstream, visitor):
    async with serving_like_up(desk) as agent:
        move = await agent.propose("files_move", {"source": "/notes/a.md", "destination": "/notes/old/a.md"})
        both = {"folder-0": "0", "folder-1": "0"}
        for fields in ({}, {"folder-0": "1"}, {"free-0": "on"}, both | {"lifetime": "86400"}, both | {"hash": "0"}):
            assert (await choose(visitor, move, **fields)).status_code == 409, fields
        prepared = await choose(visitor, move, **both)
        for name in ("signature", "rule-signature"):
            assert (await sign(visitor, prepared, **{name: "AAAA"})).status_code == 409
        assert ((await agent.settled(move))["state"], await rules(desk)) == (WAITS, [])
        await desk.asks("reject", move["command_id"], "--because", "other", "--reason", "no")
        assert (await sign(visitor, prepared)).status_code == 409
    assert (await rules(desk), upstream.received()) == ([], [])


async def test_a_repository_stays_the_same_by_default_and_the_other_end_cannot_be_freed(desk, tmp_path):
    export = tool("export", {"repo_path": TEXT, "to": TEXT, "note": TEXT})
    await desk.wrapped("files", command=Upstream(tmp_path / "server", export).command)
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        waiting = await agent.propose("files_export", {"repo_path": "/home/me/app", "to": "app.zip", "note": "x"})
        page = (await visitor.get(f"/approvals/{waiting['command_id']}")).text
    assert '<option value="" selected>Only the same' in page
    assert re.findall(r"Allow any <b>(\w+)", page) == ["note"]


async def test_the_choice_depends_on_the_rules_that_the_token_accepts(desk, upstream, visitor):
    async with desk.serving() as agent:
        waiting = await agent.propose("files_write", FIRST)
        assert "Allow similar" not in text(await visitor.get(f"/approvals/{waiting['command_id']}"))
    async with desk.serving("--allow-rules") as agent:
        waiting = await agent.propose("files_write", FIRST | {"content": "other"})
        prepared = await choose(visitor, waiting, lifetime=str(30 * 86_400), **{"folder-0": "0"})
        assert (await sign(visitor, prepared)).status_code == 200
    assert [rule["state"] for rule in await rules(desk)] == ["active"]


async def test_no_rule_approves_a_plan(desk, upstream, visitor):
    await add(desk, "--intent", "files")
    async with desk.serving("--allow-rules") as agent:
        calls = [{"tool": "propose_files_write", "arguments": FIRST | {"content": each}} for each in "ab"]
        plan = await agent.settled(await agent.send("propose_plan", {"title": "Write twice", "calls": calls}))
        assert (plan["state"], upstream.received()) == (WAITS, [])
        assert "Allow similar" not in text(await visitor.get(f"/approvals/{plan['command_id']}"))


@pytest.mark.services
async def test_one_touch_approves_and_signs_the_rule_and_another_revokes_it(desk, upstream, window, authenticator):
    desk.edit("files", "write", paths=["path"], free=["content"])
    async with console_with_passkey(desk, window) as url, serving_like_up(desk) as agent:
        first = await agent.propose("files_write", FIRST)
        await window.open(f"{url}/approvals/{first['command_id']}")
        await window.press("#allow-similar summary")
        await check_page(window, "allow-similar", "#allow-similar")
        touches = authenticator()
        await window.press("#allow-similar button")
        await window.find(".told")
        assert (authenticator(), (await agent.settled(first))["state"]) == (touches + 1, DONE)
        calls = [("write", {"path": f"/notes/{name}", "content": "new"}) for name in ("drafts/b.md", "c.md")]
        assert await states(agent, *calls) == [DONE, WAITS]
        await window.open(f"{url}/rules")
        assert "path is inside /notes/drafts" in await window.text(".rule")
        await check_page(window, "rules", ".rule")
        await window.press(".rule button")
        await window.find(".empty")
        assert await states(agent, ("write", {"path": "/notes/drafts/d.md", "content": "new"})) == [WAITS]
    assert [call["arguments"]["path"] for call in upstream.received()] == ["/notes/drafts/a.md", "/notes/drafts/b.md"]


@pytest.mark.services
async def test_a_rule_covers_writes_of_the_real_filesystem_server_but_not_their_undo(desk, tmp_path):
    (folder := tmp_path / "notes").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        first = await agent.propose(*write(folder / "a.md", "one"))
        await sign(visitor, await choose(visitor, first, **{"folder-0": "0", "free-1": "on"}))
        assert (await agent.settled(first))["state"] == DONE
        second = await agent.propose(*write(folder / "a.md", "two"))
        assert second["state"] == DONE
        await add(desk, "--intent", "files", "--agent", "writer", "--for", "1h")
        undo = await agent.settled(await agent.send("propose_undo", {"command_id": second["command_id"]}))
        assert (undo["state"], (folder / "a.md").read_text()) == (WAITS, "two")
        assert "Allow similar" not in text(await visitor.get(f"/approvals/{undo['command_id']}"))
