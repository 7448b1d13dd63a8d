"""`export`: a query's whole result becomes a CSV file, with the masks of a read."""

import csv
import io
import json
from types import SimpleNamespace

import pytest

from adapters.database.privacy.masks import PSEUDONYM
from adapters.database.reads import whole_results
from adapters.database.reads.query import run_query
from adapters.database.tools import Query
from execution.intents.connectors.export import as_file
from remit import CREDENTIAL_MASK, Export, Rejected
from server.intents.connectors import export_turns
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import wrapped
from tests.support.connectors import connected
from tests.support.database.reads import client_of, endless, query

DIGITS = "CREATE TABLE digit (d integer PRIMARY KEY); INSERT INTO digit VALUES " + ", ".join(
    f"({d})" for d in range(10)
)
NUMBERS = "SELECT a.d + 10 * b.d + 100 * c.d + 1000 * e.d AS n FROM digit a, digit b, digit c, digit e"
TOKEN = "ghp_" + "aB3dE6gH9jK2mN5pQ8sT1vW4yZ7bC0eF3hJ6"


async def exported(client, sql):
    return as_file(await run_query(SimpleNamespace(client=client, args=Query(sql=sql, export=True))), ())


def lines_of(content):
    return list(csv.reader(io.StringIO(content.decode("utf-8-sig"), newline="")))


async def refusal(client, sql):
    with pytest.raises(Rejected) as caught:
        await exported(client, sql)
    return caught.value


async def test_5000_orders_reach_a_file_and_not_the_model(any_db, desk, tmp_path):
    any_db.sql(f"{DIGITS}; CREATE TABLE orders (id integer PRIMARY KEY, buyer varchar(40), total decimal(8, 2))")
    any_db.sql(f"INSERT INTO orders SELECT n, 'Zoë Buyer', n + 0.25 FROM ({NUMBERS}) numbers WHERE n < 5000")
    await wrapped(desk, any_db)
    arguments = {"sql": "SELECT * FROM orders ORDER BY id", "export": True}
    async with connected(desk) as agent:
        result = await agent.read("shop_sql", **arguments)
        again = await agent.send("query_command_status", {"command_id": result["command_id"]})
    assert result["untrusted"] == {"exported_rows": 5000}
    assert again["untrusted"] == result["untrusted"]
    assert len(json.dumps([arguments, result])) < 4000
    assert f"remit download {result['command_id']}" in result["note"]

    file = tmp_path / "orders.csv"
    saved = await desk.asks("download", result["command_id"], "--out", str(file))
    assert saved.document["rows"] == 5000
    rows = [[str(number), "Zoë Buyer", f"{number}.25"] for number in range(5000)]
    assert lines_of(file.read_bytes()) == [["id", "buyer", "total"], *rows]
    (logged,) = (await desk.asks("reads")).document["reads"]
    assert logged["outcome"] == "exported"
    assert logged["rows"] == 5000
    assert logged["arguments"] == arguments
    assert logged["bytes"] > file.stat().st_size


async def test_a_worker_runs_one_export_at_a_time_and_other_reads_meanwhile(lite, desk, monkeypatch):
    monkeypatch.setattr(export_turns, "WAIT_S_MAX", 0.05)
    lite.sql(DIGITS)
    await wrapped(desk, lite)
    sql = "SELECT d FROM digit"
    async with connected(desk) as agent:
        async with export_turns.export_turn():
            refused = await agent.read("shop_sql", sql=sql, export=True)
            assert len((await agent.read("shop_sql", sql=sql))["untrusted"]["rows"]) == 10
        assert refused["code"] == "busy"
        assert (await agent.read("shop_sql", sql=sql, export=True))["untrusted"]["exported_rows"] == 10


@on_all_databases
async def test_text_stays_text_while_numbers_and_dates_stay_usable(db):
    moment = "datetime" if db.is_mysql else "timestamp"
    db.sql(
        f"CREATE TABLE sale (id bigint PRIMARY KEY, code varchar(40), total decimal(8, 2), day date, paid {moment});"
        "INSERT INTO sale VALUES (1, '00123', -19.95, '2027-01-31', '2027-01-31 23:59:58'),"
        "(2, '=1+1', NULL, NULL, NULL), (1234567890123456789, '', 0.25, NULL, NULL)"
    )
    file = await exported(db.connect(), 'SELECT id, code AS "=code", total, day, paid FROM sale ORDER BY id')
    assert file.content.decode().splitlines() == [
        '\ufeff"id","\'=code","total","day","paid"',
        '1,"\'00123",-19.95,2027-01-31,2027-01-31 23:59:58',
        '2,"\'=1+1",,,',
        '"\'1234567890123456789","",0.25,,',
    ]


@on_all_databases
async def test_a_long_binary_value_is_whole(db):
    value = "decode(repeat('00ff', 20000), 'hex')" if db.is_postgresql else f"X'{'00ff' * 20_000}'"
    file = await exported(db.connect(), f"SELECT {value} AS content")
    assert file.content.lower().count(b"00ff") == 20_000


async def test_the_types_of_postgresql(pg):
    pg.sql(f"CREATE DOMAIN amount AS numeric; ALTER DATABASE {pg.name} SET timezone = 'Europe/Berlin'")
    values = {
        "1234.5::money": "1234.50",
        "100 / 3.0::amount": "33.3333333333333333",
        "'-Infinity'::float8": "'-Infinity",
        "true": "True",
        "'infinity'::date": "infinity",
        "'24:00'::time": "'24:00:00",
        "'2027-01-31'::text": "'2027-01-31",
        "'2027-07-01 12:00'::timestamptz": "2027-07-01 10:00:00",
    }
    file = await exported(pg.connect(), f"SELECT {', '.join(values)}")
    header, row = lines_of(file.content)
    assert row == list(values.values())
    assert header[-1] == "timestamptz (UTC)"
    assert "UTC" in file.note


@on_all_databases
async def test_long_values_are_whole_and_their_secrets_are_masked(db, desk):
    body = "word\t\r\n" * 4000
    db.sql(f"{DIGITS}; CREATE TABLE page (id integer PRIMARY KEY, body text)")
    db.sql(f"INSERT INTO page SELECT n, 'plain' FROM ({NUMBERS}) numbers WHERE n < 2500")
    await wrapped(desk, db)
    db.sql(f"INSERT INTO page VALUES (2500, '{body}{TOKEN} end')")
    file = await exported(client_of(desk, db), "SELECT body FROM page ORDER BY id")
    assert lines_of(file.content) == [["body"], *[["plain"]] * 2500, [f"{body}{CREDENTIAL_MASK} end"]]
    assert CREDENTIAL_MASK in file.note


@on_all_databases
async def test_an_export_has_no_more_than_a_query_shows(db, desk):
    db.sql(
        "CREATE TABLE customer (id integer PRIMARY KEY, email text, password text);"
        "INSERT INTO customer VALUES (1, 'ann@real.example', 'hunter2hunter2');"
        "CREATE TABLE settings (name varchar(40) PRIMARY KEY, value text);"
        "INSERT INTO settings VALUES ('smtp_password', 'letmein-now'), ('title', 'Shop')"
    )
    await wrapped(desk, db, "--mask", "email")
    client = client_of(desk, db)
    for sql in (
        "SELECT id, email FROM customer",
        "SELECT id FROM customer WHERE password IS NOT NULL",
        "SELECT name, value, upper(value) FROM settings ORDER BY name",
    ):
        file = await exported(client, sql)
        assert lines_of(file.content)[1:] == (await query(client, sql))["rows"], sql
        assert b"letmein" not in file.content.lower()
    masked = await exported(client, "SELECT email FROM customer")
    assert PSEUDONYM.fullmatch(lines_of(masked.content)[1][0])
    assert "customer.email" in masked.note
    for sql in ("SELECT password FROM customer", "SELECT value FROM settings", "DELETE FROM customer"):
        assert "hunter2" not in (await refusal(client, sql)).message
    assert db.sql("SELECT count(*) FROM customer") == [(1,)]


@on_all_databases
async def test_a_result_beyond_a_limit_is_refused_and_never_cut(db, monkeypatch):
    monkeypatch.setattr(Export, "ROWS_MAX", 2000)
    monkeypatch.setattr(Export, "BYTES_MAX", 2**20)
    monkeypatch.setattr(whole_results, "VALUES_MAX", 5000)
    client = db.connect()

    def text(length):
        return f"printf('%.{length}c', 'x')" if db.is_sqlite else f"repeat('x', {length})"

    assert (await exported(client, f"{endless(db)} SELECT i FROM n LIMIT 2000")).rows == 2000
    for sql, limit in {
        f"{endless(db)} SELECT i FROM n": "2,000 rows",
        f"{endless(db)} SELECT i, i, i FROM n": "5,000 values",
        f"{endless(db)} SELECT {text(50_000)} FROM n": "1 MiB",
        f"SELECT {text(1_000_001)}": "1,000,000 characters",
        f"SELECT {text(600_000)}, {text(600_000)}": "1,000,000 characters",
    }.items():
        error = await refusal(client, sql)
        assert error.code == "result_too_large", sql
        assert limit in error.message
    assert (await exported(client, f"SELECT {text(1_000_000)} AS x")).content.count(b"x") == 1_000_001
    assert (await refusal(client, "EXPLAIN SELECT 1")).code == "invalid_sql"
    assert lines_of((await exported(client, "SELECT 1 AS one FROM (SELECT 1) t WHERE 1 = 0")).content) == [["one"]]


async def test_a_value_that_the_server_has_cut_fails_the_export(my):
    my.sql(DIGITS)
    error = await refusal(my.connect(), f"SELECT right(group_concat(repeat('x', 2000)), 9) FROM ({NUMBERS}) numbers")
    assert "GROUP_CONCAT" in error.message
