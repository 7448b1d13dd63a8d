"""Today's code finishes and undoes the database changes of a release, which also made the logins and the markers."""

from itertools import product
from types import SimpleNamespace

import pytest

from adapters.database.connection.client import Database
from adapters.database.reads.query import Query, run_query
from adapters.database.settings import Settings
from remit import Rejected
from server.configuration.loader import load_config
from server.intents.places import validated_places
from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.conftest import db as db
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import my as my
from tests.adapters.database.conftest import mysql_servers as mysql_servers
from tests.adapters.database.conftest import new_mysql_bed as new_mysql_bed
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.writing import SHOP, arguments, dump
from tests.support.releases import RELEASED
from tests.support.sampling import sampled
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer
from tests.upgrades.connector_history import undo_all, upgraded, wrapped_home

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]
RELEASES_WITH_MYSQL = ("3df89e54", "01bb27b3", "5bc3106b")
# Together, the two samples have each release and each database once.
CASES = sampled(
    [("lite", "fa0f3e57"), ("pg", "5bc3106b")], full=list(product(("pg", "lite"), ("fa0f3e57", *RELEASES_WITH_MYSQL)))
)
MYSQL_CASES = sampled(
    [("mysql", "3df89e54"), ("mariadb", "01bb27b3")], full=list(product(("mysql", "mariadb"), RELEASES_WITH_MYSQL))
)
NOTES = """
CREATE TABLE note (id integer PRIMARY KEY, body text, updated_at timestamp);
INSERT INTO note VALUES (1, 'first', NULL), (2, 'second', NULL), (3, 'third', NULL);
CREATE TABLE fee (id integer PRIMARY KEY, amount numeric(8, 2));
INSERT INTO fee VALUES (1, 7.50);
"""
CARDS = """
CREATE TABLE card (id integer PRIMARY KEY, credit integer);
INSERT INTO card VALUES (20, 0), (21, 0), (22, 0);
"""
SQLITE_TRIGGER = """
CREATE TRIGGER touch AFTER UPDATE OF body ON note
BEGIN UPDATE note SET updated_at = CURRENT_TIMESTAMP WHERE id = NEW.id; END;
"""
POSTGRESQL_TRIGGER = """
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updated_at = now(); RETURN NEW; END';
CREATE TRIGGER touch BEFORE UPDATE ON note FOR EACH ROW EXECUTE FUNCTION touch();
"""
MEMBERS = """
CREATE TABLE member (
  id integer PRIMARY KEY, email varchar(100), login varbinary(40) UNIQUE, expires timestamp NULL, credit integer);
CREATE TABLE page (title varbinary(40) PRIMARY KEY, touched timestamp(3) NULL);
INSERT INTO member VALUES
  (1, 'ann@real.example', 'ann', '2020-06-30 23:30:00', 0), (2, 'bob@real.example', x'ff00', '2020-12-31 23:30:00', 0),
  (3, 'eve@real.example', 'Grüße', '2021-07-01 00:30:00', 0), (4, NULL, 'dan', NULL, 0), (5, NULL, '', NULL, 0);
INSERT INTO page VALUES ('Main_Page', '2020-07-01 12:00:00.125'), ('Old_Page', '2020-01-01 12:00:00');
"""


def rows(db):
    """Return all rows, without the timestamps that the trigger sets."""
    tables = {name: content for name, content in dump(db).items() if not name.endswith("note")}
    return tables, db.sql("SELECT id, body FROM note ORDER BY id")


@pytest.mark.parametrize(("db", "release"), CASES, indirect=True)
async def test_released_database_changes_finish_and_are_undone(release, db, tmp_path):
    db.sql(SHOP + NOTES + CARDS + (SQLITE_TRIGGER if db.is_sqlite else POSTGRESQL_TRIGGER))
    original = rows(db)
    location = db.path if db.is_sqlite else f"{db.url}&user={db.owner}"
    old = wrapped_home(release, tmp_path, "shop", "--database", location, PGPASSWORD=OWNER_PASSWORD)
    changes = {
        "done update": arguments("UPDATE account SET balance = balance - 30 WHERE id = 1"),
        "done insert": arguments("INSERT INTO account VALUES (3, 5)"),
        "done cascade": arguments("DELETE FROM ticket WHERE id = 7"),
        "done trigger": arguments("UPDATE note SET body = 'edited' WHERE id = 1"),
        "undoing": arguments("UPDATE note SET body = 'to be undone' WHERE id = 3"),
        "waiting update": arguments("UPDATE account SET balance = balance + 30 WHERE id = 2"),
        "waiting trigger": arguments("UPDATE note SET body = 'Grüße' WHERE id = 2"),
        "waiting decimal": arguments("UPDATE fee SET amount = amount + 1 WHERE id = 1"),  # signed with quotes
        "waiting clock": arguments(
            "UPDATE customer SET note = CASE WHEN CURRENT_DATE > '2020-01-01' THEN 'due' END WHERE id = 1"
        ),
        "waiting pair": arguments("DELETE FROM customer WHERE id = 2", "INSERT INTO account VALUES (4, 6)"),
        "waiting twice": arguments(  # signed as four rows
            "UPDATE card SET credit = credit + 10 WHERE id = 20", ("UPDATE card SET credit = credit + 10", 3)
        ),
    }
    calls = {name: ("shop_sql", change) for name, change in changes.items()}

    async with upgraded(old, calls) as (agent, finished):
        assert db.sql("SELECT id, balance FROM account ORDER BY id") == [(1, 70), (2, 40), (3, 5), (4, 6)]
        assert db.sql("SELECT amount FROM fee") == [(8.5,)]
        assert db.sql("SELECT credit FROM card ORDER BY id") == [(20,), (10,), (10,)]
        assert db.sql("SELECT note FROM customer") == [("due",)]
        assert db.sql("SELECT body FROM note ORDER BY id") == [("edited",), ("Grüße",), ("third",)]
        assert (db.sql("SELECT id FROM customer"), db.sql("SELECT id FROM message")) == ([(1,)], [])
        await undo_all(agent, finished)
    assert rows(db) == original


@pytest.mark.parametrize("release", ["01bb27b3"], indirect=True)
@pytest.mark.parametrize("db", sampled(["pg"], full=["pg", "lite"]), indirect=True)
async def test_a_column_that_was_empty_at_a_releases_setup_is_judged(release, db, tmp_path):
    db.sql("CREATE TABLE users (id integer PRIMARY KEY, twofa_key text)")
    location = db.path if db.is_sqlite else f"{db.url}&user={db.owner}"
    old = wrapped_home(release, tmp_path, "shop", "--database", location, PGPASSWORD=OWNER_PASSWORD)
    db.sql("INSERT INTO users VALUES (1, 'JBSWY3DPEHPK3PXP')")
    client = Database(validated_places(load_config(old.path), "shop", Settings)["default"].settings)
    db.clients.append(client)
    with pytest.raises(Rejected) as refused:
        await run_query(SimpleNamespace(client=client, args=Query(sql="SELECT * FROM users")))
    assert (refused.value.code, "users.twofa_key" in refused.value.message) == ("left_out", True)


async def released_read(old, sql):
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            return answer(await agent.call("query_shop_sql", arguments={"sql": sql}))


@pytest.mark.parametrize(("my", "release"), MYSQL_CASES, indirect=True)
async def test_released_mysql_changes_masks_and_read_records_keep_working(release, my, tmp_path):
    my.sql(MEMBERS)
    original = dump(my)
    old = wrapped_home(release, tmp_path, "shop", "--database", my.owner_url, "--mask", "member.email")
    emails = "SELECT email FROM member WHERE id = 1"
    pseudonyms = (await released_read(old, emails))["untrusted"]["rows"]
    assert "real.example" not in str(pseudonyms)
    (record,) = old.remit("reads").document["reads"]
    changes = {
        "done update": arguments("UPDATE member SET login = 'anna', expires = '2030-07-01 08:00:00' WHERE id = 1"),
        "done delete": arguments("DELETE FROM member WHERE id = 2"),
        "done insert": arguments("INSERT INTO page VALUES ('New_Page', '2024-08-01 10:00:00.5')"),
        "undoing": arguments("DELETE FROM page WHERE title = 'Old_Page'"),
        "waiting delete": arguments("DELETE FROM member WHERE expires = '2021-07-01 00:30:00'"),
        "waiting update": arguments("UPDATE member SET login = x'fe', expires = '2031-01-15 08:00:00' WHERE id = 4"),
        "waiting binary key": arguments("UPDATE page SET touched = '2025-07-01 09:00:00' WHERE title = 'Main_Page'"),
        "waiting mask": arguments("UPDATE member SET email = 'new@real.example', credit = 1 WHERE id = 5"),
    }
    calls = {name: ("shop_sql", change) for name, change in changes.items()}

    async with upgraded(old, calls) as (agent, finished):
        assert my.sql("SELECT id, email, login, CAST(expires AS char) FROM member ORDER BY id") == [
            (1, "ann@real.example", b"anna", "2030-07-01 08:00:00"),
            (4, None, b"\xfe", "2031-01-15 08:00:00"),
            (5, "new@real.example", b"", None),
        ]
        assert my.sql("SELECT title, CAST(touched AS char) FROM page ORDER BY title") == [
            (b"Main_Page", "2025-07-01 09:00:00.000"),
            (b"New_Page", "2024-08-01 10:00:00.500"),
            (b"Old_Page", "2020-01-01 12:00:00.000"),
        ]
        (kept,) = (await agent.desk.asks("reads", "--search", emails)).document["reads"]
        assert record.items() <= kept.items()
        assert (await agent.read("shop_sql", sql=emails))["untrusted"]["rows"] == pseudonyms
        await undo_all(agent, finished)
    assert dump(my) == original
