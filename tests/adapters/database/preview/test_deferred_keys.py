"""A deferred foreign key is judged before the approval, by the rows that the call's last statement leaves."""

import pytest

from tests.adapters.database.writing import Writer

DEFERRED = "DEFERRABLE INITIALLY DEFERRED"
LIBRARY = f"""
CREATE TABLE shelf (id integer PRIMARY KEY);
CREATE TABLE author (id integer PRIMARY KEY, shelf_id integer REFERENCES shelf ON DELETE CASCADE {DEFERRED});
CREATE TABLE book (id integer PRIMARY KEY, author_id bigint REFERENCES author {DEFERRED},
  shelf_id integer REFERENCES shelf, sequel_of integer, FOREIGN KEY (sequel_of) REFERENCES book {DEFERRED});
INSERT INTO shelf VALUES (1), (2);
INSERT INTO author VALUES (1, 1), (2, NULL), (3, NULL);
INSERT INTO book VALUES (10, 1, 2, NULL), (11, 2, NULL, 10);
"""
STILL_REFERS = "Rows of book would still refer through (author_id) to the row of author with id 1"
NO_AUTHOR = "A row of book would have author_id 9, which does not exist in author"
DELETE_AUTHOR = "DELETE FROM author WHERE id = 1"
ADD_BOOK = "INSERT INTO book (id, author_id) VALUES (12, 9)"
ADD_AUTHOR = "INSERT INTO author (id) VALUES (9)"


async def test_a_reference_that_is_left_dangling_is_refused(db):
    writer = Writer(db, LIBRARY)
    for statements, part in {
        (DELETE_AUTHOR,): STILL_REFERS,
        ("UPDATE author SET id = 9 WHERE id = 1",): STILL_REFERS,
        ("DELETE FROM shelf WHERE id = 1",): STILL_REFERS,
        (DELETE_AUTHOR, ADD_AUTHOR): STILL_REFERS,
        (DELETE_AUTHOR, "UPDATE book SET shelf_id = NULL WHERE id = 10"): STILL_REFERS,
        ("DELETE FROM book WHERE id = 10",): "(sequel_of)",
        (ADD_BOOK,): NO_AUTHOR,
        ("UPDATE book SET author_id = 9 WHERE id = 10",): NO_AUTHOR,
        (ADD_BOOK, "INSERT INTO author (id) VALUES (8)"): NO_AUTHOR,
        (ADD_AUTHOR, ADD_BOOK, "DELETE FROM author WHERE id = 9"): "id 9",
        ("DELETE FROM author WHERE id = 3", "UPDATE book SET author_id = 3 WHERE id = 10"): "id 3",
        # This key of the same table is not deferred, so no later statement can help.
        ("DELETE FROM shelf WHERE id = 2", "UPDATE book SET shelf_id = NULL WHERE id = 10"): "Statement 1",
    }.items():
        error = await writer.refused(writer.propose(*statements))
        assert (error.code, part in error.message) == ("constraint_violated", True), (statements, error.message)


async def test_a_later_statement_can_repair_the_reference(db):
    writer = Writer(db, LIBRARY)
    for statements in (
        (DELETE_AUTHOR, "UPDATE book SET author_id = 2 WHERE id = 10"),
        (DELETE_AUTHOR, "UPDATE book SET author_id = NULL WHERE id = 10"),
        (DELETE_AUTHOR, "INSERT INTO author VALUES (1, 2)"),
        (DELETE_AUTHOR, "UPDATE author SET id = 1 WHERE id = 3"),
        (DELETE_AUTHOR, "DELETE FROM book WHERE id = 10", "DELETE FROM book WHERE id = 11"),
        ("UPDATE author SET id = 9 WHERE id = 1", "UPDATE book SET author_id = 9 WHERE id = 10"),
        (ADD_BOOK, ADD_AUTHOR),
        (ADD_BOOK, "UPDATE book SET author_id = 3 WHERE id = 12"),
        (("INSERT INTO book (id, sequel_of) VALUES (12, 13), (13, 12)", 2),),
    ):
        assert (await writer.round_trip(*statements)).preview.changes.is_complete, statements


async def test_an_undo_that_would_leave_a_reference_dangling_is_refused(db):
    writer = Writer(db, LIBRARY)
    added = await writer.run(ADD_BOOK, ADD_AUTHOR)
    deleted = await writer.run("DELETE FROM book WHERE id = 11")
    db.sql("INSERT INTO book (id, author_id) VALUES (13, 9); DELETE FROM author WHERE id = 2")
    for done in (added, deleted):
        assert (await writer.refused(done.propose_undo())).code == "changed_since"


async def test_each_call_of_a_plan_must_leave_its_references_whole(db):
    writer = Writer(db, LIBRARY)
    planned = {}
    await writer.propose(ADD_AUTHOR, planned=planned)
    await writer.propose(ADD_BOOK, planned=planned)
    error = await writer.refused(writer.propose("DELETE FROM author WHERE id = 9", planned=planned))
    assert error.code == "constraint_violated"


async def test_a_reference_that_a_trigger_or_a_generated_key_may_repair_gets_a_warning(lite):
    writer = Writer(
        lite,
        LIBRARY + "CREATE TRIGGER disown AFTER DELETE ON author BEGIN UPDATE book SET author_id = NULL; END",
    )
    guessed = ("INSERT INTO book (id, author_id) VALUES (12, 4)", "INSERT INTO author (shelf_id) VALUES (1)")
    assert "will be rolled back, unless" in (await writer.run(*guessed)).preview.warning
    assert STILL_REFERS in (await writer.propose(DELETE_AUTHOR)).preview.warning


@pytest.mark.services
async def test_a_key_that_the_database_takes_as_equal_is_not_refused(pg):
    writer = Writer(
        pg,
        f"""CREATE TABLE rate (size numeric PRIMARY KEY);
        CREATE TABLE fee (id integer PRIMARY KEY, size numeric REFERENCES rate {DEFERRED})""",
    )
    await writer.run("INSERT INTO fee VALUES (1, 1.50)", "INSERT INTO rate VALUES (1.5)")
    assert pg.sql("SELECT id FROM fee JOIN rate USING (size)") == [(1,)]
