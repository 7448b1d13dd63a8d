"""The guide's nightly change runs as it is written, also on its second night."""

import json
import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.manual import blocks
from tests.system.pipelines.shop import EXAMPLES, new_shop

pytestmark = pytest.mark.services
OLD_CART = "INSERT INTO cart (status, updated_at) VALUES ('open', '2020-01-01')"
FAKE_DATE = '#!/bin/sh\n[ "$1" = -d ] && echo 2030-01-01 || echo "$NIGHT"\n'


def test_the_same_change_runs_each_night_and_once_in_a_night(tmp_path):
    setup, job = (block for _, block in blocks("docs/guides/pipelines.md") if "carts.env" in block)
    shutil.copy(EXAMPLES / "call.sh", tmp_path)
    (tmp_path / "date").write_text(FAKE_DATE)
    (tmp_path / "date").chmod(0o700)
    path = os.pathsep.join([str(tmp_path), str(Path(sys.executable).parent), os.environ["PATH"]])
    cart = "CREATE TABLE cart (id integer PRIMARY KEY, status text, updated_at text);"
    with new_shop(tmp_path, cart) as shop:

        def run(script, night=""):
            variables = {"PATH": path, "HOME": str(tmp_path), "REMIT_HOME": str(shop.desk.home), "NIGHT": night}
            done = subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=variables, capture_output=True, text=True)
            assert done.returncode == 0, done.stdout + done.stderr
            return done.stdout

        run(setup)
        shop.server.start()
        for night in ("2030-02-01", "2030-02-02"):
            with closing(sqlite3.connect(tmp_path / "shop.db", timeout=60)) as database, database:
                database.execute(OLD_CART)
            command_id = json.loads(run(job, night))["command_id"]
            assert shop.desk.remit("watch", command_id).code == 0
            assert run(job, night) == ""
        assert shop.sql("SELECT status FROM cart") == [("closed",), ("closed",)]
