"""A person stops an agent in the console, undoes its work, and gets a report of what is left."""

import contextlib
import csv
import io
import re
import sqlite3
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from server.console.app import console_app
from tests.adapters.database.triggers import refusing
from tests.adapters.database.wrapping import change, wrapped
from tests.server.console.visitor import Visitor, forms, text
from tests.server.setup.wrapping.profiled import FILES, write
from tests.support.access.people import previewed
from tests.support.agent_work import sql_call, working

PAGE = "/agents/writer"
NOTES = "CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'a'), (2, 'b'), (3, 'c');"


def set_note(number, body):
    return f"UPDATE note SET body = '{body}' WHERE id = {number}"


def bodies(database):
    return [body for (body,) in database.sql("SELECT body FROM note ORDER BY id")]


def rows_of(download):
    return list(csv.DictReader(io.StringIO(download.content.decode("utf-8-sig"))))


@pytest.fixture
async def bot(desk, lite):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


async def logged_in(bot, name="olivia", rights=""):
    if rights:
        with bot.desk.settings.open("a") as settings:
            settings.write(f'\n[operator.{name}]\nkey = "{bot.desk.staffed(name)}"\n{rights}\n')
    visitor = Visitor(console_app(bot.installation))
    await visitor.logs_in(name)
    return visitor


def share(desk):
    """Only a shared server hides commands from its approvers."""
    with desk.settings.open("a") as settings:
        settings.write('\n[team]\nurl = "https://remit.example"\n')


async def signed(visitor, page, action, **fields):
    """Submit a form, sign what it prepares, and return where that leads."""
    confirmation = (await visitor.submit(page, action, **fields)).json()["go"]
    return (await visitor.submit(await visitor.get(confirmation), confirmation)).json()["go"]


async def proposed_undo(bot, visitor, page, **fields):
    command_id = (await signed(visitor, page, f"{PAGE}/undo", **fields)).rpartition("/")[2]
    await previewed(bot.operator, command_id)
    return command_id, await visitor.get(f"/approvals/{command_id}")


async def report_after_approval(bot, visitor, command_id, page):
    approved = await visitor.submit(page, f"/approvals/{command_id}")
    assert approved.json() == {"go": f"/commands/{command_id}"}
    await bot.operator.result({"command_id": command_id})
    return await visitor.get(f"/commands/{command_id}")


async def test_stopping_and_one_approval_put_back_what_nobody_else_touched(bot, lite):
    for body in ("first", "second"):
        await bot.sql(set_note(1, body))
    edited = await bot.does("shop_sql", {**change(set_note(2, "wrong"), 1), "title": "=1+1"})
    kept = await bot.sql(set_note(3, "right"))
    lite.sql(set_note(2, "<b>mine</b>"))
    olivia = await logged_in(bot)
    assert f'href="{PAGE}"' in (await olivia.get("/agents")).text
    page = await olivia.get(PAGE)
    assert re.search("4 changes .* shop · note 3 rows changed", text(page))

    assert await signed(olivia, page, f"{PAGE}/stop", reason="wrong notes") == PAGE
    assert "revoked" in str(await bot.send("propose_shop_sql", {"arguments": change(set_note(1, "more"), 1)}))
    undo, approval = await proposed_undo(bot, olivia, await olivia.get(PAGE), **{f"keep-{kept}": "on"})
    order = r"2 changes will stay.* Earlier b The agent's wrong Now <b>mine</b>.* 1 row changed.* second → a"
    assert re.search(order, text(approval).replace('"', ""))
    assert "still write" not in text(approval)
    assert (await olivia.get(f"/commands/{undo}/left.csv")).status_code == 404

    report = await report_after_approval(bot, olivia, undo, approval)
    assert bodies(lite) == ["a", "<b>mine</b>", "right"]
    assert "2 changes undone. 1 change left." in text(report)
    to_do, _, left_alone = text(report).partition("Left as they are")
    assert "Left out on request" in left_alone
    assert "Left out on request" not in to_do
    rows = rows_of(await olivia.get(f"/commands/{undo}/left.csv"))
    assert [row["command_id"] for row in rows] == [edited]
    assert (rows[0]["title"], rows[0]["agent_value"]) == ("'=1+1", "wrong")
    assert f"/commands/{undo}" in (await olivia.get(PAGE)).text
    assert "shop · 2 calls" in text(await olivia.get("/history"))
    assert "agent agent" not in text(await olivia.get("/"))
    assert "Identifiers" in text(await olivia.get(f"/commands/{undo}?timeline"))


async def test_a_run_that_stops_offers_the_rest_and_still_keeps_what_was_left_out(bot, lite):
    kept, _ = [await bot.sql(set_note(number, "wrong")) for number in (1, 2)]
    await bot.plans(sql_call(set_note(3, "final")), sql_call("INSERT INTO note VALUES (4, 'new')"))
    lite.sql(refusing(lite, "stays_final", "BEFORE UPDATE", "note", "OLD.body = 'final'", "It is final"))
    await bot.propose("shop_sql", change(set_note(1, "still waiting"), 1))
    olivia = await logged_in(bot)
    undo, approval = await proposed_undo(bot, olivia, await olivia.get(PAGE), **{f"keep-{kept}": "on"})
    assert "can still write" in text(approval)
    assert "This undo cannot itself be undone." in text(approval)
    report = await report_after_approval(bot, olivia, undo, approval)
    assert re.search("Refused by its system .* It is final .* because the undo stopped", text(report))
    await report_after_approval(bot, olivia, *await proposed_undo(bot, olivia, report))
    assert bodies(lite) == ["wrong", "b", "final"]


async def test_the_page_gives_the_reasons_if_nothing_can_be_undone(bot):
    kept = await bot.sql(set_note(1, "wrong"))
    olivia = await logged_in(bot)
    asked = await olivia.submit(await olivia.get(PAGE), f"{PAGE}/undo", **{f"keep-{kept}": "on"})
    path = asked.json()["go"].partition("#")[0]
    assert "Left out on request" in text(await olivia.get(path))
    assert [row["command_id"] for row in rows_of(await olivia.get(f"{path}=csv"))] == [kept]


async def test_a_period_is_in_the_browsers_zone_and_a_bad_one_offers_no_undo(bot):
    await bot.sql(set_note(1, "wrong"))
    olivia = await logged_in(bot)
    hour_ago = datetime.fromtimestamp(bot.installation.clock.now_ms() / 1000, ZoneInfo("Asia/Tokyo")) - timedelta(
        hours=1
    )
    path = f"{PAGE}?since={hour_ago:%Y-%m-%dT%H:%M}"
    cookie = olivia.cookie
    olivia.cookie += "; remit-zone=Asia/Tokyo"
    assert "1 change from" in text(await olivia.get(path))
    olivia.cookie = cookie
    for bad in (path, f"{PAGE}?since=yesterday", f"{PAGE}?since=", f"{PAGE}?system=other", f"{PAGE}?keep-%00=on"):
        page = await olivia.get(bad)
        assert page.status_code == 400, bad
        assert f"{PAGE}/undo" not in [form.action for form in forms(page)]
    for unknown in ("/agents/nobody", "/agents/%00", "/agents/"):
        assert (await olivia.get(unknown)).status_code == 404


async def test_roles_limit_who_sees_stops_and_undoes(bot, lite):
    await bot.sql(set_note(1, "wrong"))
    share(bot.desk)
    editor = await logged_in(bot, "ann", 'roles = ["approve"]\nintents = ["publish"]')
    approver = await logged_in(bot, "ben", 'roles = ["approve"]\nintents = ["shop"]')
    auditor = await logged_in(bot, "cai", 'roles = ["audit"]')
    assert PAGE not in (await editor.get("/agents")).text
    assert text(await editor.get(PAGE)) == text(await editor.get("/agents/nobody"))
    for visitor, refused in ((editor, ["stop", "undo"]), (approver, ["stop"]), (auditor, ["stop", "undo"])):
        csrf = next(form.fields["csrf"] for form in forms(await visitor.get("/passkeys")) if "csrf" in form.fields)
        for action in refused:
            assert (await visitor.post(f"{PAGE}/{action}", {"csrf": csrf, "since": "1h"})).status_code == 409
    assert "Your role cannot undo" in text(await auditor.get(PAGE))

    undo, approval = await proposed_undo(bot, approver, await approver.get(PAGE))
    assert "someone else must approve" in text(approval)
    colleague = await logged_in(bot, "dee", 'roles = ["approve"]\nintents = ["shop"]')
    await report_after_approval(bot, colleague, undo, await colleague.get(f"/approvals/{undo}"))
    assert bodies(lite) == ["a", "b", "c"]
    for path in (f"/commands/{undo}", f"/commands/{undo}/left.csv"):
        assert [(await each.get(path)).status_code for each in (editor, auditor)] == [404, 200]


async def test_changes_to_another_system_are_counted_but_neither_shown_nor_undone(desk, lite, tmp_path):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    with contextlib.closing(sqlite3.connect(tmp_path / "payroll.db")) as payroll:
        payroll.executescript(NOTES)
    assert (await desk.asks("wrap", "payroll", "--database", str(tmp_path / "payroll.db"), "--yes")).code == 0
    async with working(desk) as bot:
        await bot.sql(set_note(1, "wrong"))
        hidden = await bot.does("payroll_sql", change(set_note(1, "wrong"), 1))
        share(desk)
        approver = await logged_in(bot, "ben", 'roles = ["approve"]\nintents = ["shop"]')
        page = await approver.get(PAGE)
        undo, approval = await proposed_undo(bot, approver, page)
        assert "1 change will be undone" in text(approval)
        for each in (page, approval, await approver.get(f"/commands/{undo}")):
            assert "leaves out 1 change" in text(each)
            assert not re.search(f"payroll|{hidden}", each.text)


@pytest.mark.services
async def test_the_report_has_usable_values_the_hidden_file_and_the_active_rule(desk, lite, tmp_path):
    folder = tmp_path / "notes"
    folder.mkdir()
    (folder / "old.md").write_text("one\ntwo")
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer); INSERT INTO item VALUES (1, 35);")
    await wrapped(desk, lite)
    await desk.wrapped("files", command=[FILES(), folder])
    for name, tool in (("prices", "shop.sql"), ("unused", "files.edit_file")):
        assert (await desk.asks("rule", "add", name, "--intent", tool, "--count", "9")).code == 0
    async with working(desk, "--allow-rules") as bot:
        for price in (17, -8):
            await bot.settled(await bot.propose("shop_sql", change(f"UPDATE item SET price = {price} WHERE id = 1", 1)))
        for name in ("old.md", "new.md"):
            await bot.does(*write(folder / name, "wrong"))
        lite.sql("UPDATE item SET price = 36")
        (folder / "old.md").write_text("=1+1")
        olivia = await logged_in(bot)
        undo, approval = await proposed_undo(bot, olivia, await olivia.get(PAGE))
        page = text(await report_after_approval(bot, olivia, undo, approval))
        file, newer, older, caveat = rows_of(await olivia.get(f"/commands/{undo}/left.csv"))
        printed = await bot.operator.reads("status", {"command_id": undo})
    assert (file["object"], file["earlier_value"], file["present_value"]) == (
        str(folder / "old.md"),
        "one\ntwo",
        "'=1+1",
    )
    assert (newer["earlier_value"], newer["agent_value"], newer["oldest_value"]) == ("17", "-8", "35")
    assert (bool(newer["warning"]), older["warning"]) == (True, "")
    (hidden,) = folder.glob(".new.md*")
    assert hidden.name in caveat["detail"]
    assert hidden.name in page
    for report in (page, printed):
        assert "still active: prices." in report


async def test_a_change_that_needed_two_approvers_is_undone_only_by_two(desk, lite):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    desk.rewrite("[intent.shop]", '[intent.shop]\nrisk = "high"')
    with desk.settings.open("a") as settings:
        settings.write("\n[policy]\napprovals = 2\n")
        for name in ("ann", "ben"):
            settings.write(f'\n[operator.{name}]\nkey = "{desk.staffed(name)}"\n')
    async with working(desk, "--operator", "olivia") as bot:

        async def approve(name, command_id):
            request = (await bot.installation.status.saga(command_id)).approvals[-1]
            key = str(desk.home / f"operators/{name}.pem")
            approved = await desk.asks("approve", command_id, "--hash", request.content_hash, "--operator-key", key)
            assert approved.code == 0, approved.stdout
            return (await bot.installation.status.saga(command_id)).approvals[-1].state

        proposed = await bot.propose("shop_sql", change(set_note(1, "wrong"), 1))
        for name in ("ann", "ben"):
            await approve(name, proposed["command_id"])
        assert (await bot.settled(proposed))["state"] == "SUCCESS"
        work = await bot.operator.proposes("--operator", "olivia")
        assert await approve("ann", work["command_id"]) == "PENDING"
        assert bodies(lite) == ["wrong", "b", "c"]
        assert await approve("ben", work["command_id"]) != "PENDING"
        await bot.operator.result(work)
    assert bodies(lite) == ["a", "b", "c"]


async def test_a_change_that_stays_names_the_rows_that_nobody_edited(bot, lite):
    await bot.sql("UPDATE note SET body = 'wrong' WHERE id < 3", rows=2)
    await bot.sql(set_note(3, "wrong"))
    lite.sql(set_note(2, "mine"))
    visitor = await logged_in(bot)
    command_id, page = await proposed_undo(bot, visitor, await visitor.get(PAGE))
    terminal = await bot.operator.reads("approve", {"command_id": command_id}, "--show")
    report = await report_after_approval(bot, visitor, command_id, page)
    (row,) = rows_of(await visitor.get(f"/commands/{command_id}/left.csv"))
    assert bodies(lite) == ["wrong", "mine", "c"]
    for shown in (text(page), terminal, text(report), row["detail"]):
        assert "All 2 rows that this change wrote stay as they are: note 1" in shown
