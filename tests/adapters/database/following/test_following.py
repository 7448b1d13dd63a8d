"""After a default setup, a running Remit follows migrations without the owner, and shows nothing that was left out."""

import re
from types import SimpleNamespace

import psycopg
import pymysql
import pytest

from adapters.database.following import follower
from adapters.database.following.granter import Granter
from adapters.database.mysql.names import grant_procedure_name
from adapters.database.reads.query import result_of
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import generation
from remit import Unavailable
from server.configuration.loader import load_config
from server.intents.places import validated_places
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.migrating import HASH, assert_hidden, running
from tests.adapters.database.wrapping import doctors_warnings, rows_as, section, traces, unwrap, wrap, wrapped
from tests.support.database.reads import client_of
from tests.testbeds.mysql_server import run_script

pytestmark = pytest.mark.slow
SHOP = """
CREATE TABLE users (id integer PRIMARY KEY, name text, password_hash text, salary text);
CREATE TABLE orders (id integer PRIMARY KEY, note text);
CREATE TABLE payroll (id integer PRIMARY KEY, amount text);
INSERT INTO users VALUES (1, 'Ann', 'hidden', 'private');
INSERT INTO orders VALUES (1, 'first');
INSERT INTO payroll VALUES (1, 'private');
"""
CHOICES = ("--leave-out", "payroll", "--leave-out", "users.salary")


async def test_a_read_on_sqlite_first_notices_a_new_copy_of_a_left_out_table(lite, desk):
    lite.sql(SHOP)
    await wrapped(desk, lite, *CHOICES)
    async with running(desk) as agent:
        assert await agent.rows("SELECT note FROM orders") == [["first"]]
        lite.sql("CREATE TABLE payroll_copy AS SELECT * FROM payroll; CREATE TABLE city (name text)")
        await assert_hidden(agent, lite, "SELECT amount FROM payroll_copy")
        assert await agent.rows("SELECT name FROM city") == []


async def test_a_result_is_dropped_if_the_schema_of_sqlite_changed_during_the_read(lite, desk):
    lite.sql(SHOP)
    await wrapped(desk, lite, *CHOICES)

    async def read_during_migration(call):
        lite.sql("CREATE TABLE payroll_copy AS SELECT * FROM payroll")
        return await result_of(call.client, "SELECT amount FROM payroll_copy")

    with pytest.raises(Unavailable):
        await follower.with_current_schema(read_during_migration)(SimpleNamespace(client=client_of(desk, lite)))


@on_all_databases
async def test_new_tables_and_columns_are_usable_and_new_secrets_stay_out(db, desk):
    db.sql(SHOP)
    assert any("--no-follow-migrations" in note for note in (await wrapped(desk, db))["notes"])
    async with running(desk) as agent:
        assert (await agent.follow(), await agent.activity()) == ("", [])
        db.sql(
            f"""CREATE TABLE item (id integer PRIMARY KEY, order_id integer, label text, api_key text, extra text,
              later text, FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE);
            INSERT INTO item VALUES (1, 1, 'Tea', 'hidden', '{HASH}', NULL);
            ALTER TABLE users ADD city text; ALTER TABLE orders ADD state text; ALTER TABLE orders ADD reset_token text;
            CREATE VIEW labels AS SELECT label FROM item; CREATE VIEW leak AS SELECT extra AS x FROM item"""
        )
        assert await agent.follow() == ""
        assert await agent.rows("SELECT label, city, state, note FROM labels, users, orders") == [
            ["Tea", None, None, "first"]
        ]
        assert "order_id" in str(await agent.read("shop_schema", tables="item"))
        secrets = ("api_key FROM item", "extra FROM item", "x FROM leak", "reset_token FROM orders")
        await assert_hidden(agent, db, *(f"SELECT {each}" for each in secrets))

        deleted = await agent.change("DELETE FROM orders WHERE id = 1")
        assert db.sql("SELECT id FROM item") == []
        await agent.take_back(deleted)
        assert db.sql("SELECT label, extra FROM item") == [("Tea", HASH)]
        assert await doctors_warnings(desk) == {}
        db.sql(f"UPDATE item SET later = '{HASH}'")
        assert await agent.rows("SELECT later FROM item") == "left_out"

    async with running(desk) as agent:
        assert "is left out" in str(await agent.read("shop_sql", sql="SELECT extra FROM item"))
        assert await agent.follow() == ""
        (entry,) = await agent.activity()
    readable, _, left_out = entry.partition("Left out")
    assert all(each in readable for each in ("item (id, order_id, label, later)", "users (city)", "orders (state)"))
    assert "item.extra" in left_out


@on_all_databases
async def test_what_a_person_left_out_stays_out_under_any_name(db, desk):
    db.sql(SHOP + "CREATE TABLE hr_old (a integer)")
    await wrapped(desk, db, *CHOICES, "--leave-out", "hr_*")
    steps = {
        "CREATE TABLE hr_new (b text)": "SELECT b FROM hr_new",
        "ALTER TABLE users ADD salary_cents text": "SELECT salary_cents FROM users",
        "CREATE TABLE _users_new AS SELECT id, salary FROM users": "SELECT salary FROM _users_new",
        "ALTER TABLE users RENAME COLUMN salary TO pay": "SELECT pay FROM users",
        "ALTER TABLE users RENAME TO people": "SELECT pay FROM people",
        "CREATE TABLE terms AS SELECT pay FROM people; ALTER TABLE people DROP COLUMN pay": "SELECT pay FROM terms",
        "CREATE TABLE wage AS SELECT amount AS total FROM payroll; DROP TABLE payroll": "SELECT total FROM wage",
        "CREATE TABLE payroll (again text)": "SELECT again FROM payroll",
    }
    async with running(desk) as agent:
        for migration, query in steps.items():
            db.sql(migration)
            assert await agent.follow() == "", migration
            await assert_hidden(agent, db, query)
        assert await agent.rows("SELECT name FROM people") == [["Ann"]]
    await wrapped(desk, db)
    assert {f"{db.schema}.{name}" for name in ("terms.pay", "wage", "hr_new")} <= set(section(desk)["leave_out"])


async def test_swapped_names_other_schemas_and_revoked_grants_show_nothing(pg, desk):
    pg.sql(SHOP + "CREATE SCHEMA hr; CREATE TABLE hr.review (grade text); CREATE TABLE hr.leave (days int)")
    await wrapped(desk, pg, *CHOICES, "--leave-out", "hr")
    pg.sql(
        f"""ALTER TABLE users RENAME salary TO t; ALTER TABLE users RENAME name TO salary;
        ALTER TABLE users RENAME t TO name; CREATE VIEW names AS SELECT name FROM users;
        ALTER TABLE hr.review SET SCHEMA public; ALTER TABLE review ADD more text;
        ALTER SCHEMA hr RENAME TO staff; CREATE TABLE staff.bonus (sum int);
        REVOKE SELECT ON orders FROM {section(desk)["reader"]}"""
    )
    async with running(desk) as agent:
        assert await agent.follow() == ""
        queries = ("SELECT name FROM users", "TABLE names", "SELECT more FROM review", "TABLE staff.bonus")
        await assert_hidden(agent, pg, *queries, "TABLE orders")


async def test_a_new_audit_trigger_a_sequence_a_policy_and_a_rebuilt_table_work(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg, "--all-rows")
    pg.sql(
        """CREATE SCHEMA audit; CREATE TABLE audit.log (id serial PRIMARY KEY, old jsonb);
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN INSERT INTO audit.log (old) VALUES (to_jsonb(OLD)); RETURN NEW; END';
        CREATE TRIGGER record AFTER UPDATE ON users FOR EACH ROW EXECUTE FUNCTION record();
        DROP TABLE orders; CREATE TABLE orders (id serial PRIMARY KEY, note text);
        ALTER TABLE orders ENABLE ROW LEVEL SECURITY; CREATE TABLE "Odd ""t%'" ("a"", b" int, token text)"""
    )
    async with running(desk) as agent:
        assert re.search("new schema audit.*`remit wrap shop --database .*OWNER@", await agent.follow())
        await agent.change("UPDATE users SET name = 'Anna' WHERE id = 1")
        await agent.change("INSERT INTO orders (note) VALUES ('new')")
        assert await agent.rows("SELECT note FROM orders") == [["new"]]
        assert await agent.rows('''SELECT "a"", b" FROM "Odd ""t%'"''') == []
        await assert_hidden(agent, pg, "SELECT id FROM audit.log")
    await wrapped(desk, pg)
    async with running(desk) as agent:
        assert await agent.follow() == ""
        assert await agent.rows("SELECT id FROM audit.log") == [["1"]]
        await assert_hidden(agent, pg, "SELECT old FROM audit.log")


async def test_a_secret_that_everyone_may_read_and_a_renamed_mask_are_refused_and_named(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg, "--mask", "users.name")
    pg.sql(
        "CREATE TABLE item (id int, api_key text); GRANT SELECT ON item TO PUBLIC; ALTER TABLE users RENAME name TO n"
    )
    async with running(desk) as agent:
        assert re.search("item.api_key.*users.name.*FROM PUBLIC.*remit wrap shop", await agent.follow())
        assert await agent.rows("SELECT api_key FROM item") == "left_out"
        assert rows_as(desk, pg, "reader", "SELECT n FROM users") == "denied"
    pg.sql("REVOKE SELECT ON item FROM PUBLIC")
    await wrapped(desk, pg)
    assert section(desk)["mask"] == ["public.users.n"]


async def test_another_roles_table_is_named_with_the_command_that_fixes_it(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    other = f"{pg.name}_other"
    pg.sql(f"CREATE ROLE {other}; CREATE TABLE theirs (id int); ALTER TABLE theirs OWNER TO {other}", as_superuser=True)
    pg.sql("CREATE TABLE ours (id int)")
    async with running(desk) as agent:
        problem = await agent.follow()
        assert "public.theirs" in problem
        assert await agent.rows("TABLE ours") == []
        assert "theirs" not in str(await agent.activity())
        pg.sql(problem.split("`")[1], as_superuser=True)
        assert await agent.follow() == ""
        assert await agent.rows("TABLE theirs") == []
        assert "theirs" in str(await agent.activity())


@on_servers
async def test_a_refusal_removes_the_means_is_kept_and_names_the_command(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db)
    await wrapped(desk, db, "--no-follow-migrations")
    await wrapped(desk, db)
    assert "_grant" not in str(traces(db))
    assert not (desk.home / "secrets/shop.granter_password").exists()
    db.sql("CREATE TABLE item (id integer)")
    async with running(desk) as agent:
        await agent.follow()
        await assert_hidden(agent, db, "SELECT id FROM item")
        read = await agent.read("shop_sql", sql="SELECT id FROM item")
        schema = await agent.read("shop_schema", tables="item")
    for result in (read, schema):
        assert "`remit wrap shop --database URL`" in result["note"]
        assert "item is not granted" in str(result["untrusted"])
        assert "NAME" not in str(result)
    assert "item" in (await doctors_warnings(desk))["privileges_missing"]
    await wrapped(desk, db, "--follow-migrations")
    assert section(desk)["follow_migrations"] is True
    await unwrap(desk, db)
    assert traces(db) == []


@on_servers
@pytest.mark.parametrize("options", [("--read-only",), ("--only", "orders")], ids=["read-only", "only"])
async def test_a_narrow_setup_installs_nothing(db, desk, options):
    db.sql(SHOP)
    assert (await wrap(desk, db, *options, "--follow-migrations")).document["error"]["code"] == "usage"
    assert "_grant" not in str((await wrapped(desk, db, *options))["sql"])
    assert "follow_migrations" not in section(desk)


@on_servers
async def test_an_interrupted_turn_is_completed_and_older_settings_grant_nothing(db, desk, monkeypatch):
    def fail(*arguments):
        raise Unavailable(message="The connection was lost.")

    db.sql(SHOP)
    await wrapped(desk, db)
    async with running(desk) as agent:
        db.sql("CREATE TABLE item (id integer, token text)")
        with monkeypatch.context() as patch:
            patch.setattr(Granter.of(saved(desk).kind), "change_reader", fail)
            assert await agent.follow() == ""
        await assert_hidden(agent, db, "SELECT id FROM item")
        assert await agent.follow() == ""
        assert await agent.rows("SELECT id FROM item") == []
        assert len(await agent.activity()) == 1

        db.sql("CREATE TABLE diary (entry text)")
        await wrapped(desk, db, "--leave-out", "diary")
        assert "Restart" in await agent.follow()
        assert rows_as(desk, db, "reader", "SELECT entry FROM diary") == "denied"


async def test_an_unused_database_is_left_alone_until_the_next_call(pg, desk, monkeypatch):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    now_s = 0.0
    monkeypatch.setattr(follower, "_now_s", lambda: now_s)
    async with running(desk) as agent:
        await agent.follow()
        now_s += 2 * follower.IDLE_S
        await agent.follow()
        pg.sql("CREATE TABLE item (id integer)")
        await agent.follow()
        assert rows_as(desk, pg, "reader", "TABLE item") == "denied"
        assert await agent.rows("TABLE item") == []


def saved(desk):
    return validated_places(load_config(desk.home), "shop", Settings)["default"].settings


async def test_the_function_serves_only_its_login_and_keeps_setups_limits(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg, *CHOICES)
    settings = saved(desk)

    def call(table, login=settings.reader, privileges="SELECT", columns="{}"):
        arguments = f"'{generation(settings)}', 'grant', 'pg_class', '{table}'::regclass, '{login}'"
        return f"SELECT {settings.marker_schema}.remit_grant({arguments}, '{privileges}', '{columns}')"

    assert [rows_as(desk, pg, login, call("orders")) for login in ("reader", "writer")] == ["denied"] * 2
    refused = [
        "TABLE orders",
        call("payroll"),
        call("payroll", settings.writer),
        call("users"),
        call("users", columns="{salary}"),
        call("orders", privileges="UPDATE"),
        call("orders", settings.granter),
        call("orders", settings.writer, "ALL"),
        call("pg_authid", settings.writer),
        call(settings.marker),
    ]
    password = settings.granter_password.get()
    with psycopg.connect(pg.url, user=settings.granter, password=password, autocommit=True) as granter:
        granter.execute(call("orders"))
        for sql in refused:
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                granter.execute(sql)


async def test_the_function_grants_no_way_around_setups_limits(pg, desk):
    pg.sql(SHOP + "CREATE TABLE pay (id int) PARTITION BY LIST (id); CREATE VIEW total AS SELECT count(*) FROM payroll")
    await wrapped(desk, pg, *CHOICES, "--leave-out", "pay", "--include", "total")
    pg.sql(
        """CREATE TABLE part PARTITION OF pay DEFAULT; CREATE TABLE staff () INHERITS (users);
        CREATE VIEW v1 AS TABLE payroll; CREATE VIEW v2 AS TABLE v1; CREATE VIEW v3 AS SELECT salary AS s FROM staff;
        CREATE VIEW v4 AS SELECT to_jsonb(u) FROM users u; CREATE VIEW names AS SELECT name FROM users, total;
        CREATE SCHEMA other; CREATE TABLE other.books (id int CHECK (id > 0));
        CREATE SCHEMA audit; CREATE TABLE audit.log (id int);
        CREATE FUNCTION private() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1';
        CREATE FUNCTION tenant() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT private()';
        CREATE POLICY own ON orders USING (id = tenant());
        CREATE FUNCTION helper() RETURNS void LANGUAGE sql AS 'INSERT INTO audit.log VALUES (1)';
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM Helper(); RETURN NEW; END';
        CREATE TRIGGER record AFTER UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION record()"""
    )
    settings = saved(desk)

    def is_granted(request):
        login, privilege, name, *columns = request.split()
        kind = {"EXECUTE": "proc", "USAGE": "namespace"}.get(privilege, "class")
        ((oid,),) = pg.read(f"SELECT '{name}'::reg{kind}::oid")
        call = f"SELECT {settings.marker_schema}.remit_grant(%s, 'grant', 'pg_{kind}', {oid}, %s, %s, %s)"
        try:
            granter.execute(call, [generation(settings), getattr(settings, login), privilege, columns])
        except psycopg.errors.InsufficientPrivilege:
            return False
        return True

    refused = [f"reader SELECT {name}" for name in ("part", "staff", "staff salary", "v1", "v2", "v3", "v4")]
    refused += ["writer DELETE part", "writer DELETE v1", "writer DELETE audit.log", "writer UPDATE other.books"]
    refused += ["writer USAGE other", "reader EXECUTE private", "writer EXECUTE private", "reader EXECUTE helper"]
    allowed = ["reader SELECT staff name", "reader SELECT names", "reader EXECUTE tenant", "writer DELETE staff"]
    allowed += ["writer EXECUTE helper", "writer USAGE audit", "writer INSERT audit.log"]
    password = settings.granter_password.get()
    with psycopg.connect(pg.url, user=settings.granter, password=password, autocommit=True) as granter:
        assert list(filter(is_granted, refused + allowed)) == allowed


@on_servers
async def test_the_doctor_names_an_outdated_routine_until_setup_replaces_it(db, desk, monkeypatch):
    db.sql(SHOP)
    with monkeypatch.context() as earlier:
        earlier.setattr("adapters.database.postgresql.setup.grant_function.REVISION", "revision 1")
        earlier.setattr("adapters.database.mysql.setup.grant_procedure.REVISION", "revision 1")
        await wrapped(desk, db)
    assert "remit wrap shop" in (await doctors_warnings(desk))["reachable_by_reads"]
    await wrapped(desk, db)
    assert await doctors_warnings(desk) == {}


async def test_the_procedure_serves_only_its_login_and_keeps_setups_limits(my, desk):
    my.sql(SHOP)
    await wrapped(desk, my, *CHOICES)
    my.sql("CREATE TABLE `odd``'é` (`a``, b` int)")
    my.sql(
        """CREATE VIEW v1 AS SELECT amount FROM payroll; CREATE VIEW v2 AS SELECT * FROM v1;
        CREATE VIEW v3 AS SELECT u.salary AS s FROM users u; CREATE VIEW v4 AS SELECT name FROM users"""
    )
    settings = saved(desk)

    def call(action, table, column=""):
        return f"CALL {grant_procedure_name(settings)}('{generation(settings)}', '{action}', '{table}', '{column}', '')"

    assert [rows_as(desk, my, login, call("read", "orders")) for login in ("reader", "writer")] == ["denied"] * 2
    refused = [
        call("read", "payroll"),
        call("write", "payroll"),
        *(call("read", view) for view in ("v1", "v2", "v3")),
        call("read", "users"),
        call("read", "users", "SALARY"),
        call("read", settings.location.marker[1]),
    ]
    with my.server.connect(None, user=settings.granter, password=settings.granter_password.get()) as granter:
        run_script(granter, call("read", "odd`''é", "a`, b"))
        run_script(granter, call("read", "v4"))
        for sql in refused:
            with pytest.raises(pymysql.OperationalError, match="did not allow"):
                run_script(granter, sql)
    assert rows_as(desk, my, "reader", "SELECT * FROM `odd``'é`") == []
