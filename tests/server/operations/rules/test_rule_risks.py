"""What the signer of a rule is told about its tools, and which of their calls still need a person."""

import asyncio

from tests.adapters.database.beds import SqliteBed
from tests.adapters.database.writing import arguments
from tests.server.console.visitor import text
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import serving
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.wrapping.rules import DONE, WAITS, add, choose, logged_in
from tests.support.wrapping.tracker import ISSUE, PAIR, comment, delete, update
from tests.support.wrapping.tracker import tracker as tracker


async def test_a_deletion_without_an_undo_is_named_before_and_after_a_rule_is_signed(desk, tracker):
    async with serving(desk, "--allow-rules") as agent, operating(desk) as operator:
        waiting = await agent.propose(*delete(1))
        terminal = (await desk.asks("approve", waiting["command_id"], "--show", as_json=False)).stdout
        assert ("Cannot be undone" in terminal, "Cannot be undone" in text(await operator.get("/"))) == (True, True)
        signing = await operator.get((await choose(operator, waiting, **{"free-0": "on"})).json()["go"])
        said = "bugs.delete_issue: It deletes. Remit cannot undo it."
        assert said in text(signing)

        risks = (await add(desk, "--intent", "bugs")).document["risks"]
        assert list(risks) == ["bugs.delete_issue", "bugs.add_comment", "bugs.update_issue"]
        assert said in text(await operator.get("/rules"))
        for command in (("rule", "ls"), ("doctor", "--offline")):
            assert said in " ".join((await desk.asks(*command, as_json=False)).stdout.split()), command
        assert [(await agent.propose(*each))["state"] for each in (delete(2), comment(3))] == [DONE, DONE]
    assert tracker.issue(2) is None


async def test_a_rule_leaves_a_blind_write_to_a_person(desk, tracker):
    assert (await add(desk, "--intent", "bugs")).code == 0
    async with serving(desk, "--allow-rules") as agent:

        async def outcome(call, **server):
            tracker.set(**{"failing_reads": 0, "read_result": None, **server})
            status = await agent.propose(*call)
            return status["state"], "could not read" in status["approval"].get("why_manual", "")

        assert await outcome(update(1, body="Failed"), failing_reads=9) == (WAITS, True)
        assert await outcome(delete(2), failing_reads=9) == (WAITS, True)
        assert await outcome(update(3, body="No object"), read_result="{}") == (WAITS, True)
        assert await outcome(update(4, body="Only text"), read_result="Please try again later") == (WAITS, True)
        assert await outcome(update(5, body="Trial", dry_run=True)) == (WAITS, False)
    assert [tracker.issue(number) for number in range(1, 6)] == [ISSUE] * 5


async def test_a_rule_still_approves_what_follows_from_the_pair(desk, tracker):
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": "update", "part": True})
    assert (await add(desk, "--intent", "bugs")).code == 0
    async with serving(desk, "--allow-rules") as agent, operating(desk) as operator:
        tracker.set(read_result="Issue 1 is open")
        part = await agent.propose(*update(1, body="A part"))
        assert part["state"] == DONE, part["approval"].get("why_manual")
        assert "despite these risks Remit cannot show which part" in text(await operator.command(part))
        tracker.set(failing_reads=9)
        assert (await agent.propose(*comment(2)))["state"] == DONE


async def test_a_rule_leaves_the_update_of_a_shortened_value_to_a_person(desk, tracker):
    body = "The only copy of the minutes, to be continued... [truncated]"
    for number in (1, 2, 3):
        tracker.edit(number, body=body)
    assert (await add(desk, "--intent", "bugs")).code == 0
    async with serving(desk, "--allow-rules") as agent:
        status = await agent.propose(*update(1, body="Gone"))
        assert (status["state"], tracker.issue(1)["body"]) == (WAITS, body)
        assert "mask or shorten" in status["approval"]["why_manual"]
        for call in (update(2, state="closed"), comment(2), delete(3)):
            assert (await agent.propose(*call))["state"] == DONE, call
    listed = " ".join((await desk.asks("rule", "ls", as_json=False)).stdout.split())
    assert "Some updates, such as renames, have no undo." in listed


async def test_the_signer_of_a_rule_for_a_database_is_told_about_triggers(tmp_path):
    db = SqliteBed(tmp_path)
    db.sql(
        """CREATE TABLE item (id integer PRIMARY KEY, s text); INSERT INTO item VALUES (1, 'a');
        CREATE TABLE doc (t text); INSERT INTO doc VALUES ('precious');
        CREATE TRIGGER iu AFTER UPDATE ON item BEGIN UPDATE doc SET t = NULL; END"""
    )
    home = await asyncio.to_thread(home_for, db, tmp_path)
    said = "shop.sql: The database's triggers can insert rows"
    facts = ("statements=update", "tables=item", "columns=item.s", "rows=1..1")
    options = ("--system", "shop.sql", "--count", "100", *(f"--fact={fact}" for fact in facts))
    async with logged_in(home) as operator, connected(home, "--allow-rules") as agent:
        for command in (("rule", "add", "it", *options), ("rule", "ls")):
            assert said in " ".join((await home.asks(*command, as_json=False)).stdout.split()), command
        assert said in text(await operator.get("/rules"))
        assert (await agent.propose(TOOL, arguments("UPDATE item SET s = 'b' WHERE id = 1")))["state"] == DONE
