"""A plan's page in the console, and its undo."""

import asyncio
import re
from functools import partial

import pytest

from execution.store.reads.rechecks import UNCHANGED, find_recheck
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import count_of, diff_of, operating
from tests.system.integration.plans.conftest import call, planning
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = [pytest.mark.slow, pytest.mark.services]


async def test_a_plan_is_signed_on_one_page_and_what_ran_can_be_undone(desk, notes, tmp_path, monkeypatch):
    monkeypatch.setattr("server.console.undo._PREVIEW_WAIT_S", 90)
    await desk.wrapped("files", command=notes.server)
    await desk.wrapped("mail", command=Upstream(tmp_path / "mail", tool("send")).command)
    before = notes.files()
    calls = [notes.write("a.md", "first line\n"), call("mail_send", text="Tidied"), notes.move("b.md", "missing/b.md")]
    async with planning(desk) as agent, operating(desk) as operator:
        plan = await agent.plan(*calls, notes.mkdir("later"))
        assert f"approve-{plan['command_id']}" not in (await operator.get("/")).text
        page = await operator.proposal(plan)
        order = (
            "1 call of unknown effect. 1 call cannot be undone. Check before approving Send: Tidied Cannot be undone"
        )
        order += ".* 1 Overwrite a.md can be undone .* Point of no return.* 2 Send: Tidied cannot be undone"
        assert re.search(f"{order} .* 4 Create the folder later .* Approve all 4", text(page))
        assert diff_of(page)[:2] == ["-first", "+first[ line]"]

        await operator.approves(plan)
        assert (await agent.settled(plan))["state"] == "PARTLY_DONE"
        assert count_of(await operator.get("/")) == 1, "the plan is listed, and its failed call is not"
        finished = await operator.command(plan)
        assert re.search("1 Overwrite a.md done 2 Send.* done 3 Move b.md.* failed 4 .* not run", text(finished))

        assert "ENOENT" in text(finished)

        path = (await operator.undoes(finished, plan["command_id"])).json()["go"]
        undo = {"command_id": path.removeprefix("/approvals/")}
        assert notes.files()["a.md"] == "first line\n", "nothing is undone without a signature"
        assert (await operator.at.status.view(undo["command_id"])).proposed_by.startswith("operator:")
        await operator.approves(undo)
        assert ((await agent.settled(undo))["state"], notes.files()) == ("SUCCESS", before)
        undone = await operator.command(plan)
        assert (bool(re.search("Overwrite a.md See the undo undone", text(undone))), "/undo/" in undone.text) == (
            True,
            False,
        )


async def test_the_page_names_the_call_whose_diff_is_out_of_date(desk, notes):
    await desk.wrapped("files", command=notes.server)
    calls = [notes.edit("a.md", "first", "1st"), notes.write("c.md", "one\n"), notes.write("c.md", "two\n")]
    async with planning(desk) as agent, operating(desk) as operator:
        plan = await agent.plan(*calls, notes.write("b.md", "2nd\n"))

        async def notice(wanted):
            async with asyncio.timeout(120):
                while wanted not in (page := text(await operator.proposal(plan))):
                    pass
            return page

        async with asyncio.timeout(120):
            while not await operator.at.store.read(partial(was_compared, plan)):
                await operator.proposal(plan)
        assert "out of date, because" not in text(await operator.proposal(plan))
        (notes.folder / "b.md").write_text("by a person\n")
        assert "nothing is written" in await notice("call 4 is out of date")
        (notes.folder / "a.md").write_text("first\nby a person\n")
        assert "nothing is written" in await notice("call 1 is out of date")
        await desk.approve(plan)
        assert (await agent.settled(plan))["error_code"] == "changed_since_preview"
    assert notes.files() == {"a.md": "first\nby a person\n", "b.md": "by a person\n"}


def was_compared(plan, conn):
    request = find_recheck(conn, plan["command_id"], 0)
    return request is not None and request.result == UNCHANGED
