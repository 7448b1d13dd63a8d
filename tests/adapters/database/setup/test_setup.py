"""`remit wrap NAME --database` and `remit unwrap`, judged in the database."""

import io
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import ANY

import psycopg
import pytest

from adapters.database.postgresql.setup.url import stored_url
from adapters.database.privacy.secret_names import looks_secret
from adapters.database.setup.plan import SetupError
from adapters.database.setup.url import parse_target
from adapters.database.sqlite.setup.preparation import database_path
from server.configuration.loader import ConfigError, load_config
from server.hosting.isolated import checks
from tests.adapters.database.beds import OWNER_PASSWORD, PASSWORD, verifier
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.wrapping import parameters_of, rows_as, section, target, traces, unwrap, wrap, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.support.database.schemas import SHOP


@on_all_databases
async def test_agents_read_without_approval_after_one_command(db, tmp_path):
    db.sql(SHOP)
    desk = WrapDesk(tmp_path / "new")
    done = await wrap(desk, db, as_json=False)
    assert done.code == 0, done.stderr
    assert "users.password_hash" in done.stderr
    assert "Next, run `remit up" in done.stdout
    assert ("can open the file itself" in done.stderr) == db.is_sqlite
    passwords = [file.read_text().strip() for file in desk.home.glob("secrets/shop.*")]
    assert len(set(passwords)) == (0 if db.is_sqlite else 3)
    assert not any(password in done.stdout + done.stderr for password in [*passwords, "p@ss", "p%40ss"])
    files = [file.read_bytes() for file in desk.home.rglob("*") if file.is_file()]
    assert not any(b"p@ss" in content or b"p%40ss" in content for content in files)


@on_all_databases
async def test_reads_need_no_approval_and_doctor_finds_a_new_secret_column(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db)
    async with connected(desk) as agent:
        assert "REFERENCES users" in str(await agent.read("shop_schema"))
        for number in range(10):
            assert f"'Ann', '{number}'" in str(await agent.read("shop_sql", sql=f"SELECT name, {number} FROM users"))
        assert "permission_denied" in str(await agent.read("shop_sql", sql="SELECT password_hash FROM users"))
    assert "secret_column_readable" not in (await desk.asks("doctor")).stdout
    db.sql("ALTER TABLE orders ADD COLUMN api_token text")
    assert "orders.api_token" in (await desk.asks("doctor")).stdout
    await wrapped(desk, db)
    assert "orders.api_token" not in (await desk.asks("doctor")).stdout


async def test_the_logins_have_the_least_rights(pg, desk):
    pg.sql(SHOP + "CREATE SCHEMA billing; CREATE TABLE billing.cards (id int); CREATE TABLE notes (id serial)")
    pg.sql(
        f"REVOKE CONNECT ON DATABASE {pg.name} FROM PUBLIC; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC"
    )
    await wrapped(desk, pg, "--leave-out", "billing", "--leave-out", "AUDIT", "--leave-out", "badge")
    marker = f"{section(desk)['marker_schema']}.remit_writes"
    assert rows_as(desk, pg, "reader", "SELECT name FROM users") == [("Ann",)]
    assert rows_as(desk, pg, "writer", "INSERT INTO notes DEFAULT VALUES RETURNING id") == [(1,)]
    for sql in ("DELETE FROM orders", "SELECT badge FROM users", "SELECT password_hash FROM users", f"TABLE {marker}"):
        assert rows_as(desk, pg, "reader", sql) == "denied", sql
    for sql in ("TABLE audit", "TABLE billing.cards", "TRUNCATE orders", "DROP TABLE orders", f"DELETE FROM {marker}"):
        assert [rows_as(desk, pg, login, sql) for login in ("reader", "writer")] == ["denied"] * 2, sql


async def test_views_and_partitions_do_not_reveal_what_is_left_out(pg, desk):
    pg.sql(
        SHOP
        + """
        CREATE VIEW renamed AS SELECT password_hash AS x FROM users; CREATE VIEW nested AS SELECT x FROM renamed;
        CREATE VIEW whole AS SELECT id, to_jsonb(u) FROM users u; CREATE VIEW names AS SELECT name FROM users;
        CREATE TABLE "Odd ""t%" (id int, "No.1" text) PARTITION BY LIST (id);
        CREATE TABLE part PARTITION OF "Odd ""t%" DEFAULT"""
    )
    await wrapped(desk, pg, "--leave-out", "*.No.1")
    for sql in ("TABLE renamed", "TABLE nested", "TABLE whole", 'SELECT "No.1" FROM part'):
        assert rows_as(desk, pg, "reader", sql) == "denied", sql
    assert rows_as(desk, pg, "reader", "TABLE names") == [("Ann",)]
    assert rows_as(desk, pg, "reader", "SELECT id FROM part") == []


async def test_a_trigger_can_write_to_a_left_out_table_that_agents_cannot_use(pg, desk):
    pg.sql(
        SHOP
        + """
        CREATE SCHEMA history; CREATE TABLE history.log (id serial PRIMARY KEY, note text);
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN INSERT INTO history.log (note) VALUES (OLD.name); RETURN NEW; END';
        CREATE TRIGGER record AFTER UPDATE ON users FOR EACH ROW EXECUTE FUNCTION record()"""
    )
    await wrapped(desk, pg, "--leave-out", "history")
    rename = "UPDATE users SET name = 'Anna' WHERE id = 1"
    attempts = [
        ["INSERT INTO history.log (note) VALUES ('forged')"],
        [rename, "DELETE FROM history.log"],
        [rename, "UPDATE users SET name = (SELECT max(note) FROM history.log) WHERE name = 'Anna'"],
    ]

    def change(statements):
        return {"title": "Rename", "statements": [{"sql": sql, "rows": 1} for sql in statements]}

    async with connected(desk) as agent:
        for statements in attempts:
            assert (await agent.propose("shop_sql", change(statements)))["state"] == "FAILED", statements
        assert (await agent.approve(await agent.propose("shop_sql", change([rename]))))["state"] == "SUCCESS"
    assert pg.sql("SELECT note FROM history.log") == [("Ann",)]


@on_servers
async def test_running_it_again_adds_new_tables_and_keeps_the_choices(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db, "--leave-out", "audit", "--include", "users.password_hash")
    before = section(desk)
    db.sql("CREATE TABLE vault (id int, secret text); ALTER TABLE users ADD city text")
    (desk.home / "secrets/shop.writer_password").unlink()
    assert "OWNER@" in (await desk.asks("wrap", "shop")).document["error"]["fix"]
    await wrapped(desk, db, "--leave-out", "users.badge")
    assert section(desk) | {"table_ids": ""} == before | {
        "table_ids": "",
        "leave_out_patterns": ["audit", "users.badge"],
        "leave_out": [f"{db.schema}.{name}" for name in ("audit", "users.badge", "vault.secret")],
        "reasons": ANY,
        "schema_outline": ANY,
    }
    assert rows_as(desk, db, "reader", "SELECT city, password_hash FROM users") == [(None, "hidden-value")]
    assert rows_as(desk, db, "writer", "SELECT id FROM vault") == []
    for sql in ("SELECT secret FROM vault", "SELECT badge FROM users", "SELECT * FROM audit"):
        assert rows_as(desk, db, "reader", sql) == "denied"


async def test_running_it_again_rotates_a_password_without_a_restart(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    file = desk.home / "secrets/shop.writer_password"
    old_login = {"user": section(desk)["writer"], "password": file.read_text().strip()}
    change = {"title": "Rename", "statements": [{"sql": "UPDATE users SET name = 'Anna'", "rows": 1}]}
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", change)
        with psycopg.connect(pg.url, **old_login) as old:
            file.write_text("a-new-password-for-the-writer\n")
            await wrapped(desk, pg)
            old.execute(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                "WHERE usename = current_user AND pid <> pg_backend_pid()"
            )
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert pg.sql("SELECT name FROM users") == [("Anna",)]
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(pg.url, **old_login)


@on_all_databases
async def test_unwrap_prints_sql_that_removes_everything(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db)
    assert traces(db)
    await unwrap(desk, db)
    assert traces(db) == []
    assert section(desk) is None
    assert list(desk.home.glob("secrets/shop.*")) == []
    assert db.sql("SELECT name FROM users") == [("Ann",)]


async def test_print_sql_runs_nothing_and_an_administrator_completes_it(pg, desk):
    pg.sql(SHOP, as_superuser=True)
    assert (await wrap(desk, pg)).document["error"]["code"] == "no_tables"
    done = await wrap(desk, pg, "--print-sql", as_json=False)
    assert traces(pg) == []
    assert (desk.home / "secrets/shop.reader_password").read_text().strip() not in done.stdout + done.stderr
    pg.sql(done.stdout, as_superuser=True)
    assert rows_as(desk, pg, "reader", "SELECT name FROM users") == [("Ann",)]


async def test_existing_logins_are_used_unless_the_reader_can_write(pg, desk, monkeypatch):
    reader = f"{pg.name}_r"
    writer = f"{pg.name}_w"
    pg.sql(SHOP + "".join(f"CREATE ROLE {each} LOGIN PASSWORD '{verifier(PASSWORD)}';" for each in (reader, writer)))
    pg.sql(f"GRANT ALL ON orders TO {writer}; ALTER ROLE {reader} NOINHERIT; GRANT {writer} TO {reader}")
    monkeypatch.setenv("PW", PASSWORD)
    logins = ("--reader", f"{reader}=PW", "--writer", f"{writer}=PW")
    error = (await wrap(desk, pg, *logins)).document["error"]
    assert error["code"] == "reader_can_write"
    assert "public.orders" in error["message"]
    assert traces(pg) == []
    pg.sql(f"REVOKE {writer} FROM {reader}; GRANT SELECT ON users TO {reader}")
    assert (await wrap(desk, pg, *logins)).document["error"]["code"] == "reader_sees_left_out"
    pg.sql(error["fix"].partition("grants: ")[2].replace("new_reader", reader))
    await wrapped(desk, pg, *logins)
    await wrapped(desk, pg)
    assert rows_as(desk, pg, "reader", "SELECT name FROM users") == [("Ann",)]
    assert rows_as(desk, pg, "writer", f"TABLE {section(desk)['marker_schema']}.remit_writes") == []
    assert "DROP ROLE" not in (await desk.asks("unwrap", "shop", "--yes")).stdout


async def test_a_right_of_everyone_to_write_stops_setup(pg, desk):
    pg.sql(SHOP + "GRANT INSERT ON audit TO PUBLIC")
    error = (await wrap(desk, pg)).document["error"]
    assert error["code"] == "reader_can_write"
    assert "FROM PUBLIC" in error["fix"]
    assert traces(pg) == []
    assert section(desk) is None


async def test_setup_names_definer_functions_and_row_security(pg, desk):
    pg.sql(SHOP + "ALTER TABLE users ENABLE ROW LEVEL SECURITY")
    pg.sql("CREATE FUNCTION peek() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT badge FROM users'")
    notes = (await wrapped(desk, pg))["notes"]
    assert any("public.peek" in note for note in notes)
    assert rows_as(desk, pg, "reader", "SELECT name FROM users") == []
    pg.sql(next(note for note in notes if "--all-rows" in note).partition("runs:")[2])
    assert rows_as(desk, pg, "reader", "SELECT name FROM users") == [("Ann",)]


async def test_setup_works_through_pgbouncer_with_pgpassword(pg, desk, monkeypatch):
    pg.sql(f"CREATE SCHEMA app; ALTER ROLE {pg.owner} SET search_path = app; CREATE TABLE app.t AS SELECT 'found' AS a")
    with pg.pooled() as url:
        words = ("wrap", "shop", "--yes", "--database", f"{url}&user={pg.owner}")
        assert "PGPASSWORD" in (await desk.asks(*words)).document["error"]["fix"]
        monkeypatch.setenv("PGPASSWORD", OWNER_PASSWORD)
        assert (await desk.asks(*words)).code == 0
        monkeypatch.delenv("PGPASSWORD")
        async with connected(desk) as agent:
            assert "'found'" in str(await agent.read("shop_sql", sql="SELECT a FROM t"))


@on_servers
async def test_a_person_at_a_terminal_is_asked_for_the_owners_password(db, desk, monkeypatch):
    db.sql(SHOP)
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True, readline=lambda: "\n"))
    monkeypatch.setattr("getpass.getpass", lambda prompt: OWNER_PASSWORD)
    assert (
        await desk.asks("wrap", "shop", "--database", f"{db.url}{'?' if db.is_mysql else '&'}user={db.owner}")
    ).code == 0
    assert rows_as(desk, db, "reader", "SELECT name FROM users") == [("Ann",)]


@on_all_databases
async def test_a_failure_leaves_nothing(db, desk, monkeypatch):
    db.sql(SHOP)
    error = (await wrap(desk, db, "--leave-out", "users.bagde")).document["error"]
    assert "users.badge" in error["fix"]
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    assert (await desk.asks("wrap", "shop", "--database", target(db))).document["error"]["code"] == "not_confirmed"
    assert traces(db) == []

    def fail(*arguments):
        assert traces(db)
        raise ConfigError("remit.toml", "the disk is full", "")

    monkeypatch.setattr("server.cli.wrap.connector.install_connector", fail)
    assert (await wrap(desk, db)).code != 0
    assert traces(db) == []
    assert section(desk) is None


async def test_logins_that_cannot_connect_are_removed_again(pg, desk, monkeypatch):
    pg.sql(SHOP)
    monkeypatch.setattr(
        "adapters.database.postgresql.setup.scripts.login_statement", lambda login, *_, **__: f"CREATE ROLE {login}"
    )
    assert (await wrap(desk, pg)).document["error"]["code"] == "login_refused"
    assert traces(pg) == []
    assert section(desk) is None


@on_all_databases
async def test_a_dropped_column_that_was_left_out_is_pointed_out(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db, "--leave-out", "users.badge")
    db.sql("ALTER TABLE users DROP COLUMN badge")
    assert any("No longer found" in note and "users.badge" in note for note in (await wrapped(desk, db))["notes"])


@on_servers
async def test_an_owner_who_cannot_create_logins_is_told_what_to_do(db, desk):
    db.sql(SHOP)
    if db.is_mysql:
        db.sql(f"REVOKE CREATE USER ON *.* FROM {db.owner}")
    else:
        db.sql(f"ALTER ROLE {db.owner} NOCREATEROLE", as_superuser=True)
    assert "--print-sql" in (await wrap(desk, db)).document["error"]["fix"]
    assert traces(db) == []


async def test_doctor_and_isolation_know_a_sqlite_file(lite, desk):
    lite.sql(SHOP)
    await wrapped(desk, lite)
    assert "sqlite_file_reachable" in (await desk.asks("doctor")).document["ways_around"]
    assert list(checks.unreachable_paths(load_config(desk.home))) == []
    lite.path = lite.path.rename(desk.home / "shop.db")
    assert "shop.db" in next(checks.unreachable_paths(load_config(desk.home)))
    await wrapped(desk, lite)
    assert any("shop.db" in obstacle for obstacle in checks.obstacles(load_config(desk.home)))


def test_a_journal_and_other_files_are_refused(desk, tmp_path):
    (tmp_path / "notes.txt").write_text("not a database, though long enough to hold a header" * 4)
    codes = {
        desk.home / "remit.db": "own_journal",
        tmp_path / "notes.txt": "setup_failed",
        tmp_path / "missing.db": "database_missing",
    }
    for path, code in codes.items():
        assert desk.remit("wrap", "shop", "--database", str(path), "--yes").document["error"]["code"] == code
    assert not (tmp_path / "missing.db").exists()


@pytest.mark.parametrize(
    ("pasted", "password", "stored"),
    [
        ("postgres://o:a%40b@db:6543/shop?sslmode=require", "a@b", "postgresql://db:6543/shop?sslmode=require"),
        (" 'postgresql+psycopg://o:a@b/c#d?@db/shop' ", "a@b/c#d?", "postgresql://db/shop"),
        ("jdbc:postgresql://db/shop?user=o&password=a@b&ssl=true", "a@b", "postgresql://db/shop?sslmode=verify-full"),
        ("postgresql://o@%2Frun%2Fpg/my%20shop", None, "postgresql:///my%20shop?host=/run/pg"),
        (
            "DATABASE_URL=postgresql://o:100%@[::1]/shop?schema=app&pgbouncer=true",
            "100%",
            "postgresql:///shop?host=%3A%3A1",
        ),
        ("host=a,b port=1,2 dbname=shop user=o password='a b'", "a b", "postgresql:///shop?host=a,b&port=1,2"),
    ],
)
def test_urls_are_read_as_people_paste_them(pasted, password, stored):
    parameters = parameters_of(pasted)
    assert (parameters["user"], parameters.get("password")) == ("o", password)
    assert stored_url(parameters) == stored


def test_sqlite_paths_are_read_as_people_paste_them(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (path := Path.cwd() / "my shop.db").touch()
    for pasted in (
        "my shop.db",
        "sqlite:///my%20shop.db",
        f"sqlite:///{path}",
        f"sqlite://{path}",
        f"jdbc:sqlite:{path}",
    ):
        assert database_path(parse_target(pasted).text) == path


@pytest.mark.parametrize(
    ("pasted", "said"),
    [
        ("mssql+pyodbc://o:hunter2@db/shop", "SQL Server"),
        ("jdbc:oracle://db/shop?password=hunter2", "Oracle"),
        ("postgresql://o:hunter2?hunter2=x@db/shop", "not valid"),
        ("postgresql://o:hunter2/shop", "not valid"),
        ("postgresql://o:hunter2@db/shop?sslmod=require", "sslmod"),
        ("o:hunter2@db/shop", "neither"),
        ("host=db password='hunter2", "not valid"),
    ],
)
def test_other_urls_are_refused_without_their_password(pasted, said):
    with pytest.raises(SetupError) as caught:
        parameters_of(pasted)
    assert said in caught.value.message
    assert "hunter2" not in caught.value.message + caught.value.fix


def test_columns_that_look_secret():
    secret = [
        "password",
        "encrypted_password",
        "PasswordHash",
        "user_pass",
        "api_key",
        "apiKey",
        "reset_token",
        "otp_secret",
    ]
    harmless = ["passport", "key", "token_count", "password_changed_at", "has_password", "token_id", "secretary"]
    assert [name for name in (*secret, *harmless) if looks_secret(name)] == secret
