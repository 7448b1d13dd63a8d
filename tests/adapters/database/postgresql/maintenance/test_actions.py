"""What an agent sees and does with the maintenance tools, through the gateway, the journal and a worker."""

import asyncio
import json

import psycopg
import pytest

from adapters.database.postgresql.maintenance.tools import maintainer
from server.configuration.loader import load_config
from server.intents.places import validated_places
from tests.adapters.database.beds import PostgresqlBed
from tests.adapters.database.postgresql.maintenance.shop import (
    ANALYZE,
    BY_EMAIL,
    END,
    INDEX,
    MOVE,
    VACUUM,
    activity,
    holding,
    is_alive,
    other_login,
    remits_indexes,
    set_up,
    transaction_of,
    until,
    waiting_pids,
)
from tests.adapters.database.wrapping import doctors_warnings, section
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected, message
from tests.testbeds.postgres_cluster import private_postgres

pytestmark = pytest.mark.services
SECRET = "tangerine4417"
LEAKY = [
    f"SELECT 1 FROM orders WHERE note = '{SECRET}' /* {SECRET} */ -- {SECRET}",
    f"SELECT $x${SECRET}$x$, E'\\\\{SECRET}', 44170000.5, 1 AS \"{SECRET}\", 2 AS {SECRET}",
    f"SELECT '{SECRET}{'x' * 2000}'",
    f"SELECT 1 /* /* nested */ {SECRET} */",
    f"DO $$ BEGIN PERFORM '{SECRET}'; END $$",
    f"SELECT E'it\\'s {SECRET}, isn\\'t it'",
    f"SELECT 1; ALTER ROLE CURRENT_USER PASSWORD '{SECRET}'",
]


async def test_activity_shows_who_blocks_whom_while_a_table_is_locked(pg, desk):
    await set_up(desk, pg, maintainer=False)
    async with connected(desk) as agent:
        with holding(pg.owner_url, "ALTER TABLE orders ADD COLUMN gift text DEFAULT 'no'") as blocker:
            update = "UPDATE orders o SET state = 'paid' WHERE o.id = 17"
            waiter = asyncio.create_task(asyncio.to_thread(pg.sql, update))
            (waiting_pid,) = await until(lambda: waiting_pids(pg, "UPDATE"))
            shown = await activity(agent)
            first, second = shown["sessions"]
            assert first["blocks"] == [waiting_pid]
            assert first["statement"] == "ALTER TABLE orders ADD COLUMN _ text DEFAULT ?"
            assert first["tables"] == ["public.orders"]
            assert second["blocked_by"] == [blocker.info.backend_pid]
            assert second["statement"] == "UPDATE orders o SET state = ? WHERE o.id = ?"
            sizes = {each["table"]: each.get("bytes") for each in shown["tables"]}
            assert sizes.keys() == {"public.orders", "public.invoice"}
            assert sizes["public.orders"] is None
            assert sizes["public.invoice"] > 0
            assert [each["unread_because"] for each in shown["sequences"]] == ["locked"]
            assert shown["database"]["bytes"] > 0
            assert "pg_stat_statements" in " ".join(shown["notes"])
            assert "777001" not in json.dumps(shown)

            proposed = await agent.propose(END, {"transaction": first["transaction"]})
            assert "1 session" in await agent.page(proposed)
            assert is_alive(blocker)
            assert (await agent.approve(proposed))["state"] == "SUCCESS"
            await waiter
            assert not is_alive(blocker)
    assert pg.sql("SELECT state FROM orders WHERE id = 17") == [("paid",)]


async def test_a_transaction_is_said_to_be_ended_and_not_deleted(pg, desk):
    await set_up(desk, pg, maintainer=False)
    async with connected(desk) as agent, operating(desk) as operator:
        with holding(pg.owner_url) as connection:
            proposed = await agent.propose(END, await transaction_of(agent, connection))
            printed = (await desk.asks("approve", proposed["command_id"], "--show", as_json=False)).stdout
            pages = [text(await operator.get("/")), text(await operator.proposal(proposed))]
    assert "1 transaction ended" in printed
    assert "End transaction" in pages[0]
    for shown in (printed, *pages):
        assert "deleted" not in shown
        assert "Delete" not in shown


async def test_no_value_of_a_statement_reaches_the_agent_or_the_approver(pg, desk):
    await set_up(desk, pg, maintainer=False)
    async with connected(desk) as agent:
        for sql in LEAKY:
            with holding(pg.owner_url, sql) as connection:
                shown = await activity(agent, "sessions")
                page = await agent.page(await agent.propose(END, await transaction_of(agent, connection)))
            statement = shown["sessions"][0]["statement"]
            assert statement.startswith(sql.split()[0])
            assert "4417" not in statement
            assert SECRET not in json.dumps(shown) + page


async def test_a_later_transaction_and_another_database_are_spared(pg, desk):
    await set_up(desk, pg, maintainer=False)
    async with connected(desk) as agent:
        with holding(pg.owner_url) as connection, holding(f"{pg.owner_url} dbname=postgres", "SELECT 1") as elsewhere:
            proposed = await agent.propose(END, await transaction_of(agent, connection))
            connection.commit()
            connection.execute("UPDATE orders SET state = 'later' WHERE id = 2")
            assert "already ended" in message(await agent.approve(proposed))
            assert is_alive(connection)
            pid = elsewhere.info.backend_pid
            assert pid not in [each["pid"] for each in (await activity(agent, "sessions"))["sessions"]]

            # The function itself tests the transaction and the database, in the statement that terminates.
            schema = section(desk)["marker_schema"]
            password = (desk.home / "secrets/shop_maintenance.password").read_text().strip()
            query = "SELECT pid, backend_start, xact_start - %s::interval FROM pg_stat_activity WHERE pid = %s"
            with psycopg.connect(pg.url, user=f"{schema}_maintenance", password=password) as own:
                for other, shift in ((elsewhere, "0"), (connection, "1 microsecond")):
                    identity = other.execute(query, [shift, other.info.backend_pid]).fetchone()
                    ended = own.execute(f"SELECT {schema}.remit_end_transaction(%s, %s, %s)", identity).fetchone()
                    assert ended == (None,)
                    assert is_alive(other)


async def test_sessions_of_other_logins_need_the_predefined_roles(pg, desk):
    await set_up(desk, pg, maintainer=False)
    login, url = other_login(pg)
    pg.sql(f"GRANT ALL ON orders TO {login}")
    own = f"{section(desk)['marker_schema']}_maintenance"
    async with connected(desk) as agent:
        with holding(url) as connection, holding(pg.superuser_url, "SELECT 1") as superuser:
            if connection.info.server_version >= 160_000:
                grant = f'GRANT pg_read_all_stats, pg_signal_backend TO "{own}";'
                assert grant in " ".join((await activity(agent, "sessions"))["notes"])
                assert grant in message(await agent.propose(END, {"transaction": f"{connection.info.backend_pid}-1"}))
                pg.sql(grant, as_superuser=True)
            assert "superuser" in message(await agent.propose(END, await transaction_of(agent, superuser)))
            assert (await agent.run(END, await transaction_of(agent, connection)))["state"] == "SUCCESS"
            assert not is_alive(connection)
            assert is_alive(superuser)


async def test_lagging_sequences_move_forwards_and_never_back(pg, desk):
    await set_up(desk, pg, maintainer=False)
    pg.sql("INSERT INTO orders (id) VALUES (500); INSERT INTO invoice VALUES (1, 0)")
    both = {"tables": ["orders", "public.invoice"]}
    async with connected(desk) as agent:
        lagging = (await activity(agent, "sequences"))["sequences"]
        assert [(each["next_value"], each["highest_stored"]) for each in lagging] == [("201", "500"), ("1", "1")]
        proposed = await agent.propose(MOVE, both)
        assert "501" in await agent.page(proposed)
        assert (await agent.approve(proposed))["state"] == "SUCCESS"
        assert pg.sql("INSERT INTO orders DEFAULT VALUES RETURNING id") == [(501,)]
        assert pg.sql("INSERT INTO invoice DEFAULT VALUES RETURNING id") == [(2,)]
        assert (await agent.propose(MOVE, {"tables": ["orders"]}))["error_code"] == "not_lagging"

        pg.sql("SELECT setval('orders_id_seq', 5)")
        again = await agent.propose(MOVE, both)
        assert again["command_id"] != proposed["command_id"]
        pg.sql("SELECT setval('orders_id_seq', 9000)")
        assert (await agent.approve(again))["state"] == "FAILED"
        assert pg.sql("SELECT nextval('orders_id_seq')") == [(9001,)]

        for number, option in enumerate(("CYCLE", "CACHE 20", "INCREMENT -1", "MAXVALUE 50", "INCREMENT 10")):
            pg.sql(f"CREATE TABLE t{number} (id int GENERATED BY DEFAULT AS IDENTITY ({option}))")
            pg.sql(f"INSERT INTO t{number} VALUES (50); GRANT SELECT ON t{number} TO {section(desk)['reader']}")
            assert "does not move" in message(await agent.propose(MOVE, {"tables": [f"t{number}"]})), option
        assert (await agent.propose(MOVE, {"tables": ["vault"]}))["error_code"] == "unsupported_table"


async def test_analyze_and_vacuum_run_again_and_only_with_the_owners_rights(pg, desk):
    await set_up(desk, pg)
    counts = "SELECT analyze_count, vacuum_count FROM pg_stat_user_tables WHERE relname = 'orders'"
    async with connected(desk) as agent:
        for tool in (ANALYZE, ANALYZE, VACUUM):
            assert (await agent.run(tool, {"table": "orders"}))["state"] == "SUCCESS"
        await until(lambda: pg.read(counts) == [(3, 1)])
        pg.sql(f"CREATE TABLE theirs (id int); GRANT SELECT ON theirs TO {section(desk)['reader']}", as_superuser=True)
        assert (await agent.propose(VACUUM, {"table": "theirs"}))["error_code"] == "permission_denied"


async def test_writers_go_on_during_a_build_and_its_obstacle_can_be_ended(pg, desk):
    await set_up(desk, pg)
    async with connected(desk) as agent:
        with holding(pg.owner_url) as old:
            proposed = await agent.propose(INDEX, BY_EMAIL)
            assert "orders (lower(email), id DESC)" in proposed["say_to_user"]
            assert "Your migrations do not know this index" in await agent.page(proposed)
            await desk.approve(proposed)
            (builder,) = await until(lambda: waiting_pids(pg, "CREATE INDEX"))
            pg.sql("SET lock_timeout = 1; INSERT INTO orders (email) VALUES ('x'); DELETE FROM orders WHERE id = 9")
            (build,) = [each for each in (await activity(agent, "sessions"))["sessions"] if each["pid"] == builder]
            assert "Remit's own" in message(await agent.propose(END, {"transaction": build["transaction"]}))
            assert (await agent.run(END, await transaction_of(agent, old)))["state"] == "SUCCESS"
        built = await agent.ended(proposed)
        assert built["state"] == "SUCCESS"
        ((oid, is_valid),) = remits_indexes(pg)
        assert is_valid
        assert "(lower((email)::text), id DESC)" in pg.sql(f"SELECT pg_get_indexdef({oid})")[0][0]
        assert (await agent.propose(INDEX, BY_EMAIL))["command_id"] == built["command_id"]
        assert (await agent.propose(INDEX, BY_EMAIL | {"table": "public.orders"}))["error_code"] == "index_exists"
        assert (await agent.undo(built))["state"] == "SUCCESS"
    assert remits_indexes(pg) == []


async def test_an_index_takes_only_catalog_names_and_a_failed_build_leaves_nothing(pg, desk):
    await set_up(desk, pg)
    odd = 'a"; DROP TABLE invoice; --%s $1'
    pg.sql('CREATE TABLE "a""; DROP TABLE invoice; --%s $1" ("a""; DROP TABLE invoice; --%s $1" text)')
    pg.sql("CREATE TABLE parts (id int) PARTITION BY RANGE (id)")
    pg.sql(f'GRANT SELECT ON parts, "a""; DROP TABLE invoice; --%s $1" TO {section(desk)["reader"]}')
    pg.sql(
        f"UPDATE orders SET note = '{SECRET}' || (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 200) n)"
    )
    async with connected(desk) as agent:
        refused = [("orders", name) for name in ("api_token", "details", "id); DROP TABLE invoice; --", "md5(note)")]
        for table, name in (*refused, ("vault", "id"), ("parts", "id"), ("pg_catalog.pg_class", "oid")):
            status = await agent.propose(INDEX, {"table": table, "columns": [{"name": name}]})
            assert status["error_code"] in ("invalid_value", "unsupported_table"), status
        failed = await agent.run(INDEX, {"table": "orders", "columns": [{"name": "note"}]})
        assert "too long" in message(failed)
        assert SECRET not in json.dumps(failed)
        assert remits_indexes(pg) == []
        assert (await agent.run(INDEX, {"table": odd, "columns": [{"name": odd}]}))["state"] == "SUCCESS"

        # ANALYZE evaluates the expressions of indexes, and their errors can quote values.
        pg.sql("CREATE FUNCTION f(text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'")
        pg.sql(f"UPDATE orders SET api_token = '{SECRET}'; CREATE INDEX ON orders (f(api_token))")
        pg.sql("CREATE OR REPLACE FUNCTION f(text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END'")
        for tool in (ANALYZE, VACUUM):
            failed = await agent.run(tool, {"table": "orders"})
            assert failed["state"] == "FAILED"
            assert SECRET not in json.dumps(failed)
    assert pg.sql("SELECT count(*) FROM invoice") == [(0,)]


async def test_a_freeze_of_the_database_stops_what_has_not_started(pg, desk):
    await set_up(desk, pg)
    pg.sql("INSERT INTO orders (id) VALUES (500)")
    async with connected(desk) as agent:
        with holding(pg.owner_url, "SELECT 1") as connection:
            calls = {END: await transaction_of(agent, connection), MOVE: {"tables": ["orders"]}, INDEX: BY_EMAIL}
            waiting = [await agent.propose(tool, arguments) for tool, arguments in calls.items()]
            assert (await desk.asks("freeze", "on", "--scope", "system:shop", "--reason", "incident")).code == 0
            for status in waiting:
                await desk.approve(status)
                asked = {"command_id": status["command_id"], "until": "done", "wait_seconds": 3}
                held = await agent.send("query_command_status", asked)
                assert not held["done"], held
            assert (await agent.send("query_shop_maintenance_activity", {}))["code"] == "frozen"
            assert is_alive(connection)
            assert remits_indexes(pg) == []
            assert pg.sql("SELECT last_value FROM orders_id_seq") == [(200,)]
            assert (await desk.asks("freeze", "off", "--scope", "system:shop")).code == 0
            for status in waiting:
                assert (await agent.ended(status))["state"] == "SUCCESS"


async def test_the_doctor_names_a_leftover_and_a_worker_drops_only_that(pg, desk):
    await set_up(desk, pg)
    for name in ("orders_state_remit_0123456789", "somebodys"):
        with pytest.raises(psycopg.errors.UniqueViolation):
            pg.sql(f"CREATE UNIQUE INDEX CONCURRENTLY {name} ON orders (state)")
    await doctors_warnings(desk)
    symptoms = (await desk.asks("doctor")).document["symptoms"]
    (warning,) = [each for each in symptoms if each["subject"].startswith("shop_") and each["severity"] != "fine"]
    assert warning["code"] == "invalid_index"
    settings = validated_places(load_config(desk.home), "shop_maintainer", maintainer.settings)["default"].settings
    await maintainer.clear_expired(maintainer.connect(settings), 30)
    assert pg.sql("SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid") == [("somebodys",)]


async def test_finished_statements_are_listed_without_their_values(postgres, desk):
    with private_postgres(shared_preload_libraries="pg_stat_statements") as server:
        pg = PostgresqlBed(server.url())
        pg.sql("CREATE EXTENSION pg_stat_statements", as_superuser=True)
        await set_up(desk, pg, maintainer=False)
        pg.sql(f"SELECT pg_sleep(0.6) /* {SECRET} */ FROM orders WHERE id = 4 OR note = '{SECRET}'")
        pg.sql(f"DO $$ BEGIN PERFORM pg_sleep(0.3), '{SECRET}'; END $$")
        with holding(other_login(pg)[1], "SELECT pg_sleep(0.3), version()"):
            pass
        own = f"{section(desk)['marker_schema']}_maintenance"
        async with connected(desk) as agent:
            pg.sql(f"REVOKE pg_read_all_stats FROM {own}", as_superuser=True)
            of_owner = await activity(agent, "statements")
            pg.sql(f"GRANT pg_read_all_stats TO {own}", as_superuser=True)
            listed = (await activity(agent, "statements"))["statements"]
    assert "Only the owner's" in " ".join(of_owner["notes"])
    assert "DO ?" in [each["statement"] for each in of_owner["statements"]]
    assert "SELECT pg_sleep(?), version()" in [each["statement"] for each in listed]
    statements = [each["statement"] for each in listed]
    assert "SELECT pg_sleep(?) FROM orders WHERE id = ? OR note = ?" in statements
    assert "DO ?" in statements
    assert SECRET not in json.dumps(listed)


async def test_a_rule_approves_only_analyze_and_vacuum(pg, desk):
    await set_up(desk, pg)
    pg.sql("INSERT INTO orders (id) VALUES (500)")
    async with connected(desk, "--allow-rules") as agent:
        for tool in (ANALYZE, VACUUM, END, MOVE, INDEX):
            _, kind, name = tool.split("_", 2)
            facts = ["--fact", "table=public.orders"] if tool in (ANALYZE, VACUUM) else []
            added = await desk.asks("rule", "add", name, "--system", f"shop_{kind}.{name}", "--count", "5", *facts)
            assert added.code == 0, added.stdout
        for tool in (ANALYZE, VACUUM):
            assert (await agent.propose(tool, {"table": "orders"}))["state"] == "SUCCESS"
        with holding(pg.owner_url, "SELECT 1") as connection:
            calls = {END: await transaction_of(agent, connection), MOVE: {"tables": ["orders"]}, INDEX: BY_EMAIL}
            for tool, arguments in calls.items():
                assert (await agent.propose(tool, arguments))["approval"]["state"] == "PENDING"


async def test_a_lock_refuses_other_maintenance_and_leaves_its_holder_within_reach(pg, desk):
    await set_up(desk, pg, maintainer=False)
    pg.sql("INSERT INTO orders (id) VALUES (500)")
    calls = {MOVE: {"tables": ["orders"]}, ANALYZE: {"table": "orders"}}
    async with connected(desk) as agent:
        with holding(pg.owner_url, "LOCK orders IN SHARE MODE; SELECT nextval('orders_id_seq')") as connection:
            for tool, arguments in calls.items():
                assert (await agent.run(tool, arguments))["error_code"] == "table_locked"
            assert (await agent.run(END, await transaction_of(agent, connection)))["state"] == "SUCCESS"
        for tool, arguments in calls.items():
            assert (await agent.run(tool, arguments))["state"] == "SUCCESS"


async def test_one_approval_covers_a_plan_of_several_jobs(pg, desk):
    await set_up(desk, pg)
    by_state = {"table": "orders", "columns": [{"name": "state"}]}
    async with connected(desk) as agent:
        calls = (call(INDEX, **BY_EMAIL), call(INDEX, **by_state), call(ANALYZE, table="orders"))
        assert (await agent.ended(await agent.run_plan(*calls)))["state"] == "SUCCESS"
    assert [is_valid for _, is_valid in remits_indexes(pg)] == [True, True]
