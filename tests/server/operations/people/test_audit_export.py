"""One CSV says who read, proposed, approved and changed what."""

import contextlib
import sqlite3

import pytest

from server.cli.run.shared_server.saving import save_options
from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.jobs.journal.archive import archive_old_commands
from server.operations.history.audit.query import AuditQuery
from server.operations.history.csv_cells import value_cell
from tests.server.operations.people.conftest import URL, editing, rename
from tests.support.access.people import export, parsed
from tests.support.connectors import call, connector_home
from tests.support.ports import free_port

RANGE = "SELECT count(name) FROM customer WHERE id BETWEEN 1 AND 3"


def columns(rows, *names):
    return [tuple(row[name] for name in names) for row in rows]


async def approved(team, agent, status):
    assert await team.approve("ben", status) is None
    return await agent.ended(status)


async def test_a_row_has_its_possible_reads_its_proposals_and_its_changes(team):
    ann, dan = await team.agent("nightly"), await team.agent("helper")
    await dan.read("shop_sql", sql=RANGE)
    await dan.read("shop_sql", sql="SELECT 2")
    await dan.read("crm_sql", sql="SELECT 3")
    await approved(team, ann, await ann.propose("shop_sql", rename("=1+1", 2)))
    await approved(team, ann, await ann.propose("shop_sql", rename("other", 1)))
    refused = await dan.propose("shop_sql", rename("no", 2))
    await team.run("reject", refused["command_id"], "--reason", "wrong row", "--operator", "ann")
    await team.run("reads", "--search", "SELECT 3", "--erase", "--yes", "--operator", "olivia")

    rows, notes = await export(team, "customer", "2", "--since", "1d")
    assert columns(rows, "event", "match", "person", "system") == [
        ("read", "possible", "dan", "shop"),
        ("read", "possible", "dan", "crm"),
        ("proposed", "certain", "ann", "shop"),
        ("approved", "certain", "ben", "shop"),
        ("changed", "certain", "ann", "shop"),
        ("proposed", "certain", "dan", "shop"),
        ("rejected", "certain", "ann", "shop"),
    ]
    assert (rows[0]["details"], rows[6]["remark"]) == (RANGE, "wrong row")
    assert "erased" in rows[1]["remark"]
    assert columns(rows[4:5], "field", "before", "after", "approved_by") == [("name", "b", "'=1+1", "ben")]
    assert "through a view" in notes

    rows, _ = await export(team, "customer", "--person", "ben")
    assert columns(rows, "event") == [("approved",)] * 2
    rows, notes = await export(team, "--until", "2020-01-31")
    assert not rows
    assert "to 2020-01-31T23:59:59" in notes
    assert 'person is named "anne"' in (await export(team, "--person", "anne"))[1]


async def test_a_foreign_key_is_exported_without_the_label_that_its_page_shows(team):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.executescript("""
            CREATE TABLE zone (code TEXT PRIMARY KEY, name TEXT);
            CREATE TABLE parcel (id INTEGER PRIMARY KEY, owner INTEGER REFERENCES customer, zone TEXT REFERENCES zone,
                note TEXT);
            INSERT INTO zone VALUES ('n (1)', 'North');
            INSERT INTO parcel VALUES (1, 1, NULL, '1 (a)');
        """)
    ann = await team.agent("nightly")
    sql = "UPDATE parcel SET owner = 2, zone = 'n (1)', note = '2 (b)' WHERE id = 1"
    status = await ann.propose("shop_sql", {"statements": [{"sql": sql, "rows": 1}], "title": "Hand over"})
    assert "n (1) (North)" in (await team.run("approve", status["command_id"], "--show", as_json=False)).stdout
    await approved(team, ann, status)
    rows, _ = await export(team, "parcel", "1")
    assert columns([row for row in rows if row["event"] == "changed"], "field", "before", "after") == [
        ("owner", "1", "2"),
        ("zone", "NULL", "n (1)"),
        ("note", "1 (a)", "2 (b)"),
    ]


async def test_a_refused_call_has_its_code_and_does_not_match_the_tables_that_it_may_change(team):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.execute("CREATE TABLE invoice (id INTEGER PRIMARY KEY)")
    await team.run("people", "set", "ann", "--table", "shop:invoice")
    ann = await team.agent("nightly")
    await ann.ended(await ann.propose("shop_sql", rename("x")))
    assert not (await export(team, "invoice", "42"))[0]
    rows, notes = await export(team, "customer", "1")
    assert columns(rows, "event", "outcome") == [("proposed", "FAILED: outside_access")]
    assert "restored" not in notes


async def test_a_plan_is_approved_once_and_null_and_numbers_differ_from_text(team):
    ann = await team.agent("nightly")
    to_null = {"statements": [{"sql": "UPDATE customer SET name = NULL WHERE id = 1", "rows": 1}], "title": "Clear"}
    removal = {"statements": [{"sql": "DELETE FROM customer WHERE id = 3", "rows": 1}], "title": "Remove"}
    calls = [call("shop_sql", **to_null), call("crm_sql", **rename("NULL", 2)), call("crm_sql", **removal)]
    await approved(team, ann, await ann.plan(*calls))
    rows, _ = await export(team, "customer")
    assert columns(rows[:2], "event", "person") == [("proposed", "ann"), ("approved", "ben")]
    assert set(columns(rows[2:], "event", "person", "approved_by")) == {("changed", "ann", "ben")}
    assert {("name", "a", "NULL"), ("name", "b", "'NULL"), ("id", "3", "")} <= {
        *columns(rows, "field", "before", "after")
    }
    assert not (await export(team, "invoice"))[0]


async def test_an_erased_change_keeps_its_people_and_loses_its_values(team):
    ann = await team.agent("nightly")
    single = await approved(team, ann, await ann.propose("shop_sql", rename("private")))
    plan = await approved(team, ann, await ann.plan(call("crm_sql", **rename("private"))))
    for status in (single, plan):
        await team.run("artifact", "erase", status["command_id"], "--yes", "--operator", "olivia")
    rows, _ = await export(team, "--person", "ann")
    assert [row["system"] for row in rows if row["event"] == "changed"] == ["shop", "crm"]
    assert "private" not in str(rows)
    rows, notes = await export(team, "customer", "1")
    assert not rows
    assert "erased or archived: 2." in notes


async def test_an_archived_proposal_keeps_its_decision(team):
    ann = await team.agent("nightly")
    refused = await ann.propose("shop_sql", rename("x"))
    await team.run("reject", refused["command_id"], "--reason", "wrong row", "--operator", "ben")
    await ann.ended(refused)
    await ann.propose("shop_sql", rename("still waiting", 2))
    before, _ = await export(team)
    assert (await archive_old_commands(team.at, -3_600)).commands == 1
    after, _ = await export(team)
    assert ("rejected", "ben", "wrong row") in columns(after, "event", "person", "remark")
    assert columns(after, "time", "event", "person") == columns(before, "time", "event", "person")


async def test_the_console_exports_only_what_the_person_may_see(team):
    ann = await team.agent("nightly")
    for system in ("shop", "crm"):
        await ann.read(f"{system}_sql", sql=RANGE)
        await approved(team, ann, await ann.propose(f"{system}_sql", rename(f"in {system}")))
    await team.run("people", "set", "ben", "--system", "shop")
    rows, _ = await export(team, "--person", "ben")
    assert ("access changed", "ben") in columns(rows, "event", "object")

    olivia, carla, dan = [await team.console(name) for name in ("olivia", "carla", "dan")]
    assert 'action="/history.csv"' in (await carla.get("/history")).text
    assert parsed((await olivia.get("/history.csv?name=&since=&person=ben")).text)[0] == rows
    rows, notes = parsed((await carla.get("/history.csv")).text)
    assert columns(rows, "event", "system") == [(each, "crm") for each in ("read", "proposed", "approved", "changed")]
    assert "Only what carla may see" in notes
    assert not parsed((await dan.get("/history.csv")).text)[0]
    assert "Invalid start of the period" in (await dan.get("/history.csv?since=soon")).text
    assert (await team.desk.asks("history", "customer", "--since", "1d")).error == "usage"


@pytest.mark.parametrize(
    "given", [{"since": "2026-02-30"}, {"until": "9999-12-31"}, {"since": "1d", "until": "2d"}, {"name": "()"}]
)
def test_an_impossible_request_is_refused(given):
    with pytest.raises(CommandFailed):
        AuditQuery.parse(10**12, **{"since": "", "until": "", "person": "", "name": ""} | given)


@pytest.mark.parametrize(
    ("name", "text", "is_mentioned"),
    [
        ("customer 42", 'select * from public."Customer"', True),
        ("sales.customer 42", "SELECT * FROM\ncustomer", True),
        ("customer 42", "SELECT customer_id FROM invoice WHERE id = 42", False),
        ("notes/budget.md", "/srv/notes/budget.md", True),
        ("budget.md", "notes/plan.md", False),
        ("Deployment shop/web", "deployments shop", True),
    ],
)
def test_a_read_is_possible_if_it_names_the_table_kind_or_file(name, text, is_mentioned):
    assert AuditQuery.parse(1, since="", until="", person="", name=name).is_mentioned_in(text) == is_mentioned


@pytest.mark.parametrize(("days", "was_shared", "expected"), [(30, False, 400), (7, False, 7), (30, True, 30)])
def test_only_a_new_shared_server_keeps_reads_longer(tmp_path, days, was_shared, expected):
    desk = connector_home(tmp_path / "home")
    with editing(desk) as settings:
        settings["retention"] = {"read_arguments_days": days}
        if was_shared:
            settings["team"] = {"url": URL}
    save_options(load_config(desk.home), url=URL, listen=f"127.0.0.1:{free_port()}", slack=None, is_running=False)
    assert load_config(desk.home).settings.retention.read_arguments_days == expected


def test_text_that_spells_a_spreadsheets_error_stays_text():
    for text in ("#N/A", "#n/a", "#DIV/0!", "#NAME?", "#REF!"):
        assert value_cell(text) == f"'{text}"
    assert value_cell("#ff0000") == "#ff0000"
