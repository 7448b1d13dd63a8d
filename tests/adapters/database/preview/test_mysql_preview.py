"""What a preview shows and refuses on MySQL and MariaDB. The server itself says what each statement means."""

import pytest

from adapters.database.mysql.inspection.catalog_procedure import create_statement, procedure_name
from adapters.database.mysql.inspection.privileges import Privileges
from adapters.database.mysql.session import PINNED
from remit import Rejected
from tests.adapters.database.writing import Writer, hiding
from tests.testbeds.mysql_server import run_script

LATER = "<known only at the write: "
TEAM = r"""
CREATE TABLE Member (ID int AUTO_INCREMENT PRIMARY KEY, name varchar(20) UNIQUE, a int DEFAULT 7, b int, pin char(4));
CREATE TABLE post (id int PRIMARY KEY, member_id int, title varchar(20), place int UNIQUE, parent int,
  FOREIGN KEY (parent) REFERENCES post (id));
INSERT INTO Member VALUES (1, 'Bob', 1, 0, '1234'), (2, '_ann', 2, 0, NULL), (3, 'xann', 3, 0, NULL);
INSERT INTO post VALUES (1, 1, 'one', 1, NULL), (2, 1, 'two', 2, 1), (3, 9, 'lost', 3, NULL);
"""
FORMS = [
    [r"""UPDATE `Member` SET `NAME` = "it's ""\"\\\n" # why; not""" + "\nWHERE id = 1 -- end"],
    [r"UPDATE LOW_PRIORITY Member M SET M.a := 5--1, name = '/*! \'#' WHERE name LIKE '\_%';"],
    ["UPDATE Member SET name = 'bob' WHERE name = 'BOB'"],
    ["UPDATE Member SET a = a + 1.6, b = a * 10, a = Member.a + b WHERE id = 1"],
    ["UPDATE Member SET name = 'Q', b = name = 'q', a = DEFAULT WHERE id = 1"],
    [("UPDATE post SET place = place + 1 ORDER BY place DESC", 3)],
    [("DELETE FROM post ORDER /* last */ BY id DESC LIMIT 2", 2)],
    ["UPDATE post p JOIN Member m ON m.id = p.member_id SET m.b = p.member_id"],
    [("UPDATE Member, post SET title = name WHERE Member.id = member_id", 2)],
    ["UPDATE post p LEFT JOIN Member m ON m.id = p.member_id SET m.b = 4"],
    ["UPDATE Member m JOIN (SELECT member_id AS id, count(*) n FROM post GROUP BY 1) c USING (id) SET b = n"],
    ["DELETE p FROM post AS p LEFT JOIN Member m ON m.id = p.member_id WHERE m.id IS NULL"],
    ["DELETE FROM Member.* USING post JOIN Member ON Member.id = member_id"],
    ['INSERT Member SET id = 8, name = "Cy"'],
    ["INSERT INTO Member (id, a) VALUE (8, DEFAULT)"],
    [("INSERT INTO Member (id, a, b) SELECT id + 10, 1, 1 FROM post ORDER BY id DESC", 3)],
    ["INSERT INTO Member (id) SELECT 9 FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM post WHERE id = 9)"],
    [
        (
            "INSERT INTO Member (id, name, a) VALUES (7, 'BOB', 5), (2, 'z', 6), (8, 'new', 7) "
            "ON DUPLICATE KEY UPDATE a = a + VALUES(a), b = a",
            3,
        )
    ],
    [
        "INSERT INTO Member (id, name) VALUES (9, 'Di')",
        "UPDATE post p JOIN Member m ON m.id = p.member_id SET p.title = m.name WHERE m.name = 'DI'",
        "INSERT INTO post (id) WITH x AS (SELECT max(id) n FROM Member) SELECT n FROM x",
        "DELETE m FROM Member m JOIN post p ON p.title = m.name",
    ],
]
ONLY_MYSQL_FORMS = [
    ["INSERT INTO Member (id, a) VALUES (1, 5) AS new ON DUPLICATE KEY UPDATE a = Member.a + new.a"],
    ["INSERT INTO Member (id) VALUES ROW(5)"],
    ["DELETE FROM post WHERE id = 3", "WITH x AS (SELECT max(id) n FROM post) UPDATE Member, x SET b = n WHERE id = 1"],
]
# A type, an expression, and how the page shows the result.
VALUES = [
    ("bigint unsigned", "18446744073709551615", "18446744073709551615"),
    ("int(5) zerofill", "'42'", 42),
    ("tinyint(1)", "true", 1),
    ("decimal(6, 2) zerofill", "1.005", "1.01"),
    ("float", "1.2345678", 1.2345678),
    ("float(7, 2)", "19.987", 19.99),
    ("double", "0.1e0 + 0.2e0", 0.30000000000000004),
    ("bit(9)", "b'100000001'", 257),
    ("year", "'2006'", 2006),
    ("date", "'2024-2-9'", "2024-02-09"),
    ("datetime", "'0000-00-00'", "0000-00-00 00:00:00"),
    ("datetime(3)", "'2024-01-01T10:00:00.1234'", "2024-01-01 10:00:00.123"),
    ("timestamp(2) NULL", "FROM_UNIXTIME(86400.5)", "1970-01-02 00:00:00.50+00"),
    ("timestamp NULL", "'0000-00-00'", "0000-00-00 00:00:00"),
    ("time", "'-100:00:01'", "-100:00:01"),
    ("char(4)", "'ab  '", "ab"),
    ("varchar(9) CHARACTER SET latin1", "'é€ '", "é€ "),
    ("varchar(9) CHARACTER SET cp932", "'日本'", "日本"),
    ("text", r"'😀\0\\%s'", "😀\0\\%s"),
    ("enum('G', 'it''s')", '"IT\'S"', "it's"),
    ("set('a', 'b', 'c')", "'c,a,c'", "a,c"),
    ("binary(3)", "0xff", "x'ff0000'"),
    ("blob", "'é'", "é"),
    ("varbinary(9)", "\"x'61'\"", "x'7827363127'"),
    ("enum('a', 'B') CHARSET binary", "'B'", "B"),
    ("set('a', 'b') CHARSET binary", "'b,a'", "a,b"),
    ("point", "ST_GeomFromText('POINT(1.5 2)')", "POINT(1.5 2)"),
]


def natively(my, statements, query):
    """Return a query's rows after the server has run the statements itself, and roll them back."""
    with my.session() as connection:
        run_script(connection, "SET sql_mode = 'STRICT_ALL_TABLES'; BEGIN")
        for each in statements:
            run_script(connection, each if isinstance(each, str) else each[0])
        rows = run_script(connection, query)
        connection.rollback()
        return rows


async def refusal(writer, *statements):
    with pytest.raises(Rejected) as caught:
        await writer.propose(*statements)
    return caught.value


async def test_each_form_does_what_the_server_would_do_with_it(my):
    writer = Writer(my, TEAM)
    everything = "SELECT 'm', m.* FROM Member m UNION ALL SELECT 'p', p.* FROM post p ORDER BY 1, 2"
    for statements in FORMS if my.is_mariadb else FORMS + ONLY_MYSQL_FORMS:
        expected = natively(my, statements, everything)
        proposed = await writer.propose(*statements)
        assert (proposed.preview.warning, LATER in repr(proposed.shown)) == ("", False), statements
        await proposed.apply()
        assert my.read(everything) == expected, statements
        await proposed.undo()


async def test_values_of_every_type_are_shown_and_stored_as_the_server_converts_them(my):
    values = [*VALUES, ("json", "JSON_OBJECT('a', 1)", '{"a": 1}' if my.is_mariadb else {"a": 1})]
    if my.is_mariadb:
        values += [("inet6", "'0::1'", "::1"), ("uuid", f"'{'1' * 32}'", "11111111-1111-1111-1111-111111111111")]
    columns = ", ".join(f"c{index} {each[0]}" for index, each in enumerate(values))
    writer = Writer(my, f"CREATE TABLE t (id int PRIMARY KEY, {columns})")
    insert = f"INSERT INTO t VALUES (1, {', '.join(each[1] for each in values)})"
    copy = f"INSERT INTO t SELECT 2, {', '.join(f'c{index}' for index in range(len(values)))} FROM t"
    everything = "SELECT t.*, CAST(c4 AS DOUBLE) FROM t"
    expected = natively(my, [insert, copy], everything)
    proposed = await writer.propose(insert, copy)
    assert [list(each.after.values())[1:] for each in proposed.changes] == [[each[2] for each in values]] * 2
    await proposed.apply()
    assert my.read(everything) == expected
    await writer.round_trip(("DELETE FROM t", 2))


async def test_a_value_that_does_not_fit_is_refused(my):
    misfits = [
        ("varchar(3)", "'four'"),
        ("tinytext", "REPEAT('é', 128)"),
        ("varchar(3) CHARACTER SET utf8mb3", "'😀'"),
        ("varchar(3) CHARACTER SET latin1", "'ł'"),
        ("varbinary(1)", "'ab'"),
        ("tinyint", "128"),
        ("int unsigned", "-1"),
        ("int", "'12x'"),
        ("int", "1 / 0"),
        ("decimal(3, 1)", "100"),
        ("float", "1e39"),
        ("date", "'2024-02-30'"),
        ("timestamp NULL", "'1960-01-01'"),
        ("year", "1800"),
        ("enum('a')", "'b'"),
        ("set('a')", "'a,b'"),
        ("point", "'here'"),
    ]
    columns = ", ".join(f"c{index} {kind}" for index, (kind, _) in enumerate(misfits))
    writer = Writer(my, f"CREATE TABLE t (id int PRIMARY KEY, j json, {columns}); INSERT INTO t (id) VALUES (1)")
    for index, (kind, value) in enumerate(misfits):
        assert (await refusal(writer, f"UPDATE t SET c{index} = {value}")).code == "invalid_value", kind
    assert (await refusal(writer, "INSERT INTO t (id, c7) VALUES (2, '12x')")).code == "invalid_value"
    assert "json" in (await refusal(writer, "UPDATE t SET j = '{'")).message.lower()


async def test_what_cannot_be_kept_is_refused_before_the_approval(my):
    others = """CREATE FUNCTION uno() RETURNS int DETERMINISTIC RETURN 1; CREATE VIEW ones AS SELECT uno() AS n;
        CREATE TABLE tag (id int PRIMARY KEY, word varchar(9) CHECK (word <> 'it''s'), g int AS (id), UNIQUE (word(2)));
        INSERT INTO tag (id, word) VALUES (1, 'abc')"""
    writer = Writer(my, TEAM + others, **hiding(my, "Member.pin"))
    upsert = "ON DUPLICATE KEY UPDATE id = id"
    refused = {
        "UPDATE IGNORE Member SET a = 1 WHERE id = 1": "unsupported_statement",
        "INSERT LOW_PRIORITY IGNORE Member (id) VALUES (5)": "unsupported_statement",
        "REPLACE INTO Member (id) VALUES (1)": "unsupported_statement",
        "DELETE FROM Member WHERE id = 1 /*!50000 OR true */": "unsupported_statement",
        "DELETE FROM Member WHERE id = 1 /*M! OR true */": "unsupported_statement",
        "DELETE /*+ SET_VAR(foreign_key_checks = OFF) */ FROM Member WHERE id = 1": "unsupported_statement",
        "UPDATE Member SET a = @n WHERE id = 1": "unsupported_statement",
        "DELETE m, p FROM Member m JOIN post p USING (id)": "unsupported_statement",
        "UPDATE Member m JOIN post p USING (id) SET m.a = 1, m.b = m.a": "unsupported_statement",
        "UPDATE Member SET a = RAND(), b = a WHERE id = 1": "unsupported_statement",
        f"INSERT INTO tag (id, word) VALUES (2, 'abd') {upsert}": "unsupported_statement",
        "DELETE FROM Member WHERE id = 1 AND name = 0": "invalid_value",
        "UPDATE Member SET a = LAST_INSERT_ID() WHERE id = 1": "invalid_value",
        "UPDATE Member SET a = uno() WHERE id = 1": "unsafe_function",
        "UPDATE Member SET a = (SELECT n FROM ones) WHERE id = 1": "unsafe_function",
        "UPDATE Member SET a = GET_LOCK('x', 0) WHERE id = 1": "unsafe_function",
        "UPDATE Member SET a = (SELECT count(*) FROM information_schema.tables)": "unsupported_table",
        "DELETE FROM Member ORDER BY pin LIMIT 1": "left_out",
        "DELETE FROM post WHERE id = 3 GROUP BY id": "invalid_sql",
        "INSERT INTO post VALUES (5)": "invalid_sql",
        "UPDATE post SET place = MAX(place)": "invalid_sql",
        "UPDATE tag SET g = 2": "invalid_sql",
        'UPDATE tag SET word = "IT\'S"': "constraint_violated",
        "INSERT INTO tag (id, word) VALUES (2, 'ABd')": "constraint_violated",
        "UPDATE Member SET name = 'BOB' WHERE id = 2": "constraint_violated",
        ("INSERT INTO Member (name) VALUES ('Cy'), ('cy')", 2): "constraint_violated",
        ("UPDATE post SET place = place + 1 ORDER BY id", 3): "constraint_violated",
        ("DELETE FROM post ORDER BY id", 3): "constraint_violated",
        f"INSERT INTO Member (id, name) VALUES (2, 'Bob') {upsert}": "ambiguous_update",
    }
    assert {sql: (await refusal(writer, sql)).code for sql in refused} == refused


async def test_other_engines_are_refused_also_behind_triggers_routines_and_views(my):
    writer = Writer(
        my,
        """CREATE TABLE log (n int) ENGINE = MyISAM; CREATE VIEW logged AS SELECT n FROM log;
        CREATE TABLE near (id int PRIMARY KEY); CREATE TABLE far (id int PRIMARY KEY, log int);
        INSERT INTO far VALUES (1, 1);
        CREATE PROCEDURE note() UPDATE logged SET n = 1;
        CREATE TRIGGER noted AFTER INSERT ON near FOR EACH ROW CALL note;
        CREATE TRIGGER copied AFTER INSERT ON far FOR EACH ROW INSERT /* it's new */ `near` SET id = LENGTH('it''s');
        CREATE TRIGGER counted BEFORE UPDATE ON far FOR EACH ROW SET NEW.log = (SELECT count(*) FROM log)""",
    )
    for sql in ("INSERT INTO log VALUES (1)", "INSERT INTO near VALUES (1)", "INSERT INTO far VALUES (2, 2)"):
        error = await refusal(writer, sql)
        assert (error.code, "log, which uses MyISAM" in error.message) == ("unsupported_table", True)
    assert "MyISAM" in (await writer.propose("DELETE FROM far")).irreversible
    assert not (await writer.propose("UPDATE far SET log = 2")).irreversible


async def test_a_catalog_that_may_hide_triggers_or_foreign_keys_is_never_trusted(my):
    writer = Writer(
        my,
        """CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1);
        CREATE TABLE vault (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE);
        CREATE TRIGGER watched BEFORE DELETE ON a FOR EACH ROW DO 1""",
        **hiding(my, "vault"),
    )
    settings = writer.client.settings
    my.sql(f"DROP PROCEDURE {procedure_name(settings)}")
    assert (await refusal(writer, "DELETE FROM a")).code == "catalog_unreadable"

    my.sql(create_statement(settings).replace("CREATE", f"CREATE DEFINER = {my.owner}", 1))
    my.sql(f"GRANT EXECUTE ON PROCEDURE {procedure_name(settings)} TO {settings.reader}, {settings.writer}")
    preview = (await writer.propose("DELETE FROM a")).preview
    assert "deleted in vault" in preview.warning
    assert "other databases" in " ".join(preview.changes.notes)
    assert "write nothing: watched" in " ".join(preview.changes.summary)

    my.sql(f"REVOKE TRIGGER ON {my.name}.* FROM {my.owner}")
    assert (await refusal(writer, "DELETE FROM a")).code == "catalog_unreadable"
    my.sql(f"DROP USER {my.owner}")
    assert (await refusal(writer, "DELETE FROM a")).code == "catalog_unreadable"


async def test_the_page_says_what_the_database_does_by_itself(my):
    writer = Writer(
        my,
        """CREATE TABLE a (id int AUTO_INCREMENT PRIMARY KEY, n int, mood varchar(3) DEFAULT '😀',
          size enum('s', 'm') NOT NULL, seen datetime DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP);
        CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (ID) ON DELETE CASCADE);
        CREATE TABLE c (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES b (id) ON DELETE CASCADE);
        INSERT INTO a (n) VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1);
        CREATE TRIGGER again AFTER INSERT ON c FOR EACH ROW DO 1;
        CREATE TRIGGER told AFTER INSERT ON a FOR EACH ROW DO NEW.n;
        CREATE TRIGGER gone AFTER DELETE ON b FOR EACH ROW DO 1;
        CREATE TRIGGER back AFTER INSERT ON b FOR EACH ROW DO 1""",
    )
    assert "also sets a.seen" in (await writer.propose("UPDATE a SET n = 2")).preview.changes.notes[0]
    assert not (await writer.propose("UPDATE a SET n = 2, seen = seen")).preview.changes.notes
    notes = (await writer.propose("DELETE FROM a")).preview.changes.notes
    assert "do not fire their triggers: gone on b." in notes[0]
    assert "fire these triggers: back on b and again on c." in notes[1]
    defaults = {"n": None, "mood": f"{LATER}its default>", "size": "s", "seen": "2020-01-01 00:00:00"}
    for sql in ("INSERT INTO a () VALUES ()", "INSERT INTO a (id) VALUES (0)"):
        assert (await writer.propose(sql)).changes[0].after == {"id": f"{LATER}generated>", **defaults}


async def test_a_timestamp_keeps_its_instant_when_the_offset_changes(my, monkeypatch):
    writer = Writer(my, "CREATE TABLE t (at timestamp DEFAULT '2020-01-01' PRIMARY KEY, wall datetime)")
    monkeypatch.setitem(PINNED, "time_zone", "'+02:00'")
    inserted = await writer.run("INSERT INTO t VALUES ('1970-01-02 02:00', '1970-01-02 02:00')")
    assert inserted.changes[0].after == {"at": "1970-01-02 00:00:00+00", "wall": "1970-01-02 02:00:00"}
    deleted = await writer.run("DELETE FROM t")
    monkeypatch.setitem(PINNED, "time_zone", "'+01:00'")
    await deleted.undo()
    assert my.sql("SELECT UNIX_TIMESTAMP(at), HOUR(wall) FROM t") == [(86400, 2)]


async def test_text_that_unicode_cannot_carry_is_refused(my):
    schema = "CREATE TABLE t (id int PRIMARY KEY, s text CHARACTER SET cp932); INSERT INTO t VALUES (1, 0x8790)"
    assert (await refusal(Writer(my, schema), "DELETE FROM t")).code == "invalid_value"


async def test_text_is_compared_with_a_number_only_if_it_is_one(my):
    writer = Writer(my, "CREATE TABLE t (id int PRIMARY KEY, s longtext); INSERT INTO t VALUES (1, 'abc'), (2, '5')")
    for condition in ("s = 0", "false = t.s", "`s` NOT IN (-1, 5)"):
        assert (await refusal(writer, f"DELETE FROM t WHERE {condition}")).code == "invalid_value"
    assert (await writer.propose("UPDATE t SET s = 6 WHERE id = 2 AND s = 5")).changes[0].after == {"s": "6"}


async def test_text_that_is_read_as_a_number_is_noticed_in_each_clause(my):
    writer = Writer(
        my,
        """CREATE TABLE t (id int PRIMARY KEY, s text, b blob, n int, words text, FULLTEXT (words));
        CREATE TABLE u (k int PRIMARY KEY, s int); CREATE VIEW v AS SELECT id, s AS x FROM t;
        INSERT INTO t VALUES (1, 'abc', 'abc', 0, 'tiger'); INSERT INTO u VALUES (1, 0)""",
    )
    conditions = ("s = n", "(s) = 0", "NOT s", "b = n", "s IN ('x', 0)", "s = '1' - 1", "s + 0 = 0", "s = (SELECT 0)")
    conditions += ("CASE s WHEN 0 THEN 1 END", "(id, s) = (1, 0)", "COALESCE(s, '') = 0", "1 * s = '0'")
    conditions += ("s IN (SELECT s FROM u)", "GREATEST(s, words) = 0", "MATCH (words) AGAINST ('tiger') AND s = n")
    missed = []
    for sql in (
        *(f"DELETE FROM t WHERE {condition}" for condition in conditions),
        f"DELETE FROM {my.name}.t WHERE {my.name}.t.s = n",
        "DELETE u FROM u JOIN t ON t.s = u.s",
        "DELETE u FROM u JOIN t USING (s)",
        "DELETE u FROM u NATURAL JOIN t",
        "DELETE FROM u WHERE s IN (SELECT x FROM v)",
        "DELETE FROM u WHERE EXISTS (SELECT 1 FROM (SELECT s AS y FROM t) d WHERE y = 0)",
        "UPDATE t SET s = s + 1",
        "UPDATE t SET n = s",
        "INSERT INTO u SELECT 2, 2 FROM t WHERE s = 0",
    ):
        try:
            await writer.propose(sql)
            missed.append(sql)
        except Rejected as error:
            if error.code != "invalid_value":
                raise
    assert not missed, "\n".join(missed)
    with pytest.raises(Rejected, match="invalid_value"):
        await writer.propose("UPDATE t SET b = 'x'", "DELETE FROM t WHERE s = n")
    await writer.round_trip("UPDATE t SET s = UPPER(s) WHERE s = b AND MATCH (words) AGAINST ('tiger')")
    await writer.run("UPDATE t SET s = '0' WHERE COALESCE(s, '') <> '' AND IFNULL(n, 0) = 0")
    await writer.round_trip("DELETE FROM t WHERE s = n")


async def test_a_value_that_only_the_writer_evaluates_cannot_use_a_left_out_column(my):
    writer = Writer(my, TEAM, **hiding(my, "Member.pin"))
    renamed = "WITH d (i, n, a, b, x) AS (SELECT * FROM Member)"
    for query in (
        "SELECT x FROM (SELECT pin AS x FROM Member) d LIMIT 1",
        "SELECT IF(USER() LIKE '%writer%', x, '') FROM (SELECT pin AS x FROM Member) d LIMIT 1",
        "SELECT id FROM (SELECT id, pin AS x FROM Member) d ORDER BY x LIMIT 1",
        "SELECT max(id) FROM (SELECT id, pin AS x FROM Member) d GROUP BY x LIMIT 1",
        "SELECT max(id) FROM Member WHERE USER() LIKE '%writer%' AND pin = '1234'",
        f"{renamed} SELECT max(x) FROM d",
        f"{renamed} SELECT count(*) FROM d JOIN (SELECT '1234' AS x) g USING (x)",
    ):
        value = f"CONCAT(CURDATE(), ({query}))"
        for sql in (
            f"UPDATE post SET title = {value} WHERE id = 1",
            f"INSERT INTO post (id, title) VALUES (5, {value})",
            f"INSERT INTO post (id, title) SELECT 5, {value}",
        ):
            assert (await refusal(writer, sql)).code == "left_out", sql


async def test_unusual_names_and_mixed_collations_work_after_an_earlier_statement(my):
    columns = "year int, 2fa date, a varchar(9) CHARACTER SET latin1 PRIMARY KEY, b text COLLATE utf8mb4_unicode_ci"
    proposed = await Writer(my, f"CREATE TABLE t ({columns})").round_trip(
        "INSERT INTO t VALUES (1, '2020-01-01', 'é', 'x')",
        "UPDATE t SET year = 5, 2fa = 2fa + INTERVAL 1 YEAR, b = CONCAT(a, b) WHERE b = 'X'",
    )
    assert proposed.changes[1].after == {"year": 5, "2fa": "2021-01-01", "b": "éx"}


async def test_a_new_row_that_is_selected_by_last_insert_id_is_shown_and_can_be_undone(my):
    writer = Writer(my, TEAM + "CREATE TABLE other (id int AUTO_INCREMENT PRIMARY KEY)")
    insert = ("INSERT INTO Member (name) VALUES ('Cy'), ('Di')", 2)
    update = "UPDATE Member SET a = 1, b = ID WHERE ID = LAST_INSERT_ID()"
    proposed = await writer.round_trip(insert, update)
    assert proposed.shown[2] == ("change", "Member (new) (Cy)", {"a": 7, "b": None}, {"a": 1, "b": f"{LATER}ID>"})
    assert proposed.result.output["first_rows"][2]["values"] == {"ID": 4, "a": 1, "b": 4}
    assert "rows are unknown" in (await writer.propose(insert, "INSERT INTO other VALUES ()", update)).preview.warning


async def test_a_new_secret_column_stops_only_the_statements_that_use_it(my):
    writer = Writer(my, TEAM)
    my.sql("ALTER TABLE Member ADD api_token varchar(20) DEFAULT 'HASH'")
    assert "HASH" not in repr((await writer.propose("DELETE FROM Member WHERE id = 1")).preview)
    assert (await refusal(writer, "UPDATE Member SET name = api_token WHERE id = 1")).code == "left_out"


async def test_a_cascade_into_another_database_is_announced(my, new_mysql_bed):
    other = new_mysql_bed(my.server.product)
    writer = Writer(my, TEAM)
    other.sql(f"CREATE TABLE far (id int, FOREIGN KEY (id) REFERENCES {my.name}.post (id) ON DELETE CASCADE)")
    try:
        proposed = await writer.propose("DELETE FROM post WHERE id = 3")
    finally:
        other.sql("DROP TABLE far")
    assert f"deleted in {other.name}.far" in proposed.preview.warning
    assert proposed.irreversible


async def test_missing_privileges_are_found_before_the_approval(my):
    writer = Writer(my, TEAM)
    login = writer.client.settings.writer
    my.sql(f"REVOKE INSERT, UPDATE ON Member FROM {login}; GRANT UPDATE (a) ON Member TO {login}")
    assert not (await writer.propose("UPDATE Member SET a = 0 WHERE id = 1")).irreversible
    assert (await refusal(writer, "UPDATE Member SET b = 1 WHERE id = 1")).code == "permission_denied"
    assert "INSERT" in (await writer.propose("DELETE FROM Member WHERE id = 1")).irreversible


def test_grants_are_read_with_their_patterns_columns_and_partial_revokes():
    found = Privileges(
        [
            "GRANT TRIGGER ON *.* TO `a`@`%`",
            "REVOKE TRIGGER ON `closed`.* FROM `a`@`%`",
            r"GRANT ALL PRIVILEGES ON `wp\_%`.* TO `a`@`%`",
            'GRANT SELECT ("Id", "a) ON ""b"), DELETE ON "shop"."t" TO "a"@"%"',
        ]
    )
    assert [found.allows("trigger", name) for name in ("shop", "closed")] == [True, False]
    assert [found.allows("select", name) for name in ("wp_1", "wpx1", "shop")] == [True, False, False]
    assert [found.allows("select", "shop", "t", name) for name in ("id", 'a) ON "b', "c")] == [True, True, False]
