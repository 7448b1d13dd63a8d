"""Connection strings work as they are printed, and a connection is at least as strict as its URL."""

import ssl
from itertools import permutations

import psycopg
import pytest

from adapters.business_tables.dialects import engine_for
from adapters.database.mysql.setup.url import parse_owner_url
from adapters.database.postgresql.setup.url import connection_parameters, stored_url
from adapters.database.postgresql.tls import url_parameters
from adapters.database.settings import Settings
from adapters.database.setup.doctor import certificate_warnings
from adapters.database.setup.plan import SetupError
from adapters.database.setup.replica import with_replica
from adapters.database.setup.url import parse_target
from execution.store.drivers import postgresql as journal
from remit import Rejected, Unavailable
from tests.adapters.database.beds import PostgresqlBed
from tests.adapters.database.providers import managed_server
from tests.adapters.database.wrapping import doctors_warnings, section, target, wrap, wrapped
from tests.support.connectors import connector_home

PG = "postgresql://db/shop"
MY = "mysql://db/shop"


def read(pasted):
    """Return the login, the password and the URL that setup would store."""
    kind, text = parse_target(pasted)
    if kind == "mysql":
        owner = parse_owner_url(text)
        return owner.user, owner.password, owner.address.url
    parameters = connection_parameters(text)
    return parameters.get("user"), parameters.get("password"), stored_url(parameters)


PRINTED = {
    "postgres://o:pw@db/shop?encoding=utf8&pool=5&prepared_statements=false&checkout_timeout=5": PG,
    'DATABASE_URL="postgresql://o:pw@db/shop?serverVersion=16&charset=utf8"': PG,
    "export DATABASE_URL='postgis://o:pw@db/shop?conn_max_age=600'": PG,
    '$env:DB = "pgsql://o:pw@db/shop";': PG,
    "url: ecto://o:pw@db/shop?pool_size=10": PG,
    "spring.datasource.url=jdbc:postgresql://db/shop?user=o&password=pw&reWriteBatchedInserts=true": PG,
    "postgres://o:pw@db/shop?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory": f"{PG}?sslmode=require",
    "postgresql+asyncpg://o:pw@db/shop?ssl=require&prepared_statement_cache_size=0": f"{PG}?sslmode=require",
    "postgresql://o:pw@db/shop?sslaccept=strict&sslcert=/ca": f"{PG}?sslmode=verify-full&sslrootcert=/ca",
    "postgresql://o:pw@db/shop?sslcert=/c&sslkey=/k": f"{PG}?sslcert=/c&sslkey=/k",
    "PGPASSWORD=pw psql -h db -U o shop": PG,
    "PGPASSWORD='pw' psql -Uo -h db -p 1 -d shop --set=sslmode=require": "postgresql://db:1/shop?sslmode=require",
    "$ PGPASSWORD=pw psql \\\n --host=db --username o --password --dbname=shop": PG,
    'PGSSLMODE=verify-full psql "host=db dbname=shop user=o password=pw"': f"{PG}?sslmode=verify-full",
    "psql postgres://o:pw@db/shop": PG,
    "host=db user=o password=pw dbname=shop TimeZone=Asia/Tokyo": PG,
    "Server=db;Database=shop;Ssl Mode=Require;User Id=o;Password=pw;": f"{PG}?sslmode=require",
    'Host=db; Database=shop; Username=o; Password="pw"; SSL Mode=VerifyFull': f"{PG}?sslmode=verify-full",
    "pgsql:host=db;dbname=shop;user=o;password=pw": PG,
    "mysql:host=db;dbname=shop;charset=utf8mb4;user=o;password=pw": MY,
    "Server=db; Port=3306; Database=shop; Uid=o; Pwd=pw; SslMode=Required;": f"{MY}?ssl-mode=REQUIRED",
    "mysql -h db -u o -ppw --port 1 --protocol=TCP shop": "mysql://db:1/shop",
    "MYSQL_PWD=pw mysql -u'o' -hdb -D shop --ssl-mode=VERIFY_CA --ssl-ca=/ca -p": f"{MY}?ssl-mode=VERIFY_CA&ssl-ca=/ca",
    "mariadb -h db --user o --password=pw --ssl-verify-server-cert shop": "mariadb://db/shop?ssl-mode=VERIFY_IDENTITY",
    "DSN=o:pw@tcp(db:3306)/shop?tls=true&interpolateParams=true": f"{MY}?ssl-mode=VERIFY_IDENTITY",
    "o:pw@unix(/run/my.sock)/shop": "mysql://localhost/shop?socket=/run/my.sock",
    "export DB_URI=mysqlgis://o:pw@db/shop?encoding=utf8mb4&prepared_statements=true": MY,
    "jdbc:mariadb://db/shop?user=o&password=pw&useSsl=true": "mariadb://db/shop?ssl-mode=VERIFY_IDENTITY",
}


def test_connection_strings_are_read_as_they_are_printed():
    for pasted, stored in PRINTED.items():
        assert read(pasted) == ("o", "pw", stored), pasted


@pytest.mark.parametrize(
    ("fields", "stored"),
    [
        ("Host=db;Channel Binding=Require", f"{PG}?channel_binding=require"),
        ("Host=db:6543", "postgresql://db:6543/shop"),
        ("Server=db:6543;Port=1", "postgresql://db:6543/shop"),
        ("Host=a:1, b;Port=2", "postgresql:///shop?host=a,b&port=1,2"),
        ("Host=[::1]:6543", "postgresql:///shop?host=%3A%3A1&port=6543"),
        ("Host=::1", "postgresql:///shop?host=%3A%3A1"),
        ("Host=db;Target Session Attributes=ReadWrite", f"{PG}?target_session_attrs=read-write"),
        ("Host=db;GSS Encryption Mode=Disable", f"{PG}?gssencmode=disable"),
        ("Host=db;Load Balance Hosts=True", f"{PG}?load_balance_hosts=random"),
        ("Host=db;Require Auth=ScramSHA256", f"{PG}?require_auth=scram-sha-256"),
        ("Host=db;No Reset On Close=true;Multiplexing=false;Check Certificate Revocation=False", PG),
        ("Host=db:3306;Connection Lifetime=60;TreatTinyAsBoolean=false", MY),
    ],
)
def test_dotnet_fields_are_translated(fields, stored):
    assert read(f"{fields};Database=shop;Username=o;Password=pw") == ("o", "pw", stored)


def test_passwords_keep_their_punctuation():
    password = "a@b;c&d=e %41+?/#"
    for form in (
        "host=db password='{}'",
        "password='{}' host=db",
        'Host=db;Password="{}"',
        "PGPASSWORD='{}' psql -h db",
        "mysql -uo -p'{}' shop",
        "o:{}@tcp(db)/shop",
    ):
        assert read(form.format(password))[1] == password, form


def test_the_rest_is_refused_without_its_password():
    for pasted, said in {
        "Server=db;User Id=o;Password=hunter2": "which kind",
        "Server=db;Initial Catalog=shop;Password=hunter2": "SQL Server",
        "Host=db;Check Certificate Revocation=true;Password=hunter2": "revocation",
        "host=db password=a hunter2=b": "parameter",
        "mysql -h db -u o -p hunter2 shop": "too many",
        "psql -h db -c hunter2": "option",
        "psql 'postgres://o:hunter2@db": "not valid",
        "prisma+postgres://db/?api_key=hunter2": "Prisma",
        f"{PG}?sslidentity=a.p12&sslpassword=hunter2": "PKCS",
        f"{PG}?sslfactory=org.example.Pinned": "sslfactory",
    }.items():
        with pytest.raises(SetupError) as caught:
            read(pasted)
        assert said in caught.value.message
        assert "hunter2" not in caught.value.message + caught.value.fix


@pytest.mark.parametrize(
    "strict", ["ssl=true", "ssl=verify-full", "sslaccept=strict", "sslmode=verify-full", "sslrootcert=system"]
)
def test_the_strictest_mode_wins_in_any_order(strict):
    for weak in ("", "sslmode=require", "sslmode=disable", "ssl=false", "sslaccept=accept_invalid_certs"):
        for query in map("&".join, permutations(filter(None, [strict, weak]))):
            assert "sslmode=verify-full" in read(f"{PG}?{query}")[2]
            assert read(f"{MY}?{query}&user=o")[2] == f"{MY}?ssl-mode=VERIFY_IDENTITY"
            assert journal.connection_parameters(journal.parse_url(f"{PG}?{query}"))["sslmode"] == "verify-full"


def test_a_url_in_the_configuration_is_as_strict_as_a_pasted_one():
    assert url_parameters(f"{PG}?ssl=true&sslmode=require")["sslmode"] == "verify-full"
    assert url_parameters(f"{PG}?sslrootcert=/ca")["sslmode"] == "verify-ca"


@pytest.mark.parametrize(("url", "mode"), [(PG, "sslmode=verify-full"), (MY, "ssl-mode=VERIFY_IDENTITY")])
def test_a_replica_keeps_its_check_and_an_unchecked_remote_server_is_named(url, mode):
    strict = Settings(url=f"{url}?{mode}", reader="r", writer="w")
    replica = url.replace("db", "replica")
    assert mode in with_replica(strict, f"{replica}?sslrootcert=/ca").read_url
    assert certificate_warnings(strict) == []
    (warning,) = certificate_warnings(with_replica(strict, f"{replica}?sslmode=require"))
    assert "on replica" in warning.message

    plain = Settings(url=url, reader="r", writer="w")
    (warning,) = certificate_warnings(with_replica(with_replica(plain, f"{replica}?ssl=true"), replica))
    assert "on db" in warning.message
    assert certificate_warnings(Settings(url=url.replace("db", "127.0.0.1"), reader="r", writer="w")) == []


@pytest.fixture
async def secured(postgres):
    with managed_server() as server:
        bed = PostgresqlBed(server.url())
        bed.sql("CREATE TABLE note (id integer PRIMARY KEY)")
        yield bed, f"postgresql://127.0.0.1:{server.port}/{bed.name}", server.trusted
        await bed.aclose()


async def test_a_server_is_checked_against_the_systems_certificates(secured, tmp_path, monkeypatch):
    db, url, authority = secured
    desk = connector_home(tmp_path / "home")

    def connect_to_journal(query):
        psycopg.connect(**journal.connection_parameters(journal.parse_url(target(db, f"{url}?{query}")))).close()

    for query in ("ssl=true", "sslrootcert=system", "sslmode=verify-full"):
        error = (await wrap(desk, db, url=f"{url}?{query}")).document["error"]
        assert "certificate verify failed" in error["message"]
        assert "sslrootcert" in error["fix"]
        with pytest.raises(psycopg.OperationalError, match="certificate verify failed"):
            connect_to_journal(query)

    # The wheel's OpenSSL would follow SSL_CERT_FILE by itself, so only Python's view of the system changes here.
    paths = ssl.get_default_verify_paths()._replace(cafile=authority)
    with monkeypatch.context() as trusting:
        trusting.setattr(ssl, "get_default_verify_paths", lambda: paths)
        connect_to_journal("sslrootcert=system")
        engine_for(
            target(db, f"{url}?sslmode=verify-full").replace("postgres:", "postgresql+psycopg:")
        ).connect().close()
        for query in ("?ssl=true", ""):
            await wrapped(desk, db, url=url + query)
            assert section(desk)["url"] == f"{url}?sslmode=verify-full&sslrootcert=system"
        assert await doctors_warnings(desk) == {}
    with pytest.raises((Rejected, Unavailable)) as refused:
        async with db.connect(url=section(desk)["url"]).reading() as session:
            await session.run("SELECT 1")
    assert "certificate verify failed" in refused.value.message
