"""`remit wrap` on MySQL and MariaDB, where it differs from the other databases."""

import asyncio
import re
import subprocess

import pytest
from pydantic import ValidationError

from adapters.database.mysql.address import parse_address
from adapters.database.mysql.setup.requirements import require_version
from adapters.database.mysql.setup.url import parse_owner_url
from adapters.database.settings import Settings
from adapters.database.setup.plan import SetupError
from adapters.database.setup.url import parse_target
from server.cli.wrap import database_question
from tests.adapters.database.beds import OWNER_PASSWORD, PASSWORD, MysqlBed
from tests.adapters.database.portable import for_mysql
from tests.adapters.database.wrapping import doctors_warnings, rows_as, section, traces, unwrap, wrap, wrapped
from tests.adapters.raw_server import self_signed
from tests.support.database.reads import client_of, query, refusal
from tests.support.database.schemas import SHOP as PORTABLE_SHOP
from tests.testbeds.mysql_server import HOST, private_server

SHOP = for_mysql(PORTABLE_SHOP)


async def failure(desk, my, *options, url=None):
    return (await wrap(desk, my, *options, url=url)).document["error"]


async def test_the_logins_have_the_least_rights_and_views_reveal_nothing(my, desk):
    my.sql(
        SHOP
        + """
        CREATE VIEW renamed AS SELECT password_hash AS x FROM users; CREATE VIEW nested AS SELECT x FROM renamed;
        CREATE FUNCTION peek() RETURNS text READS SQL DATA RETURN (SELECT max(badge) FROM users);
        CREATE VIEW called AS SELECT peek(); CREATE VIEW names AS SELECT name FROM users;
        CREATE TABLE gone (id int); CREATE VIEW broken AS SELECT id FROM gone; DROP TABLE gone;
        CREATE TABLE `Odd ``t%"; é` (`a b` int, `c), ON "d` int, badge text)"""
    )
    await wrapped(desk, my, "--leave-out", "AUDIT", "--leave-out", "badge")
    marker = f"{section(desk)['marker_schema']}_writes"
    assert rows_as(desk, my, "reader", "SELECT * FROM names") == [("Ann",)]
    assert rows_as(desk, my, "reader", 'SELECT `a b` FROM `Odd ``t%"; é`') == []
    for table in ("users", "renamed", "nested", "called", marker):
        assert rows_as(desk, my, "reader", f"SELECT * FROM {table}") == "denied", table
    assert rows_as(desk, my, "reader", "DELETE FROM orders") == "denied"
    for sql in ("SELECT * FROM audit", "SELECT peek()", "TRUNCATE orders", f"DELETE FROM {marker}"):
        assert [rows_as(desk, my, login, sql) for login in ("reader", "writer")] == ["denied"] * 2, sql
    assert [sql for sql in (await wrapped(desk, my))["sql"] if sql.startswith(("REVOKE", "DROP", "ALTER"))] == []
    my.sql("DROP TABLE orders; ALTER TABLE users DROP name")
    await wrapped(desk, my, "--include", "badge")
    assert rows_as(desk, my, "reader", "SELECT badge FROM users") == [("123",)]


async def test_an_administrator_runs_the_printed_sql_with_the_usual_client(my, desk):
    my.sql(SHOP + f"REVOKE CREATE USER ON *.* FROM {my.owner}; REVOKE GRANT OPTION ON {my.name}.* FROM {my.owner}")
    done = await wrap(desk, my, "--print-sql", "--mask", "badge", as_json=False)
    assert "Keep it secret" in done.stderr
    assert traces(my) == []
    client = ["mariadb", "--no-defaults", f"--host={HOST}", f"--port={my.server.port}", "--user=root"]
    await asyncio.to_thread(subprocess.run, client, input=done.stdout, text=True, check=True)
    assert "masked:" in str(await query(client_of(desk, my), "SELECT badge FROM users"))
    assert await doctors_warnings(desk) == {}


async def test_the_grants_that_setup_asks_for_are_enough(my, desk):
    my.sql(SHOP + f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {my.owner}; GRANT SELECT ON {my.name}.* TO {my.owner}")
    my.sql((await failure(desk, my, "--mask", "badge"))["fix"].partition("run: ")[2])
    await wrapped(desk, my, "--mask", "badge")
    assert set(await doctors_warnings(desk)) == {"backups_affected"}
    await unwrap(desk, my)
    assert traces(my) == []


async def test_existing_logins_are_used_unless_the_reader_has_too_many_rights(my, desk, monkeypatch):
    reader, writer, role = (f"{my.name}_{name}" for name in ("r", "w", "role"))
    my.sql(SHOP + "".join(f"CREATE USER {each} IDENTIFIED BY '{PASSWORD}';" for each in (reader, writer)))
    my.sql(f"REVOKE CREATE USER ON *.* FROM {my.owner}; CREATE ROLE {role}; GRANT {role} TO {reader}")
    my.sql(f"SET DEFAULT ROLE {role} {'FOR' if my.is_mariadb else 'TO'} {reader}")
    monkeypatch.setenv("PW", PASSWORD)
    logins = ("--reader", f"{reader}=PW", "--writer", f"{writer}=PW")
    for right, code in {
        "DELETE ON orders": "reader_can_write",
        "FILE ON *.*": "reader_can_write",
        "SELECT ON users": "reader_sees_left_out",
        f"SELECT ON `{my.name[:-1]}%`.*": "reader_sees_left_out",
    }.items():
        my.sql(f"GRANT {right} TO {role}")
        assert (await failure(desk, my, *logins))["code"] == code, right
        my.sql(f"REVOKE {right} FROM {role}")
    assert traces(my) == []
    my.sql((await failure(desk, my, *logins))["fix"].partition("run: ")[2])
    await wrapped(desk, my, *logins)
    await wrapped(desk, my)
    assert (await query(client_of(desk, my), "SELECT name FROM users"))["rows"] == [["Ann"]]
    assert "DROP USER" not in await unwrap(desk, my)


async def test_a_setup_that_fails_halfway_leaves_nothing(my, desk, monkeypatch):
    my.sql(SHOP)
    assert (await failure(desk, my, url=f"{my.url}?login-host=192.0.2.1"))["code"] == "login_refused"
    assert traces(my) == []
    monkeypatch.setattr(database_question, "confirm_setup", lambda *_, **__: my.sql("DROP TABLE orders"))
    assert "orders" in (await failure(desk, my))["message"]
    assert traces(my) == []
    assert section(desk) is None


async def test_doctor_notices_what_changed_in_the_database(my, desk):
    my.sql(SHOP + "ALTER TABLE orders ADD otp boolean")
    await wrapped(desk, my)
    my.sql("CREATE TABLE words (id int) ENGINE = MyISAM")
    assert set(await doctors_warnings(desk)) == {"unsupported_table", "privileges_missing"}
    my.sql(f"DROP DATABASE {section(desk)['marker_schema']}")
    assert "catalog procedure" in str(await doctors_warnings(desk))
    await wrapped(desk, my, "--leave-out", "words")
    assert await doctors_warnings(desk) == {}
    my.sql(f"GRANT SELECT ON {my.name}.* TO {section(desk)['reader']}")
    assert "users.password_hash" in str(await doctors_warnings(desk))


async def test_two_names_on_one_database_keep_their_markers_apart(my, desk, monkeypatch):
    my.sql(SHOP + f"ALTER USER {my.owner} IDENTIFIED BY 'pä🔑'")
    words = ("wrap", "customer_support", "--yes", "--database", f"mariadb://{my.owner}@{my.url.partition('//')[2]}")
    assert "MYSQL_PWD" in (await desk.asks(*words)).document["error"]["fix"]
    monkeypatch.setenv("MYSQL_PWD", "pä🔑")
    assert (await desk.asks(*words, "--mask", "badge")).code == 0
    my.sql(f"ALTER USER {my.owner} IDENTIFIED BY '{OWNER_PASSWORD}'")
    before = traces(my)
    await wrapped(desk, my, url=f"mysql:///{my.name}?socket={my.sql('SELECT @@socket')[0][0]}")
    assert (await query(client_of(desk, my), "SHOW TABLES"))["rows"] == [["audit"], ["orders"], ["users"]]
    await unwrap(desk, my)
    assert traces(my) == before


async def test_masks_ignore_case_need_no_key_and_keep_values_out_of_errors(my, desk):
    my.sql(
        """CREATE TABLE a (id int PRIMARY KEY, email varchar(50) CHARACTER SET latin1);
        CREATE TABLE b (n int, email text);
        INSERT INTO a VALUES (1, 'Zoë@real.example'); INSERT INTO b VALUES (7, 'zoë@real.example'), (8, 'other')"""
    )
    await wrapped(desk, my, "--mask", "email")
    client = client_of(desk, my)
    assert (await query(client, "SELECT id, n FROM a JOIN b USING (email)"))["rows"] == [["1", "7"]]
    assert [row[0] for row in (await query(client, "SELECT * FROM b ORDER BY n DESC"))["rows"]] == ["8", "7"]
    prefix = section(desk)["marker_schema"]
    ((key,),) = my.sql(f"SELECT summary FROM {prefix}_writes")
    told = []
    for source in ("a", *(f"{prefix}.{name}" for (name,) in my.sql(f"SHOW TABLES FROM {prefix}"))):
        told.append(await query(client, f"SELECT email + 0 FROM {source}"))
        told.append((await refusal(client, f"SELECT ~0 + length(email) FROM {source} WHERE id = 1")).message)
    assert "real.example" not in str(told)
    assert key[:16] not in str(told)
    my.sql(f"DELETE FROM {prefix}_writes")
    assert (await refusal(client, "SELECT email FROM a")).code == "mask_broken"
    assert str((await doctors_warnings(desk))["mask_broken"]).count("remit wrap") == 1


@pytest.fixture
def app(my):
    """Return the login of an application that has one table."""
    login = f"{my.name}_app"
    my.sql("CREATE TABLE a (id int PRIMARY KEY, email text); INSERT INTO a VALUES (1, 'x')")
    my.sql(f"CREATE USER {login} IDENTIFIED BY '{OWNER_PASSWORD}'; GRANT ALL ON {my.name}.* TO {login}")
    yield login
    my.sql(f"DROP USER {login}")


def dump_and_restore(my, user, *options):
    """Replace the database with its dump. Raises CalledProcessError."""
    login = ["--no-defaults", f"--host={HOST}", f"--port={my.server.port}", f"--user={user}", f"-p{OWNER_PASSWORD}"]
    dump = subprocess.check_output(["mysqldump", *login, *options, my.name])
    my.sql(f"DROP DATABASE {my.name}; CREATE DATABASE {my.name}")
    subprocess.run(["mariadb", *login, my.name], input=dump, check=True)


async def test_backups_keep_working_and_remit_works_after_a_restore(my, desk, app):
    await wrapped(desk, my, "--mask", "email")
    client = client_of(desk, my)
    pseudonyms = await query(client, "SELECT email FROM a")
    for user in (app, my.owner):
        dump_and_restore(my, user, "--routines")
        assert await query(client, "SELECT email FROM a") == pseudonyms  # their key is in the marker table
    assert await doctors_warnings(desk) == {}
    my.sql("ALTER TABLE a RENAME COLUMN email TO mail")
    dump_and_restore(my, app, "--routines")
    assert (await refusal(client, "SELECT * FROM a")).code == "mask_broken"
    await unwrap(desk, my)
    assert traces(my) == []


async def test_an_owner_of_one_database_is_told_two_ways_to_keep_backups_working(my, desk, app):
    my.sql(f"REVOKE GRANT OPTION ON `remit\\_%`.* FROM {my.owner}")
    notes = "\n".join((await wrapped(desk, my, "--mask", "email"))["notes"])
    assert "masked:" in str(await query(client_of(desk, my), "SELECT email FROM a"))
    with pytest.raises(subprocess.CalledProcessError):
        dump_and_restore(my, app, "--routines")
    dump_and_restore(my, app, *re.findall(r"--ignore-table=\S+", notes))
    await wrapped(desk, my)
    url = my.url + re.search(r"\?remit-database=\S+", notes)[0]
    separate = url.partition("=")[2]
    assert separate in (await failure(desk, my, url=url))["fix"]
    my.sql(re.search("GRANT ALL .*;", notes)[0])
    await wrapped(desk, my, url=url)
    assert "break your backups" not in str(await wrapped(desk, my))
    dump_and_restore(my, app, "--routines")
    assert await doctors_warnings(desk) == {}
    my.sql(f"CREATE TABLE `{separate}`.other (id int)")
    await unwrap(desk, my)
    assert my.sql(f"SHOW TABLES FROM `{separate}`") == [("other",)]


@pytest.mark.parametrize("my", ["mysql"], indirect=True)  # it writes a binary log by default
@pytest.mark.services
async def test_no_second_database_is_created_if_it_could_stop_a_replica(my, desk, app):
    my.sql(f"REVOKE PROCESS ON *.* FROM {my.owner}")
    assert f"remit-database={my.name}.remit" in str((await wrapped(desk, my))["notes"])
    prefix = section(desk)["marker_schema"]
    assert my.sql(f"SHOW DATABASES LIKE '{prefix}'") == []
    my.sql(f"GRANT PROCESS ON *.* TO {my.owner}")
    await wrapped(desk, my)
    assert my.sql(f"SHOW DATABASES LIKE '{prefix}'") == [(prefix,)]
    dump_and_restore(my, app, "--routines")


async def test_tls_is_used_and_checked_as_the_url_says(my, desk):
    my.sql(SHOP)
    if my.is_mariadb:  # it has no certificate unless it is given one
        assert "does not offer" in (await failure(desk, my, url=f"{my.url}?ssl-mode=REQUIRED"))["message"]
        return
    ((data,),) = my.sql("SELECT @@datadir")
    for options in ("ssl-mode=VERIFY_CA", f"ssl-mode=VERIFY_IDENTITY&ssl-ca={data}ca.pem"):
        assert "ssl-ca" in (await failure(desk, my, url=f"{my.url}?{options}"))["fix"]
    assert "missing.pem" in (await failure(desk, my, url=f"{my.url}?ssl-ca={data}missing.pem"))["message"]
    for options, is_encrypted in {"?ssl-mode=DISABLED": False, "": True, f"?ssl_ca={data}ca.pem": True}.items():
        await wrapped(desk, my, url=my.url + options)
        ((_, cipher),) = (await query(client_of(desk, my), "SHOW STATUS LIKE 'Ssl_cipher'"))["rows"]
        assert bool(cipher) == is_encrypted
    await wrapped(desk, my)
    assert "ssl-ca" in section(desk)["url"]
    my.sql(f"ALTER USER {my.owner} REQUIRE X509")
    assert (await failure(desk, my))["code"] == "cannot_connect"
    await wrapped(desk, my, url=f"{my.url}?ssl-cert={data}client-cert.pem&ssl-key={data}client-key.pem")


async def test_a_server_with_its_own_certificate_and_unusual_defaults(my, desk, tmp_path):
    _, authority = self_signed(tmp_path)
    options = ("--sql-mode=NO_BACKSLASH_ESCAPES,ANSI", "--default-time-zone=-00:30", "--autocommit=0", "--log-bin=log")
    options += (f"--ssl-cert={tmp_path}/server.pem", f"--ssl-key={tmp_path}/server.pem")
    with private_server(my.server.product, *options, "--binlog-format=STATEMENT", "--read-only") as server:
        bed = MysqlBed(server)
        bed.sql(SHOP + "COMMIT")
        assert "primary" in (await failure(desk, bed))["fix"]
        bed.sql("SET GLOBAL read_only = 0")
        assert "binlog_format" in (await failure(desk, bed))["fix"]
        bed.sql("SET GLOBAL binlog_format = 'ROW', GLOBAL sql_select_limit = 1, GLOBAL sql_quote_show_create = 0")
        if not bed.is_mariadb:
            bed.sql("INSTALL COMPONENT 'file://component_validate_password'; SET GLOBAL sql_require_primary_key = 1")
            bed.sql("SET GLOBAL partial_revokes = ON")
        await wrapped(desk, bed, "--mask", "badge", url=f"{bed.url}?ssl-mode=VERIFY_IDENTITY&ssl-ca={authority}")
        result = await query(client_of(desk, bed), r"SELECT 'a\'b', FROM_UNIXTIME(3600), left(badge, 7) FROM users")
        assert result["rows"] == [["a'b", "1970-01-01 00:30:00", "masked:"]]
        await bed.aclose()


@pytest.mark.parametrize(
    ("pasted", "password", "stored"),
    [
        ("mysql://o:a%40b@db:25060/shop?ssl-mode=REQUIRED", "a@b", "mysql://db:25060/shop?ssl-mode=REQUIRED"),
        ("DATABASE_URL='mysql+pymysql://o:a@b/c#d?@db/shop?charset=utf8'", "a@b/c#d?", "mysql://db/shop"),
        ("jdbc:mariadb://db/shop?user=o&password=a@b&sslMode=trust", "a@b", "mariadb://db/shop?ssl-mode=REQUIRED"),
        ("mysql2://o:<password>@[::1]:3306/my%20shop?reconnect=true", "", "mysql://[::1]/my%20shop"),
        ("mysql://o@/shop?unix_socket=/run/my.sock", "", "mysql://localhost/shop?socket=/run/my.sock"),
        ("mysql://o@tcp(db:1)/shop?tls=true&parseTime=true", "", "mysql://db:1/shop?ssl-mode=VERIFY_IDENTITY"),
        ('mysql://o@db/shop?ssl={"rejectUnauthorized":true}', "", "mysql://db/shop?ssl-mode=VERIFY_IDENTITY"),
        ("mysql://o@db/shop?sslaccept=strict&sslcert=/ca", "", "mysql://db/shop?ssl-mode=VERIFY_IDENTITY&ssl-ca=/ca"),
        ("jdbc:mysql://o@db/shop?verifyServerCertificate=true&useSSL=true", "", "mysql://db/shop?ssl-mode=VERIFY_CA"),
    ],
)
def test_urls_are_read_as_people_paste_them(pasted, password, stored):
    kind, text = parse_target(pasted)
    owner = parse_owner_url(text)
    assert (kind, owner.user, owner.password, owner.address.url) == ("mysql", "o", password, stored)
    assert parse_address(stored) == owner.address


@pytest.mark.parametrize(
    ("pasted", "said"),
    [
        ("mysql://o:hunter2@db", "no database"),
        ("mysql://db/shop?password=hunter2", "no login"),
        ("mysql://o:hunter2/shop", "port"),
        ("mysql://o:hunter2?hunter2=x@db/shop", "port"),
        ("mysql://o@db/shop?password=a&hunter2", "parameter"),
        ("mysql://o:hunter2@a,b/shop", "one host"),
        ("mysql://o:hunter2@a..b/shop", "one host"),
        ("mysql://o:hunter2@db/shop?ssl-mode=REQIRED", "ssl-mode"),
    ],
)
def test_other_urls_are_refused_without_their_password(pasted, said):
    with pytest.raises(SetupError) as caught:
        parse_owner_url(pasted)
    assert said in caught.value.message
    with pytest.raises(ValidationError) as invalid:
        Settings(url=pasted, reader="r", writer="w")
    assert "hunter2" not in caught.value.message + str(invalid.value)


@pytest.mark.parametrize("version", ["5.7.44-log", "10.5.29-MariaDB", "8.0.11-TiDB-v7.5.0", "8.0.40-Vitess"])
def test_old_releases_and_other_products_are_refused(version):
    with pytest.raises(SetupError, match="not supported"):
        require_version(version, has_masks=False)
