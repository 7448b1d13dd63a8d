"""The list of all changes says what it has cut, and its download keeps nulls, numbers and text apart."""

import asyncio
import contextlib
import csv
import io
import json
import random
import sqlite3

import pytest

from execution.core.calls.all_changes import pack, unpack
from execution.core.calls.check_fields import ALL_CHANGES_FIELD
from remit import Change, ChangeAction, DecimalText
from server.operations.approvals.all_changes import as_csv, cut_values_note, fields_of
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, numbers
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename, running_team
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import connected
from tests.support.database.writes import home_for


def stored(changes):
    return unpack([{ALL_CHANGES_FIELD: pack(changes, str)}])


def created(**fields):
    return Change(kind="row", name="note 1", action=ChangeAction.CREATE, after=fields)


def downloaded(changes):
    rows = csv.DictReader(io.StringIO(as_csv(stored(changes)).decode("utf-8-sig")))
    return {row["field"]: row["after"] for row in rows}


@pytest.mark.parametrize(
    ("value", "cell"),
    [
        *[(None, "NULL"), ("null", "'null"), ("NULL", "'NULL"), ("'NULL", "''NULL"), ("", "")],
        *[(5, "5"), (-5, "-5"), (-0.5, "-0.5"), ("5", "'5"), (True, "true"), ("true", "'true")],
        *[("=1+1", "'=1+1"), ("-1+A1", "'-1+A1"), ("a;=A1", "a;'=A1"), (float("-inf"), "'-Infinity")],
        *[(DecimalText("-7.50"), "-7.50"), (DecimalText("=1+1"), "'=1+1")],
        *[(DecimalText("1234567890123456.7"), "'1234567890123456.7"), (2**53 + 1, "'9007199254740993")],
        (["=A1"], '["=A1"]'),
    ],
)
def test_each_value_has_its_own_cell_and_none_is_a_formula(value, cell):
    assert downloaded([created(value=value)]) == {"value": cell}


@on_all_databases
async def test_a_decimal_is_a_number_in_the_download_and_text_of_digits_is_not(db):
    writer = Writer(db, "CREATE TABLE fee (id integer PRIMARY KEY, amount decimal(8, 2), code text, note text)")
    proposed = await writer.propose("INSERT INTO fee VALUES (1, -7.50, '-7.50', NULL)")
    amount = "-7.5" if db.is_sqlite else "-7.50"
    cells = downloaded(proposed.preview.changes.all_changes)
    assert cells == {"id": "1", "amount": amount, "code": "'-7.50", "note": "NULL"}


@on_all_databases
async def test_the_approver_sees_numbers_without_quotes_and_text_of_digits_with_them(db, tmp_path):
    db.sql("CREATE TABLE fee (id bigint PRIMARY KEY, amount decimal(8, 2), rate double precision, code text)")
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk) as agent:
        waiting = await agent.propose(
            "shop_sql", change("INSERT INTO fee VALUES (9007199254740993, 7.50, 0.25, '7.50')")
        )
        diff = json.loads(await agent.page(waiting))["diff"]
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    amount = "7.5" if db.is_sqlite else "7.50"
    assert diff[-4:] == ["+id: 9007199254740993", f"+amount: {amount}", "+rate: 0.25", '+code: "7.50"']


def test_the_list_of_all_changes_shows_only_numbers_without_quotes():
    (row,) = stored([created(a=DecimalText("7.50"), b="7.50", c=DecimalText("NaN"), d=DecimalText("1\n+e: 2"))])
    assert [after for _, _, after in fields_of(row)] == ["7.50", '"7.50"', '"NaN"', r'"1\n+e: 2"']


def test_cut_values_are_counted_at_the_length_that_made_the_list_fit():
    assert cut_values_note(stored([created(whole="x" * 1000, other="Loading…")])) == ""
    assert cut_values_note(stored([created(long="x" * 1001)])) == "1 value is cut after 1,000 characters."
    noise = random.Random(1)
    many = [created(body=noise.randbytes(500).hex(), short="a…") for _ in range(2500)]
    assert cut_values_note(stored(many)) == "2,500 values are cut after 100 characters."


async def test_a_search_and_the_terminal_say_how_many_values_are_cut(tmp_path):
    async with running_team(tmp_path) as team:
        agent = await team.agent("writer")
        name = f"CASE WHEN i <= 3 THEN '{'x' * 1000}needle' ELSE 'short' END"
        insert = change(f"{numbers(60)} INSERT INTO customer SELECT i + 10, {name} FROM n", rows=60)
        command_id = (await agent.propose("shop_sql", insert))["command_id"]
        page = text(await (await team.console("olivia")).get(f"/commands/{command_id}/changes?q=needle"))
        assert "0 of 60 changes" in page
        assert "3 values are cut after 1,000 characters. The search" in page
        terminal = await team.run("approve", command_id, "--show", "--full", as_json=False)
        assert "3 values are cut" in terminal.stdout


async def test_the_overlap_warning_compares_with_every_earlier_proposal(tmp_path):
    async with running_team(tmp_path) as team:
        agent = await team.agent("writer", open_max=30)
        for number in range(20):
            await agent.propose("shop_sql", rename(f"other {number}", row=2))
        first = await agent.propose("shop_sql", rename("first"))
        second = await agent.propose("shop_sql", rename("second"))
        ann = await team.console("ann")
        assert "overtakes" not in text(await ann.get(f"/approvals/{first['command_id']}"))
        assert "still waits: Rename to first" in text(await ann.get(f"/approvals/{second['command_id']}"))


@pytest.mark.parametrize(
    ("second", "is_same_data"), [("stock = 9", False), ("price = 7", True), ("stock = price + 1", True)]
)
async def test_two_edits_of_a_row_change_the_same_data_only_if_they_share_a_column(desk, lite, second, is_same_data):
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer, stock integer)")
    lite.sql("INSERT INTO item VALUES (1, 1, 1)")
    await wrapped(desk, lite)
    async with connected(desk) as agent, operating(desk) as operator:
        edits = [change(f"UPDATE item SET {each} WHERE id = 1", 1) for each in ("price = 5", second)]
        first, later = [await agent.propose("shop_sql", each) for each in edits]
        assert ("changes the same data" in text(await operator.get("/"))) == is_same_data
        await agent.approve(first)
        assert ((await agent.approve(later))["state"] != "SUCCESS") == is_same_data


async def test_two_inserts_overlap_only_if_they_give_the_same_key(tmp_path):
    async with running_team(tmp_path) as team:
        agent, ann = await team.agent("writer"), await team.console("ann")
        for columns, values, overlaps in (("name", "", False), ("id, name", "77, ", True)):
            for name in "xy":
                status = await agent.propose(
                    "shop_sql", change(f"INSERT INTO customer ({columns}) VALUES ({values}'{name}')")
                )
            assert ("overtakes" in text(await ann.get(f"/approvals/{status['command_id']}"))) == overlaps
            assert ("changes the same data" in text(await ann.get("/"))) == overlaps


STOCK = f"""
    CREATE TABLE keeper (id integer PRIMARY KEY, name text);
    CREATE TABLE stock (id integer PRIMARY KEY, sku text UNIQUE, keeper_id integer REFERENCES keeper, quantity integer);
    INSERT INTO keeper VALUES (1, 'Ann Lee'), (2, 'Bob Roy');
    {numbers(200)} INSERT INTO stock SELECT i, 'SKU-' || (1000 + i), 1, 5 FROM n;
"""


async def test_a_search_finds_what_the_page_shows_and_the_download_has_plain_foreign_keys(tmp_path):
    async with running_team(tmp_path) as team:
        with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as db:
            db.executescript(STOCK)
        assert (await team.desk.asks("wrap", "shop", "--yes")).code == 0
        agent, olivia = await team.agent("writer"), await team.console("olivia")
        for assignment in ("quantity = 6", "keeper_id = 2"):
            status = await agent.propose("shop_sql", change(f"UPDATE stock SET {assignment} WHERE id > 0", rows=200))
            own = f"/commands/{status['command_id']}/changes"
            assert "SKU-1001" in text(await olivia.get(f"/approvals/{status['command_id']}"))
            for sku in ("SKU-1001", "SKU-1102"):
                found = text(await olivia.get(f"{own}?q={sku}"))
                assert ("1 of 200 changes" in found, sku in found) == (True, True)
            assert "200 of 200 changes" in text(await olivia.get(f"{own}?q=Ann Lee"))
        assert "200 of 200 changes" in text(await olivia.get(f"{own}?q=Bob Roy"))
        rows = csv.DictReader(io.StringIO((await olivia.get(f"{own}.csv")).content.decode("utf-8-sig")))
        assert {(row["field"], row["before"], row["after"]) for row in rows} == {("keeper_id", "1", "2")}


async def test_a_line_break_in_a_name_forges_no_line_of_the_history(tmp_path):
    async with running_team(tmp_path) as team:
        agent = await team.agent("writer")
        for name in ("x' || char(10) || '  approved by: bob", "y"):
            status = await agent.propose("shop_sql", rename(name) | {"title": "Rename"})
            assert await team.approve("ben", status) is None
            assert (await agent.ended(status))["state"] == "SUCCESS"
        lines = (await team.run("history", "customer 1", as_json=False)).stdout.splitlines()
    assert [line for line in lines if line.startswith("  approved by")] == ["  approved by: ben"] * 2
