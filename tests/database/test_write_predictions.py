"""Changes that would fail after the approval either work, or are refused before it with the reason."""

from tests.database.writing import Writer


async def refusal(writer, code, *statements):
    error = await writer.refused(writer.propose(*statements))
    assert error.code == code, error.message
    return error.message


async def test_checks_and_unique_expressions_are_tested_before_the_approval(db):
    writer = Writer(
        db,
        """CREATE TABLE mail (id integer PRIMARY KEY, addr varchar(40), owner integer, is_main boolean,
          state text CONSTRAINT known_state CHECK (state IN ('Open', 'Paused')), CHECK (owner > 0 OR NOT is_main));
        CREATE UNIQUE INDEX one_address ON mail (lower(addr) DESC);
        CREATE UNIQUE INDEX one_main ON mail (owner) WHERE is_main;
        INSERT INTO mail VALUES (1, 'a@example.com', 1, true, 'Open'), (2, 'b@example.com', 1, false, NULL)""",
    )
    for statements, part in {
        ("UPDATE mail SET state = 'paused' WHERE id = 1",): "known_state",
        ("UPDATE mail SET owner = 0 WHERE id = 1",): "owner > 0",
        ("INSERT INTO mail (id, state) VALUES (3, '')",): "known_state",
        ("UPDATE mail SET addr = 'B@example.com' WHERE id = 1",): "one_address",
        (("INSERT INTO mail (id, addr) VALUES (3, 'c'), (4, 'C')", 2),): "one_address",
        ("INSERT INTO mail (id, addr) VALUES (3, 'c')", "UPDATE mail SET addr = 'C' WHERE id = 1"): "one_address",
        ("UPDATE mail SET is_main = true WHERE id = 2",): "one_main",
    }.items():
        assert part in await refusal(writer, "constraint_violated", *statements)
    await writer.round_trip("UPDATE mail SET addr = 'A@example.com', state = NULL WHERE id = 1")
    await writer.round_trip(("UPDATE mail SET addr = NULL", 2))
    await writer.round_trip(
        "UPDATE mail SET is_main = false WHERE id = 1", "UPDATE mail SET is_main = true WHERE id = 2"
    )
    await writer.round_trip("DELETE FROM mail WHERE id = 2", "UPDATE mail SET addr = 'B@example.com'")

    deleted = await writer.run("DELETE FROM mail WHERE id = 2")
    db.sql("UPDATE mail SET addr = 'B@example.com'")
    assert (await writer.refused(deleted.propose_undo())).code == "changed_since"


async def test_a_check_on_a_column_with_a_collation_is_left_to_sqlite(lite):
    writer = Writer(
        lite, "CREATE TABLE firm (id integer PRIMARY KEY, state text COLLATE NOCASE CHECK (state = 'Open'))"
    )
    await writer.round_trip("INSERT INTO firm VALUES (1, 'open')")


async def test_refused_statements_say_what_to_do_instead(db):
    writer = Writer(db, "CREATE TABLE job (id integer PRIMARY KEY, state text)")
    for sql, part in {
        "CALL f(1)": "routine",
        "ALTER TABLE job ADD note text": "migration tool",
        "CREATE TRIGGER t AFTER DELETE ON job BEGIN DELETE FROM job; END": "migration tool",
        "EXPLAIN (COSTS) DELETE FROM job": "query tool",
        "DELETE FROM job WHERE id IN (SELECT id FROM job LIMIT 2 FOR UPDATE SKIP LOCKED)": "Drop the locking clause",
    }.items():
        assert part in await refusal(writer, "unsupported_statement", sql)
