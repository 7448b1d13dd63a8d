"""A real PgBouncer in transaction mode, in front of a test PostgreSQL server. It listens on a Unix socket only."""

import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import sqlalchemy as sa

PROGRAM = shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")
PORT = 6432


@contextmanager
def pgbouncer(url):
    """Yield the pooled URL of the database at `url`. All clients share one server connection."""
    folder = Path(sa.make_url(url).query["host"])
    config = folder / "pgbouncer.ini"
    config.write_text(
        f"[databases]\n* = host={folder} user=remit\n[pgbouncer]\nunix_socket_dir = {folder}\nlisten_port = {PORT}\n"
        "auth_type = any\npool_mode = transaction\ndefault_pool_size = 1\nlog_connections = 0\nlog_disconnections = 0\n"
    )
    config.chmod(0o644)
    user = "postgres" if os.geteuid() == 0 else None
    with subprocess.Popen([PROGRAM, config], stderr=subprocess.PIPE, text=True, user=user, cwd=folder) as process:
        try:
            assert any("process up" in line for line in process.stderr), "PgBouncer did not start"
            yield f"{url}&port={PORT}"
        finally:
            process.kill()
