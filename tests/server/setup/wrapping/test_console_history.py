"""The console's History page lists jobs by day."""

import html
import re
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from execution.store import schema
from server.console import history
from tests.server.console.visitor import forms, text
from tests.server.setup.wrapping.console import operating
from tests.system.integration.plans import conftest as plans

notes = plans.notes


def jobs(page):
    return re.findall(r'class="what" href="/commands/(\w+)"', page.text)


def undo_buttons(page):
    return [form.action.removeprefix("/undo/") for form in forms(page) if form.action.startswith("/undo/")]


async def propose(agent, call):
    return await agent.propose(call["tool"].removeprefix("propose_"), call["arguments"])


async def test_history_has_one_row_for_each_job(desk, notes, monkeypatch):
    monkeypatch.setattr("server.console.undo._PREVIEW_WAIT_S", 90)
    await desk.wrapped("files", command=notes.server)
    async with plans.planning(desk) as agent, operating(desk) as operator:
        assert "Nothing has run yet" in text(await operator.get("/history"))
        tidy = await agent.run_plan(notes.move("a.md", "<c>.md"), notes.edit("b.md", "second", "2nd"))
        broken = await agent.plan(notes.write("d.md", "x"), notes.move("d.md", "gone/d.md"), title="Rolled back")
        await desk.approve(broken)
        assert (await agent.ended(broken))["state"] == "FAILED"
        rejected = await propose(agent, notes.write("no.md", "x"))
        assert (await desk.asks("reject", rejected["command_id"], "--reason", "no")).code == 0
        await agent.ended(rejected)
        await propose(agent, notes.write("waiting.md", "x"))
        tidy, broken, rejected = (each["command_id"] for each in (tidy, broken, rejected))

        page = await operator.get("/history")
        assert (jobs(page), undo_buttons(page)) == ([rejected, broken, tidy], [tidy])
        assert "writer · files · 2 calls" in text(page)
        today = datetime.now(UTC).date()
        expected = {
            "q=TIDY": [tidy],
            "q=b.md": [tidy],
            f"q={broken}": [broken],
            "q=waiting": [],
            "result=done": [tidy],
            "result=failed": [broken],
            "result=stopped": [rejected],
            "kind=files&agent=writer": [rejected, broken, tidy],
            "kind=other": [],
            "agent=other": [],
            f"until={today}": [rejected, broken, tidy],
            f"until={today - timedelta(days=2)}": [],
            "until=9999-12-31&after=x": [rejected, broken, tidy],
        }
        assert {query: jobs(await operator.get(f"/history?{query}")) for query in expected} == expected

        undo = (await operator.undoes(page, tidy)).json()["go"].rpartition("/")[2]
        await operator.approves({"command_id": undo})
        await agent.ended({"command_id": undo, "state": "QUEUED", "done": False, "next_action": "wait"})
        assert notes.files() == {"a.md": "first\n", "b.md": "second\n"}
        page = await operator.get("/history")
        assert (jobs(page), undo_buttons(page)) == ([undo, rejected, broken, tidy], [])
        assert jobs(await operator.get("/history?result=undone")) == [tidy]
        for name, action in (("b.md", "edited"), ("a.md", "moved"), ("<c>.md", "moved")):
            undoing, undone = (await desk.asks("history", name)).document["changes"]
            assert (undoing["plan_id"], undone["plan_id"], undone["objects"][0]["action"]) == (undo, tidy, action)
            assert undone["undone_by"] == undoing["command_id"]
        assert (await desk.asks("history", "no.md")).document["changes"] == []
        assert re.search("Last write .*: .*\\.md", text(await operator.get("/systems")))

        monkeypatch.setattr(history, "JOBS_MAX", 3)
        first = await operator.get("/history")
        second = await operator.get(html.unescape(re.search('rel="next" href="(.*?)"', first.text)[1]))
        assert (jobs(first), jobs(second)) == ([undo, rejected, broken], [tidy])

        created_s = (await operator.at.status.view(undo)).created_at_ms / 1000
        for cookie, zone in (("Pacific/Kiritimati",) * 2, ("Etc/GMT+12",) * 2, ("../x", "UTC"), ("Europe", "UTC")):
            page = await operator.get("/history", Cookie=f"__Host-remit={operator.cookie}; remit-zone={cookie}")
            local = datetime.fromtimestamp(created_s, ZoneInfo(zone))
            assert re.search(f"day, {local.day} {local:%B} Undo.* {local:%H:%M} .* Times are in ", text(page)), zone


async def test_history_shows_the_time_of_the_write(desk, notes):
    await desk.wrapped("files", command=notes.server)
    async with plans.planning(desk) as agent, operating(desk) as operator:
        status = await propose(agent, notes.write("d.md", "x"))
        await desk.approve(status)
        await agent.ended(status)
        earlier = schema.COMMANDS.update().values(created_at_ms=schema.COMMANDS.c.created_at_ms - 3_600_000)
        await operator.at.store.transact(lambda conn: conn.execute(earlier).rowcount)
        (change,) = (await desk.asks("history", "d.md")).document["changes"]
        written = datetime.fromisoformat(change["written_at"])
        assert re.search(f"{written:%H:%M} · writer .* proposed ", text(await operator.get("/history")))
