"""A write in a plan is compared with its agent's reads, whatever the earlier calls do to its object."""

import pytest

from tests.support.connectors import call, message
from tests.support.stale_reads import TEXT, files, issues, rows, sql_call

pytestmark = pytest.mark.slow

MORE = f"{TEXT}four\n"
WARNING = "since the agent read it"


async def outcome(system, calls):
    status = await system.agent.plan(*calls)
    if status["state"] != "AWAITING_APPROVAL":
        return status["error_code"]
    return "warned" if WARNING in str(status) else "passed"


async def outcomes(system, plans, edit):
    """Propose each plan after a colleague's edit, and again after another read."""
    found = {}
    for number, (name, calls_for) in enumerate(plans.items(), start=1):
        await system.read(number)
        system.edit(number, edit)
        stale = await outcome(system, calls_for(number))
        await system.read(number)
        calls = calls_for(number)
        found[name] = (stale, await outcome(system, calls)) if stale == "changed_since_read" else stale
    return found


REFUSED_UNTIL_READ = ("changed_since_read", "passed")


async def test_rows(desk, lite):
    expected = {
        ("stock = stock + 1", "stock = 7"): REFUSED_UNTIL_READ,
        ("stock = stock + 1", "stock = stock * 2", "note = 'a'", "stock = 7"): REFUSED_UNTIL_READ,
        ("stock = stock + 1", "DELETE FROM product WHERE id = {n}"): REFUSED_UNTIL_READ,
        ("stock = stock + 1", "stock = stock + 2"): "passed",
        ("stock = stock + 1", "note = 'new'"): "passed",
        ("price = price + 1", "price = 7"): "passed",
    }
    plans = {each: lambda n, each=each: [call("shop_sql", **sql_call(n, sql)) for sql in each] for each in expected}
    async with rows(desk, lite) as system:
        assert await outcomes(system, plans, "stock = 8") == expected

        await system.read(20)
        lite.sql("DELETE FROM product WHERE id = 20")
        inserts = ("INSERT INTO product (id, stock) VALUES (20, 1)", "stock = 2")
        assert await outcome(system, [call("shop_sql", **sql_call(20, sql)) for sql in inserts]) == "passed"


@pytest.mark.services
async def test_files(desk, tmp_path):
    def edit(name, old="one", new="1"):
        return call("files_edit_file", path=str(system.path(name)), edits=[{"oldText": old, "newText": new}])

    def write(name):
        return call("files_write_file", path=str(system.path(name)), content="new\n")

    def move(name, other):
        return call("files_move_file", source=str(system.path(name)), destination=str(system.path(other)))

    refused = {
        "edit": lambda n: [edit(n), write(n)],
        "inexact edit": lambda n: [edit(n, "  one\n  two", "1"), write(n)],
        "move": lambda n: [move(n, f"m{n}"), write(f"m{n}")],
        "edit and move": lambda n: [edit(n), move(n, f"m{n}"), write(f"m{n}")],
        "move and edit": lambda n: [move(n, f"m{n}"), edit(f"m{n}"), write(f"m{n}")],
    }
    harmless = {
        "edits": lambda n: [edit(n), edit(n, "two", "2")],
        "copy kept": lambda n: [move(n, f"m{n}"), write(n)],
        "another file": lambda n: [edit(n), write(f"m{n}")],
    }
    async with files(desk, tmp_path / "notes") as system:
        expected = dict.fromkeys(refused, REFUSED_UNTIL_READ) | dict.fromkeys(harmless, "passed")
        assert await outcomes(system, refused | harmless, MORE) == expected

        await system.read(20)
        system.edit(20, MORE)
        assert str(system.path(20)) in message(await system.agent.plan(edit(20), write(20)))
        assert system.path(20).read_text() == MORE
        read = await system.read(20)
        calls = (edit(20), move(20, "last"), write("last"))
        assert (await system.agent.run_plan(*calls, based_on=[read["command_id"]]))["state"] == "SUCCESS"
        assert system.path("last").read_text() == "new\n"


async def test_paired_objects(desk, tmp_path):
    def deletion_after(tool, **values):
        return lambda n: [call(tool, issue_number=n, **values), call("bugs_delete_issue", issue_number=n)]

    plans = {"update": deletion_after("bugs_update_issue", state="closed")}
    async with issues(desk, tmp_path / "tracker") as system:
        assert await outcomes(system, plans, {"body": "Theirs"}) == {"update": REFUSED_UNTIL_READ}
        await system.read(9)
        assert await outcome(system, plans["update"](9)) == "passed"
