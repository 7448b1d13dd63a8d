"""A write that would replace someone's change since its agent's read is refused, or a person is warned."""

import asyncio

import pytest

from adapters.database.stale_reads.readings import Reading
from execution.engine.stale_reads import history
from execution.proposal import Proposer
from server.gateway import gateway
from server.jobs.outcomes import send_outcomes
from server.operations.approvals import approvals
from server.operations.approvals.new_preview import preview_again
from tests.adapters.database.wrapping import section, wrapped
from tests.support.connectors import call, message
from tests.support.stale_reads import PRODUCTS, TEXT, Rows, files, issues, rows, sql_call, under_rule

pytestmark = pytest.mark.slow

READ = ("read",)
SOLD = ("edit", "stock = 8")
SET = ("write", "stock = 7")
WARNING = "since the agent read it"


def reading(sql):
    return [("read", sql), SOLD, SET]


ROWS = {
    "star": [READ, SOLD, SET],
    "key in the condition": reading("select stock from product where {n} = id and price > 0 limit 1;"),
    "key in the result": reading("SELECT stock AS n, id FROM product ORDER BY id"),
    "unique key": reading("SELECT p.stock FROM product AS p WHERE (p.sku = 'sku-{n}')"),
    "join": reading("SELECT s.stock, p.stock FROM shelf s JOIN product p ON p.id = s.product_id WHERE p.id = {n}"),
    "stars": reading("SELECT 1 + 1, p.*, s.* FROM shelf s, product p WHERE p.id = s.product_id"),
    "with": reading("WITH s AS (SELECT * FROM shelf) SELECT id, stock FROM product WHERE id IN (SELECT id FROM s)"),
    "the same number": [READ, ("edit", "stock = 11"), ("write", "stock = 11")],
    "behind a read of another column": [READ, SOLD, ("read", "SELECT id, note FROM product"), SET],
    "behind that value in another row": [READ, ("edit", "stock = 3"), ("read", "SELECT 39 AS id, 3 AS stock"), SET],
    "an own write on top of the edit": [READ, SOLD, ("write", "stock = stock - 1"), ("write", "stock = 1")],
    "an edit on top of an own write": [READ, ("write", "stock = 9"), SOLD, SET],
    "null": [READ, ("edit", "stock = NULL"), SET],
    "a later statement": [READ, SOLD, ("write", "stock = stock - 1", "stock = 7")],
    "case": [READ, SOLD, ("write", "stock = CASE id WHEN {n} THEN 7 ELSE stock END")],
    "computed constant": [READ, SOLD, ("write", "stock = abs(10 - 3)")],
    "computed from another column": [READ, SOLD, ("write", "stock = price * 2")],
    "subquery": [READ, SOLD, ("write", "stock = (SELECT stock FROM shelf WHERE id = 1)")],
    "a condition on another value": [
        READ,
        SOLD,
        ("write", "UPDATE product SET stock = 7 WHERE id = {n} AND stock > 0"),
    ],
}
MORE = f"{TEXT}four\n"
WRITE = ("write", "new\n")
FILES = {
    "edited": [READ, ("edit", MORE), WRITE],
    "among several": [("read", "read_multiple_files"), ("edit", MORE), WRITE],
    "the older tool": [("read", "read_file"), ("edit", MORE), WRITE],
    "behind a partial read": [READ, ("edit", MORE), ("read", "read_text_file", {"head": 1}), WRITE],
    "all lines from the top": [("read", "read_text_file", {"head": 200}), ("edit", MORE), WRITE],
    "all lines from the end": [("read", "read_text_file", {"tail": 200}), ("edit", MORE), WRITE],
    "created after a listing": [("edit", None), ("read", "list_directory"), ("edit", MORE), WRITE],
    "created after a listing with sizes": [
        ("edit", None),
        ("read", "list_directory_with_sizes"),
        ("edit", MORE),
        WRITE,
    ],
    "created after a tree": [("edit", None), ("read", "directory_tree"), ("edit", MORE), WRITE],
    "created after a look at its path": [("edit", None), ("read", "get_file_info"), ("edit", MORE), WRITE],
    "created": [("edit", None), READ, ("edit", MORE), WRITE],
    "deleted": [READ, ("edit", None), WRITE],
    "an own edit on top": [READ, ("edit", MORE), ("write", "1", "one"), WRITE],
    "an edit on top of an own write": [READ, ("write", "mine\n"), ("edit", MORE), WRITE],
    "the same number": [("edit", '{"n":10}'), READ, ("edit", '{"n":11}'), ("write", '{"n":11}')],
}
THEIRS = ("edit", {"body": "Theirs"})
BODY = ("write", {"body": "Mine"})
ISSUES = {
    "edited": [READ, THEIRS, BODY],
    "a reference": [READ, ("edit", {"labels": ["urgent"]}), ("write", {"labels": ["bug"]})],
    "filled in": [("edit", {"labels": []}), READ, ("edit", {"labels": ["urgent"]}), ("write", {"labels": ["bug"]})],
    "an edit on top of an own write": [READ, ("write", {"body": "First"}), THEIRS, BODY],
    "behind an own comment": [READ, THEIRS, ("write", {"body": "Hello"}, "add_comment"), BODY],
}


async def check_refusals(system, sequences, state_of):
    """The same call is a duplicate until its agent has read again. Then a rule approves it."""
    for number, (name, (*earlier, (_, *given))) in enumerate(sequences.items(), start=1):
        await system.play(number, earlier)
        before = state_of(number)
        options = {"request_id": f"T-{number}"} if number % 2 else {}
        refused = await system.write(number, *given, **options)
        assert (refused.get("error_code"), refused["next_action"]) == ("changed_since_read", "fix_input"), (
            name,
            refused,
        )
        assert str(number) in message(refused)
        assert "again" in refused["fix"]
        assert state_of(number) == before
        duplicate = await system.write(number, *given, **options)
        assert (duplicate["command_id"], duplicate.get("to_repeat")) == (refused["command_id"], None)
        await system.read(number)
        assert (await system.write(number, *given, **options))["state"] == "SUCCESS", name


async def test_rows(desk, any_db):
    insert = "INSERT INTO product (id, stock) VALUES ({n}, 7)"
    upsert = "ON DUPLICATE KEY UPDATE stock = VALUES(stock)"
    joined = "UPDATE product JOIN (SELECT {n} AS id, 7 AS n) v ON v.id = product.id SET stock = v.n"
    if not any_db.is_mysql:
        upsert = "ON CONFLICT (id) DO UPDATE SET stock = excluded.stock"
        joined = "UPDATE product SET stock = v.column2 FROM (VALUES ({n}, 7)) AS v WHERE v.column1 = product.id"
    more = {"upsert": [READ, SOLD, ("write", f"{insert} {upsert}")], "values": [READ, SOLD, ("write", joined)]}
    async with rows(desk, any_db) as system:
        await check_refusals(system, ROWS | more, lambda number: system.value(number, "stock"))
        await system.read(50)
        any_db.sql("INSERT INTO product (id, stock) VALUES (50, 1)")
        assert (await system.write(50, f"{insert} {upsert}"))["error_code"] == "changed_since_read"


@pytest.mark.services
async def test_files(desk, tmp_path):
    async with files(desk, tmp_path / "notes") as system:
        await check_refusals(system, FILES, lambda each: system.path(each).exists() and system.path(each).read_text())
        assert system.path(1).read_text() == "new\n"


async def test_paired_objects(desk, tmp_path):
    async with issues(desk, tmp_path / "tracker") as system:
        await check_refusals(system, ISSUES, system.store.issue)
        await system.play(20, [READ, THEIRS])
        assert (await system.write(20, {}, "delete_issue"))["error_code"] == "changed_since_read"
        await system.play(21, [READ, BODY, ("write", {"body": "Bye"}, "add_comment")])
        assert WARNING not in str(await system.write(21, {}, "delete_issue"))


async def test_a_call_for_a_whole_object_gets_a_note_that_stops_no_rule(desk, tmp_path):
    whole = ("write", {"note": "archive"})
    async with issues(desk, tmp_path / "tracker") as system:
        done = await system.play(1, [READ, THEIRS, whole])
        assert (done["state"], done["approval"]["rule"], WARNING in done["warnings"][0]) == ("SUCCESS", "all", True)
        for number, steps in enumerate(([READ], [THEIRS], [READ, BODY], [READ, THEIRS, READ]), start=2):
            assert WARNING not in str(await system.play(number, [*steps, whole])), steps
        await system.play(9, [READ, THEIRS])
        plan = await system.agent.plan(*(call("bugs_update_issue", issue_number=each, note="x") for each in (8, 9)))
        assert WARNING in await system.agent.page(plan)
        assert (await system.agent.approve(plan))["state"] == "SUCCESS"


async def test_the_deletion_of_a_changed_row_is_refused(desk, lite):
    deletion = ("write", "DELETE FROM product WHERE id = {n}")
    async with rows(desk, lite) as system:
        refused = await system.play(1, [READ, SOLD, deletion])
        assert refused["error_code"] == "changed_since_read"
        assert "stock of product 1" in message(refused)
        assert system.value(1, "stock") == 8
        assert (await system.play(1, [READ, deletion]))["approval"]["rule"] == "all"


@pytest.mark.parametrize("line", ["", 'stale_writes = "warn"\n', 'stale_writes = "refuse"\n'])
async def test_the_former_setting_loads_and_has_no_effect(desk, lite, line):
    lite.sql(PRODUCTS)
    await wrapped(desk, lite)
    assert "stale_writes" not in section(desk)
    desk.rewrite("[intent.shop]\n", f"[intent.shop]\n{line}")
    async with under_rule(desk, "shop.sql") as agent:
        system = Rows(agent, lite)
        assert (await system.play(1, [READ, SOLD, SET]))["error_code"] == "changed_since_read"
        assert system.value(1, "stock") == 8
        assert (await system.play(1, [READ, SET]))["approval"]["rule"] == "all"


async def test_only_a_call_that_never_ran_is_new_after_a_read(desk, lite):
    async with rows(desk, lite) as system:
        done = await system.play(1, [READ, SET])
        await system.play(1, [READ, SOLD])
        refused = await system.write(1, "stock = 7")
        assert refused["error_code"] == "changed_since_read"
        assert refused["command_id"] != done["command_id"]
        assert "--repeats" in (await system.play(1, [READ, SET]))["approval"]["why_manual"]

        refused = await system.play(2, [READ, SOLD, SET])
        system.edit(2, "stock = 10")
        assert (
            "--repeats"
            in (await system.write(2, "stock = 7", repeat_of=refused["command_id"]))["approval"]["why_manual"]
        )


async def test_a_preview_that_a_person_asks_for_only_warns(desk, lite):
    lite.sql(PRODUCTS)
    await wrapped(desk, lite)
    async with desk.serving() as agent:
        await agent.read("shop_sql", sql="SELECT * FROM product")
        waiting = await agent.propose("shop_sql", sql_call(1, "stock = 7"))
        lite.sql("UPDATE product SET stock = 8")
        await agent.read("shop_sql", sql="SELECT * FROM product")  # too late to have shaped the proposal
        shown = await approvals.load_pending_approval(agent.installation, waiting["command_id"])
        await preview_again(agent.installation, shown, next(desk.home.glob("operators/*.pem")).stem)
        waiting = await agent.settled(waiting)
        assert (waiting["state"], "stock of product 1" in waiting["warnings"][0]) == ("AWAITING_APPROVAL", True)


async def test_a_plan_is_checked_by_its_first_write_of_each_value(desk, lite):
    def setting(number, stock):
        return call("shop_sql", **sql_call(number, f"stock = {stock}"))

    async with rows(desk, lite) as system:
        await system.read(0, "SELECT * FROM product")
        assert (await system.agent.run_plan(setting(1, 1), setting(1, 2)))["state"] == "SUCCESS"
        system.edit(3, "stock = 8")
        calls = (setting(1, 3), setting(2, 3), setting(3, 3))
        refused = await system.agent.plan(*calls)
        assert (refused["error_code"], refused["next_action"]) == ("changed_since_read", "fix_input")
        assert "stock of product 3" in message(refused)
        assert system.value(1, "stock") == 2
        read = await system.read(3)
        assert (await system.agent.plan(*calls, based_on=[read["command_id"]]))["error_code"] == "based_on_unusable"
        assert (await system.agent.run_plan(*calls))["state"] == "SUCCESS"


@pytest.mark.services
async def test_a_plan_of_files(desk, tmp_path):
    async with files(desk, tmp_path / "notes") as system:
        first, second, moved = (str(system.path(each)) for each in (1, 2, "moved"))
        for each in (1, 2, "moved"):
            await system.read(each)
        calls = [call("files_write_file", path=first, content=text) for text in "ab"]
        calls += [call("files_move_file", source=second, destination=moved)]
        calls += [call("files_write_file", path=moved, content="c")]
        assert (await system.agent.run_plan(*calls))["state"] == "SUCCESS"
        system.edit(1, MORE)
        refused = await system.agent.plan(
            *(call("files_write_file", path=each, content="d") for each in (moved, first))
        )
        assert (refused["error_code"], first in message(refused)) == ("changed_since_read", True)


async def test_a_stale_read_is_found_behind_newer_ones_or_a_person_is_warned(desk, lite, monkeypatch):
    async with rows(desk, lite) as system:
        await system.play(1, [READ, SOLD])
        for _ in range(history.PAGE_READS + 2):
            await system.read(2)
        assert (await system.write(1, "stock = 7"))["error_code"] == "changed_since_read"
        monkeypatch.setattr(history, "READS_MAX", 1)
        assert WARNING in (await system.write(1, "stock = 6"))["approval"]["why_manual"]


async def test_a_limit_on_own_writes_leaves_the_decision_to_a_person(desk, lite, monkeypatch):
    monkeypatch.setattr(history, "OWN_WRITES_MAX", 1)
    steps = [READ, ("write", "stock = stock + 1"), ("write", "stock = stock + 2"), SET]
    async with rows(desk, lite) as system:
        assert WARNING in (await system.play(1, steps))["approval"]["why_manual"]


async def test_a_read_that_cannot_be_interpreted_leaves_the_decision_to_a_person(desk, lite, monkeypatch):
    monkeypatch.setattr(Reading, "match", lambda *_: 1 / 0)
    async with rows(desk, lite) as system:
        assert WARNING in (await system.play(1, [READ, SET]))["approval"]["why_manual"]


async def test_a_token_that_may_not_repeat_can_propose_again_after_a_read(desk, lite, monkeypatch):
    monkeypatch.setattr(gateway, "Proposer", lambda **claims: Proposer(**claims | {"may_repeat": False}))
    async with rows(desk, lite) as system:
        assert (await system.play(1, [READ, SOLD, SET]))["error_code"] == "changed_since_read"
        done = await system.play(1, [READ, SET])
        assert done["approval"]["rule"] == "all"
        again = await system.write(1, "stock = 7", repeat_of=done["command_id"])
        assert again.get("code") == "repeat_not_granted"


async def test_the_event_says_what_to_read_again(desk, lite, receiver):
    lite.sql(PRODUCTS)
    await wrapped(desk, lite)
    async with desk.serving() as agent:
        assert (await desk.asks("webhook", "set", "writer", receiver.url)).code == 0
        sender = asyncio.create_task(send_outcomes(agent.installation))
        refused = await Rows(agent, lite).play(1, [READ, SOLD, SET])
        data = (await receiver.hears(refused, "failed")).data
        sender.cancel()
    assert (data["outcome"], data["error_code"]) == ("failed", "changed_since_read")
    assert "stock of product 1" in data["comment"]
