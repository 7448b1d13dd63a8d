"""What MySQL and MariaDB would let a read do, and what Remit's sessions leave on them."""

import asyncio
import logging
import subprocess
import sys

import pytest

from adapters.database.mysql.errors import error_number
from remit import Rejected, Unavailable
from tests.adapters.database.wrapping import rows_as, wrapped
from tests.adapters.database.writing import Writer
from tests.repo.tree import ROOT
from tests.support.connectors import connector_home
from tests.support.database.reads import USERS, client_of, endless, query, refusal, schema
from tests.support.services import wait_until


def running(my, client):
    """Return the statements that the reader is running and that nobody has killed.

    The server lists a statement for a moment after its response, so Remit's own KILL is left out.
    """
    listed = "SELECT info FROM information_schema.processlist WHERE command = 'Query' AND info NOT LIKE 'KILL %'"
    return [text for (text,) in my.sql(f"{listed} AND user = '{client.settings.reader}'") if text]


async def test_values_are_exact_and_quotes_mean_what_they_usually_do(my):
    values = {
        "18446744073709551615": "18446744073709551615",
        "123456789012345678.901230": "123456789012345678.901230",
        "TIMESTAMP '2024-02-29 23:59:59.000001'": "2024-02-29 23:59:59.000001",
        "CAST('0000-00-00' AS date)": "0000-00-00",
        "TIME '-838:59:59'": "-838:59:59",
        "1e-1 + 2e-1": "0.30000000000000004",
        "x'00ff'": "X'00FF'",
        "CAST('é@x.org' AS binary)": "é@x.org",
        "CAST(\"X'00FF'\" AS binary)": "X'58273030464627'",
        "x'6100'": "X'6100'",
        '"it\'s; é🙂"': "it's; é🙂",
        r"'a\'; /*! $1 %s'": "a'; /*! $1 %s",
        "1--1": "2",
    }
    assert (await query(my.connect(), f"SELECT {', '.join(values)}; # that's all"))["rows"] == [list(values.values())]


async def test_binary_columns_with_text_are_read_and_changed_as_text(my):
    writer = Writer(
        my,
        """CREATE TABLE t (kind enum('a', 'A') CHARSET binary PRIMARY KEY, mail varbinary(20) UNIQUE, flags bit(8));
        INSERT INTO t VALUES ('a', 'a@x.org', 65), ('A', 0xff, 0)""",
    )
    found = await query(writer.client, "SELECT * FROM t ORDER BY kind")
    assert found["rows"] == [["a", "a@x.org", "X'41'"], ["A", "X'FF'", "X'00'"]]
    changed = await writer.round_trip("UPDATE t SET mail = 'é@x.org' WHERE mail = 'a@x.org'")
    assert changed.shown == [("change", "t a", {"mail": "a@x.org"}, {"mail": "é@x.org"})]
    await writer.round_trip("DELETE FROM t WHERE kind = 'a'", "UPDATE t SET kind = 'a' WHERE kind = 'A'")


async def test_a_function_with_its_owners_rights_cannot_write_in_a_read(my):
    my.sql(USERS + "CREATE TABLE log (id int) ENGINE = MyISAM; INSERT INTO log VALUES (1)")
    client = my.connect()
    for table in ("users", "log"):
        my.sql(f"CREATE FUNCTION wipe_{table}() RETURNS int DETERMINISTIC BEGIN DELETE FROM {table}; RETURN 1; END")
        my.sql(f"GRANT EXECUTE ON FUNCTION wipe_{table} TO {client.settings.reader}")
        assert (await refusal(client, f"SELECT wipe_{table}()")).code == "read_only"
        assert my.sql(f"SELECT id FROM {table}") == [(1,)]


async def test_even_a_reader_with_too_many_rights_only_reads(my):
    my.sql(USERS)
    client = my.connect()
    my.sql(f"GRANT ALL ON {my.name}.* TO {client.settings.reader}")
    for sql in (
        "DROP TABLE users",
        "SELECT 1; DROP TABLE users",
        "BEGIN NOT ATOMIC DELETE FROM users; END",
        "WITH one AS (SELECT 1) DELETE FROM users",
        "ANALYZE DELETE FROM users",
        "ANALYZE TABLE users",
        "SET PASSWORD = PASSWORD('changed')",
        "SET STATEMENT max_statement_time = 0 FOR SELECT 1",
        "SELECT /*+ MAX_EXECUTION_TIME(999999) */ 1",
        "SELECT 1 /*! , 2 */",
        "SELECT 1 /*M! , 2 */",
        "SELECT 1 --1 /*!50000 , 2 */",
        "SELECT id FROM users FOR UPDATE",
        "SELECT (SELECT id FROM users LOCK IN SHARE MODE)",
        "SELECT id FROM users WHERE id = 1.0LOCK IN SHARE MODE",
        "SELECT 1 INTO @kept",
        "SELECT 1.0INTO @kept",
        "LOCK TABLES users WRITE",
        "SHOW GRANTS",
        "SHOW CREATE USER CURRENT_USER()",
    ):
        with pytest.raises(Rejected):
            pytest.fail(f"{sql} returned {await query(client, sql)}")
    with pytest.raises(Rejected, match="read_only"):
        async with client.reading() as session:
            await session.run("DROP TABLE users")
    assert my.sql("SELECT id FROM users") == [(1,)]


async def test_joins_and_histograms_do_not_get_around_the_grants_on_columns(my, tmp_path):
    my.sql(USERS + "CREATE TABLE mail (id int PRIMARY KEY, pin text); INSERT INTO mail VALUES (1, 'hidden-value')")
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, my, "--leave-out", "users.pin", "--mask", "mail.pin")
    shop = Writer(my)
    client = shop.client = client_of(desk, my)
    guess = "(SELECT 'hidden-value' AS pin) g"
    assert rows_as(desk, my, "reader", f"SELECT id FROM users JOIN {guess} USING (pin)") == [(1,)]
    for sql in (
        f"SELECT id FROM users JOIN {guess} USING/**/(`PIN`)",
        f"SELECT id FROM users JOIN (SELECT 1) a ON 1e0NATURAL LEFT OUTER JOIN {guess}",
        f"SELECT (SELECT pin FROM mail) FROM users NATURAL JOIN {guess}",
        f"WITH mail AS (SELECT id FROM mail NATURAL JOIN {guess}) SELECT id FROM mail",
        f"SELECT id FROM (WITH mail AS (SELECT id FROM mail NATURAL JOIN {guess}) SELECT id FROM mail) q",
        f"SELECT id FROM .mail NATURAL JOIN {guess}",
    ):
        assert (await refusal(client, sql)).code == "permission_denied", sql
    for sql in (
        f"SELECT id FROM {my.name}.mail NATURAL JOIN {guess}",
        f"WITH q AS (SELECT (SELECT id FROM mail NATURAL JOIN {guess}) AS id) SELECT id FROM q WHERE id",
        f"WITH q AS (SELECT id FROM mail NATURAL JOIN {guess}) SELECT id FROM q UNION SELECT id FROM q",
    ):
        assert (await query(client, sql))["rows"] == [], sql
    for sql in (
        f"UPDATE users JOIN {guess} USING (pin) SET name = 'x'",
        f"DELETE FROM users WHERE id IN (SELECT id FROM mail NATURAL JOIN {guess})",
    ):
        assert (await shop.refused(shop.propose(sql))).code in ("left_out", "permission_denied"), sql
    assert (await refusal(client, "SELECT histogram FROM information_schema.COLUMN_STATISTICS")).code == "left_out"


async def test_a_read_leaves_no_lock_or_variable(my):
    client = my.connect()
    my.sql("CREATE FUNCTION hold() RETURNS integer READS SQL DATA RETURN GET_LOCK(DATABASE(), 0)")
    my.sql(f"GRANT EXECUTE ON FUNCTION hold TO '{client.settings.reader}'")
    assert (await query(client, "SELECT hold(), @kept := 7"))["rows"] == [["1", "7"]]
    assert my.sql("SELECT IS_FREE_LOCK(DATABASE())") == [(1,)]
    results = await asyncio.gather(*(query(client, "SELECT @kept") for _ in range(12)))
    assert [result["rows"] for result in results] == [[[None]]] * 12


async def test_a_read_that_times_out_is_cancelled_or_is_cut_ends_on_the_server(my):
    hurried = my.connect(read_timeout_s=0.3)
    assert (await refusal(hurried, "SELECT SLEEP(600)")).code == "timeout"
    wait_until(lambda: running(my, hurried) == [], timeout_s=10)  # the server's own timeout also responds first
    client = my.connect(read_timeout_s=40)
    assert "truncated" in await query(client, endless(my) + "SELECT i FROM n LIMIT 999999999999")
    assert running(my, client) == []
    reading = asyncio.create_task(query(client, endless(my) + "SELECT sum(i) FROM n"))
    while "sum(i)" not in str(await asyncio.to_thread(running, my, client)):
        assert not reading.done()
    reading.cancel()
    await asyncio.wait([reading])
    assert running(my, client) == []


async def test_the_server_stops_a_read_without_remits_help(my):
    async with my.connect().reading(40) as session:
        await session.begin(0.01, is_writer=False)
        with pytest.raises(Rejected) as caught:
            await session.run(endless(my) + "SELECT sum(i) FROM n")
    assert (caught.value.code, error_number(caught.value)) == ("timeout", 1969 if my.is_mariadb else 3024)


async def test_a_lock_timeout_rolls_back_the_earlier_statements_too(my):
    my.sql(USERS)
    client = my.connect(lock_timeout_s=0.1)
    with my.session() as other:
        other.begin()
        other.query("UPDATE users SET name = 'held' WHERE id = 1")
        async with client.writing() as session:
            await session.run("INSERT INTO users VALUES (2, 'Bob', NULL)")
            with pytest.raises(Unavailable):
                await session.run("DELETE FROM users WHERE id = 1")
            with pytest.raises(Rejected):
                await session.commit()
    assert my.sql("SELECT id FROM users") == [(1,)]


async def test_a_connection_lost_at_commit_is_an_unknown_outcome(my):
    async with my.connect().writing() as session:
        my.sql(f"KILL {session.driver.thread_id()}")
        with pytest.raises(ConnectionError):
            await session.commit()


async def test_warnings_reach_the_agent_and_no_log(my, caplog):
    my.sql(USERS)
    caplog.set_level(logging.WARNING)
    client = my.connect()
    assert "100% Ann" in (await query(client, "SELECT id FROM users WHERE CAST(name AS signed) = 100"))["note"]
    async with client.writing() as session:
        await session.run("SELECT CAST(pin AS signed) FROM users")
    assert caplog.text == ""


async def test_a_misspelled_name_is_not_blamed_on_grants_alone(my):
    client = my.connect()
    for sql in ("SELECT * FROM usres", "SELECT lenght('a')"):
        assert "does not exist" in (await refusal(client, sql)).message


async def test_show_and_describe(my):
    my.sql(USERS + "CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE audit (id int)")
    client = my.connect(leave_out=[f"{my.name}.users.pin", f"{my.name}.audit"])
    assert (await query(client, "# what is there?\nshow tables;"))["rows"] == [["orders"], ["users"]]
    for sql in ("DESCRIBE `users`", f"desc {my.name}.users", "SHOW FULL COLUMNS FROM users"):
        assert [row[0] for row in (await query(client, sql))["rows"]] == ["id", "name"]
    for sql in ("SHOW CREATE TABLE orders", "SHOW INDEX FROM orders"):
        assert "PRIMARY" in str(await query(client, sql))
    assert "GLOBAL" in (await query(client, "SHOW VARIABLES LIKE 'sql_mode'"))["note"]
    assert (await refusal(client, "SHOW TABLES WHERE (SELECT pin FROM users) > 'h'")).code == "permission_denied"


async def test_the_schema_has_the_keys_and_triggers_that_the_catalog_hides_from_the_reader(my):
    my.sql(
        USERS
        + """
        CREATE TABLE `Ticket list` (id serial, state enum('open', 'closed') DEFAULT 'open' COMMENT 'Now', owner int,
          FOREIGN KEY (owner) REFERENCES users (id) ON DELETE CASCADE) COMMENT 'Requests';
        CREATE TRIGGER tidy BEFORE INSERT ON users FOR EACH ROW SET NEW.name = trim(NEW.name);
        CREATE TABLE audit (id int); CREATE TABLE words (id int) ENGINE = MyISAM"""
    )
    client = my.connect(leave_out=[f"{my.name}.users.pin", f"{my.name}.audit"])
    ticket, users, words = (await schema(client))["tables"]
    assert (users["left_out"], users["constraints"], users["triggers"]) == (["pin"], ["PRIMARY KEY (id)"], ["tidy"])
    assert ticket["comment"] == "Requests"
    assert ticket["columns"][0].endswith("unsigned NOT NULL AUTO_INCREMENT")
    assert ticket["columns"][1] == "state enum('open','closed') DEFAULT 'open' -- Now"
    assert ticket["constraints"] == ["UNIQUE (id)", "FOREIGN KEY (owner) REFERENCES users(id) ON DELETE CASCADE"]
    assert words["read_only_engine"] == "MyISAM"
    assert (await schema(client, "`ticket list`"))["tables"] == [ticket]


SQLITE_HOME = """
import asyncio, pathlib, sys
from tests.support.connectors import connected, connector_home

async def main():
    desk = connector_home(pathlib.Path(sys.argv[1]))
    assert (await desk.asks("wrap", "shop", "--database", sys.argv[2], "--yes")).code == 0
    async with connected(desk) as agent:
        assert "Ann" in str(await agent.read("shop_sql", sql="SELECT name FROM users"))
        change = {"title": "Delete Ann", "statements": [{"sql": "DELETE FROM users", "rows": 1}]}
        assert (await agent.approve(await agent.propose("shop_sql", change)))["state"] == "SUCCESS"

asyncio.run(main())
print(*sys.modules)
"""


@pytest.mark.slow
def test_a_home_without_mysql_does_not_import_its_driver(lite, tmp_path):
    lite.sql(USERS)
    command = [sys.executable, "-c", SQLITE_HOME, tmp_path / "home", lite.path]
    modules = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    assert "adapters.database.sqlite.session" in modules
    assert [name for name in modules if name.startswith(("asyncmy", "adapters.database.mysql"))] == []
