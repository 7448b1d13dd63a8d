"""Every kind of write meets every kind of interference, after its page and between its batches.

Each write deletes the same 40 customers: a change with a DELETE, and an undo because it reverses their INSERT.
"""

from itertools import product

import pytest

from remit import Rejected
from tests.adapters.database.batches.running import propose, trigger
from tests.adapters.database.conftest import ALL_DATABASES
from tests.adapters.database.writing import Writer, dump, numbers
from tests.support.sampling import sampled

ROWS = 40
TOUCHED = 20
"""The first batch does not reach this customer from either end."""
FILL = "INSERT INTO customer SELECT id, 0 FROM signup"
SCHEMA = f"""
CREATE TABLE signup (id integer PRIMARY KEY);
CREATE TABLE customer (id integer PRIMARY KEY, logins integer);
CREATE TABLE purchase (id integer PRIMARY KEY, customer_id integer REFERENCES customer ON DELETE CASCADE);
CREATE TABLE invoice (id integer PRIMARY KEY);
CREATE TABLE audit (id integer);
{numbers(ROWS)} INSERT INTO signup SELECT i FROM n;
INSERT INTO invoice VALUES ({TOUCHED});
"""
INTERFERENCES = ("edit", "new child", "new trigger", "new nested trigger", "new cascade")
WRITES = ("change", "undo", "change in batches", "undo in batches")
MOMENTS = ("after the page", "between batches")
STOPS = "stops, and changes nothing more"
SKIPS = "leaves only that customer, and counts it"
GUARDS = {
    ("change", "after the page"): (STOPS, STOPS, STOPS, STOPS, STOPS),
    ("undo", "after the page"): (STOPS, STOPS, STOPS, STOPS, STOPS),
    ("change in batches", "after the page"): (SKIPS, SKIPS, STOPS, STOPS, STOPS),
    ("change in batches", "between batches"): (SKIPS, SKIPS, STOPS, STOPS, STOPS),
    ("undo in batches", "after the page"): (SKIPS, SKIPS, STOPS, STOPS, SKIPS),
    ("undo in batches", "between batches"): (SKIPS, SKIPS, STOPS, STOPS, SKIPS),
}
SITUATIONS = [(write, moment) for write, moment in product(WRITES, MOMENTS) if "batches" in write or "page" in moment]
STOP_CODES = ("current_value_changed", "changed_since", "schema_changed")


def interfere(db, interference):
    cascade = "ALTER TABLE invoice ADD FOREIGN KEY (id) REFERENCES customer (id) ON DELETE CASCADE"
    if db.is_sqlite:
        cascade = f"""ALTER TABLE invoice ADD owner integer REFERENCES customer ON DELETE CASCADE;
        UPDATE invoice SET owner = {TOUCHED}"""
    scripts = {
        "edit": f"UPDATE customer SET logins = 1 WHERE id = {TOUCHED}",
        "new child": f"INSERT INTO purchase VALUES (1, {TOUCHED})",
        "new trigger": trigger(db, "purged", "DELETE ON customer", "DELETE FROM invoice"),
        "new nested trigger": trigger(db, "purged", "INSERT ON audit", "UPDATE invoice SET id = 0"),
        "new cascade": cascade,
    }
    db.sql(scripts[interference])


async def page_of(writer, write):
    sql = FILL
    if write.startswith("change"):
        writer.db.sql(FILL)
        sql = "DELETE FROM customer WHERE id > 0"
    change = await (propose(writer, sql, ROWS) if "batches" in write else writer.propose((sql, ROWS)))
    return await (await change.apply()).propose_undo() if write.startswith("undo") else change


async def outcome_of(db, pending):
    before = dump(db)
    try:
        await pending.apply()
    except Rejected as error:
        after = dump(db)
        changed = [name for name in before if before[name] != after[name]]
        return STOPS if error.code in STOP_CODES and not changed else f"fails with {error}, and changes {changed}"
    if db.sql("SELECT id FROM invoice") != [(TOUCHED,)]:
        return "damages the invoice"
    counts = pending.result.data
    remaining = db.sql("SELECT id FROM customer")
    if remaining == [(TOUCHED,)] and counts.get("skipped", counts.get("left")) == 1:
        return SKIPS
    return f"leaves {remaining}"


def cases():
    """Every cell runs on SQLite. In a sample, the servers take turns."""
    servers = [each for each in ALL_DATABASES if each != "lite"]
    for number, (situation, interference) in enumerate(product(SITUATIONS, INTERFERENCES)):
        yield "lite", *situation, interference
        for server in sampled([servers[number % len(servers)]], full=servers):
            yield pytest.param(*server.values, *situation, interference, marks=server.marks)


@pytest.mark.parametrize(("db", "write", "moment", "interference"), list(cases()), indirect=["db"])
async def test_every_write_is_guarded_against_every_interference(db, write, moment, interference):
    cells = dict(zip(INTERFERENCES, GUARDS[write, moment], strict=True))
    audited = trigger(db, "audited", "DELETE ON customer", "INSERT INTO audit VALUES (OLD.id)")
    pending = await page_of(Writer(db, SCHEMA + (audited if "nested" in interference else "")), write)
    if moment == "between batches":
        await pending.first_batch()
    interfere(db, interference)
    assert await outcome_of(db, pending) == cells[interference]


async def test_an_undo_in_batches_names_the_triggers_of_rows_that_its_page_does_not_show(lite):
    writer = Writer(lite, f"{SCHEMA} {FILL}; INSERT INTO purchase VALUES (1, 1)")
    change = await (await propose(writer, "DELETE FROM customer", ROWS)).apply()
    unaware = await change.propose_undo()
    lite.sql(trigger(lite, "billed", "INSERT ON purchase", "INSERT INTO audit VALUES (NEW.id)"))
    assert "trigger billed" in (await change.propose_undo()).text
    assert "trigger billed" in (await writer.refused(unaware.apply())).message
    await change.undo()
    assert lite.sql("SELECT count(*), (SELECT count(*) FROM audit) FROM customer") == [(ROWS, 1)]
