"""A shop's database behind a plain `remit up`, with bots and a person who decides on their proposals."""

import asyncio
import os
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress

from tests.repo.tree import ROOT
from tests.support.desk import Desk
from tests.support.ports import free_port
from tests.support.sampling import sampled
from tests.testbeds.child import Child
from tests.testbeds.shared_server import SharedServer, is_listening

EXAMPLES = ROOT / "examples/pipelines"
WAIT_MAX_S = sampled(300, full=1_800)
TABLES = """
CREATE TABLE customer (id integer PRIMARY KEY, credit integer);
CREATE TABLE voucher (id integer PRIMARY KEY, issued_by text, amount integer);
WITH RECURSIVE numbers(n) AS (SELECT 0 UNION SELECT n + 1 FROM numbers WHERE n < 1200)
INSERT INTO customer SELECT n, 0 FROM numbers;
"""


class Shop:
    def __init__(self, folder, cleanup):
        self.folder = folder
        self.cleanup = cleanup
        self.desk = Desk(folder / "home")
        journal = {name: value for name, value in os.environ.items() if name == "REMIT_DATABASE_URL"}
        self.server = SharedServer(self.desk.home, folder, journal)
        cleanup.callback(self.server.stop)

    def sql(self, statement):
        return rows(self.folder / "shop.db", statement)

    def add_bot(self, name, *options):
        port = free_port()
        webhook = ("--webhook", f"http://127.0.0.1:{port}/remit")
        added = self.desk.remit("bot", "add", name, "--system", "shop", "--secret", *webhook, *options, as_json=False)
        assert added.code == 0, added.stderr
        variables = dict(line.split("=", 1) for line in added.stdout.splitlines() if line.startswith("REMIT_"))
        return Bot(self.folder / name, variables | {"PORT": str(port)}, self.cleanup)

    def kill_and_restart(self):
        for pid in process_tree(self.server._process.pid):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.server.restart()


class Bot:
    """Runs programs in the bot's own folder, with only the variables that `remit bot add` printed."""

    def __init__(self, folder, variables, cleanup):
        folder.mkdir()
        self.folder = folder
        self.variables = variables | {"PATH": os.environ["PATH"], "HOME": str(folder)}
        self.cleanup = cleanup

    def start(self, name, *command, **variables):
        child = Child(command, self.folder / f"{name}.log", cwd=self.folder, env=self.variables | variables)
        self.cleanup.callback(child.stop)
        return child

    def start_receiver(self):
        receiver = self.start("receiver", sys.executable, EXAMPLES / "receiver.py")
        receiver.wait_for(lambda: is_listening(int(self.variables["PORT"])))
        return receiver

    def outcomes(self):
        """Return the pairs of request ID and final outcome that the receiver has stored."""
        final = "SELECT request_id, outcome FROM outcomes WHERE outcome NOT LIKE 'needs%' ORDER BY request_id, rowid"
        return rows(self.folder / "outcomes.db", final)


@contextmanager
def new_shop(folder, tables=TABLES):
    """Yield a shop whose server has not started yet."""
    with closing(sqlite3.connect(folder / "shop.db")) as database:
        database.executescript(tables)
    with ExitStack() as cleanup:
        shop = Shop(folder, cleanup)
        wrapped = shop.desk.remit("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")
        assert wrapped.code == 0, wrapped.stdout
        yield shop


def commands_of(job):
    return {int(number): command for number, command in re.findall(r"ticket (\d+) (\w+)\n", job.log.read_text())}


async def until(condition):
    async with asyncio.timeout(WAIT_MAX_S):
        while not condition():  # noqa: ASYNC110 (waits for other processes)
            await asyncio.sleep(0.05)


def rows(path, statement):
    with closing(sqlite3.connect(path, timeout=60)) as database:
        return database.execute(statement).fetchall()


def process_tree(root):
    listing = subprocess.check_output(["ps", "-eo", "pid=,ppid="], text=True)
    parents = dict(map(int, line.split()) for line in listing.splitlines())
    tree = [root]
    for member in tree:
        tree += [pid for pid, parent in parents.items() if parent == member]
    return tree
