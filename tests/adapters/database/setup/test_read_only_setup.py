"""`remit wrap --read-only`, on a primary and on a replica."""

import json

import pytest

from tests.adapters.database.beds import MysqlBed, PostgresqlBed
from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.wrapping import doctors_warnings, section, traces, unwrap, wrap, wrapped
from tests.support.connectors import connected
from tests.testbeds.mysql_server import private_server
from tests.testbeds.postgres_cluster import private_postgres

SHOP = """
CREATE TABLE users (id integer PRIMARY KEY, name varchar(20), password_hash varchar(60));
INSERT INTO users VALUES (1, 'Ann', 'hidden-value');
"""


@pytest.fixture
def server(postgres):
    with private_postgres() as started:
        yield started


async def assert_only_reads(desk):
    assert "writer" not in section(desk)
    assert await doctors_warnings(desk) == {}
    async with connected(desk) as agent:

        async def read(tool, **arguments):
            return json.dumps(await agent.send(f"query_shop_{tool}", {"arguments": arguments}))

        assert not [name for name in agent.tools if name.startswith("propose_")]
        assert "Ann" in await read("sql", sql="SELECT name FROM users")
        assert "varchar" in (schema := (await read("schema")).lower()) or "character varying" in schema
        assert "hidden-value" not in await read("sql", sql="SELECT password_hash FROM users")
        tested = await read("sql", sql="SELECT name FROM users WHERE password_hash IS NOT NULL")
        assert ("Ann" if "path" in section(desk) else "password_hash") in tested, tested
        assert "unavailable" not in tested
        guess = "SELECT name FROM users JOIN (SELECT 'hidden-value' AS password_hash) AS g USING (password_hash)"
        assert "Ann" not in await read("sql", sql=guess) or "path" in section(desk)
        assert '"is_error": true' in await read("sql", sql="DELETE FROM users")
        assert "only a query" in await read("sql", sql="EXPLAIN DELETE FROM users") or "path" in section(desk)


async def test_an_owners_url_leaves_only_a_reader_behind(any_db, desk):
    any_db.sql(SHOP)
    assert (await wrap(desk, any_db, "--read-only", "--mask", "users.name")).error == "usage"
    await wrapped(desk, any_db, "--read-only")
    await wrapped(desk, any_db)
    left = [str(each) for each in traces(any_db)]
    assert (len(left), all("_reader" in each for each in left)) == (0 if any_db.is_sqlite else 1, True)
    await assert_only_reads(desk)
    if not any_db.is_sqlite:
        await unwrap(desk, any_db)
    assert (traces(any_db), len(any_db.sql("SELECT * FROM users"))) == ([], 1)


async def test_a_name_that_has_a_writer_keeps_it(lite, desk):
    lite.sql(SHOP)
    await wrapped(desk, lite)
    assert (await wrap(desk, lite, "--read-only")).error == "usage"


@pytest.mark.services
async def test_a_postgresql_standby_is_read_with_the_urls_own_login(server, desk):
    primary = PostgresqlBed(server.url())
    primary.sql(SHOP)
    primary.sql(
        "CREATE ROLE analyst LOGIN PASSWORD 'pw'; GRANT SELECT (id, name) ON users TO analyst", as_superuser=True
    )
    url = primary.url.replace(f"port={server.port}", f"port={server.standby().port}")
    assert "--print-sql" in (await wrap(desk, primary, "--read-only", url=url)).document["error"]["fix"]
    done = await desk.asks("wrap", "shop", "--database", url.replace("://", "://analyst:pw@"), "--read-only", "--yes")
    assert (done.document.get("sql"), section(desk)["reader"]) == ([], "analyst"), done.stdout
    await assert_only_reads(desk)
    assert traces(primary) == []
    await primary.aclose()


@pytest.mark.parametrize("product", MYSQL_PRODUCTS)
async def test_a_read_only_mysql_server_is_read_with_the_urls_own_login(product, desk):
    with private_server(product, "--read-only") as replica:
        bed = MysqlBed(replica)
        bed.sql(SHOP)
        bed.sql("CREATE USER analyst IDENTIFIED BY 'pw'; GRANT SELECT ON * TO analyst")
        assert "--print-sql" in (await wrap(desk, bed, "--read-only")).document["error"]["fix"]
        words = ("wrap", "shop", "--database", bed.url.replace("://", "://analyst:pw@"), "--read-only", "--yes")
        assert (await desk.asks(*words)).error == "reader_sees_left_out"
        bed.sql("REVOKE SELECT ON * FROM analyst; GRANT SELECT (id, name) ON users TO analyst")
        done = await desk.asks(*words)
        assert done.document.get("sql") == [], done.stdout
        await assert_only_reads(desk)
        assert traces(bed) == []
        await bed.aclose()
