"""A PostgreSQL server for a test run: its own data, a socket in a temporary folder, no network."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

from tests.support.scratch import scratch_parent
from tests.testbeds.postgres_cluster import program


def missing_programs() -> tuple[str, ...]:
    """What must be installed and is not."""
    return tuple(name for name in ("initdb", "pg_ctl") if program(name) is None)


@contextmanager
def postgres_server() -> Iterator[str]:
    """The URL of a running server's first database."""
    folder = Path(tempfile.mkdtemp(prefix="remit-pg-"))
    data = Path(tempfile.mkdtemp(prefix="remit-pg-", dir=scratch_parent()))
    user = "postgres" if os.geteuid() == 0 else None
    if user is not None:
        shutil.chown(folder, user)
        shutil.chown(data, user)
    quiet: dict[str, Any] = {"check": True, "stdout": subprocess.DEVNULL, "user": user, "cwd": folder}
    pg_ctl = [str(program("pg_ctl")), "-D", str(data)]
    initdb = [
        str(program("initdb")),
        "-D",
        str(data),
        "-U",
        "remit",
        "-A",
        "trust",
        "--no-sync",
        "-E",
        "UTF8",
        "--no-locale",
    ]
    options = f"-c listen_addresses='' -c unix_socket_directories='{folder}' -c fsync=off -c autovacuum_naptime=1d"
    try:
        subprocess.run(initdb, **quiet)
        (data / "pg_hba.conf").write_text("local all remit trust\nlocal all all scram-sha-256\n")
        subprocess.run([*pg_ctl, "-w", "-o", options, "-l", str(folder / "log"), "start"], **quiet)
        try:
            yield f"postgresql://remit@/postgres?host={folder}"
        finally:
            subprocess.run([*pg_ctl, "-m", "immediate", "stop"], **quiet)
    finally:
        shutil.rmtree(data)
        shutil.rmtree(folder)


def fresh_database(server: str, name: str) -> str:
    """The URL of a new, empty database."""
    with psycopg.connect(server, autocommit=True) as conn:
        conn.execute(f'CREATE DATABASE "{name}"')
    return server.replace("/postgres?", f"/{name}?")


def drop_database(server: str, name: str) -> None:
    with psycopg.connect(server, autocommit=True) as conn:
        conn.execute(f'DROP DATABASE IF EXISTS "{name}" WITH (FORCE)')


def empty_journal(url: str) -> None:
    """Disconnect the database's clients. If it has a journal, leave only the rows of a new one."""
    with psycopg.connect(url) as conn:
        conn.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
            " WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
        tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename <> 'alembic_version'"
        if deletions := [f'DELETE FROM "{name}"' for (name,) in conn.execute(tables)]:
            conn.execute("SET session_replication_role = replica")  # no triggers or foreign key checks
            conn.execute("; ".join(deletions))
            conn.execute("INSERT INTO authority (id, revision) VALUES (1, 0)")
            conn.execute("SELECT setval(seqrelid, seqstart, false) FROM pg_sequence")
