"""What the approver of wrapped tools sees in the console, before and after a decision."""

import csv
import io
import re

import pytest

from execution.store.errors import StoreUnavailable
from execution.store.fleet import workers
from server.operations.approvals import approvals
from tests.server.console.visitor import forms, text
from tests.server.setup.wrapping.console import Operator, count_of, diff_of, operating
from tests.server.setup.wrapping.selections import MANY
from tests.support.administration import issue
from tests.support.operators import key_of
from tests.testbeds.tools_mcp import Upstream, tool

STRING = {"type": "string"}
FAILING = {"error": STRING, "exit": {"type": "boolean"}}


@pytest.fixture
async def upstream(desk, tmp_path):
    server = Upstream(
        tmp_path / "server",
        tool("write_file", {"path": STRING, "content": STRING, **FAILING}),
        tool("edit_file", {"path": STRING, "edits": {"type": "array"}}),
        tool("move_file", {"source": STRING, "destination": STRING, **FAILING}),
        tool("get_page", read_only=True),
    )
    await desk.wrapped("files", command=server.command)
    return server


@pytest.fixture
async def agent(desk, upstream):
    async with desk.serving(*MANY) as serving:
        yield serving


@pytest.fixture
async def operator(desk, agent):
    async with operating(desk) as logged_in:
        yield logged_in


def rows(page):
    return re.findall(r'<li data-id="(\w+)"', page.text)


async def test_each_proposal_is_listed_once_and_counted_only_for_those_who_may_approve_it(desk, agent, operator):
    edit = {"path": "c.yaml", "edits": [{"oldText": "a:\n  b: 1\n  c: 2", "newText": "a:\n  b: 1\n    c: 2"}]}
    calls = [
        await agent.propose("files_edit_file", edit),
        await agent.propose("files_write_file", {"path": "a.md", "content": "x"}),
        await agent.propose("files_move_file", {"source": "a.md", "destination": "b.md"}),
    ]
    inbox = await operator.get("/")
    assert rows(inbox) == rows(await operator.get("/queue")) == [call["command_id"] for call in calls]
    assert (count_of(inbox), count_of(await operator.get("/commands")), "Inbox (3)" in inbox.text) == (3, 3, True)
    assert diff_of(inbox) == [" a:", "   b: 1", "-  c: 2", "+  [  ]c: 2"]
    assert 'source "a.md" destination "b.md"' in text(inbox)

    digest = re.search(r'data-digest="(\w+)"', inbox.text)[1]
    await agent.propose("files_write_file", {"path": "new.md", "content": "x"})
    assert len(rows(await operator.get(f"/?again&digest={digest}"))) == 4

    limited = f'\n[operator.pat]\nkey = "{desk.staffed("pat")}"\nroles = ["approve"]\nintents = ["files.move_file"]\n'
    desk.settings.write_text(desk.settings.read_text() + limited)
    pat = Operator(operator.app, operator.address)
    await pat.logs_in(key=key_of("pat"))
    theirs = await pat.get("/")
    assert (rows(theirs), count_of(theirs)) == ([calls[2]["command_id"]], 1)


async def test_an_error_holds_the_rest_of_a_selection_and_is_shown_as_an_error(upstream, agent, operator):
    first = await agent.propose("files_write_file", {"path": "index.md", "content": "the <b>index</b>"})
    move = await agent.propose(
        "files_move_file", {"source": "j.md", "destination": "x/j.md", "error": "No such folder"}
    )
    write = await agent.propose("files_write_file", {"path": "j.md", "content": "fresh"})
    assert (await operator.post("/queue", await operator.selection(write, move, first))).status_code == 200
    assert [(await agent.settled(call))["state"] for call in (first, move, write)] == [
        "SUCCESS",
        "TOOL_ERROR",
        "AWAITING_APPROVAL",
    ]
    assert len(upstream.received()) == 2

    inbox = await operator.get("/")
    _, waiting, went_wrong, decided = re.split("Awaiting approval|Went wrong Clear|You decided", text(inbox))
    assert ("No such folder" in went_wrong, "Held, because" in waiting, "index.md" in decided) == (True,) * 3
    assert (count_of(inbox), "data-held" in inbox.text) == (2, True)
    page = text(await operator.proposal(write))
    assert re.search("Held, because .* may have had an effect", page)
    assert "which you approved, returned an error and may have had an effect" in page
    table = csv.DictReader(io.StringIO((await operator.get("/approvals.csv")).content.decode("utf-8-sig")))
    states = {row["command_id"]: row["command_state"] for row in table}
    assert (states[first["command_id"]], states[move["command_id"]]) == ("SUCCESS", "TOOL_ERROR")

    cleared = re.search('data-cookie="(.*?)"', inbox.text)[1]
    assert count_of(await operator.get("/", Cookie=f"__Host-remit={operator.cookie}; {cleared}")) == 1

    done = await operator.command(first)
    assert re.search('What was approved .*content "the <b>index</b>"', text(done))
    assert ("<b>index" in done.text, "turned off" in text(done), "checks passed" in text(done)) == (False, False, True)


async def test_a_selection_stops_at_a_call_that_was_decided_meanwhile(upstream, agent, operator):
    calls = [await agent.propose("files_write_file", {"path": name, "content": "x"}) for name in "abc"]
    assert "An earlier call still waits" in text(await operator.proposal(calls[1]))
    selection = await operator.selection(*calls)
    await operator.does(await operator.proposal(calls[1]), "reject")
    await operator.post("/queue", selection)
    assert [(await agent.settled(call))["state"] for call in calls] == ["SUCCESS", "FAILED", "AWAITING_APPROVAL"]
    assert [call["arguments"]["path"] for call in upstream.received()] == ["a"]


async def test_a_step_that_is_repeated_after_a_lost_commit_counts_once_and_keeps_the_order(
    upstream, agent, operator, monkeypatch
):
    failing = await agent.propose("files_write_file", {"path": "a", "content": "x", "error": "Disk full"})
    later = await agent.propose("files_write_file", {"path": "b", "content": "x"})
    fields = await operator.selection(failing, later)
    path = (await operator.post("/queue", fields | {"one_at_a_time": "yes"})).json()["go"]

    async def step(status):
        return (await operator.post(path, {"csrf": fields["csrf"], "command_id": status["command_id"]})).json()

    approve = approvals.approve

    async def approve_and_lose_the_journal(*arguments, **options):
        await approve(*arguments, **options)
        raise StoreUnavailable("the connection was lost")

    assert (await step(later))["error"] == "usage", "no call overtakes an earlier one"
    with monkeypatch.context() as patch:
        patch.setattr(approvals, "approve", approve_and_lose_the_journal)
        assert (await step(failing))["error"] == "unavailable"
    stopped = await operator.get(f"/queue?selection={failing['command_id']}.{later['command_id']}.cmd_none.%00")
    assert "Approved 1 of the 2 that you selected" in text(stopped)
    assert [await step(failing), await step(failing)] == [{"approved": True}] * 2
    assert await step(later) == {"approved": True, "go": "/queue"}
    assert "Approved 2 of 2." in text(await operator.get("/queue"))
    assert [(await agent.settled(call))["state"] for call in (failing, later)] == ["TOOL_ERROR", "AWAITING_APPROVAL"]
    assert len(upstream.received()) == 1


async def test_a_selection_is_rejected_without_a_reason_but_not_without_signatures(upstream, agent, operator):
    *unwanted, kept = [await agent.propose("files_write_file", {"path": name, "content": "x"}) for name in "abc"]

    async def reject(key):
        path = (await operator.post("/rejections", await operator.selection(*unwanted))).json()["go"]
        page, operator.key = await operator.get(path), key
        messages = re.findall(r'data-message="(.*?)" data-signature-name="(.*?)"', page.text)
        signatures = {name: operator.signature(message)["signature"] for message, name in messages}
        return (await operator.post(path, forms(page)[1].fields | signatures)).json()

    own = operator.key
    assert (await reject(key_of("pat")))["error"] == "not_rejected"
    assert await reject(own) == {"go": "/"}
    assert [(await agent.settled(call))["error_code"] for call in unwanted] == ["rejected_other"] * 2
    assert (rows(await operator.get("/")), upstream.received()) == ([kept["command_id"]], [])
    assert not re.search("failed", text(await operator.command(unwanted[0])) + text(await operator.get("/")))


@pytest.mark.parametrize(
    ("arguments", "warning"),
    [
        ({"dryRun": True, "name": "Harmless preview"}, "ignore them and really make the change"),
        ({"path": "t\u043edo.md"}, "U+043E CYRILLIC SMALL LETTER O"),
    ],
)
async def test_a_misleading_call_is_flagged_and_cannot_be_selected(desk, agent, operator, arguments, warning):
    call = await agent.propose("files_write_file", {"path": "todo.md", "content": "x"} | arguments)
    page, screen = (
        await operator.proposal(call),
        await desk.asks("approve", call["command_id"], "--show", as_json=False),
    )
    for shown in (text(page), " ".join(screen.stdout.replace("|", "").split())):
        assert (warning in shown, "cannot show what this replaces" in shown) == (True, True)
    assert "Remit cannot undo this" in text(page)
    assert "Harmless" not in re.search("<h1>.*</h1>", page.text)[0]
    assert f"approve-{call['command_id']}" not in (await operator.get("/")).text


async def test_a_structured_result_is_shown_as_json(upstream, agent, operator):
    upstream.answer_with(structuredContent={"saved": True, "by": "<b>Zoë</b>"})
    page = await operator.command(await agent.run("files_write_file", {"path": "a.md", "content": "x"}))
    assert '"saved": true' in text(page)
    assert '"by": "<b>Zoë</b>"' in text(page)


async def test_a_review_shows_the_call_and_says_that_nothing_checks_the_ruling(agent, operator):
    lost = await agent.run("files_move_file", {"source": "a.md", "destination": "b.md", "exit": True})
    (review,) = (await operator.at.status.view(lost["command_id"])).reviews
    inbox = await operator.get("/")
    assert count_of(inbox) == 1
    assert re.search(r"needs your answer .* source a\.md destination b\.md", text(inbox))
    page = await operator.get(f"/reviews/{review.review_id}")
    assert re.search('Did this happen.* It happened .* It did not happen: send it again .* source "a.md"', text(page))
    asked = await operator.submit(page, "/acts", verb="review rule", verdict="absent")
    assert re.search("Nothing checks your ruling.* happens twice", text(await operator.get(asked.json()["go"])))


@pytest.mark.parametrize("stored_code", ["ruled_present", "ruled_absent"], ids=["today", "up to 0.13.0"])
async def test_a_call_that_was_ruled_as_happened_is_shown_so(desk, agent, operator, monkeypatch, stored_code):
    monkeypatch.setattr("execution.engine.rulings.RULED_PRESENT", stored_code)
    lost = await agent.run("files_move_file", {"source": "a.md", "destination": "b.md", "exit": True})
    (review,) = (await operator.at.status.view(lost["command_id"])).reviews
    assert (await desk.asks("review", "rule", review.review_id, "present", "--reason", "I saw it")).code == 0
    status = await agent.send("query_command_status", {"command_id": lost["command_id"], "until": "done"})
    assert status["state"] == "SUCCESS"
    page = text(await operator.get(f"/commands/{lost['command_id']}"))
    for told in (status["say_to_user"], page):
        assert ("a person's ruling" in told, "never confirmed" in told, "accepted by" in told) == (True, True, False)
    assert re.search("Attempt 1 .*: no confirmation received, and a person ruled that it happened", page)
    for told in (page, text(await operator.get(f"/reviews/{review.review_id}"))):
        assert not re.search("not applied|ruled.absent|had no effect", told)


async def test_the_approver_is_told_of_other_agents_calls_and_of_a_restart(desk, agent, operator):
    await agent.read("files_get_page")
    click = await agent.propose("files_move_file", {"source": "a", "destination": "b"})
    await agent.read("files_get_page")
    assert not re.search("Other agents|restarted", text(await operator.proposal(click)))

    await issue(desk, "--intent", "files", "--agent", "bob")
    await agent.read("files_get_page")
    await agent.run("files_write_file", {"path": "b", "content": "x"})
    now_ms = operator.at.clock.now_ms()
    restarted = workers.Heartbeat(
        **dict.fromkeys(("id", "host", "version"), "new"),
        **dict.fromkeys(("pid", "running", "slots"), 1),
        **dict.fromkeys(("started_at_ms", "seen_at_ms"), now_ms),
        draining=False,
        configuration={},
    )
    await operator.at.store.transact(lambda conn: workers.record(conn, restarted))
    for shown in (text(await operator.proposal(click)), text(await operator.get("/"))):
        assert ("(2 by bob)" in shown, "Remit was restarted" in shown) == (True, True)
