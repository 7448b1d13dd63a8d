"""What a preview says about triggers, and which of them a limit on tables allows."""

import json

from adapters.database.table_lookup import find_tables
from capabilities.access_limits import NO_LIMITS
from execution.core.calls.check_fields import CHANGES_FIELD, FACTS_FIELD, STATE_FIELD
from execution.core.plans.same_finding import same_finding
from execution.policy.write_limits import limit_problem
from execution.views.results.change_lists import count_changes
from remit import Result
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import serial, stamp, trigger
from tests.adapters.database.writing import Writer, hiding

ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY, name text, last_update timestamp);
CREATE TABLE other (id integer PRIMARY KEY, n integer);
INSERT INTO item VALUES (1, 'a', NULL), (2, 'a', NULL);
"""
RENAME = "UPDATE item SET name = 'b' WHERE id = 1"


def receipt(proposed):
    preview = proposed.preview
    data = {FACTS_FIELD: json.dumps(preview.facts), CHANGES_FIELD: preview.changes.to_json()}
    return Result("preview", data=data | {STATE_FIELD: preview.state}).receipt()


def problem(proposed, *tables):
    return limit_problem("shop", {"shop": list(tables)}, NO_LIMITS, [receipt(proposed)], 0)


@on_all_databases
async def test_a_timestamp_trigger_changes_no_other_row_and_its_undo_is_announced(db):
    writer = Writer(db, ITEMS + stamp(db, "item"))
    written = await writer.run(("UPDATE item SET name = 'b'", 2))
    undone = await written.undo()
    for proposed in (written, undone):
        listed = proposed.preview.changes
        assert count_changes([listed]) == "2 rows edited."
        assert not listed.notes
        assert not proposed.preview.warning
        assert "does not restore item.last_update" in listed.unlisted
        assert problem(proposed, "item") is None
    assert "also changed" not in written.result.notice
    assert "does not restore item.last_update" in written.result.notice
    assert db.sql("SELECT count(last_update) FROM item WHERE name = 'a'") == [(2,)]


@on_all_databases
async def test_a_limit_must_allow_what_triggers_write_through_further_triggers_and_cascades(db):
    writer = Writer(
        db,
        f"""{ITEMS} CREATE TABLE audit (id {serial(db)}, what text);
        CREATE TABLE part (id integer PRIMARY KEY, other_id integer REFERENCES other ON DELETE CASCADE);
        {stamp(db, "item")}
        {trigger(db, "audited", "AFTER UPDATE OF name", "item", "INSERT INTO audit (what) VALUES ('UPDATE')")}""",
    )
    audited = await writer.propose(RENAME)
    assert "can change audit" in problem(audited, "item")
    assert problem(audited, "item", "audit") is None

    db.sql(trigger(db, "tidied", "AFTER INSERT", "audit", "DELETE FROM other"))
    nested = await writer.propose(RENAME)
    assert "can change other, part" in problem(nested, "item", "audit")
    assert problem(nested, "item", "audit", "other", "part") is None


async def test_only_a_condition_on_the_key_makes_an_update_the_triggers_own_row(lite):
    writer = Writer(lite, ITEMS)
    conditions = {
        "rowid = new.rowid": True,
        '"id" = OLD."id" AND last_update IS NULL': True,
        "item.id = NEW.id": True,
        "name = NEW.name": False,
        "id = NEW.id + 1": False,
        "NEW.id = OLD.id": False,
        "id = 2 OR name = 'a' AND id = NEW.id": False,
        "EXISTS (SELECT 1 FROM other WHERE id = NEW.id)": False,
    }
    for condition, is_own_row in conditions.items():
        body = f"UPDATE item SET last_update = CURRENT_TIMESTAMP WHERE {condition}"
        lite.sql("DROP TRIGGER IF EXISTS t;" + trigger(lite, "t", "AFTER UPDATE", "item", body))
        assert (await writer.propose(RENAME)).preview.changes.is_complete == is_own_row, condition


async def test_postgresql_code_is_followed_or_stays_outside_every_limit(pg):
    writer = Writer(
        pg,
        f"""{ITEMS} CREATE FUNCTION bump() RETURNS integer LANGUAGE sql AS 'UPDATE other SET n = 1 RETURNING n';
        CREATE VIEW bumping AS SELECT bump(); CREATE VIEW plain AS SELECT * FROM other;
        CREATE TABLE numbered (n integer DEFAULT bump());
        CREATE SCHEMA log; CREATE TABLE log.entry (n integer);
        CREATE FUNCTION keep() RETURNS void LANGUAGE sql SECURITY DEFINER SET search_path = log
          AS 'INSERT INTO entry VALUES (1)'""",
    )
    bodies = {
        "NEW.last_update := now() /* DELETE FROM other */; RAISE NOTICE 'execute an update'": (),
        "PERFORM 1 FROM other FOR UPDATE": (),
        "IF bump() > 0 THEN NEW.last_update := now(); END IF": ("other",),
        "WITH gone AS (DELETE FROM other RETURNING n) SELECT now() INTO NEW.last_update": ("other",),
        "INSERT INTO other VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = 2": ("other",),
        "PERFORM keep()": ("log.entry",),
        "EXECUTE 'DELETE FROM ' || 'other'": None,
        "TRUNCATE other": None,
        "PERFORM * FROM bumping": None,
        "PERFORM bump /* hidden */ ()": None,
        "DELETE FROM plain": None,
        "INSERT INTO numbered DEFAULT VALUES": None,
    }
    for body, reach in bodies.items():
        sometimes = f"IF NEW.id = 9 THEN {body}; END IF"
        pg.sql("DROP FUNCTION IF EXISTS t CASCADE;" + trigger(pg, "t", "BEFORE UPDATE", "item", sometimes))
        proposed = await writer.propose(RENAME)
        assert proposed.preview.changes.reach == reach, body
        assert (problem(proposed, "item", "other", "log.entry", "plain", "numbered") is None) == (reach is not None)


async def test_an_approval_ends_when_a_called_function_starts_to_write(pg):
    function = "CREATE OR REPLACE FUNCTION hook() RETURNS void LANGUAGE plpgsql AS 'BEGIN {}; END';"
    writer = Writer(
        pg,
        f"""{ITEMS} {function.format("NULL")} {trigger(pg, "t", "AFTER UPDATE", "item", "PERFORM hook()")}
        ALTER TABLE item ADD words tsvector;
        CREATE TRIGGER words BEFORE UPDATE ON item FOR EACH ROW
          EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', name)""",
    )
    approved = await writer.propose(RENAME)
    assert approved.preview.changes.is_complete
    assert not approved.preview.changes.notes
    assert same_finding(receipt(approved), receipt(await writer.propose(RENAME)))
    pg.sql(function.format("DELETE FROM other"))
    assert not same_finding(receipt(approved), receipt(await writer.propose(RENAME)))


@on_all_databases
async def test_the_tables_of_a_limit_are_found_even_if_they_are_left_out(db):
    copying = trigger(db, "copied", "AFTER UPDATE", "item", "INSERT INTO other VALUES (NEW.id, 1)")
    writer = Writer(db, ITEMS + copying, **hiding(db, "other"))
    tables = await find_tables(writer.client, ["item", "other", "iten", f"{db.schema}.item"])
    assert tables["item"] == tables[f"{db.schema}.item"] == {"label": "item", "reach": ["other"], "unknown": []}
    assert tables["other"]["label"] == "other"
    assert tables["iten"] == {"similar": ["item"]}
