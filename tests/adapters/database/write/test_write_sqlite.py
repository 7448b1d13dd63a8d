"""SQLite's own types and tables."""

from tests.adapters.database.writing import Writer

VALUES = (
    "'5'",
    "' 5 '",
    "'5.0'",
    "'5x'",
    "'1e3'",
    "''",
    "5",
    "5.0",
    "0.1",
    "1e300",
    "x'35'",
    "NULL",
    "9007199254740993",
)
TYPES = ("integer", "text", "real", "numeric(10, 2)", "blob", "", "datetime")


async def test_values_are_shown_as_each_affinity_stores_them(lite):
    names = [f"c{index}" for index in range(len(TYPES))]
    writer = Writer(lite, f"CREATE TABLE t (id integer PRIMARY KEY, {', '.join(map('{} {}'.format, names, TYPES))})")
    rows = ", ".join(f"({index}, {', '.join([value] * len(TYPES))})" for index, value in enumerate(VALUES))
    inserted = await writer.run((f"INSERT INTO t VALUES {rows}", len(VALUES)))
    stored = lite.sql("SELECT * FROM t WHERE id < 10")
    assert [repr(tuple(each.after.values())) for each in inserted.changes[:10]] == list(map(repr, stored))
    rotated = ", ".join(f"{name} = {names[index - 2]}" for index, name in enumerate(names))
    await writer.round_trip((f"UPDATE t SET {rotated}", len(VALUES)), ("DELETE FROM t", len(VALUES)))


async def test_awkward_values_are_restored_exactly(lite):
    writer = Writer(
        lite,
        """CREATE TABLE [a b] (k text COLLATE NOCASE, n real, v, PRIMARY KEY (n, k)) WITHOUT ROWID;
        CREATE TABLE s (id integer PRIMARY KEY AUTOINCREMENT, v ANY, d text DEFAULT open, e int DEFAULT -1) STRICT;
        INSERT INTO [a b] VALUES ('A', 1, 'a' || char(0) || 'b'), ('b', 0.1 + 0.2, CAST(x'ff00' AS TEXT)),
          ('c', 9e999, 4.9e-324), ('d', -1.7976931348623157e308, -9223372036854775808), ('e', 1.0 / 3e-200, x'')""",
    )
    exact = "SELECT k, n, typeof(v), hex(v) FROM [a b] ORDER BY k"
    before = lite.sql(exact)
    for statement in (("DELETE FROM `A B`", 5), ("UPDATE main.[a b] SET v = 1, k = upper(k) || n", 5)):
        await (await writer.run(statement)).undo()
        assert lite.sql(exact) == before
    strict = await writer.run("INSERT INTO s (id, v) VALUES (NULL, '5')", "UPDATE s SET e = e - 1 WHERE v = '5'")
    assert (strict.changes[0].after["v"], strict.changes[1].after) == ("5", {"e": -2})
    assert lite.sql("SELECT * FROM s") == [(1, "5", "open", -2)]


async def test_tables_whose_changes_go_unseen_are_refused(lite):
    writer = Writer(
        lite,
        """CREATE VIRTUAL TABLE search USING fts5(body); CREATE TABLE r (a UNIQUE ON CONFLICT REPLACE);
        CREATE TABLE t (k text PRIMARY KEY, v); INSERT INTO t VALUES (NULL, 1), ('a', 2);
        CREATE VIEW w AS SELECT 1 AS a""",
    )
    for sql in (
        "INSERT INTO search VALUES ('a')",
        "DELETE FROM search_data",
        "INSERT INTO r VALUES (1)",
        "DELETE FROM w",
    ):
        assert (await writer.refused(writer.propose(sql))).code == "unsupported_table"
    await writer.round_trip("INSERT OR IGNORE INTO t VALUES ('a', 3), ('b', 3)")
    await writer.round_trip("INSERT INTO t VALUES ('a', 3) ON CONFLICT (k) DO UPDATE SET v = v + excluded.v")
    await writer.round_trip("UPDATE t SET v = datetime('now') WHERE rowid = 2")
    assert (await writer.run(("UPDATE t SET v = 0", 2))).irreversible
    assert lite.sql("SELECT v FROM t") == [(0,), (0,)]
