"""The manual's command loads a journal's dump, also if PostgreSQL's tools are newer than the server."""

import os
import re
import subprocess
from pathlib import Path

import psycopg
import pytest

from tests.repo.tree import text
from tests.support.availability import require_service
from tests.testbeds.postgres_cluster import private_postgres, program


@pytest.mark.services
def test_the_newest_tools_load_a_dump(tmp_path):
    require_service("the current PostgreSQL", dump := program("pg_dump", "current"))
    (command,) = re.findall(r"`(pg_restore [^`]+)`", text("docs/guides/backup-and-upgrade.md"))
    with private_postgres() as server:
        server.sql("CREATE TABLE commands AS SELECT 7 AS id")
        subprocess.run([dump, "-Fc", "-f", tmp_path / "FILE", server.url()], check=True)
        empty = server.create_database("restored")
        variables = {"PATH": f"{Path(dump).parent}:{os.defpath}"}
        subprocess.run(["sh", "-c", command.replace("URL", empty)], cwd=tmp_path, env=variables, check=True)
        with psycopg.connect(empty) as restored:
            assert restored.execute("SELECT id FROM commands").fetchall() == [(7,)]
