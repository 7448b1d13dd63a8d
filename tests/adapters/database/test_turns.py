"""Changes to the same rows take turns, and are previewed again after each other."""

import asyncio
import contextlib
import json
from unittest import mock

import pytest

from capabilities.keys import load_operator_key
from execution.engine import attempts, orchestrator
from execution.engine.attempts import execute
from execution.store.approvals import attention
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from server.operations.approvals.selection import Selection
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import arguments
from tests.support.connectors import another_agent, call, connected
from tests.support.database.writes import TOOL, home_for

SCHEMA = """
CREATE TABLE customer (id integer PRIMARY KEY, credit decimal(8, 2), bonus integer, updated_at timestamp NULL);
CREATE TABLE entry (id integer PRIMARY KEY, amount integer);
INSERT INTO customer VALUES (1, 0, 1, '2020-01-01 00:00:00'), (2, 0, 1, NULL);
"""


def credit(amount, customer=1):
    return f"UPDATE customer SET credit = credit + {amount}, updated_at = CURRENT_TIMESTAMP WHERE id = {customer}"


def balance(db):
    return float(db.sql("SELECT credit FROM customer WHERE id = 1")[0][0])


@contextlib.asynccontextmanager
async def shop(db, folder, *, budget=0):
    db.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, db, folder)
    if budget:
        assert (await desk.asks("rule", "add", "credits", "--system", "shop.sql", "--count", str(budget))).code == 0
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        yield agent


async def previewed_together(agent, *calls, meanwhile=lambda: None, senders=None):
    """Let the rule approve all the calls before the first one writes. Return their statuses afterwards."""
    approved = asyncio.Queue()
    released = asyncio.Event()

    async def held(leased, command_id):
        approved.put_nowait(command_id)
        await leased.with_heartbeat(released.wait())
        return await execute(leased, command_id)

    sent = []
    senders = senders or [agent] * len(calls)
    with mock.patch.object(orchestrator, "execute", held):
        for sender, statements in zip(senders, calls, strict=True):
            sent.append(await sender.send(f"propose_{TOOL}", {"arguments": arguments(*statements), "wait_seconds": 0}))
            await asyncio.wait_for(approved.get(), 30)
    meanwhile()
    released.set()
    return [await at_rest(sender, each) for sender, each in zip(senders, sent, strict=True)]


async def approve_together(desk, statuses):
    key = load_operator_key(next(desk.home.glob("operators/*.pem")))
    async with open_installation(load_config(desk.home)) as at:
        selection = Selection(at)
        for status in statuses:
            shown = await approvals.load_pending_approval(at, status["command_id"])
            await selection.approve(
                shown, shown.approval.content_hash, key.name, approvals.sign_with_local_key(shown, key)
            )


async def at_rest(agent, status):
    async with asyncio.timeout(120):
        while True:
            status = await agent.send("query_command_status", {"command_id": status["command_id"]})
            if status["done"] or status["approval"]["state"] == "PENDING":
                return status
            await asyncio.sleep(0.02)


@on_all_databases
async def test_each_credit_counts_once_and_uses_the_budget_once(db, tmp_path):
    logged = [credit(8), "INSERT INTO entry VALUES (1, 8)"]
    async with shop(db, tmp_path, budget=4) as agent:
        done = await previewed_together(agent, [credit(1.5)], [credit(2)], [credit(4), credit(16)], logged)
        assert [(each["state"], each["approval"]["rule"]) for each in done] == [("SUCCESS", "credits")] * 4
        assert balance(db) == 31.5
        assert "budget" in (await agent.propose(TOOL, arguments(credit(32))))["approval"]["why_manual"]
        assert (await agent.undo(done[-1]))["state"] == "SUCCESS"
        assert (await agent.desk.asks("verify")).code == 0
    assert (balance(db), db.sql("SELECT * FROM entry")) == (23.5, [])


@pytest.mark.slow
async def test_agents_that_add_to_one_row_are_each_previewed_again_once(lite, tmp_path):
    async with shop(lite, tmp_path, budget=5) as agent, contextlib.AsyncExitStack() as stack:
        clerks = [await stack.enter_async_context(another_agent(agent.desk, f"clerk{n}")) for n in range(5)]
        with mock.patch.object(attempts, "preview_after_own_change", wraps=attempts.preview_after_own_change) as renew:
            done = await previewed_together(agent, *([credit(n)] for n in range(1, 6)), senders=clerks)
    assert ([each["state"] for each in done], balance(lite)) == (["SUCCESS"] * 5, 15)
    assert renew.call_count == 4


async def test_what_would_replace_another_command_s_value_goes_to_a_person(lite, tmp_path):
    replacing = [
        "UPDATE customer SET credit = 5 WHERE id = 1",
        "UPDATE customer SET credit = max(credit, 100) WHERE id = 1",
        "UPDATE customer SET credit = credit + (SELECT bonus FROM customer WHERE id = 2) WHERE id = 1",
        "UPDATE customer SET credit = bonus + 7 WHERE id = 1",
        "DELETE FROM customer WHERE id = 1",
    ]
    async with shop(lite, tmp_path, budget=9) as agent:
        first, *waiting = await previewed_together(agent, [credit(5)], *([sql] for sql in replacing))
        assert [each["state"] for each in waiting] == ["AWAITING_APPROVAL"] * len(replacing)
        assert all("Another command" in each["approval"]["why_manual"] for each in waiting)
        page = await agent.page(waiting[1])
        assert all(text in page for text in ("-credit: 5", "+credit: 100", first["command_id"]))
        assert balance(lite) == 5
        assert (await agent.approve(waiting[1]))["state"] == "SUCCESS"
    assert balance(lite) == 100


@on_all_databases
async def test_an_upsert_that_adds_is_approved_again(db, tmp_path):
    def upsert(amount):
        insert = f"INSERT INTO customer (id, credit) VALUES (1, {amount})"
        if db.settings().kind in ("mysql", "mariadb"):
            return [f"{insert} ON DUPLICATE KEY UPDATE credit = credit + {amount}"]
        return [f"{insert} ON CONFLICT (id) DO UPDATE SET credit = customer.credit + excluded.credit"]

    async with shop(db, tmp_path, budget=2) as agent:
        done = await previewed_together(agent, upsert(1), upsert(2))
    assert ([each["state"] for each in done], balance(db)) == (["SUCCESS"] * 2, 3)


async def test_someone_else_s_edit_stops_a_write_also_between_remit_s_own(lite, tmp_path):
    async with shop(lite, tmp_path) as agent:
        waiting = [await agent.propose(TOOL, arguments(credit(amount))) for amount in (100, 200, 300)]
        await agent.run(TOOL, arguments(credit(1)))
        await agent.run(TOOL, arguments(credit(2)))
        lite.sql("UPDATE customer SET credit = 1 WHERE id = 1")  # a value that Remit has written too
        assert (await agent.approve(waiting[0]))["error_code"] == "current_value_changed"
        await agent.run(TOOL, arguments(credit(4)))
        assert (await agent.approve(waiting[1]))["error_code"] == "current_value_changed"
        lite.sql("UPDATE customer SET credit = 0 WHERE id = 1")
        assert (await agent.approve(waiting[2]))["state"] == "SUCCESS"
    assert balance(lite) == 300


async def test_a_write_from_before_the_preview_explains_no_edit(lite, tmp_path):
    async with shop(lite, tmp_path) as agent:
        await agent.run(TOOL, arguments(credit(5)))
        lite.sql("UPDATE customer SET credit = 0 WHERE id = 1")
        waiting = await agent.propose(TOOL, arguments(credit(7)))
        await agent.run(TOOL, arguments("UPDATE customer SET bonus = 2 WHERE id = 1"))
        lite.sql("UPDATE customer SET credit = 5 WHERE id = 1")
        assert (await agent.approve(waiting))["error_code"] == "current_value_changed"


async def test_an_edit_of_a_column_that_a_credit_reads_stops_it(lite, tmp_path):
    async with shop(lite, tmp_path, budget=2) as agent:
        edit = "UPDATE customer SET bonus = 1000 WHERE id = 1"
        _, second = await previewed_together(agent, [credit(5)], [credit("bonus")], meanwhile=lambda: lite.sql(edit))
    assert (second["error_code"], balance(lite)) == ("current_value_changed", 5)


async def test_a_person_s_approval_does_not_carry_over_and_holds_no_turn(lite, tmp_path):
    async with shop(lite, tmp_path) as agent:
        tickets = [await agent.propose(TOOL, arguments(credit(amount))) for amount in (1, 2, 4)]
        ids = [each["command_id"] for each in tickets]
        await approve_together(agent.desk, tickets)
        first, *returned = [await at_rest(agent, each) for each in tickets]
        assert [each["state"] for each in (first, *returned)] == ["SUCCESS", "AWAITING_APPROVAL", "AWAITING_APPROVAL"]
        for status, after in zip(returned, (3, 5), strict=True):
            page = await agent.page(status)
            assert all(text in page for text in ("-credit: 1", f"+credit: {after}", ids[0]))
            assert "new preview" in status["say_to_user"]
        assert (await agent.approve(returned[1]))["state"] == "SUCCESS"
        again = await agent.approve(returned[0])
        assert (await agent.approve(again))["state"] == "SUCCESS"
    assert balance(lite) == 7


async def test_a_failed_ticket_needs_no_attention_once_its_retry_has_succeeded(lite, tmp_path):
    async with shop(lite, tmp_path) as agent, open_installation(load_config(agent.desk.home)) as at:

        def listed(conn):
            return {
                *attention.failed_after_approval(conn, at.tenant, 0),
                *attention.unwatched_failures(conn, at.tenant, 0),
            }

        waiting = [await agent.propose(TOOL, arguments(credit(n)), request_id=f"T-{n}") for n in (1, 2)]
        lite.sql("UPDATE customer SET credit = 50 WHERE id = 1")
        failed = [(await agent.approve(each))["command_id"] for each in waiting]
        again = await agent.propose(TOOL, arguments(credit(1)), request_id="T-1")
        assert await at.store.read(listed) == set(failed)
        assert (await agent.approve(again))["state"] == "SUCCESS"
        assert await at.store.read(listed) == {failed[1]}
    assert balance(lite) == 51


async def test_a_change_of_other_columns_needs_no_new_approval(lite, tmp_path):
    async with shop(lite, tmp_path) as agent:
        waiting = await agent.propose(TOOL, arguments(credit(5)))
        await agent.run(TOOL, arguments("UPDATE customer SET bonus = 2, updated_at = CURRENT_TIMESTAMP WHERE id = 1"))
        assert (await agent.approve(waiting))["state"] == "SUCCESS"


@on_all_databases
async def test_an_undo_counts_as_remit_s_own_change(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        done = await agent.run(TOOL, arguments(credit(5)))
        waiting = await agent.propose(TOOL, arguments(credit(2)))
        await agent.undo(done)
        assert (await agent.approve(await agent.approve(waiting)))["state"] == "SUCCESS"
    assert balance(db) == 2


async def test_a_plan_is_previewed_again_too(lite, tmp_path):
    async with shop(lite, tmp_path) as agent:
        plan = await agent.plan(call(TOOL, **arguments(credit(1, customer=2))), call(TOOL, **arguments(credit(2))))
        other = await agent.run(TOOL, arguments(credit(4)))
        returned = await agent.approve(plan)
        page = await agent.page(returned)
        assert all(text in page for text in ("-credit: 4", "+credit: 6", other["command_id"]))
        assert lite.sql("SELECT credit FROM customer ORDER BY id") == [(4,), (0,)]
        assert (await agent.approve(returned))["state"] == "SUCCESS"
    assert lite.sql("SELECT credit FROM customer ORDER BY id") == [(6,), (1,)]


class Profile:
    """A row with a JSON document, and statements for it in the database's dialect."""

    def __init__(self, db):
        self.db = db
        self.kind = db.settings().kind
        column_type = {"postgresql": "jsonb", "sqlite": "text"}.get(self.kind, "json")
        db.sql(f"CREATE TABLE profile (id integer PRIMARY KEY, meta {column_type})")
        db.sql("""INSERT INTO profile VALUES (1, '{"points": 10, "lang": "en"}')""")

    def set(self, name, value):
        if self.kind == "postgresql":
            return self._update(f"jsonb_set(meta, '{{{name}}}', '{json.dumps(value)}')")
        return self._update(f"json_set(meta, '$.{name}', {value!r})")

    def merge(self, **members):
        if self.kind == "postgresql":
            return self._update(f"meta || '{json.dumps(members)}'")
        function = "json_patch" if self.kind == "sqlite" else "json_merge_patch"
        return self._update(f"{function}(meta, '{json.dumps(members)}')")

    def add(self, name, amount):
        if self.kind == "postgresql":
            total = f"coalesce((meta->>'{name}')::numeric, 0) + {amount}"
            return self._update(f"jsonb_set(meta, '{{{name}}}', to_jsonb({total}))")
        return self._update(f"json_set(meta, '$.{name}', coalesce(json_extract(meta, '$.{name}'), 0) + {amount})")

    def stored(self):
        ((value,),) = self.db.sql("SELECT meta FROM profile")
        return value if isinstance(value, dict) else json.loads(value)

    def _update(self, expression):
        return [f"UPDATE profile SET meta = {expression} WHERE id = 1"]


@on_all_databases
async def test_a_rule_does_not_replace_what_another_command_wrote_inside_json(db, tmp_path):
    profile = Profile(db)
    keeping = [profile.set("points", 15), profile.merge(lang="de", level=0), profile.add("points", 4)]
    keeping += [profile.add("visits", 1), profile.add("visits", 2)]
    replacing = [profile.set("points", 17), profile.merge(points=19, t2=True), profile.set("level", 3)]
    async with shop(db, tmp_path, budget=9) as agent:
        statuses = await previewed_together(agent, *keeping, *replacing)
    assert [each["state"] for each in statuses] == ["SUCCESS"] * 5 + ["AWAITING_APPROVAL"] * 3
    assert profile.stored() == {"points": 19, "lang": "de", "level": 0, "visits": 3}


async def refused_tickets(agent, db, *statements):
    """Let a colleague's edit fail each statement. The request IDs are their positions."""
    waiting = [await agent.propose(TOOL, arguments(sql), request_id=str(n)) for n, sql in enumerate(statements)]
    db.sql("UPDATE customer SET credit = 50 WHERE id = 1")
    for status in waiting:
        assert (await agent.approve(status))["error_code"] == "current_value_changed"


async def add_rule(agent):
    assert (await agent.desk.asks("rule", "add", "credits", "--system", "shop.sql", "--count", "9")).code == 0


@on_all_databases
async def test_a_rule_approves_the_resend_of_a_refused_change_only_if_it_builds_on_the_row(db, tmp_path):
    capped = "UPDATE customer SET credit = CASE WHEN credit > 99 THEN credit ELSE 99 END WHERE id = 1"
    statements = [credit(1), "UPDATE customer SET credit = 7 WHERE id = 1", capped]
    async with shop(db, tmp_path) as agent:
        await refused_tickets(agent, db, *statements)
        await add_rule(agent)
        states = []
        for number in (0, 0, 1, 2):
            resent = await agent.propose(TOOL, arguments(statements[number]), request_id=str(number))
            states.append((await at_rest(agent, resent))["state"])
    assert (states, balance(db)) == (["SUCCESS"] * 2 + ["AWAITING_APPROVAL"] * 2, 51)


async def test_no_rule_approves_the_resend_of_a_constant_that_was_refused_in_its_preview(lite, tmp_path):
    constant = arguments("UPDATE customer SET credit = 7 WHERE id = 3")
    async with shop(lite, tmp_path, budget=9) as agent:
        assert (await agent.propose(TOOL, constant, request_id="T"))["state"] == "FAILED"
        lite.sql("INSERT INTO customer VALUES (3, 1, 1, NULL)")
        resent = await at_rest(agent, await agent.propose(TOOL, constant, request_id="T"))
    assert resent["state"] == "AWAITING_APPROVAL"


@pytest.mark.parametrize("decision", ["approve", "cancel", "reject"])
async def test_a_refusal_does_not_hide_from_a_rule_what_came_before_it(lite, tmp_path, decision):
    async with shop(lite, tmp_path) as agent:
        first = await agent.propose(TOOL, arguments(credit(1)))
        if decision == "approve":
            await agent.approve(first)
        else:
            assert (await agent.desk.asks(decision, first["command_id"], "--reason", "No")).code == 0
            await agent.ended(first)
        repeat = await agent.propose(TOOL, arguments(credit(1)), repeat_of=first["command_id"])
        lite.sql("UPDATE customer SET credit = 50 WHERE id = 1")
        assert (await agent.approve(repeat))["error_code"] == "current_value_changed"
        await add_rule(agent)
        resent = await at_rest(agent, await agent.propose(TOOL, arguments(credit(1))))
    assert (resent["state"], balance(lite)) == ("AWAITING_APPROVAL", 50)
