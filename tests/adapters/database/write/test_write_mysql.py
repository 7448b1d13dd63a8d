"""Writes and undos where MySQL and MariaDB differ from the other databases."""

import asyncio
import random
from dataclasses import replace
from unittest.mock import patch

import pytest

from adapters.database import markers
from adapters.database.connection.session import Session
from adapters.database.mysql.inspection import catalog_procedure
from adapters.database.mysql.session import PINNED
from adapters.database.mysql.writing.row_writer import RowWriter
from execution.intents.model import Rejected, Unavailable
from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.writing import Writer, arguments, hiding, numbers
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.sampling import sampled
from tests.testbeds.mysql_server import run_script

ACCOUNTS = """
CREATE TABLE account (id int PRIMARY KEY, name varchar(10), balance int);
INSERT INTO account VALUES (1, 'Ann', 100), (2, 'Bob', 10), (3, 'Cy', 10);
"""
CREDIT = "UPDATE account SET balance = balance + 1 WHERE id = 1"


def balances(my):
    return [balance for (balance,) in my.read("SELECT balance FROM account ORDER BY id")]


def before(owner, name, action):
    """Return a patch that runs an action before each call of a function."""
    original = getattr(owner, name)

    def patched(*given):
        action(*given)
        return original(*given)

    return patch.object(owner, name, patched)


async def test_racing_attempts_that_are_often_dropped_have_one_effect_for_each_key(my):
    writer = Writer(my, "CREATE TABLE hit (id int AUTO_INCREMENT PRIMARY KEY, n int)")
    keys = range(sampled(2, full=25))
    chance = random.Random(1)

    def drop(session, *_):
        if chance.random() < 0.4:
            raise Unavailable(message="dropped")

    async def send(proposed):
        while True:
            try:
                return (await proposed.apply()).result
            except Unavailable:
                proposed.call = replace(proposed.call, is_resend=True)

    for n in keys:
        proposed = await writer.propose(f"INSERT INTO hit (n) VALUES ({n})")
        with before(Session, "commit", drop):
            results = await asyncio.gather(*(send(proposed) for _ in range(8)))
        assert results == results[:1] * 8
    assert my.read("SELECT n FROM hit ORDER BY n") == [(n,) for n in keys]


async def test_a_lock_timeout_leaves_neither_the_marker_nor_an_earlier_statement(my):
    writer = Writer(my, ACCOUNTS, lock_timeout_s=1)
    proposed = await writer.propose(CREDIT, "INSERT INTO account VALUES (4, 'Di', 0)")
    with my.session() as other:
        run_script(other, "BEGIN; INSERT INTO account VALUES (4, 'Ed', 0)")
        with pytest.raises(Unavailable):
            await proposed.apply()
        other.rollback()
    assert (balances(my), my.read(f"SELECT * FROM {writer.client.settings.location.marker[1]}")) == ([100, 10, 10], [])
    await proposed.apply()
    assert balances(my) == [101, 10, 10, 0]


async def test_the_orchestrator_retries_a_deadlock(my, tmp_path):
    my.sql(f"{ACCOUNTS} CREATE TABLE weight (n int)")
    desk = await asyncio.to_thread(home_for, my, tmp_path, lock_timeout_s=20)
    loop = asyncio.get_running_loop()
    attempts = []
    with my.session() as other:
        # The server ends the transaction that has changed fewer rows.
        run_script(other, f"BEGIN; INSERT INTO weight {numbers(200)} SELECT i FROM n")
        run_script(other, "INSERT INTO account VALUES (4, 'Ed', 0)")

        def wait_for_remit(*_):
            script = "SELECT * FROM account WHERE id = 1 FOR UPDATE; ROLLBACK"
            attempts.append(None if attempts else loop.run_in_executor(None, run_script, other, script))

        async with connected(desk) as agent:
            with before(RowWriter, "insert", wait_for_remit):
                status = await agent.run(TOOL, arguments(CREDIT, "INSERT INTO account VALUES (4, 'Di', 0)"))
                done = await agent.ended(status)
        await attempts[0]
    assert (done["state"], len(attempts), balances(my)) == ("SUCCESS", 2, [101, 10, 10, 0])


async def test_a_write_neither_waits_for_other_rows_nor_blocks_or_changes_new_ones(my):
    writer = Writer(my, ACCOUNTS)
    proposed = await writer.propose(("UPDATE account SET balance = 0 WHERE balance = 10", 2))
    insert = "SET innodb_lock_wait_timeout = 1; INSERT INTO account VALUES (4, 'Di', 10)"
    with my.session() as other, before(RowWriter, "update", lambda *_: my.sql(insert)):
        run_script(other, f"BEGIN; {CREDIT}")
        await proposed.apply()
    assert balances(my) == [100, 0, 0, 10]


async def test_values_decide_and_not_the_servers_counts(my):
    writer = Writer(my, ACCOUNTS)
    same = await writer.run("UPDATE account SET balance = 100 WHERE id = 1")
    assert same.result.data == {"inserted": 0, "updated": 1, "deleted": 0}
    upsert = "INSERT INTO account VALUES (1, 'x', 5), (4, 'Di', 5) "
    upsert += "ON DUPLICATE KEY UPDATE balance = balance + VALUES(balance)"
    written = await writer.run((upsert, 2))
    assert (written.result.data, balances(my)) == ({"inserted": 1, "updated": 1, "deleted": 0}, [105, 10, 10, 5])
    await written.undo()
    assert balances(my) == [100, 10, 10]


async def test_a_later_assignment_sees_an_earlier_one(my):
    await Writer(my, ACCOUNTS).run("UPDATE account SET balance = balance + 1, name = balance WHERE id = 1")
    assert my.read("SELECT name, balance FROM account WHERE id = 1") == [("101", 101)]


async def test_an_edit_that_a_collation_or_a_floats_text_hides_stops_the_write_and_the_undo(my):
    writer = Writer(my, "CREATE TABLE t (id int PRIMARY KEY, s varchar(9), f float); INSERT INTO t (id) VALUES (1)")
    for ours, theirs in [("s = 'Bob'", "s = 'bob'"), ("s = 'a'", "s = 'a '"), ("f = 1.0000001", "f = 1.0000002")]:
        written = await writer.run(f"UPDATE t SET {ours}")
        proposed = await writer.propose("UPDATE t SET s = NULL, f = NULL")
        editing = before(markers, "claimed", lambda _, theirs=theirs: my.sql(f"UPDATE t SET {theirs}"))
        with editing, pytest.raises(Rejected) as refusal:
            await proposed.apply()
        assert refusal.value.code == "current_value_changed"
        assert (await writer.refused(written.undo())).code == "changed_since"


async def test_rows_that_differ_only_in_case_are_told_apart(my):
    writer = Writer(
        my,
        """CREATE TABLE login (name varchar(9) PRIMARY KEY); INSERT INTO login VALUES ('Bob');
        CREATE TABLE log (s varchar(9) CHARSET latin1, f float);
        INSERT INTO log VALUES ('Ä', 0.1), ('ä', 0.1), ('ä', 0.1)""",
    )
    await writer.round_trip("UPDATE login SET name = LOWER(name)")
    await writer.run("DELETE FROM log WHERE HEX(s) = 'E4' LIMIT 1")
    assert my.read("SELECT s FROM log") == [("Ä",), ("ä",)]
    my.sql("INSERT INTO log VALUES ('ä', 0.1), ('z', 0.1)")
    await writer.run(("DELETE FROM log ORDER BY s = 'z' DESC, HEX(s) DESC LIMIT 2", 2))
    assert my.read("SELECT s FROM log") == [("Ä",), ("ä",)]


VALUES = {
    "bigint unsigned": ("18446744073709551615", "1"),
    "decimal(40, 10)": ("123456789012345678901234567890.0123456789", "-1"),
    "float": ("1.0000001", "16777216"),
    "double": ("0.30000000000000004e0", "1e-300"),
    "bit(64)": ("x'ffffffffffffffff'", "b'1'"),
    "binary(4)": ("x'00ff'", "x'27'"),
    "blob": ("x'005c27ff'", "''"),
    "text": (r"'\\ \' \0 ; % $1 😀 '", "'NULL'"),
    "varchar(9) CHARSET latin1": ("'é'", "''"),
    "json": ("""'{"b": [1.0, "x"], "a": null}'""", "'null'"),
    "enum('2', '1')": ("'1'", "'other'"),
    "set('a', 'b')": ("'a,b'", "''"),
    "year": ("0", "2155"),
    "date": ("'2026-02-30'", "'2026-00-00'"),
    "datetime(6)": ("'0000-00-00'", "'2026-01-02 03:04:05.678901'"),
    "timestamp(3) NULL": ("'0000-00-00'", "'2026-10-25 02:30:00.5'"),
    "time(1)": ("'-838:59:59'", "'1:2:3.4'"),
    "geometry": ("ST_GeomFromText('POINT(1 2)', 4326)", "ST_GeomFromText('LINESTRING(0 0, 1 1)')"),
}


async def test_an_undo_restores_every_type_exactly_with_key_0_and_the_values_of_a_lax_mode(my):
    names = [f"c{n}" for n in range(len(VALUES))]
    columns = ", ".join(f"{name} {kind}" for name, kind in zip(names, VALUES, strict=True))
    first, second = (", ".join(values) for values in zip(*VALUES.values(), strict=True))
    valid = second.replace("'other'", "'2'")
    writer = Writer(
        my,
        f"""SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES';
        CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, {columns});
        INSERT INTO t VALUES (0, {first}), (1, {valid}), (2, {second})""",
    )
    await writer.round_trip(("DELETE FROM t", 3))
    await writer.round_trip((f"UPDATE t SET {', '.join(f'{name} = NULL' for name in names)}", 3))
    assert my.read("SELECT CAST(c2 AS DOUBLE) > 1 FROM t WHERE id = 0") == [(1,)]


async def test_text_is_never_cut_to_fit(my):
    writer = Writer(my, ACCOUNTS)
    assert (await writer.refused(writer.run("UPDATE account SET name = UUID() WHERE id = 1"))).code == "invalid_value"
    deleted = await writer.run(("DELETE FROM account WHERE id < 3", 2))
    my.sql("ALTER TABLE account MODIFY name varchar(2)")
    assert (await writer.refused(deleted.undo())).code == "invalid_value"


async def test_an_automatic_timestamp_is_restored_unless_someone_has_moved_it(my):
    stamp = "at timestamp(6) NOT NULL DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP(6)"
    writer = Writer(
        my,
        f"""CREATE TABLE a (id int PRIMARY KEY, x int, y int, {stamp});
        CREATE TABLE b (id int PRIMARY KEY, a int, {stamp},
          FOREIGN KEY (a) REFERENCES a (id) ON DELETE SET NULL ON UPDATE CASCADE);
        INSERT INTO a (id) VALUES (1); INSERT INTO b (id, a) VALUES (1, 1)""",
    )
    await writer.round_trip("UPDATE a SET x = 1", "UPDATE a SET y = 1, id = 2", "DELETE FROM a")
    await writer.round_trip("INSERT INTO a (id) VALUES (2)", "UPDATE a SET x = 1 WHERE id = 2")
    written = await writer.run("UPDATE a SET x = 1")
    assert my.read("SELECT at > '2021-01-01' FROM a") == [(1,)]
    my.sql("UPDATE a SET y = 2")
    await written.undo()
    assert my.read("SELECT x, y, at > '2021-01-01' FROM a") == [(None, 2, 1)]


async def test_each_generated_key_is_read_and_last_insert_id_is_the_first(my, monkeypatch):
    monkeypatch.setitem(PINNED, "auto_increment_increment", "2")
    writer = Writer(my, "CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int); INSERT INTO t VALUES (10, 0)")
    written = await writer.run(
        ("INSERT INTO t VALUES (NULL, 1), (DEFAULT, 2), (NULL, 3)", 3), "INSERT INTO t SET n = LAST_INSERT_ID()"
    )
    rows = [tuple(row["values"].values()) for row in written.result.output["first_rows"]]
    assert rows == my.read("SELECT * FROM t WHERE id > 10") == [(11, 1), (13, 2), (15, 3), (17, 11)]
    my.sql("INSERT INTO t VALUES (12, 2)")
    await written.undo()
    assert my.read("SELECT id FROM t") == [(10,), (12,)]


async def test_keys_from_functions_defaults_and_triggers_are_found(my):
    writer = Writer(
        my,
        """CREATE TABLE a (id char(36) PRIMARY KEY DEFAULT (UUID()), n int);
        CREATE TABLE b (id char(36) PRIMARY KEY, n int);
        CREATE TRIGGER named BEFORE INSERT ON b FOR EACH ROW SET NEW.id = UUID();
        INSERT INTO a (n) VALUES (1); INSERT INTO b VALUES ('', 1)""",
    )
    for sql in ("a (n) VALUES (1), (1)", "a VALUES (UUID(), 1), (UUID(), 1)", "b (n) VALUES (1), (1)"):
        assert (await writer.round_trip((f"INSERT INTO {sql}", 2))).result.data["inserted"] == 2
    deleted = await writer.round_trip("DELETE FROM b")
    assert deleted.result.data["deleted"] == 1


async def test_trees_cycles_and_shifted_unique_values_are_restored(my):
    writer = Writer(
        my,
        """CREATE TABLE node (id int PRIMARY KEY, parent int, place int UNIQUE,
          FOREIGN KEY (parent) REFERENCES node (id) ON DELETE CASCADE);
        INSERT INTO node VALUES (2, NULL, 1), (3, 2, 2), (1, 3, 3);
        CREATE TABLE a (id int PRIMARY KEY, b int, boss int, FOREIGN KEY (boss) REFERENCES a (id));
        CREATE TABLE b (id int PRIMARY KEY, a int, FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE);
        ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b (id) ON DELETE CASCADE;
        INSERT INTO a (id) VALUES (1); INSERT INTO b VALUES (1, 1); UPDATE a SET b = 1""",
    )
    await writer.round_trip("DELETE FROM node WHERE id = 2")
    await writer.round_trip(("DELETE FROM node", 3))
    await writer.round_trip(("UPDATE node SET place = place + 1 ORDER BY place DESC", 3))
    await writer.round_trip(("INSERT INTO a (id, boss) VALUES (5, 5), (7, 5), (6, 7)", 3))
    assert len((await writer.round_trip("DELETE FROM a")).changes) == 2


async def test_a_cascade_fires_no_trigger_and_the_approver_can_put_back_the_total_that_it_raises(my):
    writer = Writer(
        my,
        """CREATE TABLE note (id int PRIMARY KEY); CREATE TABLE total (id int PRIMARY KEY, n int);
        CREATE TABLE vote (id int PRIMARY KEY, note int, FOREIGN KEY (note) REFERENCES note (id) ON DELETE CASCADE);
        CREATE TRIGGER up AFTER INSERT ON vote FOR EACH ROW UPDATE total SET n = n + 1;
        CREATE TRIGGER down AFTER DELETE ON vote FOR EACH ROW UPDATE total SET n = n - 1;
        INSERT INTO total VALUES (1, 0); INSERT INTO note VALUES (1); INSERT INTO vote VALUES (1, 1), (2, 1)""",
    )
    deleted = await writer.run("DELETE FROM note")
    assert (deleted.result.data["deleted"], deleted.result.notice, my.read("SELECT n FROM total")) == (3, "", [(2,)])
    undo = await (await writer.asked_again(deleted, "total.n")).apply()
    assert "stored_differently" not in undo.result.data
    assert my.read("SELECT n FROM total") == [(2,)]


async def test_a_table_behind_a_trigger_that_became_myisam_after_the_approval_is_not_written(my):
    logged = "CREATE TRIGGER logged AFTER UPDATE ON account FOR EACH ROW INSERT INTO log VALUES (1)"
    writer = Writer(my, f"{ACCOUNTS} CREATE TABLE log (n int); {logged}")
    written = await writer.run(CREDIT)
    proposed = await writer.propose(CREDIT)
    my.sql("ALTER TABLE log ENGINE = MyISAM")
    assert "MyISAM" in (await writer.refused(proposed.apply())).message
    assert "MyISAM" in (await writer.refused(written.undo())).message


async def test_in_large_tables_related_and_new_rows_are_found_and_others_admitted(my, monkeypatch):
    monkeypatch.setattr("adapters.database.mysql.writing.table_comparison.SCANNED_ROWS_MAX", 10)
    writer = Writer(
        my,
        f"""CREATE TABLE film (id int PRIMARY KEY, n int); CREATE TABLE copy (film int PRIMARY KEY, n int);
        CREATE TABLE audit (id int AUTO_INCREMENT PRIMARY KEY);
        CREATE PROCEDURE audited() INSERT audit VALUES ();
        CREATE TRIGGER added AFTER INSERT ON film FOR EACH ROW INSERT INTO copy VALUES (NEW.id, 0);
        CREATE TRIGGER removed AFTER DELETE ON film FOR EACH ROW DELETE c FROM copy c WHERE film = OLD.n;
        CREATE TRIGGER changed AFTER UPDATE ON film FOR EACH ROW
          BEGIN CALL audited(); UPDATE copy SET n = n + 1 WHERE film = OLD.n; END;
        INSERT INTO film {numbers(20)} SELECT i, i FROM n; INSERT INTO audit SELECT id FROM film""",
    )
    near = await writer.run("UPDATE film SET n = 9 WHERE id = 1")
    assert near.result.notice == "Triggers also inserted 1 row into audit and changed 1 row of copy (n)."
    far = await writer.run("UPDATE film SET n = 8 WHERE id = 1")
    assert "may have changed rows of copy" in far.result.notice
    assert "may have left changes in copy" in (await far.undo()).result.notice
    await writer.round_trip("DELETE FROM film WHERE id = 2")
    assert (await writer.refused(writer.run("DELETE FROM film WHERE id = 1"))).code == "not_undoable"


async def test_what_others_commit_meanwhile_is_not_charged_to_triggers(my):
    logged = "CREATE TRIGGER logged AFTER UPDATE ON account FOR EACH ROW INSERT INTO log VALUES ()"
    writer = Writer(my, f"{ACCOUNTS} CREATE TABLE log (id int AUTO_INCREMENT PRIMARY KEY); {logged}")
    my.sql(f"INSERT INTO log {numbers(50)} SELECT i FROM n")

    def rotate(session, sql, *_):
        if "CRC32" in sql:
            my.read("INSERT INTO log VALUES (); DELETE FROM log ORDER BY id LIMIT 1")

    with before(Session, "run", rotate):
        written = await writer.run(CREDIT)
    assert written.result.notice == "Triggers also inserted 1 row into log."
    assert my.read("SELECT min(id) > 1 FROM log") == [(1,)]


async def test_an_undo_is_refused_if_it_could_cascade_into_a_table_that_the_writer_cannot_read(my):
    writer = Writer(my, ACCOUNTS)
    inserted = await writer.run("INSERT INTO account VALUES (4, 'Di', 0)")
    my.sql("CREATE TABLE card (id int, FOREIGN KEY (id) REFERENCES account (id) ON DELETE CASCADE)")
    my.sql("INSERT INTO card VALUES (4)")
    assert "card" in (await writer.refused(inserted.undo())).message
    assert "card" in (await writer.propose("INSERT INTO account VALUES (5, 'Ed', 0)")).irreversible


async def test_saved_rows_can_span_several_rows_of_the_marker_table(my, monkeypatch):
    monkeypatch.setattr("adapters.database.mysql.marker_table.PIECE_BYTES", 100)
    writer = Writer(my, ACCOUNTS)
    await writer.round_trip(("DELETE FROM account", 3))
    assert my.read(f"SELECT max(length(payload)), count(*) > 3 FROM {writer.client.settings.location.marker[1]}") == [
        (100, 1)
    ]


@pytest.fixture
def small_packets(my):
    """Limit new connections to packets of 2 MB. Each test process has its own server."""
    ((earlier,),) = my.sql("SELECT @@max_allowed_packet")
    my.sql(f"SET GLOBAL max_allowed_packet = {2**21}")
    yield
    my.sql(f"SET GLOBAL max_allowed_packet = {earlier}")


@pytest.mark.usefixtures("small_packets")
async def test_a_row_beyond_the_packet_limit_is_restored(my):
    writer = Writer(
        my,
        """CREATE TABLE t (id int PRIMARY KEY, a longblob, b longblob, c longtext CHARACTER SET latin1, d json);
        INSERT INTO t VALUES (1, REPEAT(X'00FF27', 300000), REPEAT('b', 900000), REPEAT("é'", 600000),
          JSON_ARRAY(REPEAT('🔑', 200000)))""",
        **hiding(my, "t.b"),
    )
    await writer.round_trip("DELETE FROM t")
    await writer.round_trip("UPDATE t SET a = '', c = NULL, d = '1'")
    assert my.read("SELECT LENGTH(a) + LENGTH(b) + LENGTH(c) > @@max_allowed_packet FROM t") == [(1,)]


@pytest.mark.parametrize("my", MYSQL_PRODUCTS[:1], indirect=True)  # MariaDB stores JSON as text
async def test_the_page_warns_of_values_that_change_their_type_inside_json(my):
    writer = Writer(
        my,
        f"""{ACCOUNTS} CREATE TABLE t (id int PRIMARY KEY, n int, doc json, private json,
          FOREIGN KEY (id) REFERENCES account (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1, 0, NULL, NULL), (2, 0, '[1.5, "2020-01-01", null, true, 18446744073709551615]', '1')
        """,
        **hiding(my, "t.private"),
    )
    for value in ("JSON_OBJECT('a', JSON_ARRAY(NOW()))", "CAST(CURDATE() AS JSON)", "JSON_OBJECT('a', X'00')"):
        my.sql(f"UPDATE t SET doc = {value} WHERE id = 1")
        for sql in ("DELETE FROM account WHERE id = 1", "UPDATE t SET doc = JSON_SET(doc, '$.b', 1) WHERE id = 1"):
            assert "t.doc" in (await writer.propose(sql)).preview.warning, (value, sql)
    my.sql("UPDATE t SET private = doc, doc = NULL WHERE id = 1")
    assert "t.private" in (await writer.propose("DELETE FROM t WHERE id = 1")).preview.warning
    await writer.round_trip("UPDATE t SET n = 1 WHERE id = 1", "DELETE FROM t WHERE id = 2")
    assert my.read("SELECT JSON_TYPE(private->'$.a') FROM t WHERE id = 1") == [("BLOB",)]


@pytest.mark.parametrize("my", MYSQL_PRODUCTS[:1], indirect=True)  # MariaDB cannot read such a value
async def test_a_single_value_beyond_the_packet_limit_is_not_offered_as_undoable(my, request):
    my.sql("CREATE TABLE t (id int PRIMARY KEY, a longblob); INSERT INTO t VALUES (1, REPEAT('x', 2200000))")
    request.getfixturevalue("small_packets")
    assert "max_allowed_packet" in (await Writer(my).propose("DELETE FROM t")).irreversible


@pytest.mark.parametrize("my", MYSQL_PRODUCTS[1:], indirect=True)  # MySQL returns such a value whole
async def test_a_cascaded_value_beyond_the_packet_limit_is_not_saved_as_null(my):
    writer = Writer(
        my,
        f"""{ACCOUNTS} CREATE TABLE file (id int PRIMARY KEY, content longblob,
          FOREIGN KEY (id) REFERENCES account (id) ON DELETE CASCADE);
        INSERT INTO file VALUES (1, REPEAT('x', @@max_allowed_packet DIV 2 + 1))""",
    )
    with pytest.raises(Rejected) as refusal:
        await writer.propose("DELETE FROM account WHERE id = 1")
    assert "max_allowed_packet" in refusal.value.message


async def test_rows_that_the_page_could_not_list_are_written_and_no_stale_value_is_reported(my):
    writer = Writer(my, "CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int)")
    written = await writer.run("INSERT INTO t (n) VALUES (5)", "UPDATE t SET n = n + id WHERE id > 0")
    assert "rows are unknown" in written.preview.warning
    assert my.read("SELECT * FROM t") == [(1, 6)]
    assert written.result.output["first_rows"][0]["values"] == {"id": 1}


async def test_a_deletion_by_a_routine_that_remit_cannot_read_is_noticed(my):
    writer = Writer(
        my,
        f"""{ACCOUNTS} CREATE TABLE tag (id int PRIMARY KEY); INSERT INTO tag VALUES (2);
        CREATE PROCEDURE tidy(which int) DELETE FROM tag WHERE id = which;
        CREATE TRIGGER tidied AFTER UPDATE ON account FOR EACH ROW CALL tidy(NEW.id)""",
    )
    settings = writer.client.settings
    procedure = catalog_procedure.procedure_name(settings)
    owned = catalog_procedure.create_statement(settings).replace("CREATE", f"CREATE DEFINER = {my.owner}", 1)
    my.sql(f"DROP PROCEDURE {procedure}; {owned}")
    my.sql(f"GRANT EXECUTE ON PROCEDURE {procedure} TO {settings.reader}, {settings.writer}")
    written = await writer.run(CREDIT)
    assert "may have changed rows of tables behind" in written.result.notice
    assert "may have left changes" in (await written.undo()).result.notice
    assert (await writer.refused(writer.run("UPDATE account SET balance = 0 WHERE id = 2"))).code == "not_undoable"
