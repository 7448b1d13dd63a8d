"""A large PostgreSQL journal is backed up while it takes writes. TEST_FULL=1 uses 20,000 commands."""

import asyncio
import itertools
import subprocess
import sys

import psycopg
import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.administration import issue
from tests.support.backups import new_identity, set_backup
from tests.support.desk import Desk
from tests.support.sampling import sampled
from tests.system.cluster.deployment import configure
from tests.system.e2e.world import environment
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.services
COMMANDS = sampled(500, full=20_000)
AT_ONCE = 25
MEASURED_BACKUP = """
import re, sys
from server.cli.main import run
code = run(["backup", *sys.argv[1:]])
print(re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
sys.exit(code)
"""
BLOCKED_BY_BACKUP = """
SELECT count(*) FROM pg_stat_activity WHERE pg_blocking_pids(pid) && ARRAY(
    SELECT pid FROM pg_stat_activity WHERE application_name = 'backup')
"""


def back_up(desk, file, url):
    """Return the peak memory of the process in KiB."""
    command = [sys.executable, "-c", MEASURED_BACKUP, file, "--home", desk.home]
    variables = environment(REMIT_DATABASE_URL=f"{url}&application_name=backup")
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return int(done.stdout.split()[-1])


async def test_the_copy_verifies_no_write_waits_and_memory_does_not_grow(postgres_url, tmp_path):
    desk, key = WrapDesk(tmp_path / "home"), tmp_path / "key.txt"
    await desk.wrapped("notes", command=Upstream(tmp_path / "server", tool("save")).command)
    set_backup(desk, recipients=[new_identity(key)])
    configure(desk.home, limits={"open_commands": 10**6, "proposals_per_day": 10**6})
    assert (await desk.asks("ls")).code == 0
    assert (await desk.asks("move-to-postgresql", postgres_url)).code == 0
    numbers = itertools.count()
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        tools = at.tools()

        async def propose():
            given = {"arguments": {"text": f"note {next(numbers)}"}, "wait_seconds": 0}
            call = IncomingToolCall(name="propose_notes_save", arguments=given, caller=at.token_file(), envelope=given)
            result = (await tools.call(call)).result.model_dump()
            assert "command_id" in result, result

        async def fill(count):
            for done in range(0, count, AT_ONCE):
                if done % 1_000 == 0:  # a token does not last for all of them
                    await issue(desk, "--intent", "notes", "--uses", "100000", "--open", "100000")
                    with psycopg.connect(postgres_url) as database:
                        database.execute("ANALYZE")  # the test server does not do this by itself
                await asyncio.gather(*(propose() for _ in range(AT_ONCE)))
            assert (await desk.asks("checkpoint")).code == 0

        await fill(COMMANDS // 10)
        small_kib = await asyncio.to_thread(back_up, desk, tmp_path / "small", postgres_url)
        await fill(COMMANDS - COMMANDS // 10)
        backing_up = asyncio.create_task(asyncio.to_thread(back_up, desk, tmp_path / "large", postgres_url))
        with psycopg.connect(postgres_url, autocommit=True) as watcher:
            while not backing_up.done():
                writing = asyncio.create_task(propose())
                while not (await asyncio.wait([writing], timeout=0.01))[0]:
                    assert watcher.execute(BLOCKED_BY_BACKUP).fetchone() == (0,)
                await writing
        large_kib = await backing_up
    print(f"{small_kib} KiB for {COMMANDS // 10} commands, {large_kib} KiB for {COMMANDS}; {next(numbers)} in all")
    assert large_kib <= 1.5 * small_kib
    drill = Desk(tmp_path / "drill")
    assert (await drill.asks("restore", str(tmp_path / "large"), "--identity", str(key))).code == 0
    verified = (await drill.asks("verify")).document
    assert verified["ok"]
    assert verified["commands"] >= COMMANDS
