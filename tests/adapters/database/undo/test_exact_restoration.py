"""What a row has besides its columns' plain texts survives a write and its undo."""

import random

from tests.adapters.database.writing import Writer

NOTES = """
CREATE TABLE note (slug text PRIMARY KEY, body text);
INSERT INTO note VALUES ('a', 'apple'), ('b', 'pear'), ('c', 'fig');
CREATE VIRTUAL TABLE search USING fts5(body, content = 'note'); INSERT INTO search (search) VALUES ('rebuild');
"""


async def test_a_row_with_a_text_key_comes_back_under_its_rowid(lite):
    await (await Writer(lite, NOTES).run("DELETE FROM note WHERE slug = 'a'")).undo()
    assert lite.sql("SELECT slug FROM note JOIN search ON search.rowid = note.rowid WHERE search MATCH 'apple'") == [
        ("a",)
    ]


async def test_a_rowid_that_a_newer_row_has_taken_is_left_to_it(lite):
    deleted = await Writer(lite, NOTES).run(("DELETE FROM note WHERE slug > 'a'", 2))
    lite.sql("INSERT INTO note VALUES ('d', 'plum')")
    await deleted.undo()
    assert lite.sql("SELECT rowid, slug FROM note ORDER BY 1") == [(1, "a"), (2, "d"), (3, "c"), (4, "b")]


async def test_the_other_numbers_of_a_json_document_keep_every_digit(my):
    draw = random.Random(1)
    doubles = [draw.random() * 10 ** draw.randint(-20, 20) for _ in range(60)]
    numbers = ", ".join([*(f"{each:.17e}" for each in doubles), "1.50", "1234567.123456789012345", "0.5e0", "7"])
    writer = Writer(
        my,
        f"""CREATE TABLE doc (id int PRIMARY KEY, body json);
        INSERT INTO doc VALUES (1, JSON_OBJECT('a "b"', JSON_ARRAY({numbers}), 'n', 0))""",
    )
    others = "SELECT JSON_REMOVE(body, '$.n') FROM doc"
    before = my.sql(others)
    change = "UPDATE doc SET body = JSON_SET(body, '$.n', {})".format
    written = await writer.run(change(1), change(2))
    assert my.sql(others) == before
    await written.undo()
    assert my.sql(others) == before
    await writer.round_trip("DELETE FROM doc")
