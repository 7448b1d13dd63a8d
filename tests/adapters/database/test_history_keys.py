"""History finds a row by each kind of key, on each database."""

import hashlib

from server.app import open_installation
from server.configuration.loader import load_config
from server.jobs.journal import name_index
from server.operations.history.change_search import search_changes
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected

UUID = "0a1b2c3d-1111-4222-8333-abcdefabcdef"
DIGEST = hashlib.sha256(b"a key of 64 characters").hexdigest()
SCHEMA = """
CREATE TABLE memo (id {serial}, n integer);
CREATE TABLE line (memo_id integer REFERENCES memo ON DELETE CASCADE, place integer, PRIMARY KEY (memo_id, place));
CREATE TABLE slip (id {uuid} PRIMARY KEY NOT NULL, n integer);
CREATE TABLE part (id {binary} PRIMARY KEY NOT NULL, memo_id integer REFERENCES memo ON DELETE CASCADE);
CREATE TABLE file (id varchar(64) PRIMARY KEY NOT NULL, n integer);
"""


def schema(db):
    if db.is_mysql:
        uuid = "uuid" if db.server.product == "mariadb" else "char(36)"
        serial = "integer AUTO_INCREMENT PRIMARY KEY"
        return SCHEMA.format(serial=serial, uuid=f"{uuid} DEFAULT (uuid())", binary="varbinary(32)")
    if db.is_sqlite:
        return SCHEMA.format(serial="INTEGER PRIMARY KEY", uuid="text DEFAULT (hex(randomblob(16)))", binary="blob")
    return SCHEMA.format(serial="serial PRIMARY KEY", uuid="uuid DEFAULT gen_random_uuid()", binary="bytea")


def binary(db, digits):
    return f"x'{digits}'" if db.is_mysql or db.is_sqlite else f"'\\x{digits}'"


async def test_history_finds_assigned_composite_uuid_binary_and_long_keys(any_db, tmp_path, monkeypatch):
    db = any_db
    db.sql(schema(db))
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, db)
    digits = UUID.replace("-", "")
    async with connected(desk) as agent:

        async def run(*statements):
            done = await agent.run("shop_sql", arguments(*statements))
            assert done["state"] == "SUCCESS", done
            return done["command_id"]

        memos = await run(("INSERT INTO memo (n) VALUES (70), (80)", 2))
        inserts = await run(
            "INSERT INTO line VALUES (2, 23)",
            "INSERT INTO slip (n) VALUES (70)",
            f"INSERT INTO part VALUES ({binary(db, digits)}, 2)",
            f"INSERT INTO part VALUES ({binary(db, DIGEST)}, 2)",
            f"INSERT INTO file VALUES ('{DIGEST}', 70)",
        )
        deletion = await run("DELETE FROM memo WHERE id = 2")
    ((assigned,),) = db.sql("SELECT id FROM slip")
    expected = {
        "memo 1": [memos],
        "memo 2": [deletion, memos],
        "memo 3": [],
        "line memo_id 2 place 23": [deletion, inserts],
        "line 2 23": [deletion, inserts],
        "line 23 2": [],
        f"slip {assigned}": [inserts],
        f"file {DIGEST}": [inserts],
        f"file {DIGEST[:-2]}00": [],
    }
    for spelling in (UUID, digits.upper(), f"0x{digits}", f"\\x{digits}", f"x'{digits}'", DIGEST):
        expected[f"part {spelling}"] = [deletion, inserts]

    monkeypatch.setattr(name_index, "SETTLED_MS", 0)
    async with open_installation(load_config(desk.home)) as at:
        for name, commands in expected.items():
            found = await search_changes(at, name, limit=10)
            assert [each.root.command_id for each in found.changes] == commands, name
