"""Private MySQL and MariaDB servers on loopback, whose `root` has no password.

`python -m tests.testbeds.mysql_server mysql PORT` keeps one running, and TEST_MYSQL=PORT makes the tests use it. The
same goes for `mariadb` and TEST_MARIADB.
"""

import atexit
import functools
import getpass
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pymysql
from pymysql.constants import CLIENT

from tests.support.scratch import scratch_parent
from tests.support.services import CACHES, SYSTEM_PATH, free_port
from tests.testbeds.child import Child

HOST = "127.0.0.1"
# A commit reaches the operating system but not the disk, so it survives a crash of the server alone.
COMMON_OPTIONS = (
    f"--user={getpass.getuser()}",
    "--innodb-flush-log-at-trx-commit=2",
    "--innodb-flush-method=nosync",
    "--innodb-doublewrite=0",
    "--innodb-use-native-aio=0",
    "--innodb-file-per-table=0",
    "--character-set-server=utf8mb4",
)
OPTIONS = {
    "mysql": (
        "--collation-server=utf8mb4_0900_ai_ci",
        "--innodb-redo-log-capacity=32M",
        "--innodb-log-writer-threads=0",  # they take a fifth of the server's CPU time
        "--sync-binlog=0",
        "--mysqlx=0",
    ),
    "mariadb": ("--innodb-log-file-size=32M", "--debug-no-sync"),
}


def program(product):
    """Return the path of the server program of `mysql` or `mariadb`, or None."""
    if product == "mariadb":
        return shutil.which("mariadbd", path=SYSTEM_PATH)
    return shutil.which("mysqld", path=":".join(str(cache / "remit/mysql/bin") for cache in CACHES))


@contextmanager
def shared_server(product):
    """Yield the server that the environment names, or else a private one."""
    if port := os.environ.get(f"TEST_{product.upper()}"):
        yield Server(product, int(port))
        return
    with private_server(product) as server:
        yield server


@contextmanager
def private_server(product, *options, port=None):
    """Yield a running server that a test may crash."""
    with ExitStack() as cleanup:
        server = PrivateServer(product, port or free_port(), options, cleanup)
        server.start()
        yield server


@functools.cache
def _template(product):
    """Return an initialized data directory to copy."""
    folder = Path(tempfile.mkdtemp(prefix="remit-my-"))
    atexit.register(shutil.rmtree, folder)
    command = [program(product), "--no-defaults", "--initialize-insecure"]
    if product == "mariadb":
        command = ["mariadb-install-db", "--no-defaults", "--skip-test-db", "--auth-root-authentication-method=normal"]
    command += [f"--datadir={folder}/data", f"--tmpdir={folder}", *COMMON_OPTIONS, *OPTIONS[product]]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    (folder / "data/auto.cnf").unlink(missing_ok=True)  # a replica needs another UUID than its source
    return folder / "data"


def run_script(connection, script):
    """Run statements, and return the rows of the last one. A trigger's body needs no DELIMITER."""
    with connection.cursor() as cursor:
        cursor.execute(script.strip())
        while cursor.nextset():
            pass
        return list(cursor.fetchall())


class Server:
    def __init__(self, product, port):
        self.product = product
        self.port = port

    def connect(self, database=None, **options):
        defaults = {"user": "root", "autocommit": True, "client_flag": CLIENT.MULTI_STATEMENTS, "ssl_disabled": True}
        return pymysql.connect(host=HOST, port=self.port, database=database, **defaults | options)

    def sql(self, script, database=None):
        with self.connect(database) as connection:
            return run_script(connection, script)


class PrivateServer(Server):
    def __init__(self, product, port, options, cleanup):
        super().__init__(product, port)
        self._options = (*COMMON_OPTIONS, *OPTIONS[product], *options)
        self._cleanup = cleanup
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="remit-my-", dir=scratch_parent())))
        shutil.copytree(_template(product), self.folder / "data")

    def start(self, *options):
        places = [f"--datadir={self.folder}/data", f"--socket={self.folder}/socket", f"--tmpdir={self.folder}"]
        address = [f"--bind-address={HOST}", f"--port={self.port}"]
        command = [program(self.product), "--no-defaults", *places, *address, *self._options, *options]
        self.process = Child(command, self.folder / f"{self.product}.log")
        self._cleanup.callback(self.process.stop)
        self.process.wait_for(self._is_up)

    def crash(self):
        """Kill the server with SIGKILL."""
        self.process.stop()

    def restart(self):
        self.crash()
        self.start()

    def _is_up(self):
        try:
            return self.sql("SELECT 1") == [(1,)]
        except pymysql.OperationalError:
            return False


if __name__ == "__main__":
    with private_server(sys.argv[1], port=int(sys.argv[2])) as running:
        print(f"TEST_{running.product.upper()}={running.port}", flush=True)
        running.process.wait()
