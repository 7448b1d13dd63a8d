"""Writes that lose nothing run under a rule, without a warning, on systems that refuse stale writes."""

import pytest

from tests.support.stale_reads import TEXT, files, issues, rows

pytestmark = pytest.mark.slow

READ = ("read",)
UNDO = ("undo",)
SOLD = ("edit", "stock = 8")
SET = ("write", "stock = 7")
LONG = "x" * 10_050
JOINED = "SELECT p.id, s.stock FROM product p JOIN shelf s ON s.product_id = p.id WHERE p.id = {n}"
ROWS = {
    "nothing has changed": [READ, SET],
    "no read": [SOLD, SET],
    "read again": [READ, SOLD, READ, SET],
    "another column was edited": [READ, ("edit", "note = 'new'"), SET],
    "relative update": [READ, SOLD, ("write", "stock = stock - 1")],
    "computed twice": [READ, ("write", "stock = price * 2"), ("write", "stock = price * 4")],
    "relative with a subquery": [READ, SOLD, ("write", "stock = stock - (SELECT stock FROM shelf WHERE id = 1)")],
    "edit of a part": [READ, ("edit", "note = 'plain, new'"), ("write", "note = replace(note, 'plain', 'x')")],
    "bookkeeping time": [
        READ,
        ("edit", "updated_at = '2021-01-01 00:00:00'"),
        ("write", "stock = 7, updated_at = CURRENT_TIMESTAMP"),
    ],
    "the condition has the value": [READ, SOLD, ("write", "UPDATE product SET stock = 7 WHERE id = {n} AND stock = 8")],
    "the same text": [READ, ("edit", "note = 'sold'"), ("write", "note = 'sold', stock = 7")],
    "own write": [READ, ("write", "stock = 9"), SET],
    "own relative writes": [READ, ("write", "stock = stock + 1"), ("write", "stock = stock + 2"), SET],
    "own undo": [("write", "stock = 9"), READ, UNDO, SET],
    "own write and undo": [READ, ("write", "stock = 9"), ("write", "stock = stock + 5"), UNDO, SET],
    "own decimal": [READ, ("write", "price = price + 0.25"), ("write", "price = 9.5")],
    "edited and changed back": [READ, SOLD, ("edit", "stock = 10"), SET],
    "partial read": [("read", "SELECT id, note FROM product WHERE id = {n}"), SOLD, SET],
    "read of another row": [("read", "SELECT stock FROM product WHERE id = 39"), SOLD, SET],
    "expression under the column's name": [("read", "SELECT id, stock * 2 AS stock FROM product WHERE id = {n}"), SET],
    "another column under its name": [("read", "SELECT id, price AS stock FROM product WHERE id = {n}"), SET],
    "joined column of the same name": [("read", JOINED), SET],
    "joined stars": [("read", "SELECT * FROM shelf s JOIN product p ON p.id = s.product_id WHERE p.id = {n}"), SET],
    "union": [("read", "SELECT id, stock FROM product WHERE id = 39 UNION SELECT id, stock FROM shelf"), SET],
    "condition with or": [("read", "SELECT stock FROM product WHERE id = {n} AND 1 = 0 OR id = 39"), SOLD, SET],
    "table shadowed": [("read", "WITH product AS (SELECT * FROM shelf) SELECT id, stock FROM product"), SET],
    "read again without a key": [READ, SOLD, ("read", "SELECT stock FROM product WHERE id + 0 = {n}"), SET],
    "cut read of another column": [("edit", f"note = '{LONG}'"), READ, SET],
    "deletion after a cut read": [("edit", f"note = '{LONG}'"), READ, ("write", "DELETE FROM product WHERE id = {n}")],
    "masked read": [("edit", "note = 'postgres://app:Zk29xQ7pLm4v@db/x'"), READ, ("write", "note = 'none'")],
    "deletion after an own write": [READ, SET, ("write", "DELETE FROM product WHERE id = {n}")],
}
MORE = f"{TEXT}four\n"
WRITE = ("write", "new\n")
HEAD = ("read", "read_text_file", {"head": 200})
LISTED = ("read", "list_directory")
FILES = {
    "nothing has changed": [READ, WRITE],
    "read again": [READ, ("edit", MORE), READ, WRITE],
    "read again among several": [READ, ("edit", MORE), ("read", "read_multiple_files"), WRITE],
    "several, unchanged": [("edit", "a\n---\nb:\n"), ("read", "read_multiple_files"), WRITE],
    "partial read": [("read", "read_text_file", {"head": 1}), WRITE],
    "edit of other lines": [READ, ("edit", MORE), ("write", "1", "one")],
    "own write": [READ, ("write", MORE), WRITE],
    "own edits": [READ, ("write", "1", "one"), ("write", "2", "two"), WRITE],
    "own undo": [("write", MORE), READ, UNDO, WRITE],
    "own new file": [("edit", None), READ, ("write", MORE), WRITE],
    "the same text": [READ, ("edit", "new\n"), WRITE],
    "masked read": [("edit", "url = postgres://app:Zk29xQ7pLm4v@db/x\n"), READ, WRITE],
    "all lines from the top": [HEAD, WRITE],
    "all lines, without a last line feed": [("edit", "a\nb"), HEAD, WRITE],
    "all lines from the end": [("edit", "a\r\nb\n"), ("read", "read_text_file", {"tail": 200}), WRITE],
    "as many lines as asked for": [("edit", MORE), ("read", "read_text_file", {"head": 3}), WRITE],
    "own edit after all lines": [HEAD, ("write", "1", "one"), WRITE],
    "listed": [LISTED, ("read", "list_directory_with_sizes"), ("read", "directory_tree"), ("edit", MORE), WRITE],
    "own new file after a listing": [("edit", None), LISTED, ("write", MORE), ("write", "1", "one"), WRITE],
    "read after a listing": [("edit", None), LISTED, ("edit", MORE), READ, WRITE],
    "own move after a listing": [("edit", None), LISTED, ("move", 39), WRITE],
    "line ends": [("edit", "\ufeffa\r\nb\r\n"), READ, WRITE],
}
BODY = ("write", {"body": "New"})
ISSUES = {
    "nothing has changed": [READ, BODY],
    "read again": [READ, ("edit", {"body": "Theirs"}), READ, BODY],
    "another field was edited": [READ, ("edit", {"state": "closed"}), BODY],
    "own write": [READ, ("write", {"body": "First\n", "state": "closed"}), BODY],
    "own write that the read alters": [READ, ("write", {"body": "First<!-- hidden -->"}), BODY],
    "own references": [READ, ("write", {"labels": ["urgent"]}), ("write", {"labels": ["docs"]})],
    "own undo": [("write", {"body": "First"}), READ, UNDO, BODY],
    "own comment": [READ, ("write", {"body": "Hello"}, "add_comment"), BODY],
    "a comment after an edit": [READ, ("edit", {"body": "Theirs"}), ("write", {"body": "Hello"}, "add_comment")],
    "the same text": [READ, ("edit", {"state": "closed"}), ("write", {"state": "closed"})],
}


async def stopped(system, sequences):
    found = {}
    for number, (name, steps) in enumerate(sequences.items(), start=1):
        status = await system.play(number, steps)
        if status["state"] != "SUCCESS" or "since the agent read" in str(status):
            found[name] = status
    return found


async def test_rows(desk, any_db):
    async with rows(desk, any_db) as system:
        assert await stopped(system, ROWS) == {}


@pytest.mark.services
async def test_files(desk, tmp_path):
    async with files(desk, tmp_path / "notes") as system:
        assert await stopped(system, FILES) == {}


async def test_paired_objects(desk, tmp_path):
    async with issues(desk, tmp_path / "tracker") as system:
        assert await stopped(system, ISSUES) == {}
