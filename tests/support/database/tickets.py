"""A wrapped SQLite database, and the changes that support tickets ask for."""

import sqlite3
from contextlib import closing

import pytest

from tests.server.setup.wrapping.conftest import WrapDesk

SCHEMA = """
CREATE TABLE customer (id integer PRIMARY KEY, credit integer, status text);
CREATE TABLE comment (id integer PRIMARY KEY, body text);
INSERT INTO customer VALUES (100, 0, 'paid');
INSERT INTO comment VALUES (1, 'spam');
"""


def change(sql):
    return {"title": "Tidy up", "statements": [{"sql": sql, "rows": 1}]}


CREDIT = change("UPDATE customer SET credit = credit + 5 WHERE id = 100")
RESPACED = change("UPDATE customer SET credit=credit+5 WHERE id=100")
REFUND = change("UPDATE customer SET status = 'refund_due' WHERE id = 100")
CLEAN_UP = change("DELETE FROM comment WHERE body = 'spam'")


class Shop(WrapDesk):
    @property
    def database(self):
        return self.home.parent / "shop.db"

    def sql(self, statement):
        with closing(sqlite3.connect(self.database, timeout=30)) as conn, conn:
            return conn.execute(statement).fetchall()

    def credit(self):
        return self.sql("SELECT credit FROM customer")[0][0]

    async def run(self, *words, as_json=True):
        done = await self.asks(*words, as_json=as_json)
        assert done.code == 0, done.stdout + done.stderr
        return done.document if as_json else done.stdout


@pytest.fixture
async def shop(tmp_path):
    desk = Shop(tmp_path / "home")
    with closing(sqlite3.connect(desk.database)) as conn:
        conn.executescript(SCHEMA)
    await desk.run("wrap", "shop", "--database", str(desk.database), "--yes")
    return desk
