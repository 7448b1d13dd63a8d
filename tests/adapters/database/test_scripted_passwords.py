"""A database whose passwords come from scripts, under a running Remit."""

import asyncio
import os

import pytest

from server.configuration import secret_scripts
from tests.adapters.database.wrapping import change, section, wrap, wrapped
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.backups import write_script
from tests.support.conditions import status_saying
from tests.support.connectors import connected
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.services
LOGINS = ("reader", "writer")


@pytest.fixture
async def vault(desk, pg, tmp_path):
    """The folder from which the scripts read each login's password."""
    pg.sql("CREATE TABLE stock (id integer PRIMARY KEY, amount integer); INSERT INTO stock VALUES (1, 0)")
    await wrapped(desk, pg)
    (folder := tmp_path / "vault").mkdir()
    files = [desk.home / f"secrets/shop.{login}_password" for login in LOGINS]
    for login, file in zip(LOGINS, files, strict=True):
        file.rename(folder / login)
        write_script(file, f"cat {folder / login}")
    yield folder
    for file in files:
        file.unlink()  # ends the script's thread


def add(amount):
    return change(f"UPDATE stock SET amount = amount + {amount} WHERE id = 1")


def rotate(desk, pg, vault, password):
    for login in LOGINS:
        role = section(desk)[login]
        (vault / login).write_text(password)
        pg.sql(f"ALTER ROLE \"{role}\" PASSWORD '{password}'", as_superuser=True)
        ending = f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = '{role}'"
        pg.sql(ending, as_superuser=True)


async def test_a_password_changes_without_a_restart_or_a_failed_call(desk, pg, vault):
    async with connected(desk, watch=True) as agent:
        assert (await agent.run("shop_sql", add(1)))["state"] == "SUCCESS"

        rotate(desk, pg, vault, "rotated-before-a-read")
        read = await agent.read("shop_sql", sql="SELECT amount FROM stock")
        assert "untrusted" in read, read

        waiting = await agent.propose("shop_sql", add(10))
        rotate(desk, pg, vault, "rotated-before-a-write")
        assert (await agent.approve(waiting))["state"] == "SUCCESS"

        rotate(desk, pg, vault, "rotated-before-a-preview")
        assert (await agent.run("shop_sql", add(100)))["state"] == "SUCCESS"
    assert pg.sql("SELECT amount FROM stock") == [(111,)]


async def test_a_script_that_hangs_or_fails_holds_up_only_its_own_system(desk, pg, vault, tmp_path, monkeypatch):
    monkeypatch.setattr(secret_scripts, "TIMEOUT_S", 600)
    await desk.wrapped("notes", command=Upstream(tmp_path / "server", tool("save")).command)
    (vault / "reader").rename(vault / "saved")
    os.mkfifo(vault / "reader")
    write_script(desk.home / "secrets/shop.reader_password", f"cat {vault}/reader")
    async with connected(desk, watch=True) as agent:
        held_up = await agent.send("propose_shop_sql", {"arguments": add(1), "wait_seconds": 0})
        assert (await agent.run("notes_save", {"text": "while it hangs"}))["state"] == "SUCCESS"

        await asyncio.to_thread((vault / "reader").write_text, "")
        (vault / "reader").unlink()
        await status_saying(agent, held_up, "script of one of its secrets")
        assert (await agent.run("notes_save", {"text": "while it fails"}))["state"] == "SUCCESS"

        (vault / "saved").rename(vault / "reader")
        waiting = await status_saying(agent, held_up, "'state': 'AWAITING_APPROVAL'")
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert pg.sql("SELECT amount FROM stock") == [(1,)]


async def test_the_first_read_waits_for_the_script_and_hides_its_value(desk, pg, vault):
    password = (vault / "reader").read_text().strip()
    pg.sql(f"CREATE TABLE note (body text); INSERT INTO note VALUES ('{password}')")
    await wrapped(desk, pg)
    write_script(desk.home / "secrets/shop.reader_password", f"sleep 1; cat {vault}/reader")
    secret_scripts._scripts.clear()  # as in a new process
    async with connected(desk) as agent:
        read = await agent.read("shop_sql", sql="SELECT body FROM note")
    assert "untrusted" in read, read
    assert password not in str(read)


async def test_wrapping_again_keeps_the_scripts_and_stops_if_one_fails(desk, pg, vault):
    before = section(desk)
    await wrapped(desk, pg)
    assert section(desk) == before
    assert (desk.home / before["reader_password_file"]).read_text().startswith("#!")
    write_script(desk.home / before["reader_password_file"], "exit 1")
    secret_scripts._scripts.clear()
    assert (await wrap(desk, pg)).error == "secret_unreadable"
    assert section(desk) == before
