"""The guide's nightly change runs as it is written, from the printed line and in cron's environment."""

import os
import re
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.cron import cron_command
from tests.support.manual import blocks
from tests.system.pipelines.shop import new_shop

pytestmark = pytest.mark.services
CARTS = "CREATE TABLE cart (id integer PRIMARY KEY, status text, updated_at text);"
OLD_CART = "INSERT INTO cart (status, updated_at) VALUES ('open', '2020-01-01')"
FAKE_DATE = '#!/bin/sh\nexec /bin/date -d "$(cat "$HOME/night")" "$@"\n'


class Machine:
    """The user's shell and cron, with a home folder whose name needs escaping in both."""

    def __init__(self, shop):
        self.shop = shop
        self.home = shop.folder / "100% ann's"
        self.home.mkdir()
        (shop.folder / "date").write_text(FAKE_DATE)
        (shop.folder / "date").chmod(0o700)

    def change(self, statement, times=1):
        with closing(sqlite3.connect(self.shop.folder / "shop.db", timeout=60)) as database, database:
            database.executemany(statement, [()] * times)

    def open_carts(self):
        return self.shop.sql("SELECT count(*) FROM cart WHERE status = 'open'")[0][0]

    def type(self, script):
        path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
        variables = {"PATH": path, "HOME": str(self.home), "REMIT_HOME": str(self.shop.desk.home)}
        done = subprocess.run(["sh", "-ec", script], cwd=self.home, env=variables, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def approve(self, status):
        desk = self.shop.desk
        command = re.search(r"command_id: (\w+)", status)[1]
        desk.remit("watch", command)
        shown = desk.remit("approve", command, "--show").document
        (key,) = (desk.home / "operators").glob("*.pem")
        assert desk.remit("approve", command, "--hash", shown["content_hash"], "--operator-key", str(key)).code == 0
        return command

    def run_night(self, line, day):
        (self.home / "night").write_text(f"2030-02-{day:02}")
        variables = {"PATH": f"{self.shop.folder}:/usr/bin:/bin", "HOME": str(self.home), "SHELL": "/bin/sh"}
        done = subprocess.run(["sh", "-c", cron_command(line)], cwd="/", env=variables, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr


@pytest.fixture
def machine(tmp_path):
    with new_shop(tmp_path, CARTS) as shop:
        shop.server.start()
        yield Machine(shop)


def test_the_printed_line_runs_each_night_and_once_in_a_night(machine):
    first_run, schedule = (block for _, block in blocks("docs/guides/pipelines.md") if "carts.key" in block)
    machine.change(OLD_CART)
    example = machine.approve(machine.type(first_run))
    assert machine.shop.desk.remit("watch", example).code == 0
    *_, advice, line = machine.type(schedule.replace("COMMAND", example)).splitlines()
    assert line.startswith("0 3 * * * ")
    inline = machine.type(advice.replace("KEY_FILE", "carts.key")).strip()

    machine.change(OLD_CART, 3)
    assert machine.run_night(line, 1) == (0, "")
    assert machine.open_carts() == 0
    machine.change(OLD_CART, 501)
    assert machine.run_night(line, 1) == (0, "")
    code, printed = machine.run_night(line, 2)
    assert code == 1
    assert "501 rows" in printed
    assert machine.open_carts() == 501

    machine.change("DELETE FROM cart")
    assert machine.run_night(inline, 3) == (0, "")

    machine.change(OLD_CART)
    job = machine.home / "carts.json"
    job.write_text(job.read_text().replace("30 days", "3 days"))
    code, printed = machine.run_night(line, 4)
    assert code == 6
    assert "does not cover this value of statements" in printed
    assert machine.open_carts() == 1

    machine.type("remit freeze on --all --reason test")
    machine.approve(printed)
    assert machine.run_night(line, 4)[0] == 7
    assert machine.open_carts() == 1
