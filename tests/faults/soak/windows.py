"""A colleague on Windows joins a team's server and uses it. `make test-windows` runs this under Wine.

Wine has Windows' imports, paths, pipes, file locks and encodings, but does not enforce access control lists.
"""

import asyncio
import json
import re
import shutil
import subprocess
from contextlib import ExitStack

import pytest
from mcp.client.client import Client
from mcp.client.stdio import StdioServerParameters, stdio_client

from tests.repo.tree import ROOT
from tests.support.access.laptops import READ, Laptop, credit_proposal, succeeds
from tests.support.access.laptops import shop as shop
from tests.support.desk import Desk
from tests.testbeds.shared_server import shared_server

pytestmark = pytest.mark.services
WINDOWS = ROOT / "build/windows"
USERS = WINDOWS / "prefix/drive_c/users"


class WindowsLaptop(Laptop):
    python = str(WINDOWS / "python")

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.env |= {"PYTHONSAFEPATH": "1", "WINEDLLOVERRIDES": "winebrowser.exe="}  # the test opens the page
        for earlier in USERS.glob("*/.local"):
            shutil.rmtree(earlier)

    @property
    def sign_in_file(self):
        (file,) = USERS.glob("*/.local/state/remit/sign-ins/*.json")
        return file

    def client(self):
        (file,) = USERS.glob("*/.claude.json")
        entry = json.loads(file.read_text())["mcpServers"]["remit"]
        assert entry["command"].endswith("python.exe")
        return Client(stdio_client(StdioServerParameters(command=self.python, args=entry["args"], env=self.env)))

    def call(self, tool, arguments):
        """PowerShell saves a file as UTF-16."""
        given = json.dumps(arguments, ensure_ascii=False).encode("utf-16")
        command = [self.python, "-m", "remit", "call", tool, "-"]
        done = subprocess.run(command, input=given, env=self.env, capture_output=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.decode()


@pytest.fixture
def ann(tmp_path, shop):
    desk = Desk(tmp_path / "home")
    assert desk.remit("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes").code == 0
    with shared_server(desk.home, tmp_path) as server, ExitStack() as stack:
        laptop = WindowsLaptop(tmp_path / "ann", server, stack)
        invited = desk.remit("people", "invite", "ann", "--system", "shop", as_json=False).stdout
        laptop.start_joining(f"{re.search('remit join .*', invited)[0]} --ca Z:{server.certificate}")
        assert desk.remit("people", "confirm", "ann", laptop.create_passkey()).code == 0
        laptop.log_in()
        laptop.connect()
        yield laptop


async def test_join_connect_and_call(ann, shop):
    shop.execute("UPDATE customer SET name = '顧客 Ünal'")
    async with ann.client() as agent, ann.client() as second_window:
        for _ in range(3):
            before = ann.sign_in()["refresh_token"]
            ann.wake_up()
            reads = await asyncio.gather(*(succeeds(each, *READ) for each in (agent, second_window) * 2))
            assert all("顧客 Ünal" in text for text in reads)
            assert ann.sign_in()["refresh_token"] != before
        ann.wake_up()
        assert "顧客 Ünal" in ann.call(*READ)
        command_id = re.search(r"cmd_\w+", ann.call(*credit_proposal(5)))[0]
        assert command_id in await succeeds(agent, *credit_proposal(5))
