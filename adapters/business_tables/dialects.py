"""Connection settings and time limits for each SQL dialect.

Remit limits how long a statement may run on SQLite and PostgreSQL. Other dialects work without that guarantee.

PostgreSQL settings are applied per transaction, not as startup options: PgBouncer and similar poolers reject startup
options, and would pass session settings on to their next client.
"""

import re
from typing import Any, Final

import sqlalchemy as sa

from execution.core.quiescence import Bounds

SUPPORTED: Final = ("sqlite", "postgresql")
STATEMENT_S: Final = 5
"""The longest a statement may wait or run. The database enforces it (busy_timeout, statement_timeout)."""
CONNECT_S: Final = 5
_SEARCH_PATH: Final = re.compile(r"(?:^|\s)(?:-c\s*|--)search[_-]path=((?:\\.|[^\s\\])+)")


def default_bounds(url: str) -> Bounds:
    """Return how late a write can take effect. The run time is unknown for dialects where Remit sets no limit."""
    match _parse_url(url).get_backend_name():
        case "sqlite":
            source, transit_s = "busy_timeout of the connection", 0.0
        case "postgresql":
            source, transit_s = "statement_timeout of the connection", 60.0
        case _:
            return Bounds(stale_s=0.0)
    return Bounds(max_run_s=2.0 * STATEMENT_S, max_run_source=source, stale_s=0.0, transit_s=transit_s)


def engine_for(url: str) -> sa.Engine:
    """Return an engine that opens a new connection for each use."""
    parsed = _parse_url(url)
    match parsed.get_backend_name():
        case "sqlite":  # no implicit BEGIN: see begin_write
            arguments = {"timeout": STATEMENT_S, "isolation_level": None, "check_same_thread": False}
            return sa.create_engine(parsed, poolclass=sa.NullPool, connect_args=arguments)
        case "postgresql":
            return _postgresql_engine(parsed)
        case _:
            return sa.create_engine(parsed, poolclass=sa.NullPool)


def begin_write(connection: sa.Connection) -> None:
    """Take SQLite's write lock up front. Other databases begin with the first statement."""
    if connection.dialect.name == "sqlite":
        connection.exec_driver_sql("BEGIN IMMEDIATE")


def _parse_url(url: str) -> sa.URL:
    """Also accept postgres://, which libpq and most hosting providers use."""
    parsed = sa.make_url(url)
    return parsed.set(drivername="postgresql") if parsed.drivername == "postgres" else parsed


def _with_strictest_tls(url: sa.URL) -> sa.URL:
    from execution.store.drivers.libpq import libpq_parameters  # only PostgreSQL's users should load its driver

    names = [name for name in url.query if name.startswith("ssl") or name == "service"]
    tls = libpq_parameters((name, value) for name in names for value in url.normalized_query[name])
    return url.difference_update_query(names).update_query_dict(tls)


def _postgresql_engine(url: sa.URL) -> sa.Engine:
    settings = {"statement_timeout": f"{STATEMENT_S}s", "idle_in_transaction_session_timeout": f"{2 * STATEMENT_S}s"}
    arguments: dict[str, Any] = {"connect_timeout": CONNECT_S, "tcp_user_timeout": 30_000}
    options = " ".join(url.normalized_query.get("options", ()))
    for path in _SEARCH_PATH.findall(options):
        settings["search_path"] = re.sub(r"\\(.)", r"\1", path)
    if others := _SEARCH_PATH.sub("", options).strip():
        arguments["options"] = others
    if url.get_driver_name() == "psycopg":
        arguments["prepare_threshold"] = None  # a prepared statement would outlive its pooled transaction
        url = _with_strictest_tls(url)
    engine = sa.create_engine(url.difference_update_query(["options"]), poolclass=sa.NullPool, connect_args=arguments)
    set_local = sa.select(*(sa.func.set_config(name, value, True) for name, value in settings.items()))
    sa.event.listen(engine, "begin", lambda connection: connection.execute(set_local).close())
    return engine
