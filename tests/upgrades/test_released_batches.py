"""Today's code continues and undoes a release's changes in batches, from its progress and its encrypted rows."""

import asyncio
import os
import sys

import pytest

from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.conftest import any_db as any_db
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import mysql_servers as mysql_servers
from tests.adapters.database.conftest import new_mysql_bed as new_mysql_bed
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.writing import dump
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.sampling import sampled
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import COMMAND_MAX_S, answer
from tests.upgrades.connector_history import wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]
ROWS = 50
TWO_BATCHES = 32
NUMBERS = ", ".join(f"({number}, {number})" for number in range(ROWS))
TABLES = f"""
CREATE TABLE counter (id integer PRIMARY KEY, n integer);
CREATE TABLE member (id integer PRIMARY KEY, n integer, password varchar(40));
CREATE TABLE visit (
  id integer PRIMARY KEY, member_id integer, FOREIGN KEY (member_id) REFERENCES member (id) ON DELETE CASCADE);
CREATE TABLE cart (id integer PRIMARY KEY, n integer);
CREATE TABLE item (
  id integer PRIMARY KEY, cart_id integer, FOREIGN KEY (cart_id) REFERENCES cart (id) ON DELETE CASCADE);
INSERT INTO cart VALUES {NUMBERS};
INSERT INTO item VALUES {NUMBERS};
INSERT INTO counter VALUES {NUMBERS};
INSERT INTO member SELECT id, n, 'kx7-Tq92-mmV4' FROM counter;
INSERT INTO visit VALUES {NUMBERS};
"""
CHANGES = {
    "done": "DELETE FROM member WHERE n >= 0",
    "update": "UPDATE counter SET n = n + 1",
    "deletion": "DELETE FROM cart WHERE n >= 0",
}
SAMPLE = {
    ("01bb27b3", "update", "deletion"): "pg",
    ("5bc3106b", "update", "deletion"): "mariadb",
    ("5bc3106b", "deletion", "update"): "pg",
    ("0da69a13", "deletion", "update"): "mysql",
    ("339c33d7", "deletion", "update"): "lite",
    ("22eabc42", "update", "deletion"): "pg",
    ("d2c62a84", "update", "deletion"): "pg",
    ("d2c62a84", "deletion", "update"): "lite",
}
"""The database on which CI runs each history: a release, its paused change and its waiting one."""
CASES = [
    (*history, database)
    for history in SAMPLE
    for database in sampled([SAMPLE[history]], full=["pg", "lite", "mysql", "mariadb"])
]


def changed_rows(db):
    return {
        "update": len(db.sql("SELECT id FROM counter WHERE n = id + 1")),
        "deletion": ROWS - len(db.sql("SELECT id FROM item")),
    }


async def write_history(old, pauses, paused, waiting):
    """Leave one change done, one paused after two batches and one waiting, and return the IDs."""
    ids = {}
    command = [sys.executable, "-P", "-m", "tests.upgrades.pausing_batches"]
    with reachable(old, command=command, PYTHONPATH=f"{old.source}{os.pathsep}{ROOT}", PAUSES=str(pauses)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name in ("done", paused, waiting):
                sql = CHANGES[name]
                ids[name] = answer(await agent.call("propose_shop_sql", arguments=in_batches(sql, ROWS)))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
            assert old.approve(ids["done"]).code == 0
            assert (await agent.settled(ids["done"]))["state"] == "SUCCESS"

        await asyncio.to_thread(run_two_batches, old, pauses, ids[paused])
    return ids


def run_two_batches(old, pauses, command_id):
    (pauses / command_id).touch()
    assert old.approve(command_id).code == 0
    wait_until((pauses / "reached").exists, timeout_s=COMMAND_MAX_S)
    assert old.remit("hold", command_id, "--reason", "upgrade").code == 0
    (pauses / "reached").unlink()

    def has_paused():
        return old.remit("status", command_id).document["progress"]["done"] == TWO_BATCHES

    wait_until(has_paused, timeout_s=COMMAND_MAX_S)


def owner_location(db):
    if db.is_sqlite:
        return db.path
    return db.owner_url if db.is_mysql else f"{db.url}&user={db.owner}"


@pytest.mark.parametrize(("release", "paused", "waiting", "any_db"), CASES, indirect=["release", "any_db"])
async def test_released_changes_in_batches_continue_and_are_undone(release, any_db, paused, waiting, tmp_path):
    db = any_db
    db.sql(TABLES)
    original = dump(db)
    old = wrapped_home(release, tmp_path, "shop", "--database", owner_location(db), PGPASSWORD=OWNER_PASSWORD)
    ids = await write_history(old, tmp_path, paused, waiting)
    commands = {name: {"command_id": command_id} for name, command_id in ids.items()}

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        assert (await agent.ended(commands[paused], or_state="HELD"))["state"] == "HELD"
        assert changed_rows(db) == {paused: TWO_BATCHES, waiting: 0}
        assert (await desk.asks("resume", ids[paused])).code == 0
        assert (await agent.ended(commands[paused]))["state"] == "SUCCESS"
        await agent.approve(await agent.settled(commands[waiting]))
        assert (await agent.ended(commands[waiting]))["state"] == "SUCCESS"
        assert changed_rows(db) == {paused: ROWS, waiting: ROWS}
        assert db.sql("SELECT id FROM visit") == []

        for name, command in commands.items():
            undone = await agent.ended(await agent.undo(command))
            assert undone["state"] == "SUCCESS", (name, undone)
    assert dump(db) == original
    assert (await desk.asks("verify")).code == 0
