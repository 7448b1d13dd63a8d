"""Setup leads with what the owner must decide, and shows its SQL on request."""

import io
import sys
import textwrap

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import section, target, traces, wrap
from tests.server.setup.wrapping.conftest import WrapDesk

TABLES = [f"table_{number}" for number in range(39)]
SCHEMA = "CREATE TABLE users (id int PRIMARY KEY, email varchar(99), password_hash varchar(99));" + "".join(
    f"CREATE TABLE {name} (id int PRIMARY KEY, title varchar(99));" for name in TABLES
)


@pytest.fixture
def desk(tmp_path):
    return WrapDesk(tmp_path / "new")


async def answering(desk, db, monkeypatch, typed):
    monkeypatch.setattr(sys, "stdin", io.StringIO(typed))
    return await desk.asks("wrap", "shop", "--database", target(db), as_json=False)


def screen_lines(desk, done):
    """Return the lines of a terminal that is 100 columns wide."""
    printed = (done.stderr + done.stdout).replace(str(desk.home), "/srv/remit-home")
    return [part for line in printed.splitlines() for part in textwrap.wrap(line, 100) or [""]]


@on_all_databases
async def test_forty_tables_take_at_most_forty_lines(db, desk, monkeypatch):
    db.sql(SCHEMA)
    done = await answering(desk, db, monkeypatch, "y\n")
    assert done.code == 0, done.stderr
    assert len(screen_lines(desk, done)) <= 40
    assert "40 tables" in done.stderr
    assert "users.password_hash" in done.stderr
    assert "users.email" in done.stderr
    assert "CREATE TABLE" not in done.stderr


@on_all_databases
async def test_the_owner_can_read_all_the_sql_and_then_decline(db, desk, monkeypatch):
    db.sql(SCHEMA)
    done = await answering(desk, db, monkeypatch, "sql\nn\n")
    assert done.code != 0
    assert traces(db) == []
    read = done.stderr.partition("Run it?")[2]
    assert "CREATE TABLE" in read

    statements = (await wrap(desk, db)).document["sql"]
    assert read.count(";\n") >= len(statements)


async def test_row_security_on_every_table_adds_no_line_for_each(pg, desk, monkeypatch):
    secure = "ALTER TABLE {0} ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON {0} USING (id = 1);"
    pg.sql(SCHEMA + "".join(map(secure.format, TABLES)))
    declined = await answering(desk, pg, monkeypatch, "sql\nn\n")
    assert "CREATE POLICY" in declined.stderr

    done = await answering(desk, pg, monkeypatch, "all\n")
    assert section(desk)["all_rows"] is True
    assert len((done.stderr + done.stdout).splitlines()) <= 40
