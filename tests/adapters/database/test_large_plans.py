"""A plan changes one table in several calls, each of which is too large to list or undo."""

import pytest

from adapters.database.preview.key_ranges import KeyRange, range_of
from adapters.database.preview.pinning import Pinning
from adapters.database.statement.text import tokenize
from adapters.database.write import tool
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import numbers
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected
from tests.support.database.writes import PAUSES

TABLE = f"""
CREATE TABLE big (id integer PRIMARY KEY, visits integer, code integer UNIQUE);
{numbers(65)} INSERT INTO big SELECT i, 0, i FROM n;
"""
VISITS = "SELECT visits, count(*) FROM big GROUP BY visits ORDER BY visits"
MAY_ASK = "another approval"


@pytest.fixture(autouse=True)
def ten_listed_rows(monkeypatch):
    monkeypatch.setattr("adapters.database.rows.changes.Budget.__init__.__defaults__", (10, 10**6))


def sql(text, rows=20):
    return call("shop_sql", **change(text, rows))


def visit(condition, rows=20):
    return sql(f"UPDATE big SET visits = visits + 1 WHERE {condition}", rows)


async def big(database, tmp_path):
    database.sql(TABLE)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, database)
    return connected(desk)


async def said_in_preview(agent, *calls):
    return (await agent.send("propose_plan", {"title": "Fill", "calls": list(calls), "preview": True}))["say_to_user"]


async def test_one_approval_covers_disjoint_ranges(any_db, tmp_path):
    ranges = ("id <= 20", "visits = 0 AND id BETWEEN 21 AND 40", "id > 40 AND id < 61")
    async with await big(any_db, tmp_path) as agent:
        waiting = await agent.plan(*map(visit, ranges), visit("id >= 61", 5))
        page = await agent.page(waiting)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert (PAUSES in page, MAY_ASK in waiting["say_to_user"]) == (False, False)
    assert any_db.sql(VISITS) == [(1, 65)]


async def test_a_wrong_count_or_an_edit_in_a_later_range_stops_the_plan_before_its_first_call(lite, tmp_path):
    async with await big(lite, tmp_path) as agent:
        assert (await agent.plan(visit("id <= 20"), visit("id > 20")))["error_code"] == "row_count_differs"
        waiting = await agent.plan(visit("id <= 20"), visit("id > 20", 45))
        lite.sql("UPDATE big SET visits = 7 WHERE id = 50")
        assert (await agent.approve(waiting))["error_code"] == "changed_since_preview"
    assert lite.sql(VISITS) == [(0, 64), (7, 1)]


async def test_a_plan_with_overlapping_ranges_warns_says_why_it_waits_and_can_be_withdrawn(lite, tmp_path):
    async with await big(lite, tmp_path) as agent:
        waiting = await agent.plan(visit("id <= 20"), visit("id >= 20", 46))
        assert (PAUSES in await agent.page(waiting), MAY_ASK in waiting["say_to_user"]) == (True, True)
        assert "covers all" not in waiting["say_to_user"]
        await agent.approve(waiting)
        paused = await agent.ended(waiting, or_state="AWAITING_APPROVAL")
        assert "depends on earlier calls" in paused["say_to_user"]
        ended = await agent.propose_undo(waiting)
    assert (ended["state"], ended["calls"]) == ("PARTLY_DONE", {"DONE": "1", "NOT_RUN": "2"})
    assert ("cannot be undone" in str(ended), "undoes them" in str(ended)) == (True, False)
    assert lite.sql(VISITS) == [(0, 45), (1, 20)]


async def test_a_call_that_depends_on_another_range_is_not_predicted(lite, tmp_path):
    plans = [
        (sql("UPDATE big SET id = id + 100 WHERE id <= 20"), visit("id > 100")),
        (visit("id <= 20"), sql("UPDATE big SET visits = (SELECT max(visits) FROM big) WHERE id > 45")),
        (sql("DELETE FROM big WHERE id <= 20"), sql("UPDATE big SET code = 1 WHERE id = 30", 1)),
    ]
    async with await big(lite, tmp_path) as agent:
        for calls in plans:
            assert MAY_ASK in await said_in_preview(agent, *calls)


async def test_a_plan_that_was_shown_without_its_later_rows_still_starts(lite, tmp_path, monkeypatch):
    async with await big(lite, tmp_path) as agent:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(tool, "Pinning", lambda _, planned: Pinning({}, planned))
            waiting = await agent.plan(visit("id <= 20"), visit("id > 45"))
        await agent.approve(waiting)
        assert (await agent.ended(waiting, or_state="AWAITING_APPROVAL"))["calls"] == {"DONE": "1", "WAITING": "2"}


async def test_a_preview_says_what_cannot_be_undone(lite, tmp_path):
    async with await big(lite, tmp_path) as agent:
        for rows in (10, 11):
            found = await agent.propose("shop_sql", change(f"DELETE FROM big WHERE id <= {rows}", rows), preview=True)
            assert ("cannot be undone" in found["say_to_user"]) == (rows == 11)
        assert "cannot be undone: 2." in await said_in_preview(agent, visit("id = 1", 1), visit("id > 45"))


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("(b.id >= -5 AND id < 9) AND (a OR b)", (-5, 8)),
        ("n BETWEEN 1 AND 2 AND id = 9007199254740993", (2**53 + 1, 2**53 + 1)),
        ("id < 9 AND a OR b", ()),
        ("NOT id < 9", ()),
        ("id NOT BETWEEN 1 AND 9", ()),
        ("id < 9 + n", ()),
        ("id < 9.5", ()),
        ("n BETWEEN 1 AND id < 9", ()),
        ("CASE WHEN a AND id < 9 AND b THEN 0 ELSE 1 END", ()),
    ],
)
def test_only_tests_that_every_row_must_pass_limit_the_range(condition, expected):
    assert range_of(tokenize(condition, "sqlite"), "id") == KeyRange(*expected)
