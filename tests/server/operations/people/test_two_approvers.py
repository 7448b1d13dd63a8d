"""Changes above a size limit need two people, and smaller ones stay as they were."""

import contextlib
import sqlite3

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import editing, in_both, rename
from tests.support.connectors import call


def statement(sql, rows):
    return {"statements": [{"sql": sql, "rows": rows}], "title": "Tidy up"}


def rename_all(name):
    return statement(f"UPDATE customer SET name = '{name}' WHERE id > 0", 3)


async def needs_two(team, agent, status, why):
    before = team.names()
    assert why in text(await (await team.console("ben")).proposal(status))
    assert await team.approve("ben", status) is None
    assert await team.approve("ben", status) == "same_person"
    assert ((await agent.settled(status))["state"], team.names()) == ("AWAITING_APPROVAL", before)
    assert await team.approve("ann", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"


async def needs_one(team, agent, status):
    assert "Two people" not in text(await (await team.console("ben")).proposal(status))
    assert await team.approve("ben", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"


async def test_many_rows_need_two_people_and_no_rule_approves_them(team):
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "shop", "--rows", "2")
    await team.add_rule("ben", "routine")
    small = await agent.propose("shop_sql", statement("UPDATE customer SET name = 'x' WHERE id < 3", 2))
    assert (small["state"], team.names()) == ("SUCCESS", ["x", "x", "c"])
    large = await agent.propose("shop_sql", rename_all("y"))
    assert "2 people" in large["say_to_user"]
    assert "writes 3 rows" in (await team.run("approve", large["command_id"], "--show", as_json=False)).stdout
    await needs_two(
        team, agent, large, "On shop, this change writes 3 rows or objects, and one person may approve at most 2"
    )
    assert team.names() == ["y", "y", "y"]
    await needs_two(team, agent, await agent.propose_undo(large), "writes 3 rows")
    await needs_one(team, agent, await agent.propose("crm_sql", rename_all("z")))


async def test_the_proposer_is_not_told_to_ask_someone_who_has_approved(team):
    await team.run("people", "two-approvers", "shop", "--rows", "2")
    status = await (await team.agent("helper")).propose("shop_sql", rename_all("y"))
    assert await team.approve("ben", status) is None
    assert "Ask ann." in text(await (await team.console("dan")).proposal(status))


async def test_a_plan_counts_its_calls_together(team):
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "shop", "--rows", "1")
    await needs_one(team, agent, await agent.plan(*in_both("x")))
    plan = await agent.plan(call("shop_sql", **rename("y", 2)), call("shop_sql", **rename("y", 3)))
    await needs_two(team, agent, plan, "this plan writes 2 rows")
    assert team.names() == ["x", "y", "y"]
    await team.run("people", "two-approvers", "--rows", "1")
    await needs_two(team, agent, await agent.plan(*in_both("z")), "This plan writes 2 rows")


async def test_deletions_need_two_people_and_their_cascades_count(team):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.execute("CREATE TABLE note (id INTEGER PRIMARY KEY, customer_id REFERENCES customer ON DELETE CASCADE)")
        db.executescript("INSERT INTO note VALUES (1, 2), (2, 2)")
    agent = await team.agent("writer")

    async def delete(row):
        return await agent.propose("shop_sql", statement(f"DELETE FROM customer WHERE id = {row}", 1))

    await team.run("people", "two-approvers", "--deleted-rows", "2")
    await needs_one(team, agent, await agent.propose("shop_sql", rename_all("x")))
    await needs_one(team, agent, await delete(1))
    await needs_two(team, agent, await delete(2), "deletes 3 rows")
    await team.run("people", "two-approvers", "--deletions")
    await needs_two(team, agent, await delete(3), "every deletion needs two people")
    assert team.names() == []


def deletion(row):
    return statement(f"DELETE FROM customer WHERE id = {row}", 1)


async def test_an_agents_deletions_of_a_day_add_up(team):
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "shop", "--deleted-rows", "1")
    await needs_one(team, agent, await agent.plan(call("shop_sql", **deletion(1)), call("crm_sql", **deletion(1))))
    await needs_one(team, agent, await agent.propose("crm_sql", deletion(2)))
    await needs_one(team, agent, await agent.propose("shop_sql", rename("x", 2)))
    await needs_two(team, agent, await agent.propose("shop_sql", deletion(2)), "2 rows or objects on shop within 24")

    with contextlib.closing(sqlite3.connect(team.desk.home / "remit.db")) as journal, journal:
        earlier = "UPDATE approvals SET decided_at_ms = decided_at_ms - 86400000 WHERE decided_by NOT LIKE '% %'"
        journal.execute(earlier)
    await needs_one(team, agent, await agent.propose("shop_sql", deletion(3)))
    assert team.names() == []


async def test_deletions_that_wait_together_add_up_when_they_are_approved(team):
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "--deleted-rows", "1")
    first = await agent.propose("shop_sql", deletion(1))
    second = await agent.propose("crm_sql", deletion(2))
    await needs_one(team, agent, first)
    assert await team.approve("ben", second) is None
    assert (await agent.ended(second, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert team.names("crm") == ["a", "b", "c"]
    await needs_two(team, agent, second, "within 24 hours")
    other = await team.agent("other")
    await needs_one(team, other, await other.propose("shop_sql", deletion(2)))


@pytest.mark.parametrize("is_plan", [False, True])
@pytest.mark.parametrize("system", ["shop", "crm"])
async def test_a_deletion_counts_one_that_was_approved_later_and_has_overtaken_it(team, system, is_plan):
    async def delete(system, row):
        if is_plan:
            return await agent.plan(call(f"{system}_sql", **deletion(row)), call("crm_sql", **rename("x", row + 1)))
        return await agent.propose(f"{system}_sql", deletion(row))

    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "--deleted-rows", "1")
    slow = await delete(system, 1)
    fast = await delete("shop", 2)
    await needs_one(team, agent, fast)
    # An approval gets its time before its commit, and from the clock of its own machine.
    with contextlib.closing(sqlite3.connect(team.desk.home / "remit.db", timeout=30)) as journal, journal:
        journal.execute("UPDATE approvals SET decided_at_ms = decided_at_ms + 120000")
    assert await team.approve("ben", slow) is None
    assert (await agent.ended(slow, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert "a" in team.names(system)
    await needs_two(team, agent, slow, "within 24 hours")


async def test_what_cannot_be_undone_needs_two_people(team):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.executescript("CREATE TABLE log (line TEXT); INSERT INTO log VALUES ('a')")
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "--irreversible")
    undoable = await agent.propose("shop_sql", rename("x"))
    await needs_one(team, agent, undoable)
    await needs_one(team, agent, await agent.propose_undo(undoable))
    final = statement("UPDATE log SET line = 'b' WHERE line = 'a'", 1)
    await needs_two(team, agent, await agent.propose("shop_sql", final), "This change cannot be undone.")
    plan = await agent.plan(call("shop_sql", **rename("y")), call("shop_sql", **statement("DELETE FROM log", 1)))
    await needs_two(team, agent, plan, "This plan cannot be undone.")
    assert team.names()[0] == "y"


async def test_a_worker_refuses_one_approval_that_was_given_before_the_limit(team):
    agent = await team.agent("writer")
    waiting = [await agent.propose("crm_sql", rename_all("x"))]
    waiting.append(await agent.plan(call("shop_sql", **rename("y", 1)), call("shop_sql", **rename("y", 2))))
    await team.run("people", "two-approvers", "--rows", "1")
    for status in waiting:
        assert await team.approve("ben", status) is None
        assert (await agent.ended(status, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert team.names() == team.names("crm") == ["a", "b", "c"]
    for status in waiting:
        await needs_two(team, agent, status, "one person may approve at most 1")
    assert (team.names(), team.names("crm")) == (["y", "y", "c"], ["x", "x", "x"])


async def test_a_limit_can_be_removed_if_it_is_the_only_team_setting(team):
    with editing(team.desk) as settings:
        settings.pop("team", None)
    await team.run("people", "two-approvers", "shop", "--deleted-rows", "100")
    assert (await team.run("people", "two-approvers", "shop", "--off")).document == {"two_approvers": {}}


async def test_the_command_refuses_bad_input_and_reports_a_loosening(team):
    for words, code in (
        (("nope", "--rows", "5"), "unknown_system"),
        (("shop",), "usage"),
        (("--rows", "5", "--off"), "usage"),
        (("--deletions", "--deleted-rows", "5"), "usage"),
    ):
        assert (await team.desk.asks("people", "two-approvers", *words)).error == code
    limits = (await team.run("people", "two-approvers", "shop", "--rows", "5", "--deletions")).document
    assert limits == {"two_approvers": {"shop": {"rows": 5, "deleted_rows": 0, "irreversible": False}}}
    assert (await team.run("people", "two-approvers", "--off")).document == {"two_approvers": {}}
    assert "One person can now approve more on shop" in text(await (await team.console("ben")).get("/"))
    with editing(team.desk) as settings:
        del settings["operator"]["ann"], settings["operator"]["ben"]
    assert (await team.desk.asks("people", "two-approvers", "--rows", "5")).error == "too_few_approvers"


async def test_no_rule_starts_a_plan_whose_calls_together_need_two_people(team):
    agent = await team.agent("writer")
    await team.run("people", "two-approvers", "shop", "--rows", "2")
    await team.add_rule("ben", "routine", "--plans")

    def renames(name, *ids):
        return [call("shop_sql", **statement(f"UPDATE customer SET name = '{name}' WHERE id = {n}", 1)) for n in ids]

    assert (await agent.plan(*renames("x", 1, 2)))["state"] == "SUCCESS"
    await needs_two(team, agent, await agent.plan(*renames("y", 1, 2, 3)), "writes 3 rows")
