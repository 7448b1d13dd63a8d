"""Upgrades two public applications under a running `remit up`, and then dumps and restores their databases.

It installs them from PyPI, so only `make test-upgrades` and `make soak` run it.
"""

import asyncio
import json
import subprocess
import sys
from contextlib import asynccontextmanager

from tests.adapters.database.applications import JupyterHub, Wagtail
from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.laptop import Laptop, call, reach
from tests.adapters.database.wrapping import change, target
from tests.support.pypi import run
from tests.testbeds.mysql_server import HOST
from tests.testbeds.postgres_cluster import program

FOLLOWING_MAX_S = 60


class Agent:
    def __init__(self, laptop, client):
        self.laptop = laptop
        self.client = client

    async def rows(self, sql):
        result = (await call(self.client, "query_shop_sql", arguments={"sql": sql}))["untrusted"]
        return result.get("rows", result.get("code"))

    async def change(self, sql):
        return await self._approved(await call(self.client, "propose_shop_sql", arguments=change(sql)))

    async def undo(self, status):
        return await self._approved(await call(self.client, "propose_undo", command_id=status["command_id"]))

    async def _approved(self, status):
        await reach(self.client, status, "AWAITING_APPROVAL")
        digest = self.laptop.remit("approve", status["command_id"], "--show")["content_hash"]
        self.laptop.remit("approve", status["command_id"], "--hash", digest, "--operator-key", self.laptop.operator_key)
        return await reach(self.client, status, "SUCCESS")

    async def wait_for_tables(self, tables):
        async with asyncio.timeout(FOLLOWING_MAX_S):
            for table in tables:
                while isinstance(await self.rows(f"SELECT count(*) FROM {table}"), str):  # noqa: ASYNC110 (no event to wait for)
                    await asyncio.sleep(2)

    def lost_commands(self):
        done = subprocess.run(
            [sys.executable, "-m", "remit", "audit", "--json"], env=self.laptop.env, stdout=subprocess.PIPE
        )
        return [finding["command_id"] for finding in json.loads(done.stdout)["findings"]]


def tables_of(bed):
    query = f"SELECT table_name FROM information_schema.tables WHERE table_schema = '{bed.schema}'"
    return {name for (name,) in bed.sql(query)}


@asynccontextmanager
async def upgraded(application, bed, table, column):
    """Yield an agent after the upgrade, which has then undone its earlier change of a text column."""
    application.install()
    laptop = Laptop(application.folder)
    laptop.remit("wrap", "shop", "--database", target(bed), "--yes")
    earlier_tables = tables_of(bed)
    with laptop.up():
        async with laptop.client() as client:
            agent = Agent(laptop, client)
            query = f"SELECT {column} FROM {table} WHERE id = 1"
            original = bed.sql(query)
            changed = await agent.change(f"UPDATE {table} SET {column} = 'changed' WHERE id = 1")
            application.upgrade()
            added = tables_of(bed) - earlier_tables
            assert added
            await agent.wait_for_tables(sorted(added))
            await agent.undo(changed)
            assert bed.sql(query) == original
            activity = str(laptop.remit("acts"))
            assert all(name in activity for name in added), activity
            yield agent


async def check_restore(agent, bed, deletion, child, later, dump, restore):
    """Delete the rows of a new table before the dump, and undo that after the restore, which loses a later change."""
    rows = bed.sql(f"SELECT * FROM {child}")
    assert rows
    deleted = await agent.change(deletion)
    run(*dump)
    lost = await agent.change(later)
    run(*restore)
    assert agent.lost_commands() == [lost["command_id"]]
    assert bed.sql(f"SELECT * FROM {child}") == []
    await agent.undo(deleted)
    assert bed.sql(f"SELECT * FROM {child}") == rows
    bed.sql("CREATE TABLE latest (id integer PRIMARY KEY)")
    await agent.wait_for_tables(["latest"])


async def test_wagtail_on_postgresql(pg, tmp_path):
    async with upgraded(Wagtail(pg, tmp_path), pg, "auth_user", "first_name") as agent:
        assert await agent.rows("SELECT password FROM auth_user") == "permission_denied"
        assert await agent.rows("SELECT theme FROM wagtailusers_userprofile") == []
        table = "wagtailcore_uploadedfile"
        await agent.change(f"INSERT INTO {table} (file, uploaded_by_user_id) VALUES ('a.png', 1)")
        archive = tmp_path / "dump"
        dump = [program("pg_dump"), "--format=custom", f"--file={archive}", pg.owner_url]
        restore = [program("pg_restore"), "--clean", "--single-transaction", f"--dbname={pg.owner_url}", archive]
        later = "UPDATE auth_user SET last_name = 'Lee' WHERE id = 1"
        await check_restore(agent, pg, f"DELETE FROM {table} WHERE file = 'a.png'", table, later, dump, restore)


async def test_jupyterhub_on_mysql(new_mysql_bed, tmp_path):
    bed = new_mysql_bed("mysql")
    async with upgraded(JupyterHub(bed, tmp_path), bed, "api_tokens", "note") as agent:
        await agent.change("INSERT INTO shares (owner_id, user_id, created_at) VALUES (1, 1, '2030-01-01')")
        script = tmp_path / "dump.sql"
        login = ["--no-defaults", f"-h{HOST}", f"-P{bed.server.port}", f"-u{bed.owner}", f"-p{OWNER_PASSWORD}"]
        dump = ["mysqldump", *login, "--routines", f"--result-file={script}", bed.name]
        restore = ["mariadb", *login, "--abort-source-on-error", f"--execute=source {script}", bed.name]
        later = "UPDATE roles SET description = 'changed' WHERE name = 'admin'"
        await check_restore(agent, bed, "DELETE FROM users WHERE name = 'ann'", "shares", later, dump, restore)
        assert await agent.rows("SELECT hashed FROM api_tokens") == "permission_denied"
