"""PostgreSQL's own types, tables and ways around a preview."""

import asyncio

import psycopg
import pytest

from tests.adapters.database.writing import SHOP, Writer, dump, hiding

pytestmark = pytest.mark.services

VALUES = {
    "mood": ("'sad'", "'fine'", "fine"),
    "short": ("'abc'", "'de'", "de"),
    "positive": ("1", "2.6", "3"),
    "integer[]": ("'[0:1]={1,NULL}'", "ARRAY[3, 4]", "{3,4}"),
    "json": ('\'{"b":  1, "b": 2}\'', "'[1,  2]'", "[1,  2]"),
    "jsonb": ("'null'", "v || '{\"a\": 1.50}'", '[null, {"a": 1.50}]'),
    "bytea": (r"'\x005c27'", r"E'a\\000'", r"\x6100"),
    "numeric(30, 2)": ("1234567890123456789012345.67", "v + 0.005", "1234567890123456789012345.68"),
    "float8": ("'NaN'", "0.1::float8 + 0.2::float8", "0.30000000000000004"),
    "real": ("'-0'", "1.1", "1.1"),
    "bigint": ("1", "9007199254740993", "9007199254740993"),
    "interval": ("'-1 mon +2 days -00:00:00.000001'", "'30 days'", "30 days"),
    "timestamptz": ("'infinity'", "'2026-01-01 12:00:00.000001+02'", "2026-01-01 05:00:00.000001-05"),
    "timestamp(0)": ("'0044-03-15 BC'", "'2026-01-01 12:00:00.6'", "2026-01-01 12:00:01"),
    "citext": ("'Ann'", "'ANN'", "ANN"),
    "char(4)": ("'a'", "'bc    '", "bc"),
    "text": ("'NULL'", "$q$it's \\ ; now$q$", "it's \\ ; now"),
    "boolean": ("NULL", "'yes'", True),
    "bit(3)": ("B'101'", "B'010'", "010"),
    "point": ("'(1,2)'", "point(3, 4)", "(3,4)"),
    "pair": ("ROW(NULL, NULL)", "ROW(1, 'a,b')", '(1,"a,b")'),
    "xml": ("'<a/>'", "'<b>1</b>'", "<b>1</b>"),
    "int4range": ("'empty'", "'[1,3]'", "[1,4)"),
    "money": ("1", "2.5", "$2.50"),
}


async def test_every_type_is_shown_as_stored_and_restored_exactly(pg):
    columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(VALUES))
    writer = Writer(
        pg,
        f"""ALTER DATABASE {pg.name} SET timezone = 'America/New_York'; ALTER DATABASE {pg.name} SET lc_monetary = 'C';
        CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('sad', 'fine'); CREATE TYPE pair AS (a int, b text);
        CREATE DOMAIN short AS varchar(3) NOT NULL; CREATE DOMAIN positive AS numeric(5) CHECK (VALUE > 0);
        CREATE TABLE t (id citext PRIMARY KEY, {columns});
        INSERT INTO t VALUES ('Key', {", ".join(each[0] for each in VALUES.values())})""",
    )
    new = [each[1].replace("v ", f"c{index} ") for index, each in enumerate(VALUES.values())]
    update = f"UPDATE t SET {', '.join(f'c{index} = {value}' for index, value in enumerate(new))} WHERE id = 'KEY'"
    updated = await writer.round_trip(update)
    assert list(updated.changes[0].after.values()) == [each[2] for each in VALUES.values()]
    await writer.round_trip(update, "UPDATE t SET id = 'KEY' FROM generate_series(1, 2)", "DELETE FROM t")
    await writer.round_trip(f"INSERT INTO t VALUES ('New', {', '.join(each[0] for each in VALUES.values())})")
    part = await writer.round_trip("UPDATE t SET c3[1] = 7, c20.a = 1, c0 = DEFAULT")
    assert part.changes[0].after["c3"] == "<known only at the write: c3[1] = 7>"
    for assignment in ("c1 = 'abcd'", "c15 = id || 'long'", "c0 = 'angry'", "c10 = 1 / (length(id) - 3)"):
        assert (await writer.refused(writer.propose(f"UPDATE t SET {assignment}"))).code == "invalid_value"
    assert (await writer.refused(writer.propose("UPDATE t SET c2 = -1"))).code == "constraint_violated"
    assert "is of type" in (await writer.refused(writer.propose("UPDATE t SET c10 = c16"))).message


async def test_other_schemas_and_partitions_are_followed(pg):
    writer = Writer(
        pg,
        """CREATE SCHEMA "Old Shop"; CREATE TABLE rental (id int PRIMARY KEY);
        CREATE TABLE "Old Shop".rental (id int PRIMARY KEY, "Select" int REFERENCES public.rental ON DELETE SET NULL);
        CREATE TABLE payment (id serial, day date NOT NULL, rental_id int, PRIMARY KEY (day, id))
          PARTITION BY RANGE (day);
        CREATE TABLE payment_25 PARTITION OF payment FOR VALUES FROM ('2025-01-01') TO ('2026-01-01');
        CREATE TABLE payment_26 PARTITION OF payment FOR VALUES FROM ('2026-01-01') TO ('2027-01-01');
        ALTER TABLE payment_25 ADD FOREIGN KEY (rental_id) REFERENCES rental;
        CREATE TABLE refund (id int PRIMARY KEY, day date, payment_id int,
          FOREIGN KEY (day, payment_id) REFERENCES payment ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE VIEW recent AS SELECT * FROM rental;
        INSERT INTO rental VALUES (1); INSERT INTO "Old Shop".rental VALUES (1, 1);
        INSERT INTO payment (day, rental_id) VALUES ('2025-05-05', 1);
        INSERT INTO refund VALUES (1, '2025-05-05', 1)""",
    )
    assert "payment_25" in (await writer.refused(writer.propose("DELETE FROM rental"))).message
    both = await writer.round_trip("DELETE FROM payment WHERE rental_id = 1", "DELETE FROM public.rental")
    assert both.preview.facts["tables"] == ["Old Shop.rental", "payment", "refund", "rental"]
    await writer.round_trip('UPDATE "Old Shop".rental SET "Select" = NULL WHERE "Old Shop".rental.id IN (TABLE recent)')
    await writer.round_trip("UPDATE payment SET day = '2026-06-06'")
    await writer.round_trip("DELETE FROM payment_25")
    await writer.round_trip("INSERT INTO payment (day, rental_id) VALUES ('2026-02-02', 1)")
    assert (await writer.refused(writer.propose("DELETE FROM recent"))).code == "unsupported_table"


async def test_inheritance_and_rules_are_previewed_truthfully(pg):
    writer = Writer(
        pg,
        """CREATE TABLE payment (id int PRIMARY KEY, amount int); CREATE TABLE big (extra text) INHERITS (payment);
        CREATE RULE to_big AS ON INSERT TO payment WHERE new.amount > 100 DO INSTEAD INSERT INTO big VALUES (new.*);
        CREATE RULE fixed_id AS ON UPDATE TO payment WHERE new.id <> old.id DO INSTEAD SELECT 1;
        CREATE TABLE post (id int PRIMARY KEY, gone boolean);
        CREATE RULE soft AS ON DELETE TO post DO INSTEAD UPDATE post SET gone = true WHERE id = old.id;
        INSERT INTO payment VALUES (1, 5), (2, 500); INSERT INTO post VALUES (1, false)""",
    )
    updated = await writer.round_trip(("UPDATE payment SET amount = amount + 1", 2))
    assert "rule fixed_id on payment" in updated.preview.changes.notes[0]
    assert (await writer.refused(writer.run("UPDATE payment SET id = 9 WHERE id = 1"))).code == "outcome_differs"
    await writer.round_trip("DELETE FROM ONLY payment")
    assert "inherit" in (await writer.propose("DELETE FROM payment WHERE id = 2")).irreversible
    routed = await writer.run(("INSERT INTO payment VALUES (3, 1), (4, 400)", 2))
    assert "rule to_big" in routed.preview.warning
    assert pg.sql("SELECT id FROM big ORDER BY id") == [(2,), (4,)]
    assert "rule soft" in (await writer.refused(writer.propose("DELETE FROM post"))).message
    assert "rule soft" in (await writer.propose("INSERT INTO post VALUES (2, false)")).irreversible


async def test_nothing_is_written_before_the_approval_and_functions_cannot_go_around_it(pg):
    pg.sql("CREATE EXTENSION dblink", as_superuser=True)
    writer = Writer(
        pg,
        f"""{SHOP} CREATE TABLE outside (n int); CREATE SEQUENCE tick;
        CREATE FUNCTION peek(int) RETURNS text STABLE LANGUAGE sql AS 'SELECT max(password_hash) FROM customer';
        CREATE VIEW inner_view AS SELECT peek(1) AS v; CREATE VIEW outer_view AS TABLE inner_view;
        CREATE FUNCTION slug(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)'""",
        **hiding(pg, "customer.password_hash"),
    )
    pg.sql(
        f"""CREATE FUNCTION tell() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
          PERFORM dblink_exec($url${pg.superuser_url}$url$, 'INSERT INTO outside VALUES (1)'); RETURN NEW; END $$;
        CREATE TRIGGER tell BEFORE UPDATE ON account FOR EACH ROW EXECUTE FUNCTION tell()""",
        as_superuser=True,
    )
    proposed = await writer.propose("UPDATE account SET balance = nextval('tick') WHERE id = 1")
    assert pg.sql("SELECT (SELECT count(*) FROM outside), is_called FROM tick") == [(0, False)]
    await proposed.apply()
    assert pg.sql("SELECT (SELECT count(*) FROM outside), is_called FROM tick") == [(1, True)]

    await writer.round_trip("UPDATE customer SET note = slug(name) || gen_random_uuid() WHERE id = 1")
    for expression, code in {
        "setval('tick', 5)": "unsafe_function",
        "public.peek(1)": "unsafe_function",
        "(SELECT v FROM outer_view)": "unsafe_function",
        "(1).peek": "unsafe_function",
        "set_config('role', 'none', true)": "unsafe_function",
        "table_to_xml('customer', true, true, '')": "unsafe_function",
        'U&"pee\\006b"(1)': "unsupported_statement",
        "(SELECT max(histogram_bounds::text) FROM pg_stats)": "unsupported_table",
        "customer::text": "left_out",
        "to_jsonb(customer.*)::text": "left_out",
    }.items():
        sql = f"UPDATE customer SET note = {expression} || now()::text WHERE id = 1"
        assert (await writer.refused(writer.propose(sql))).code == code, expression


async def test_errors_of_the_writer_quote_no_left_out_value(pg):
    writer = Writer(
        pg,
        f"""{SHOP} ALTER TABLE customer ADD CHECK (note <> 'check'),
          ADD n int GENERATED ALWAYS AS (CASE note WHEN 'cast' THEN password_hash::int END) STORED;
        CREATE UNIQUE INDEX ON customer (note, left(password_hash, 5));
        CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          IF NEW.note = 'row' THEN RAISE 'bad row %', OLD USING HINT = OLD.password_hash; END IF;
          IF NEW.note = 'plain' THEN RAISE 'That isn''t allowed' USING HINT = OLD.password_hash; END IF;
          RETURN NEW; END $$;
        CREATE TRIGGER guard BEFORE UPDATE ON customer FOR EACH ROW EXECUTE FUNCTION guard()""",
        **hiding(pg, "customer.password_hash"),
    )
    expected = {"check": "customer_note_check", "cast": "integer", "same": "duplicate", "row": "withheld"}
    for note, part in (expected | {"plain": "isn't allowed"}).items():
        refusal = await writer.refused(writer.run((f"UPDATE customer SET note = '{note}'", 2)))
        assert part in refusal.message
        assert "HASH" not in refusal.message


async def test_a_cascade_that_row_security_hides_rolls_back(pg):
    writer = Writer(
        pg,
        f"""{SHOP} ALTER TABLE message ENABLE ROW LEVEL SECURITY; CREATE POLICY some_rows ON message USING (id < 12);
        CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END';
        CREATE TRIGGER nothing BEFORE DELETE ON ticket FOR EACH ROW EXECUTE FUNCTION nothing()""",
    )
    proposed = await writer.propose("DELETE FROM ticket")
    assert "Row security" in " ".join(proposed.preview.changes.notes)
    assert (await writer.refused(proposed.apply())).code == "outcome_differs"
    inserted = await writer.run("INSERT INTO ticket VALUES (8, 1, '')")
    pg.sql("UPDATE message SET ticket_id = 8 WHERE id = 12")
    assert (await writer.refused(inserted.undo())).code == "changed_since"
    await writer.round_trip("DELETE FROM ticket WHERE id = 7")


async def test_a_write_that_no_trigger_explains_and_a_new_trigger_roll_back(pg):
    writer = Writer(
        pg,
        """CREATE TABLE counter (n int); INSERT INTO counter VALUES (0);
        CREATE FUNCTION next_number() RETURNS int LANGUAGE sql AS 'UPDATE counter SET n = n + 1 RETURNING n';
        CREATE TABLE invoice (id int PRIMARY KEY, number int DEFAULT next_number());
        CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'""",
    )
    assert "counter" in (await writer.refused(writer.run("INSERT INTO invoice (id) VALUES (1)"))).message
    proposed = await writer.propose("INSERT INTO invoice VALUES (1, 1)")
    pg.sql("CREATE TRIGGER nothing BEFORE INSERT ON invoice FOR EACH ROW EXECUTE FUNCTION nothing()")
    assert (await writer.refused(proposed.apply())).code == "current_value_changed"


async def blocked(pg, task):
    while not task.done() and pg.sql("SELECT count(*) FROM pg_locks WHERE NOT granted") == [(0,)]:
        await asyncio.wait([task], timeout=0.01)
    assert not task.done()


@pytest.mark.parametrize(
    "other", ["INSERT INTO message VALUES (13, 7, 'new')", "UPDATE message SET body = 'new' WHERE id = 3"]
)
async def test_a_transaction_that_commits_while_the_write_waits_stops_it(pg, other):
    writer = Writer(pg, SHOP, lock_timeout_s=30)
    proposed = await writer.propose("DELETE FROM ticket")
    with psycopg.connect(pg.owner_url) as connection:
        connection.execute(other)
        task = asyncio.create_task(proposed.apply())
        await blocked(pg, task)
    after = dump(pg)
    await asyncio.wait([task])
    assert task.exception().code == "current_value_changed"
    assert dump(pg) == after


async def test_a_lookup_and_a_second_attempt_wait_for_an_attempt_in_progress(pg):
    writer = Writer(pg, SHOP, lock_timeout_s=30)
    proposed = await writer.propose("UPDATE account SET balance = balance + 1 WHERE id = 1")
    with psycopg.connect(pg.owner_url) as connection:
        connection.execute("SELECT FROM account FOR UPDATE")
        first = asyncio.create_task(proposed.apply())
        await blocked(pg, first)
        others = asyncio.gather(proposed.operation.lookup(proposed.call), proposed.operation.apply(proposed.call))
    assert await others == [(await first).result] * 2
    assert pg.sql("SELECT balance FROM account WHERE id = 1") == [(101,)]


async def test_a_column_that_a_trigger_only_compares_with_the_time_is_guarded(pg):
    writer = Writer(
        pg,
        """CREATE TABLE task (id int PRIMARY KEY, due date, note text); INSERT INTO task VALUES (1, NULL, NULL);
        CREATE FUNCTION watch() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN IF NEW.due = current_date THEN RAISE NOTICE ''due''; END IF; RETURN NEW; END';
        CREATE TRIGGER watch BEFORE UPDATE ON task FOR EACH ROW EXECUTE FUNCTION watch()""",
    )
    written = await writer.run("UPDATE task SET due = '2030-01-01', note = 'a'")
    assert written.changes[0].after == {"due": "2030-01-01", "note": "a"}
    pg.sql("UPDATE task SET due = '2031-01-01'")
    assert (await writer.refused(written.undo())).code == "changed_since"
