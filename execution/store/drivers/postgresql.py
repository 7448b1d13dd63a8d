"""Connections to a PostgreSQL journal.

* Settings are made per transaction, because a pooler may run each one on a different server connection.
* Every wait has a limit, so a stopped or partitioned process neither blocks the others nor hangs.
* Values behave as on SQLite: text sorts by code point and may contain NUL, and a sum of integers is an integer.
"""

import json
import re
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qsl, quote, urlencode

import psycopg
from psycopg.abc import Buffer, PQGen
from psycopg.adapt import AdaptersMap, Dumper, Loader
from psycopg.conninfo import conninfo_to_dict
from pydantic_core import PydanticSerializationError, to_json
from sqlalchemy import URL, Column, Connection, Engine, NullPool, String, create_engine, event
from sqlalchemy.dialects.postgresql.base import PGDDLCompiler
from sqlalchemy.exc import DBAPIError

from execution.store.connection import PREAMBLE, READING
from execution.store.drivers import logins
from execution.store.drivers.libpq import libpq_parameters
from execution.store.drivers.pipeline import PipelinedConnection, QueueingCursor, with_timeout
from execution.store.drivers.pool import ConnectionPool
from execution.store.errors import StoreUnusable
from execution.store.sql import bulk, statements

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine

IDLE_TIMEOUT_MS: Final = 5_000
"""The server ends a write transaction whose client is silent for this long, which releases its locks."""
READ_IDLE_TIMEOUT_MS: Final = 300_000
"""A reader blocks no writer, but its snapshot holds back vacuum."""
LOCK_TIMEOUT_MS: Final = 8_000
RESPONSE_TIMEOUT_S: Final = 30.0
"""A hung server or proxy still acknowledges TCP packets, so keepalives alone would not notice it."""
PREPARED_MAX: Final = 500
DEFAULTS: Final = {
    "application_name": "remit",
    "connect_timeout": "5",
    "keepalives_idle": "5",
    "keepalives_interval": "2",
    "keepalives_count": "3",
    "tcp_user_timeout": "15000",
}
"""Connection parameters that the URL can override."""
_REQUIRED: Final = {"target_session_attrs": "read-write", "client_encoding": "UTF8"}
_URL_FORM: Final = (
    "write it as postgresql://USER:PASSWORD@HOST:PORT/DATABASE, and percent-encode special characters in the password"
    " (@ as %40, / as %2F, % as %25)"
)
_BY_INDEX: Final = dict.fromkeys(("jit", "enable_seqscan", "enable_hashjoin", "enable_mergejoin"), "off")
"""A plan that was cached while a table was small must not scan it once it has grown."""
_GENERIC_PLANS: Final = ", set_config('plan_cache_mode', 'force_generic_plan', true)"
"""Otherwise the server plans a prepared statement again at least five times on each connection."""
_BEGIN_READING: Final = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"
_READ_SETTINGS: Final = {"jit": "off", "idle_in_transaction_session_timeout": READ_IDLE_TIMEOUT_MS}
_START_SESSION: Final = """
SELECT pg_backend_pid(), current_setting('synchronous_commit'), CASE WHEN pg_backend_pid() = %s THEN concat(
  set_config('tcp_keepalives_idle', '15s', false), set_config('tcp_keepalives_interval', '5s', false),
  CASE WHEN version() ~ 'linux' THEN set_config('tcp_user_timeout', '60s', false) END) END"""
"""Without a pooler, the server then ends the session of a machine that is gone, even in the middle of a request."""
_FREE_CONNECTIONS: Final = """
SELECT least(
  current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0) - count(datid) FILTER (WHERE usename IS NOT NULL),
  (SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user)
    - count(*) FILTER (WHERE usename = session_user),
  (SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database())
    - count(usename) FILTER (WHERE datname = current_database())
) FROM pg_stat_activity"""


def parse_url(text: str) -> URL:
    """Parse a URL in libpq's form. Raises StoreUnusable, whose message never quotes the URL."""
    rest = text.strip().partition("://")[2].rstrip("?&")
    # After a stray @ or /, part of the password would be taken for the host or user, which messages show.
    if not re.fullmatch(r"([^@/]*@)?[^@]*", rest) or re.search(r"password=.*@", rest):
        raise StoreUnusable("the database URL is invalid", _URL_FORM)
    try:
        given = {name: str(value) for name, value in conninfo_to_dict(_for_libpq(rest)).items()}
    except (psycopg.Error, ValueError) as error:
        unknown = re.search(r'invalid URI query parameter: "(\w+)"', str(error))
        if unknown is not None:
            raise StoreUnusable(f'the database URL has an unknown parameter "{unknown[1]}"', "remove it") from None
        raise StoreUnusable("the database URL is invalid", _URL_FORM) from None
    if listed := re.findall(r"[?&]host=([\w.-]+):(\d+)(?=&|$)", rest):  # SQLAlchemy's form for several hosts
        given["host"], given["port"] = map(",".join, zip(*listed, strict=True))
    if not re.fullmatch(r"[\d,]*", given.get("port", "")):
        raise StoreUnusable("the database URL is invalid", _URL_FORM)
    if "," not in given.get("port", ","):
        given["port"] = ",".join(given["port"] for _ in given.get("host", "").split(","))
    user, password, database = (given.pop(name, None) for name in ("user", "password", "dbname"))
    return URL.create("postgresql+psycopg", user, password, database=database, query=given)


def _for_libpq(rest: str) -> str:
    login, at, location = rest.rpartition("@")
    place, _, query = location.partition("?")
    pairs = parse_qsl(query.replace("+", "%2B"), keep_blank_values=True, strict_parsing=True)  # + is no space here
    query = urlencode(libpq_parameters(pairs, is_portable=True), quote_via=quote)
    return f"postgresql://{login}{at}{place}?{query}"


def connection_parameters(url: URL) -> dict[str, Any]:
    """Return the arguments for `psycopg.connect`, including the password."""
    url = logins.current_url(url)
    given = libpq_parameters((name, str(value)) for name, value in url.query.items())
    return {**DEFAULTS, **url.translate_connect_args(username="user", database="dbname"), **given, **_REQUIRED}


def writer_engine(url: URL, pool_size: int) -> Engine:
    """Create a process's engine. `pool.pool_of` lends up to `pool_size` of its connections."""
    engine = create_engine(url, creator=lambda: _connect(url), poolclass=NullPool, **_ENGINE)
    ConnectionPool(engine, pool_size, _free_connections)
    engine.dialect.ddl_compiler = _JournalDDL
    event.listen(engine, "begin", _begin_transaction)
    return engine


def reader_engine(url: URL, pool_size: int) -> AsyncEngine:
    """Create the engine for operator and tool queries."""
    from sqlalchemy.ext.asyncio import create_async_engine  # it imports the whole ORM

    engine = create_async_engine(
        url,
        async_creator=lambda: logins.connect_async(
            url, lambda: _AsyncJournalConnection.connect(**_DRIVER, **connection_parameters(url))
        ),
        pool_size=pool_size,
        max_overflow=0,
        **_ENGINE,
    )
    begin = f"{_BEGIN_READING}; {_set_local_sql(_READ_SETTINGS)}"
    event.listen(engine.sync_engine, "begin", lambda conn: conn.exec_driver_sql(begin))
    return engine


def without_timeouts(conn: Connection) -> None:
    """Lift the time limits for the current transaction of the writer's engine, such as a migration."""
    limits = ("idle_in_transaction_session_timeout", "lock_timeout", "statement_timeout")
    statements.execute_control(conn, _set_local_sql(dict.fromkeys(limits, 0)))
    _driver_connection(conn).timeout_s = float("inf")


def server_time_s(conn: Connection) -> float:
    """Return the server's Unix time."""
    return float(statements.fetch(conn, "SELECT extract(epoch FROM clock_timestamp())")[0][0])


class _AsyncJournalConnection(psycopg.AsyncConnection[Any]):
    async def wait[T](self, gen: PQGen[T], *args: Any, **kwargs: Any) -> T:
        return await super().wait(with_timeout(self, gen, RESPONSE_TIMEOUT_S), *args, **kwargs)


def _set_local_sql(settings: Mapping[str, object]) -> str:
    return "SELECT " + ", ".join(f"set_config('{name}', '{value}', true)" for name, value in settings.items())


def _connect(url: URL) -> PipelinedConnection:
    conn = logins.connect(url, lambda: PipelinedConnection.connect(**_DRIVER, **connection_parameters(url)))
    conn.timeout_s = RESPONSE_TIMEOUT_S
    with ExitStack() as on_error:
        on_error.callback(conn.close)
        ((pid, durability, _),) = conn.execute(_START_SESSION, [conn.info.backend_pid])
        if (encoding := conn.info.parameter_status("server_encoding")) not in ("UTF8", "SQL_ASCII"):
            raise StoreUnusable(
                f"the database has encoding {encoding}, which cannot store all text",
                "create one with `createdb --encoding=UTF8 --locale=C --template=template0 remit`",
            )
        on_error.pop_all()
    conn.cursor_factory = QueueingCursor
    conn.is_direct = pid == conn.info.backend_pid  # a pooler reports a process ID of its own
    if conn.is_direct:
        conn.prepared.limit = PREPARED_MAX
    conn.write_settings = _set_local_sql(
        {
            **_BY_INDEX,
            "synchronous_commit": "remote_apply" if durability == "remote_apply" else "on",
            "lock_timeout": LOCK_TIMEOUT_MS,
            "idle_in_transaction_session_timeout": IDLE_TIMEOUT_MS,
        }
    )
    return conn


def _free_connections(conn: Connection) -> int | None:
    """Return how many more connections the server accepts from this role. A pooler has limits of its own."""
    try:
        return int(statements.fetch(conn, _FREE_CONNECTIONS)[0][0]) if _driver_connection(conn).is_direct else None
    except DBAPIError:
        return None


def _driver_connection(conn: Connection) -> PipelinedConnection:
    driver = conn.connection.driver_connection
    assert isinstance(driver, PipelinedConnection)
    return driver


def _begin_transaction(conn: Connection) -> None:
    driver = _driver_connection(conn)
    driver.timeout_s = RESPONSE_TIMEOUT_S
    if conn.get_execution_options().get(READING, False):
        driver.plan_tag, driver.queued = "/* read */", [(_BEGIN_READING, ()), (_set_local_sql(_READ_SETTINGS), ())]
        return
    settings, driver.by_key = driver.write_settings + (_GENERIC_PLANS if driver.by_key else ""), False
    driver.plan_tag, driver.queued = "", [("BEGIN ISOLATION LEVEL READ COMMITTED", ()), (settings, ())]
    if script := conn.info.pop(PREAMBLE, ""):
        statements.execute_control(conn, script)


class _JournalDDL(PGDDLCompiler):
    def visit_create_index(self, create: Any, *args: Any, **kwargs: Any) -> str:
        """Index external IDs in a radix tree. A B-tree would reject a receipt whose ID is longer than 2.7 kB."""
        plain: str = super().visit_create_index(create, *args, **kwargs)  # type: ignore[no-untyped-call]  # untyped in SQLAlchemy
        for columns in ("(target_system, external_resource_id)", "(tenant, external_resource_id, created_at_ms)"):
            plain = plain.replace(columns, "USING spgist (external_resource_id)")
        return plain

    def get_column_specification(self, column: Column[Any], **kwargs: Any) -> str:
        """Give text columns the C collation, so that their order and indexes do not depend on the server's locale."""
        plain: str = super().get_column_specification(column, **kwargs)  # type: ignore[no-untyped-call]  # untyped in SQLAlchemy
        return f'{plain} COLLATE "C"' if isinstance(column.type, String) else plain


def escape_nul(text: str) -> str:
    """Encode NUL, which PostgreSQL text cannot hold, reversibly. U+FDD0 is a noncharacter meant for internal use."""
    return text.replace("\ufdd0", "\ufdd0e").replace("\0", "\ufdd0n")


class _TextDumper(Dumper):
    def dump(self, obj: str) -> bytes:
        return escape_nul(obj).encode()


class _RowsDumper(Dumper):
    def dump(self, obj: bulk.JsonRows) -> bytes:
        # Every written row passes here, and pydantic's encoder is several times faster than the standard one.
        with suppress(PydanticSerializationError):
            data = to_json(obj.values)
            if b"\\u0000" not in data and (data.isascii() or "\ufdd0".encode() not in data):
                return data
        rows = [[escape_nul(value) if isinstance(value, str) else value for value in row] for row in obj.values]
        return json.dumps(rows, ensure_ascii=False).encode()


class _TextLoader(Loader):
    def load(self, data: Buffer) -> str:
        text = str(data, "utf-8")
        return text.replace("\ufdd0n", "\0").replace("\ufdd0e", "\ufdd0") if "\ufdd0" in text else text


class _NumericLoader(Loader):
    def load(self, data: Buffer) -> int | float:
        digits = bytes(data)
        return float(digits) if b"." in digits else int(digits)


_ADAPTERS: Final = AdaptersMap(psycopg.adapters)
_ADAPTERS.register_dumper(str, _TextDumper)
_ADAPTERS.register_dumper(bulk.JsonRows, _RowsDumper)
_ADAPTERS.register_loader("text", _TextLoader)
_ADAPTERS.register_loader("varchar", _TextLoader)
_ADAPTERS.register_loader("numeric", _NumericLoader)
# The driver is in autocommit mode, so that BEGIN can share a round trip with the statements that follow it.
_DRIVER: Final[dict[str, Any]] = {"autocommit": True, "prepare_threshold": None, "context": _ADAPTERS}
_ENGINE: Final[dict[str, Any]] = {"isolation_level": "AUTOCOMMIT", "use_native_hstore": False}
