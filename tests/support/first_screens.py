"""A home with a shop's database and the intents of `seats_intent`, for tests of what an approver sees first."""

import contextlib
import shutil
import sqlite3

from tests.repo.tree import ROOT
from tests.support.connectors import connector_home

SHOP = """
CREATE TABLE organization (id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE customer (
    id INTEGER PRIMARY KEY, name TEXT, organization_id INTEGER REFERENCES organization,
    options TEXT, updated_at DATETIME
);
CREATE TABLE delivery (
    id INTEGER PRIMARY KEY, customer_id INTEGER REFERENCES customer, due_on DATE, state INTEGER, price INTEGER,
    created_at DATETIME, updated_at DATETIME
);
CREATE TABLE visit (id INTEGER PRIMARY KEY, page TEXT);
INSERT INTO organization VALUES (1, 'Riverside'), (2, 'Hillcrest');
INSERT INTO customer VALUES
    (1, 'Ann Lee', 1, '{"plan": "basic"}', '2026-01-01 10:00:00'), (2, 'Ben Cho', 1, '{}', '2026-01-01 10:00:00'),
    (3, 'Cleo Ray', 1, '{}', '2026-01-01 10:00:00'), (4, 'Dev Rao', 2, '{}', '2026-01-01 10:00:00'),
    (5, 'Eva Kim', 2, '{}', '2026-01-01 10:00:00');
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8)
INSERT INTO delivery
SELECT i, 1, date('2027-01-01', '+' || (7 * i) || ' days'), 5, 12 + i % 2, '2026-01-01 10:00:00', '2026-01-01 10:00:00'
FROM n;
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 800)
INSERT INTO visit SELECT i, '/page/' || i FROM n;
"""


def sql(statement, rows=1, title="Tidy up"):
    return {"statements": [{"sql": statement, "rows": rows}], "title": title}


async def propose(agent, intent, **arguments):
    """An intent in Python takes its arguments without an envelope."""
    status = await agent.send(f"propose_{intent}", {**arguments, "wait_seconds": 20})
    return await agent.settled(status) if status.get("next_action") == "wait" else status


async def shop_home(folder, **settings):
    """Return the desk. `settings` are those of the intent `seat`."""
    (folder / "effects").mkdir()
    shared = {"file": "seats_intent.py", "folder": str(folder / "effects")}
    desk = connector_home_with_file(folder / "home", seat=shared | settings, payouts=shared)
    with contextlib.closing(sqlite3.connect(folder / "shop.db")) as db:
        db.executescript(SHOP)
    wrapped = await desk.asks("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")
    assert wrapped.code == 0, wrapped.stdout
    return desk


def connector_home_with_file(home, **systems):
    home.mkdir()
    shutil.copy(ROOT / "tests/testbeds/seats_intent.py", home)
    return connector_home(home, **systems)
