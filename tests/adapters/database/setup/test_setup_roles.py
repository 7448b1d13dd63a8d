"""Remit's PostgreSQL roles belong to the whole server, where copies and other administrators meet them."""

import psycopg

from tests.adapters.database.wrapping import rows_as, section, traces, unwrap, wrap, wrapped


async def test_unwrap_works_beside_a_staging_copy(pg, desk, postgres):
    pg.sql("CREATE TABLE note (id int)")
    await wrapped(desk, pg)
    copy = f"{pg.name}_staging"
    with psycopg.connect(postgres, autocommit=True) as server:
        server.execute(f"CREATE DATABASE {copy} TEMPLATE {pg.name} OWNER {pg.owner}")
        script = await unwrap(desk, pg)
        assert pg.sql("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'remit%'") == []
        with psycopg.connect(pg.owner_url, dbname=copy) as staging:
            staging.execute(script)
        assert traces(pg) == []
        server.execute(f"DROP DATABASE {copy} WITH (FORCE)")


async def test_setup_names_the_grant_for_logins_that_an_administrator_created(pg, desk):
    pg.sql("CREATE TABLE note (id int)")
    await wrapped(desk, pg)
    reader = section(desk)["reader"]
    pg.sql(f"DROP OWNED BY {reader}; DROP ROLE {reader}; CREATE ROLE {reader}", as_superuser=True)
    if int(pg.sql("SHOW server_version_num")[0][0]) >= 160_000:
        fix = (await wrap(desk, pg)).document["error"]["fix"]
        assert fix.endswith("WITH ADMIN OPTION;")
        pg.sql(fix.partition("run: ")[2], as_superuser=True)
    await wrapped(desk, pg)
    assert rows_as(desk, pg, "reader", "TABLE note") == []
