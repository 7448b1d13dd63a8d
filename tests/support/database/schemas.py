"""Sample tables for tests of setup, backups, triggers and time zones."""

from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer
from tests.adapters.database.zones import in_utc

SHOP = """
CREATE TABLE users (id integer PRIMARY KEY, name text, password_hash text, badge text);
CREATE TABLE orders (id integer PRIMARY KEY, owner integer REFERENCES users);
CREATE TABLE audit (note text);
INSERT INTO users VALUES (1, 'Ann', 'hidden-value', '123');
"""
NOTES = """CREATE TABLE note (id integer PRIMARY KEY, body text, email text);
INSERT INTO note VALUES (1, 'old', 'ann@example.com');"""
ROWS = "SELECT id, CONCAT(at), CONCAT(other), n FROM t ORDER BY id, at"


def nested_deletion(db):
    return f"""
        CREATE TABLE team (id integer PRIMARY KEY, state text); CREATE TABLE event (team integer);
        CREATE TABLE tag (id integer PRIMARY KEY, team integer);
        {trigger(db, "closed", "AFTER UPDATE", "team", "INSERT INTO event SELECT NEW.id WHERE NEW.state = 'closed'")}
        {trigger(db, "tidied", "AFTER INSERT", "event", "DELETE FROM tag WHERE team = NEW.team")}
        INSERT INTO team VALUES (1, 'open'); INSERT INTO tag VALUES (1, 1), (2, 1), (3, 2)"""


def filled(db, key="PRIMARY KEY (id)"):
    """Return a writer for a table with each of the zone's instants. Rows 1 and 2 have the same local time."""
    kind = "timestamp(3) NULL" if db.is_mysql else "timestamptz(3)"
    rows = ", ".join(f"({n}, '{at:%F %T}.250', NULL, 0)" for n, at in enumerate(db.zone.instants, 1))
    columns = f"id int, at {kind.removesuffix(' NULL')} NOT NULL DEFAULT '2020-01-01', other {kind}, n int"
    return Writer(db, in_utc(db, f"CREATE TABLE t ({columns}, {key}); INSERT INTO t VALUES {rows}"))


def instants(db):
    return db.sql(in_utc(db, ROWS))
