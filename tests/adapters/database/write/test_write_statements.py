"""What is previewed, written and undone in the same way on several databases."""

import base64
import json

import pytest

from adapters.database.undo.expiry import clear_expired
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import serial, stamp, trigger
from tests.adapters.database.writing import SHOP, Writer, dump, hiding, numbers

LATER = "<known only at the write: "


@pytest.fixture
def shop(db):
    return Writer(db, SHOP, **hiding(db, "customer.password_hash"))


@on_all_databases
async def test_forms_of_update_show_the_stored_values(shop):
    table = "customer" if shop.db.is_mysql else "CUSTOMER"
    forms = {
        "UPDATE customer SET note = '100% :x $1 ?; -- ''q''' WHERE id = 1;": "100% :x $1 ?; -- 'q'",
        f"/* why; */ update {table} set NOTE = 'NULL' -- a, b\n where id = 1 -- end": "NULL",
        "UPDATE customer AS c SET note = (SELECT subject FROM ticket WHERE id > c.id) WHERE c.id = 1": "Late",
    }
    both = "note = name, name = 'A'"
    if not shop.db.is_mysql:  # its own forms are in test_mysql_preview.py
        both = "(name, note) = ('A', name)"
        forms |= {
            "UPDATE customer AS c SET note = upper(c.name) WHERE c.id = 1 RETURNING *": "ANN",
            "UPDATE customer SET (note) = (SELECT subject FROM ticket WHERE id > customer.id) WHERE id = 1": "Late",
            "UPDATE customer SET note = t.subject FROM ticket t, message m WHERE t.customer_id = customer.id": "Late",
            "WITH x AS (SELECT 1 AS n) UPDATE customer SET note = 'w' WHERE id IN (SELECT n FROM x)": "w",
            "UPDATE customer SET note = CASE WHEN name IS DISTINCT FROM 'x' THEN 12 END WHERE id = 1": "12",
        }
    for sql, value in forms.items():
        proposed = await shop.round_trip(sql)
        assert proposed.shown == [("change", "customer 1 (Ann, ann@example.com)", {"note": None}, {"note": value})]
    pair = await shop.round_trip(f"UPDATE customer SET {both} WHERE id = 1")
    assert pair.changes[0].after == {"name": "A", "note": "Ann"}
    facts = {"tables": ["customer"], "statements": ["update"], "columns": ["customer.name", "customer.note"], "rows": 1}
    assert pair.preview.facts == facts


@on_all_databases
async def test_forms_of_insert_show_the_new_rows(shop):
    several = await shop.round_trip(("INSERT INTO account VALUES (3, 1), (4, (SELECT max(id) FROM account))", 2))
    assert [each.after for each in several.changes] == [{"id": 3, "balance": 1}, {"id": 4, "balance": 2}]
    copied = await shop.round_trip(("INSERT INTO account (balance, id) SELECT balance, id + 10 FROM account", 2))
    assert [each.after for each in copied.changes] == [{"id": 11, "balance": 100}, {"id": 12, "balance": 10}]
    await shop.round_trip(("INSERT INTO account SELECT 5, 5 UNION SELECT 6, 6", 2))


async def test_on_conflict_shows_which_rows_are_new_and_which_change(shop):
    skipped = await shop.round_trip("INSERT INTO account VALUES (1, 0), (3, 3), (3, 4) ON CONFLICT DO NOTHING")
    assert skipped.shown == [("create", "account 3", None, {"id": 3, "balance": 3})]
    merge = "ON CONFLICT (id) DO UPDATE SET balance = account.balance + excluded.balance WHERE account.id < 2"
    merged = await shop.round_trip((f"INSERT INTO account VALUES (1, 5), (2, 5), (3, 3) {merge}", 2))
    assert [each.after for each in merged.changes] == [{"id": 3, "balance": 3}, {"balance": 105}]
    assert merged.preview.facts["statements"] == ["insert", "update"]


@on_all_databases
async def test_bad_and_unsupported_statements_are_refused_before_the_approval(shop):
    joined = "ticket, message m SET subject = m.id" if shop.db.is_mysql else "ticket SET subject = m.id FROM message m"
    refused = {
        "DROP TABLE message": "unsupported_statement",
        "TRUNCATE message": "unsupported_statement",
        "COMMIT": "unsupported_statement",
        "SELECT 1": "unsupported_statement",
        "MERGE INTO account USING ticket ON true WHEN MATCHED THEN DELETE": "unsupported_statement",
        "INSERT OR REPLACE INTO account VALUES (1, 1)": "unsupported_statement",
        "WITH x AS (DELETE FROM message RETURNING id) DELETE FROM account WHERE id = 1": "unsupported_statement",
        "DELETE FROM account WHERE id = 1; DELETE FROM message": "several_statements",
        "-- nothing": "invalid_sql",
        "DELETE FROM account WHERE": "invalid_sql",
        "DELETE FROM account WHERE id = '1": "invalid_sql",
        "DELETE FROM account WHERE id = 1) OR (true": "invalid_sql",
        "DELETE FROM account -- \r WHERE id = 1": "invalid_sql",
        "UPDATE account SET colour = 1 WHERE id = 1": "invalid_sql",
        "UPDATE nowhere SET a = 1": "invalid_sql",
        "UPDATE account SET balance = 1 WHERE id = 9": "row_count_differs",
        "DELETE FROM customer WHERE id = 1": "constraint_violated",
        "UPDATE customer SET name = NULL WHERE id = 1": "constraint_violated",
        "UPDATE customer SET email = 'ann@example.com' WHERE id = 2": "constraint_violated",
        "INSERT INTO ticket VALUES (8, 99, '')": "constraint_violated",
        f"UPDATE {joined} WHERE m.ticket_id = ticket.id": "ambiguous_update",
    }
    before = dump(shop.db)
    codes = {}
    for sql in refused:
        with pytest.raises(Exception) as caught:  # noqa: PT011 (the codes are compared below)
            await shop.propose(sql)
        codes[sql] = caught.value.code
    assert codes == refused
    assert dump(shop.db) == before


@on_all_databases
async def test_left_out_data_cannot_be_read_or_computed_in_any_clause(shop):
    unknown = "current_timestamp"
    upsert = "ON DUPLICATE KEY UPDATE" if shop.db.is_mysql else "ON CONFLICT (id) DO UPDATE SET"
    new_id = "VALUES(id)" if shop.db.is_mysql else "excluded.id"
    conflict = f"INSERT INTO customer (id, name) VALUES (1, 'x') {upsert}"
    for sql in (
        "UPDATE customer SET password_hash = name WHERE id = 1",
        "UPDATE customer SET note = 'x' WHERE password_hash LIKE 'HASH-O%'",
        f"UPDATE customer SET note = password_hash || {unknown} WHERE id = 1",
        f"INSERT INTO ticket VALUES (8, 1, (SELECT max(password_hash) FROM customer) || {unknown})",
        f"INSERT INTO ticket SELECT 8, 1, password_hash || {unknown} FROM customer WHERE id = 1",
        "INSERT INTO customer VALUES (3, 'a', 'b', 'c', lower('d'))",
        f"{conflict} note = customer.password_hash",
        f"{conflict} note = CASE WHEN {new_id} = 1 THEN (SELECT max(password_hash) FROM customer) END",
        "DELETE FROM account WHERE id IN (SELECT id FROM customer JOIN (SELECT 'HASH-ONE' AS password_hash) g "
        "USING (password_hash))",
        f"DELETE FROM {shop.client.settings.marker}".replace('"', ""),
    ):
        for earlier in ((), ("UPDATE customer SET note = 'n' WHERE id = 1",)):
            with pytest.raises(Exception) as caught:  # noqa: PT011 (the code is compared below)
                await shop.propose(*earlier, sql)
            assert caught.value.code == "left_out", sql
            assert "HASH-" not in caught.value.message
    assert "HASH" not in repr(await shop.round_trip("DELETE FROM customer WHERE id = 2"))


@on_all_databases
async def test_later_statements_see_the_earlier_ones(shop):
    schema = shop.db.schema
    twice = await shop.round_trip(
        "UPDATE account SET balance = balance - 30 WHERE id = 1",
        f"UPDATE {schema}.account SET balance = balance + "
        f"(SELECT balance FROM {schema}.account WHERE id = '1') WHERE id = 2",
        "DELETE FROM account WHERE balance = 80",
        "INSERT INTO account VALUES (2, 5)",
    )
    assert [(each.before, each.after) for each in twice.changes] == [
        ({"balance": 100}, {"balance": 70}),
        ({"balance": 10}, {"balance": 80}),
        ({"id": 2, "balance": 80}, None),
        (None, {"id": 2, "balance": 5}),
    ]
    family = await shop.round_trip("DELETE FROM ticket WHERE customer_id = 1", "DELETE FROM customer WHERE id = 1")
    assert family.preview.facts["rows"] == 14
    forgotten = await shop.refused(shop.propose("DELETE FROM message WHERE id = 1", "UPDATE message SET body = ''"))
    assert "Statement 2: It would update 11 rows" in forgotten.message


@on_all_databases
async def test_a_parent_and_a_child_with_generated_values_are_shown(db):
    writer = Writer(
        db,
        f"""CREATE TABLE invoice (id {serial(db)}, code text, state text DEFAULT 'open',
          at timestamp DEFAULT current_timestamp);
        CREATE TABLE line (id {serial(db)}, invoice_id integer NOT NULL REFERENCES invoice, n integer,
          twice integer GENERATED ALWAYS AS (n * 2) STORED)""",
    )
    newest = "last_insert_rowid()" if db.is_sqlite else "last_insert_id()" if db.is_mysql else "lastval()"
    proposed = await writer.round_trip(
        "INSERT INTO invoice (code) VALUES ('A')",
        f"INSERT INTO line (invoice_id, n) VALUES ({newest}, 1)",
        "INSERT INTO line (invoice_id, n) VALUES ((SELECT id FROM invoice WHERE code = 'A'), 2)",
        "INSERT INTO line (invoice_id, n) SELECT id, 3 FROM invoice WHERE state = 'open'",
        "UPDATE invoice SET state = 'sent', at = current_timestamp WHERE code = 'A'",
    )
    assert proposed.changes[0].after["id"] == f"{LATER}generated>"
    assert [each.after["n"] for each in proposed.changes[1:4]] == [1, 2, 3]
    assert proposed.changes[4].after == {"state": "sent", "at": f"{LATER}current_timestamp>"}
    assert proposed.result.output["first_rows"][0]["values"]["id"] == 1

    defaults = "VALUES ()" if db.is_mysql else "DEFAULT VALUES"
    await writer.run(f"INSERT INTO invoice {defaults}", "INSERT INTO line (invoice_id, n) SELECT id, 4 FROM invoice")
    await writer.round_trip("DELETE FROM line", "DELETE FROM invoice")

    unknown = await writer.propose(
        "INSERT INTO invoice (code) VALUES ('B')", "DELETE FROM invoice WHERE id > 0 AND code = 'B'"
    )
    assert "rows are unknown" in unknown.preview.warning
    assert unknown.irreversible
    data = dict((await unknown.apply()).result.data)
    assert list(data.pop("remit_new_keys")) == ["invoice"]
    assert data == {"inserted": 1, "updated": 0, "deleted": 1}


async def test_cascades_of_every_kind_are_shown_and_restored(db):
    writer = Writer(
        db,
        """CREATE TABLE "Org Unit" ("Id" integer PRIMARY KEY,
          "we""ird" integer REFERENCES "Org Unit" ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE TABLE seat (unit integer REFERENCES "Org Unit" ON DELETE CASCADE ON UPDATE CASCADE, n integer,
          PRIMARY KEY (unit, n));
        CREATE TABLE person (id integer PRIMARY KEY, unit integer, n integer,
          home integer DEFAULT 9 REFERENCES "Org Unit" ON DELETE SET DEFAULT ON UPDATE SET NULL,
          FOREIGN KEY (unit, n) REFERENCES seat ON DELETE SET NULL ON UPDATE CASCADE);
        INSERT INTO "Org Unit" VALUES (9, NULL), (1, 1), (2, 1), (3, 2);
        INSERT INTO seat VALUES (1, 1), (3, 1);
        INSERT INTO person VALUES (1, 3, 1, 1), (2, 1, 1, 9)""",
    )
    deleted = await writer.round_trip('DELETE FROM "Org Unit" WHERE "Id" = 1')
    assert deleted.preview.facts["rows"] == 7
    assert "2 rows of seat and 2 rows of Org Unit, and unlink 2 rows of person" in deleted.changes[0].caution
    assert ("delete", "seat (unit 3, n 1)", {"unit": 3, "n": 1}, None) in deleted.shown
    assert {each.name: each.after for each in deleted.changes}["person 1"] == {"unit": None, "n": None, "home": 9}
    await writer.round_trip(('DELETE FROM "Org Unit" WHERE "Id" <= 2', 2))
    renumbered = await writer.round_trip('UPDATE "Org Unit" SET "Id" = 50 WHERE "Id" = 1')
    assert {each.name: each.after for each in renumbered.changes} == {
        "Org Unit 1": {"Id": 50, 'we"ird': 50},
        "Org Unit 2": {'we"ird': 50},
        "seat (unit 1, n 1)": {"unit": 50},
        "person 1": {"home": None},
        "person 2": {"unit": 50, "n": 1},
    }
    await writer.round_trip(('UPDATE "Org Unit" SET "Id" = "Id" + 100 WHERE "Id" < 9', 3))


async def test_cycles_deferred_keys_and_shifted_unique_values_are_restored(db):
    key = "REFERENCES b ON DELETE CASCADE"
    writer = Writer(
        db,
        f"""CREATE TABLE a (id integer PRIMARY KEY, b_id integer {key if db.is_sqlite else ""});
        CREATE TABLE b (id integer PRIMARY KEY, a_id integer REFERENCES a ON DELETE CASCADE);
        {"" if db.is_sqlite else f"ALTER TABLE a ADD FOREIGN KEY (b_id) {key};"}
        CREATE TABLE c (id integer PRIMARY KEY, a_id integer REFERENCES a DEFERRABLE INITIALLY DEFERRED);
        CREATE TABLE step (id integer PRIMARY KEY, place integer UNIQUE);
        INSERT INTO a VALUES (1, NULL); INSERT INTO b VALUES (1, 1); UPDATE a SET b_id = 1;
        INSERT INTO step VALUES (1, 1), (2, 2), (3, 3)""",
    )
    assert len((await writer.round_trip("DELETE FROM a")).changes) == 2
    await writer.round_trip("INSERT INTO c VALUES (1, 5)", "INSERT INTO a VALUES (5, NULL)")
    await writer.round_trip(("UPDATE step SET place = place - 1", 3))
    assert (await writer.refused(writer.propose("INSERT INTO c VALUES (1, 6)"))).code == "constraint_violated"


@on_all_databases
@pytest.mark.behaviour("readme.no-undo")
async def test_rows_without_a_key_are_shown_but_cannot_be_undone(db):
    writer = Writer(db, "CREATE TABLE log (a integer, b text); INSERT INTO log VALUES (1, 'x'), (1, 'x'), (2, NULL)")
    updated = await writer.run(("UPDATE log SET b = 'y' WHERE a = 1", 2))
    assert updated.shown == [("change", "log (a 1, b x)", {"a": 1, "b": "x"}, {"a": 1, "b": "y"})] * 2
    assert "no primary key" in updated.irreversible
    stale = await writer.propose("DELETE FROM log WHERE a = 2")
    db.sql("UPDATE log SET b = '' WHERE a = 2")
    assert (await writer.refused(stale.apply())).code == "current_value_changed"
    await writer.run("INSERT INTO log VALUES (3, 'z')", ("DELETE FROM log WHERE a < 3", 3))
    assert db.sql("SELECT * FROM log") == [(3, "z")]


@on_all_databases
async def test_only_the_written_columns_bind_a_write_and_its_undo(shop):
    proposed = await shop.propose("UPDATE customer SET note = 'ours', name = name WHERE id = 1")
    shop.db.sql("UPDATE customer SET email = 'one' WHERE id = 1")
    await proposed.apply()
    shop.db.sql("UPDATE customer SET name = 'Anne', note = 'theirs' WHERE id = 1")
    refusal = await shop.refused(proposed.undo())
    assert (refusal.code, refusal.message) == ("changed_since", "customer 1 was changed (note) after this command.")
    shop.db.sql("UPDATE customer SET note = 'ours' WHERE id = 1")
    await proposed.undo()
    assert shop.db.sql("SELECT name, email, note FROM customer WHERE id = 1") == [("Anne", "one", None)]

    same = await shop.run("UPDATE customer SET name = name WHERE id = 1")
    assert same.changes[0].caution == "no value changes"
    assert (await same.propose_undo()).changes == ()


@on_all_databases
async def test_an_undo_is_refused_if_its_rows_no_longer_fit(shop):
    inserted = await shop.run("INSERT INTO customer (id, name) VALUES (3, 'Cy')")
    undo = await inserted.propose_undo()
    shop.db.sql("UPDATE customer SET password_hash = 'HASH-NEW' WHERE id = 3")
    refusal = await shop.refused(undo.apply())
    assert (refusal.code, "HASH" in refusal.message) == ("changed_since", False)

    deleted = await shop.run("DELETE FROM ticket WHERE id = 7")
    shop.db.sql("INSERT INTO message VALUES (3, NULL, 'reused')")
    assert "message 3 was created again" in (await shop.refused(deleted.propose_undo())).message
    shop.db.sql("DELETE FROM message; DELETE FROM customer WHERE id = 1")
    assert "does not exist in customer" in (await shop.refused(deleted.propose_undo())).message


@on_all_databases
async def test_triggers_are_named_and_redo_their_part_in_an_undo(db):
    total = "UPDATE invoice SET total = total {} WHERE id = {}.invoice_id"
    writer = Writer(
        db,
        f"""CREATE TABLE invoice (id integer PRIMARY KEY, total integer, note text, last_update timestamp);
        CREATE TABLE payment (id integer PRIMARY KEY, invoice_id integer REFERENCES invoice ON DELETE CASCADE,
          amount integer);
        CREATE TABLE audit (what text);
        INSERT INTO invoice VALUES (1, 5, NULL, NULL); INSERT INTO payment VALUES (1, 1, 5);
        {stamp(db, "invoice")}
        {trigger(db, "audited", "AFTER UPDATE OF note", "invoice", "INSERT INTO audit VALUES (NEW.note)")}
        {trigger(db, "changed", "AFTER UPDATE", "payment", total.format("+ NEW.amount - OLD.amount", "NEW"))}
        {trigger(db, "added", "AFTER INSERT", "payment", total.format("+ NEW.amount", "NEW"))}
        {trigger(db, "removed", "AFTER DELETE", "payment", total.format("- OLD.amount", "OLD"))}""",
    )
    amounts = "SELECT total, amount FROM invoice LEFT JOIN payment ON invoice_id = invoice.id"
    noted = await writer.run("UPDATE invoice SET note = 'a' WHERE id = 1")
    assert "These also run: trigger audited on invoice." in noted.preview.changes.notes[0]
    assert (noted.preview.changes.is_complete, noted.preview.warning) == (False, "")
    assert db.sql("SELECT * FROM audit") == [("a",)]

    raised = await writer.run("UPDATE payment SET amount = 9 WHERE id = 1")
    assert db.sql(amounts) == [(9, 9)]
    await raised.undo()
    assert db.sql(amounts) == [(5, 5)]
    for statements in (["DELETE FROM invoice"], ["DELETE FROM payment", "DELETE FROM invoice"]):
        await (await writer.run(*statements)).undo()
        assert db.sql(amounts) == [(5, 5)]

    planned = {}
    statements = ["INSERT INTO invoice (id, total) VALUES (2, 0)", "INSERT INTO payment VALUES (2, 2, 4)"]
    plan = [
        await writer.propose(sql, planned=planned)
        for sql in [*statements, "UPDATE invoice SET note = 'b' WHERE id = 2"]
    ]
    assert [each.preview.is_provisional for each in plan] == [False, False, True]
    for each in plan:
        await each.apply()
    planned = {}
    for undo in [await each.propose_undo(planned) for each in reversed(plan)]:
        await undo.apply()
    assert db.sql(amounts) == [(5, 5)]


@on_all_databases
async def test_a_trigger_may_adjust_a_value_but_not_drop_the_change(db):
    lower = "UPDATE t SET email = lower(email) WHERE id = NEW.id" if db.is_sqlite else "NEW.email := lower(NEW.email)"
    if db.is_mysql:
        lower = f"SET {lower}"
    writer = Writer(
        db,
        f"""CREATE TABLE t (id integer PRIMARY KEY, email text); INSERT INTO t VALUES (1, 'a');
        {trigger(db, "lowered", "AFTER UPDATE" if db.is_sqlite else "BEFORE UPDATE", "t", lower)}""",
    )
    adjusted = await writer.round_trip("UPDATE t SET email = 'B'")
    assert "lowered on t may adjust email" in " ".join(adjusted.preview.changes.notes)
    assert adjusted.result.output["first_rows"][0]["values"] == {"id": 1, "email": "b"}
    dropped = await writer.refused(writer.run("UPDATE t SET email = 'A'"))
    assert (dropped.code, "lowered" in dropped.message) == ("outcome_differs", True)


async def test_a_trigger_that_cancels_a_deletion_is_announced(db):
    writer = Writer(
        db,
        f"""CREATE TABLE t (id integer PRIMARY KEY); INSERT INTO t VALUES (1);
        {trigger(db, "kept", "BEFORE DELETE", "t", "SELECT RAISE(IGNORE)" if db.is_sqlite else "RETURN NULL")}""",
    )
    skipped = await writer.propose("DELETE FROM t")
    assert all(part in skipped.preview.warning for part in ("kept on t may cancel", "UPDATE"))
    assert (await writer.refused(skipped.apply())).code == "outcome_differs"


@on_all_databases
async def test_rows_that_triggers_add_or_delete_decide_whether_a_call_can_be_undone(db):
    writer = Writer(
        db,
        f"""CREATE TABLE member (id integer PRIMARY KEY);
        CREATE TABLE profile (id integer PRIMARY KEY REFERENCES member ON DELETE CASCADE, bio text);
        CREATE TABLE team (id integer PRIMARY KEY); CREATE TABLE tag (team integer);
        {trigger(db, "profiled", "AFTER INSERT", "member", "INSERT INTO profile VALUES (NEW.id, '')")}
        {trigger(db, "untagged", "AFTER DELETE", "team", "DELETE FROM tag WHERE team = OLD.id")}
        INSERT INTO member VALUES (1); UPDATE profile SET bio = 'kept'; INSERT INTO team VALUES (1)""",
    )
    await writer.round_trip("INSERT INTO member VALUES (2)")
    await writer.round_trip("DELETE FROM member")
    inserted = await writer.run("INSERT INTO member VALUES (3)")
    db.sql("UPDATE profile SET bio = 'written since' WHERE id = 3")
    assert (await writer.refused(inserted.undo())).code == "changed_since"
    suspected = await writer.round_trip("DELETE FROM team")
    assert "The trigger untagged may delete rows of tag." in suspected.preview.changes.notes


@pytest.mark.parametrize("db", ["pg"], indirect=True)
@pytest.mark.services
async def test_a_deletion_in_a_function_that_a_trigger_calls_rules_out_the_undo(db):
    built = "EXECUTE format('DELETE FROM %I', TG_TABLE_NAME || '_tag')"
    writer = Writer(
        db,
        f"""CREATE TABLE tag (team integer); CREATE TABLE club_tag (club integer);
        CREATE TABLE team (id integer PRIMARY KEY); CREATE TABLE club (id integer PRIMARY KEY);
        CREATE TABLE crew (id integer PRIMARY KEY);
        CREATE FUNCTION "Untag"(which integer) RETURNS void LANGUAGE sql
          BEGIN ATOMIC DELETE FROM tag WHERE team = which; END;
        CREATE FUNCTION tidy(which integer) RETURNS void LANGUAGE plpgsql
          AS $$ BEGIN IF which > 1 THEN PERFORM tidy(which - 1); END IF; PERFORM public."Untag"(which); END $$;
        CREATE FUNCTION harmless(which integer) RETURNS integer LANGUAGE sql AS 'SELECT which';
        {trigger(db, "tidied", "AFTER DELETE", "team", "PERFORM TIDY (OLD.id)")}
        {trigger(db, "built", "AFTER DELETE", "club", built)}
        {trigger(db, "noted", "AFTER DELETE", "crew", "PERFORM harmless(OLD.id)")}
        INSERT INTO team VALUES (1); INSERT INTO club VALUES (1); INSERT INTO crew VALUES (1)""",
    )
    db.sql("INSERT INTO tag VALUES (1); INSERT INTO club_tag VALUES (1)")
    for table, note in {"team": "tidied may delete rows of tag", "club": "built may delete rows"}.items():
        proposed = await writer.propose(f"DELETE FROM {table}")
        assert note in " ".join(proposed.preview.changes.notes)
        assert (await writer.refused(proposed.apply())).code == "not_undoable"
        assert "deleted 1 row" in (await writer.propose(f"DELETE FROM {table}")).irreversible
    await writer.round_trip("DELETE FROM crew")


@on_all_databases
async def test_cascades_into_left_out_data_are_announced_or_restored(db):
    writer = Writer(
        db,
        """CREATE TABLE a (id integer PRIMARY KEY); CREATE TABLE b (id integer PRIMARY KEY);
        CREATE TABLE session (token text PRIMARY KEY, a_id integer REFERENCES a ON DELETE CASCADE);
        CREATE TABLE vault (id integer PRIMARY KEY, b_id integer REFERENCES b ON DELETE CASCADE);
        INSERT INTO a VALUES (1); INSERT INTO b VALUES (1);
        INSERT INTO session VALUES ('HASH-1', 1), ('HASH-2', 1); INSERT INTO vault VALUES (1, 1)""",
        **hiding(db, "session.token", "vault"),
    )
    sessions = await writer.round_trip("DELETE FROM a")
    assert (len(sessions.changes), "HASH" in repr(sessions.changes)) == (3, False)
    inserted = await writer.run("INSERT INTO b VALUES (2)")
    db.sql("INSERT INTO vault VALUES (2, 2)")
    assert (await writer.refused(inserted.undo())).code == "changed_since"
    blind = await writer.run("DELETE FROM b WHERE id = 1")
    assert "deleted in vault" in blind.preview.warning
    assert blind.irreversible


@on_all_databases
async def test_a_large_change_is_counted_sampled_and_bound_to_its_rows(db, monkeypatch):
    monkeypatch.setattr("adapters.database.rows.changes.Budget.__init__.__defaults__", (100, 10**6))
    writer = Writer(
        db,
        f"""CREATE TABLE item (id integer PRIMARY KEY, price real);
        CREATE TABLE part (id integer PRIMARY KEY, item_id integer REFERENCES item ON DELETE CASCADE);
        {numbers(300)} INSERT INTO item SELECT i, i FROM n; {numbers(200)} INSERT INTO part SELECT i, 1 FROM n""",
    )
    listed = await writer.round_trip(("UPDATE item SET price = 0 WHERE id <= 90", 90))
    assert (len(listed.changes), sum(each.count for each in listed.changes)) == (50, 90)

    doubling = ("UPDATE item SET price = price * 2", 300)
    stale = await writer.propose(doubling)
    assert (len(stale.changes), sum(each.count for each in stale.changes)) == (11, 300)
    assert stale.irreversible
    db.sql("UPDATE item SET price = 0 WHERE id = 250")
    assert (await writer.refused(stale.apply())).code == "current_value_changed"
    await writer.run(doubling)
    assert db.sql("SELECT price FROM item WHERE id = 300") == [(600,)]

    cascading = await writer.run("DELETE FROM item WHERE id = 1")
    assert (cascading.changes[-1].name, cascading.preview.facts["rows"]) == ("part: 200 rows", 201)
    await writer.run(("INSERT INTO part SELECT id, id FROM item", 299))


@on_all_databases
async def test_the_marker_answers_repeats_and_its_rows_need_the_key_and_expire(shop):
    marker = shop.client.settings.marker
    deleted = await shop.propose("DELETE FROM customer WHERE id = 2")
    assert await deleted.operation.lookup(deleted.call) is None
    first = (await deleted.apply()).result
    assert (await deleted.apply()).result == await deleted.operation.lookup(deleted.call) == first
    ((summary, payload),) = shop.db.sql(f"SELECT summary, payload FROM {marker}")
    recorded = {"inserted": 0, "updated": 0, "deleted": 1, "command": deleted.call.command_id, "undone": False}
    assert json.loads(summary) == recorded
    assert payload.startswith(b"gAAAAA"), "a Fernet token"
    assert b'"Bob"' not in payload + base64.urlsafe_b64decode(payload)

    other = await shop.run("UPDATE account SET balance = 1 WHERE id = 1")
    object.__setattr__(other.call, "saved", deleted.call.saved)
    assert (await shop.refused(other.undo())).code == "rows_not_kept"

    shop.db.sql(f"UPDATE {marker} SET written_at = '2000-01-01 00:00:00'")
    await shop.run("UPDATE account SET balance = 2 WHERE id = 1")
    await clear_expired(shop.client, 36_500)
    assert shop.db.sql(f"SELECT count(payload) FROM {marker}") == [(3,)]
    await clear_expired(shop.client, 31)
    assert shop.db.sql(f"SELECT count(*), count(payload) FROM {marker}") == [(3, 1)]
    assert (await shop.refused(deleted.undo())).code == "rows_not_kept"
    assert (await deleted.apply()).result.data == first.data
