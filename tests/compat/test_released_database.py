"""Database changes of 0.4.0, which also made the logins and the markers, are finished and undone by today's code."""

import pytest

from tests.compat.connector_history import undo_all, upgraded, wrapped_home
from tests.database.beds import OWNER_PASSWORD
from tests.database.conftest import db as db
from tests.database.conftest import lite as lite
from tests.database.conftest import pg as pg
from tests.database.writing import SHOP, arguments, dump

pytestmark = pytest.mark.xdist_group("compat")
NOTES = """
CREATE TABLE note (id integer PRIMARY KEY, body text, updated_at timestamp);
INSERT INTO note VALUES (1, 'first', NULL), (2, 'second', NULL), (3, 'third', NULL);
"""
SQLITE_TRIGGER = """
CREATE TRIGGER touch AFTER UPDATE OF body ON note
BEGIN UPDATE note SET updated_at = CURRENT_TIMESTAMP WHERE id = NEW.id; END;
"""
POSTGRESQL_TRIGGER = """
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updated_at = now(); RETURN NEW; END';
CREATE TRIGGER touch BEFORE UPDATE ON note FOR EACH ROW EXECUTE FUNCTION touch();
"""


def rows(db):
    """Return all rows, without the timestamps that the trigger sets."""
    tables = {name: content for name, content in dump(db).items() if not name.endswith("note")}
    return tables, db.sql("SELECT id, body FROM note ORDER BY id")


@pytest.mark.parametrize("release", ["fa0f3e57"], indirect=True)
async def test_released_database_changes_finish_and_are_undone(release, db, tmp_path):
    db.sql(SHOP + NOTES + (SQLITE_TRIGGER if db.is_sqlite else POSTGRESQL_TRIGGER))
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
        "waiting pair": arguments("DELETE FROM customer WHERE id = 2", "INSERT INTO account VALUES (4, 6)"),
    }
    calls = {name: ("shop_sql", change) for name, change in changes.items()}

    async with upgraded(old, calls) as (agent, finished):
        assert db.sql("SELECT id, balance FROM account ORDER BY id") == [(1, 70), (2, 40), (3, 5), (4, 6)]
        assert db.sql("SELECT body FROM note ORDER BY id") == [("edited",), ("Grüße",), ("third",)]
        assert (db.sql("SELECT id FROM customer"), db.sql("SELECT id FROM message")) == ([(1,)], [])
        await undo_all(agent, finished)
    assert rows(db) == original
