"""A rule from an approved command covers only its statements, with any count up to their ceilings."""

import asyncio

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import arguments, at_most, numbers
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for

SCHEMA = """
CREATE TABLE cart (id integer PRIMARY KEY, made date);
CREATE TABLE line (id integer PRIMARY KEY, cart integer, FOREIGN KEY (cart) REFERENCES cart (id) ON DELETE CASCADE);
CREATE TABLE note (body varchar(9));
INSERT INTO cart VALUES (1, '2020-01-01');
INSERT INTO line VALUES (1, 1);
"""
PURGE = "DELETE FROM cart WHERE made < CURRENT_DATE"
JOB = arguments((PURGE, at_most(5)))


async def add_rule(desk, status, *options):
    return await desk.asks("rule", "add", "purge", "--from", status["command_id"], *options)


@on_all_databases
async def test_the_rule_approves_the_same_statements_within_their_ceiling_and_nothing_else(db, tmp_path):
    db.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk, "--allow-rules", "--repeat", "--open", "20") as agent:

        async def night(name, job=JOB):
            return await agent.settled(await agent.send(f"propose_{TOOL}", {"arguments": job, "request_id": name}))

        example = await night("first")
        assert "not approved" in (await add_rule(desk, example)).document["error"]["message"]
        await agent.approve(example)
        rule = (await add_rule(desk, example, "--count", "9")).document
        assert (rule["warnings"], rule["input"]) == ([], {"arguments": JOB})
        assert len(rule["agents"]) == 1

        assert (await night("empty"))["state"] == "SUCCESS"
        db.sql(f"INSERT INTO cart {numbers(5)} SELECT i, '2020-01-01' FROM n")
        assert (await night("full", JOB | {"title": "Another title"}))["state"] == "SUCCESS"
        assert not db.sql("SELECT id FROM cart")

        db.sql("INSERT INTO cart VALUES (1, '2020-01-01')")
        others = [("DELETE FROM cart WHERE id = 1", at_most(5)), (PURGE, at_most(6)), (PURGE, 1)]
        for number, statement in enumerate(others):
            waiting = await night(f"other-{number}", arguments(statement))
            assert waiting["approval"]["why_manual"].endswith("of statements.")
        db.sql(f"INSERT INTO line {numbers(5)} SELECT i, 1 FROM n")
        assert (await night("cascades"))["approval"]["why_manual"].endswith("of rows.")

        assert (await desk.asks("rule", "revoke", "purge")).code == 0
        assert (await add_rule(desk, example, "--fact", "rows=0..6")).code == 0
        assert (await night("wider"))["state"] == "SUCCESS"
    assert not db.sql("SELECT id FROM line")


async def test_a_command_that_no_rule_could_approve_is_refused_and_an_exact_count_is_named(lite, tmp_path):
    lite.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    async with connected(desk) as agent:
        final = await agent.run(TOOL, arguments("INSERT INTO note VALUES ('a')", ("UPDATE note SET body = 'b'", 1)))
        exact = await agent.run(TOOL, arguments(PURGE))
    assert "cannot be undone" in (await add_rule(desk, final)).document["error"]["message"]
    assert (await add_rule(desk, {"command_id": "cmd_none"})).document["error"]["code"] == "unknown_command"
    assert (await add_rule(desk, exact, "--system", "shop")).document["error"]["code"] == "usage"
    assert "rows_max" in (await add_rule(desk, exact)).document["warnings"][0]
