"""A user's database for one test, with an owner who can change it behind Remit's back."""

import asyncio
import base64
import hashlib
import hmac
import sqlite3
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import quote

import psycopg
import pymysql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from adapters.database.connection.client import Database
from adapters.database.mysql import marker_table
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.setup.connection import SESSION_STATEMENTS, connected
from adapters.database.mysql.setup.logins import Login, object_grants, table_grants
from adapters.database.mysql.setup.scripts import procedure_statements
from adapters.database.mysql.setup.survey import survey
from adapters.database.postgresql.setup import scripts
from adapters.database.postgresql.setup.dependencies import DEPENDENCIES, Dependencies
from adapters.database.postgresql.setup.needs import Needs
from adapters.database.postgresql.setup.survey import postgresql_relations
from adapters.database.settings import Settings
from adapters.database.setup.logins import own_logins
from adapters.database.sqlite.setup.preparation import MARKER_STATEMENTS
from execution.intents.model import Secret
from tests.adapters.database.portable import for_mysql
from tests.testbeds import pgbouncer
from tests.testbeds.mysql_server import HOST, run_script
from tests.testbeds.postgres_cluster import OWNER

OWNER_PASSWORD = "owner p@ss/w:rd%1"
POOLER_PORT = 6433
PASSWORD = "login-password-for-tests"
# One SCRAM iteration makes the many logins of a test run cheap.
CHEAP_SCRAM_ITERATIONS = 1


def verifier(password):
    salt = b"0123456789abcdef"
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, CHEAP_SCRAM_ITERATIONS)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    parts = [base64.b64encode(part).decode() for part in (salt, stored, hmac.digest(salted, b"Server Key", "sha256"))]
    return f"SCRAM-SHA-256${CHEAP_SCRAM_ITERATIONS}:{parts[0]}${parts[1]}:{parts[2]}"


class Bed:
    """`sql(script)` runs as the owner. `connect()` grants on the tables that exist now, and returns a client."""

    is_sqlite = False
    is_mysql = False
    is_postgresql = False
    schema = "public"

    def __init__(self):
        self.clients = []

    def read(self, query):
        return self.sql(query)

    def connect(self, **options):
        client = Database(self.settings(**options))
        self.clients.append(client)
        return client

    async def aclose(self):
        for client in self.clients:
            await client.aclose()


class PostgresqlBed(Bed):
    """A new database whose owner has CREATEROLE but is no superuser, as on a managed service."""

    is_postgresql = True

    def __init__(self, server_url):
        super().__init__()
        self.name = f"t{uuid.uuid4().hex[:12]}"
        self.owner = f"{self.name}_owner"
        self._server_url = server_url
        address = {key: value for key, value in conninfo_to_dict(server_url).items() if key in ("host", "port")}
        self.url = f"postgresql:///{self.name}?" + "&".join(f"{key}={value}" for key, value in address.items())
        self._direct_url = self.url
        self.owner_url = make_conninfo(self.url, user=self.owner, password=OWNER_PASSWORD)
        self.superuser_url = make_conninfo(server_url, dbname=self.name)
        self._has_logins = False
        self._kept = None
        with psycopg.connect(server_url, autocommit=True) as server:
            server.execute(f"CREATE ROLE {self.owner} LOGIN CREATEROLE PASSWORD '{verifier(OWNER_PASSWORD)}'")
            server.execute(f"CREATE DATABASE {self.name} OWNER {self.owner}")

    def sql(self, script, *, as_superuser=False):
        """Run statements, and return the rows of the last one."""
        with psycopg.connect(self.superuser_url if as_superuser else self.owner_url, autocommit=True) as connection:
            cursor = connection.execute(script)
            while cursor.nextset():
                pass
            return cursor.fetchall() if cursor.description else []

    def read(self, query):
        """Run a query as the owner on a connection that stays open, and is replaced if a test has ended it."""
        if self._kept is not None:
            try:
                return self._kept.execute(query).fetchall()
            except psycopg.OperationalError:
                self._kept.close()
        self._kept = psycopg.connect(self.owner_url, autocommit=True, prepare_threshold=None)
        return self._kept.execute(query).fetchall()

    async def aclose(self):
        await super().aclose()
        if self._kept is not None:
            self._kept.close()

    def settings(self, **options):
        reader, writer = own_logins(f"remit_{self.name}")
        defaults = {
            "url": self.url,
            "marker_schema": f"remit_{self.name}",
            "reader": reader,
            "writer": writer,
            "reader_password": Secret(PASSWORD),
            "writer_password": Secret(PASSWORD),
        }
        settings = Settings(**defaults | options)
        with psycopg.connect(self.owner_url) as connection:
            logins = [] if self._has_logins else [reader, writer]
            statements = [scripts.login_statement(login, verifier(PASSWORD)) for login in logins]
            statements += scripts.marker_statements(settings)
            relations = postgresql_relations(connection)
            statements += scripts.grant_statements(settings, relations)
            usable = {(each.schema, each.name) for each in relations if each.is_offered and each.is_grantable}
            tables = {name for name in usable if not settings.hides(*name)}
            found = Dependencies(psycopg.RawCursor(connection).execute(DEPENDENCIES, [reader, writer]).fetchone()[0])
            statements += Needs(found, settings, tables, is_granting=True).grant_statements()
            connection.execute("; ".join(statements))
        self._has_logins = True
        return settings

    @contextmanager
    def pooled(self, size=1):
        """Yield `url` through a PgBouncer in transaction mode, with `size` server connections for each login."""
        parameters = conninfo_to_dict(self._direct_url)
        folder = Path(parameters["host"])
        (folder / "logins.txt").write_text('"remit" ""\n')
        (folder / "logins.ini").write_text(
            f"[databases]\n* = host={folder} auth_user=remit\n[pgbouncer]\nunix_socket_dir = {folder}\n"
            f"listen_port = {POOLER_PORT}\nauth_type = scram-sha-256\nauth_file = logins.txt\npool_mode = transaction\n"
            f"default_pool_size = {size}\nlog_connections = 0\nlog_disconnections = 0\n"
        )
        for name in ("logins.txt", "logins.ini"):
            (folder / name).chmod(0o644)
        command = [pgbouncer.PROGRAM, "logins.ini"]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, user=OWNER, cwd=folder) as process:
            try:
                assert any("process up" in line for line in process.stderr), "PgBouncer did not start"
                yield f"{self._direct_url}&port={POOLER_PORT}"
            finally:
                process.kill()

    def drop(self):
        with psycopg.connect(self._server_url, autocommit=True) as server:
            server.execute(f"DROP DATABASE {self.name} WITH (FORCE)")


class SqliteBed(Bed):
    is_sqlite = True
    schema = "main"

    def __init__(self, folder):
        super().__init__()
        self.path = folder / "shop.db"
        self.sql("PRAGMA user_version = 1")

    def sql(self, script):
        """Run statements with foreign keys on, and return the rows of the last one."""
        with closing(sqlite3.connect(self.path, isolation_level=None)) as connection:
            connection.executescript("PRAGMA foreign_keys = ON; PRAGMA synchronous = OFF")
            rows = []
            statement = ""
            for piece in script.split(";"):
                statement += piece + ";"
                if sqlite3.complete_statement(statement):
                    if statement.strip(" \n;"):
                        rows = connection.execute(statement).fetchall()
                    statement = ""
            return rows

    def settings(self, **options):
        settings = Settings(path=str(self.path), **options)
        self.sql("; ".join(MARKER_STATEMENTS))
        return settings


class MysqlBed(Bed):
    """A new MySQL or MariaDB database. Its owner can create logins, but has no SUPER right.

    `sql` runs as root, because only SUPER can create triggers while MySQL writes a binary log. With `is_portable` it
    takes the SQL that tests share with the other databases.
    """

    is_mysql = True

    def __init__(self, server, *, is_portable=False):
        super().__init__()
        self.server = server
        self.is_mariadb = server.product == "mariadb"
        self.is_portable = is_portable
        self.name = self.schema = f"t{uuid.uuid4().hex[:12]}"
        self.owner = f"{self.name}_owner"
        self.url = f"mysql://{HOST}:{server.port}/{self.name}"
        self.owner_url = self.url.replace("://", f"://{self.owner}:{quote(OWNER_PASSWORD, safe='')}@")
        self._logins = (f"remit_{self.name}_reader", f"remit_{self.name}_writer")
        self._kept = None
        self.earlier_logins = self.wrapped_logins()
        server.sql(
            f"""CREATE DATABASE {self.name} CHARACTER SET utf8mb4;
            CREATE USER {self.owner} IDENTIFIED BY '{OWNER_PASSWORD}';
            GRANT CREATE USER, PROCESS ON *.* TO {self.owner};
            GRANT ALL ON `remit\\_%`.* TO {self.owner} WITH GRANT OPTION;
            GRANT ALL ON {self.name}.* TO {self.owner} WITH GRANT OPTION"""
        )

    def session(self):
        """Return a new connection as root."""
        setup = f"SET {'max_recursive_iterations' if self.is_mariadb else 'cte_max_recursion_depth'} = 10000000"
        if self.is_portable:
            setup += ", sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES')"
        return self.server.connect(self.name, init_command=setup)

    def sql(self, script):
        """Run statements in a new session, and return the rows of the last one."""
        with self.session() as connection:
            try:
                return run_script(connection, for_mysql(script) if self.is_portable else script)
            finally:
                connection.rollback()

    def read(self, query):
        """Run a query on a connection that stays open, and is replaced if a test has ended it."""
        if self._kept is not None:
            try:
                return run_script(self._kept, query)
            except pymysql.OperationalError, pymysql.InterfaceError:
                self._kept.close()
        self._kept = self.session()
        return run_script(self._kept, query)

    def settings(self, **options):
        reader, writer = self._logins
        defaults = {"url": self.url, "marker_schema": f"remit_{self.name}", "reader": reader, "writer": writer}
        defaults |= {"reader_password": Secret(PASSWORD), "writer_password": Secret(PASSWORD)}
        settings = Settings(**defaults | options)
        with ThreadPoolExecutor(1) as thread:  # the test's own event loop is running
            found = thread.submit(asyncio.run, self._survey(settings)).result()
        statements = [
            *SESSION_STATEMENTS,
            *(f"CREATE USER IF NOT EXISTS {login} IDENTIFIED BY '{PASSWORD}'" for login in self._logins),
            f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {reader}, {writer}",
            marker_table.create_statement(settings),
            *procedure_statements(settings, found),
            *object_grants(settings, found, Login(reader), Login(writer)),
            *table_grants(settings, found, Login(reader), Login(writer)),
        ]
        self.server.sql(";\n".join(statements), self.name)
        return settings

    async def _survey(self, settings):
        async with connected(
            parse_address(f"mysql://{HOST}:{self.server.port}/{self.name}?ssl-mode=DISABLED"), "root", ""
        ) as query:
            return await survey(query, settings.marker_schema)

    def wrapped_logins(self):
        """Return the logins and databases that `remit wrap shop` has created on the whole server."""
        logins = self.server.sql("SELECT user FROM mysql.user WHERE user LIKE 'remit_shop%'")
        return {*logins, *self.server.sql("SHOW DATABASES LIKE 'remit_shop%'")}

    async def aclose(self):
        await super().aclose()
        if self._kept is not None:
            self._kept.close()

    def drop(self):
        self.server.sql(
            f"""SET lock_wait_timeout = 60; DROP DATABASE {self.name};
            DROP USER IF EXISTS {self.owner}, {", ".join(self._logins)}"""
        )
