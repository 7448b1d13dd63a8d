"""A bot on a shared server behind nginx, with `remit connect` and with the MCP SDK's own OAuth client."""

import json
import re
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import httpx2
import pytest
from mcp.client.auth.extensions.client_credentials import SignedJWTParameters
from mcp.client.client import Client
from mcp.client.oauth import ClientCredentialsAuth
from mcp.client.stdio import StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client

from tests.repo.tree import ROOT
from tests.support.access.laptops import READ, credit_proposal, is_refused, propose, succeeds
from tests.support.desk import Desk
from tests.support.operators import key_of
from tests.testbeds.shared_server import shared_server

pytestmark = pytest.mark.services


@pytest.fixture
def team(tmp_path):
    with closing(sqlite3.connect(tmp_path / "shop.db", isolation_level=None)) as database:
        database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, credit INTEGER)")
        database.execute("INSERT INTO customer VALUES (1, 'Customer One', 0)")
    desk = Desk(tmp_path / "home")
    assert desk.remit("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes").code == 0
    ann = f'\n[operator.ann]\nkey = "{key_of("ann").public_key().encode()}"\nroles = ["use", "approve"]\n'
    desk.settings.write_text(desk.settings.read_text() + ann)
    with shared_server(desk.home, tmp_path) as server:
        yield desk, server


def connected(server, name, key):
    words = ["-m", "remit", "connect", f"{server.url}/mcp", "--bot", name, "--ca", str(server.certificate)]
    return Client(stdio_client(StdioServerParameters(command=sys.executable, args=words, env={"REMIT_BOT_KEY": key})))


def sdk_client(server, bot):
    name = bot["client_id"]
    signer = SignedJWTParameters(issuer=name, subject=name, signing_key=bot["private_key"], signing_algorithm="ES256")
    sign = signer.create_assertion_provider()
    # Version 1 of the SDK names the issuer with a slash.
    auth = ClientCredentialsAuth(
        bot["url"],
        issuer=bot["issuer"],
        client_id=name,
        assertion_provider=lambda issuer: sign(issuer.removesuffix("/") + "/"),
        scopes=[],
        http_client_factory=lambda: httpx2.AsyncClient(verify=server.tls, trust_env=False),
    )
    return httpx2.AsyncClient(auth=auth, verify=server.tls, trust_env=False, timeout=120)


async def test_a_bot_works_without_a_browser_for_its_owner_until_it_is_removed(team):
    desk, server = team
    scope = ("--owner", "ann", "--system", "shop", "--until", "30d")
    bot = (await desk.asks("bot", "add", "nightly", *scope, "--table", "customer")).document
    report = await desk.asks("bot", "add", "report", *scope, "--read-only", as_json=False)
    assert re.fullmatch(r"-----BEGIN[^:]+ KEY-----\n", report.stdout)
    secret = bot["private_key"].splitlines()[1].encode()
    assert not [file for file in desk.home.rglob("*") if file.is_file() and secret in file.read_bytes()]

    async with sdk_client(server, bot) as http, Client(streamable_http_client(bot["url"], http_client=http)) as sdk:
        waiting = [await propose(sdk, 1), await propose(sdk, 2)]
        # The previews must end first: one that ends while Ann is read-only is refused.
        for command_id in waiting:
            await desk.asks("watch", command_id)
        assert (await desk.asks("status", waiting[0])).document["person"] == "ann"
        await desk.asks("people", "set", "ann", "--read-only")
        assert not [tool for tool in (await sdk.session.list_tools()).tools if tool.name.startswith("propose_")]
        await desk.asks("people", "set", "ann", "--no-read-only")

    async with connected(server, "report", report.stdout) as reader:
        assert "Customer One" in await succeeds(reader, *READ)
        assert not [tool for tool in (await reader.list_tools()).tools if tool.name.startswith("propose_")]
    async with connected(server, "nightly", report.stdout) as impostor:
        assert "key is not the one" in await is_refused(impostor, *READ, code="sign_in_needed")

    async with connected(server, "nightly", bot["private_key"]) as job:
        renewed = (await desk.asks("bot", "renew", "nightly", "--until", "90d")).document
        assert (renewed["tables"], renewed["until"] > bot["until"]) == (["shop:customer"], True)
        waiting.append(await propose(job, 3))
        await desk.asks("watch", waiting[-1])
        assert sorted((await desk.asks("bot", "remove", "nightly")).document["cancelled"]) == sorted(waiting)
        await is_refused(job, *READ, code="sign_in_needed")
        await is_refused(job, *credit_proposal(4), code="sign_in_needed")
    assert [each["name"] for each in (await desk.asks("bot", "ls")).document["bots"]] == ["report"]


def test_the_guides_script_proposes_a_change_as_a_bot(team):
    desk, server = team
    bot = desk.remit("bot", "add", "nightly", "--owner", "ann", "--system", "shop", "--until", "90d").document
    (script,) = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/pipelines.md").read_text(), re.DOTALL)
    script = script.replace('"https://remit.example.org/mcp"', f'"{server.url}/mcp", "--ca", "{server.certificate}"')
    variables = {"PATH": str(Path(sys.executable).parent), "REMIT_BOT_KEY": bot["private_key"]}
    done = subprocess.run([sys.executable, "-c", script], env=variables, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    status = desk.remit("status", json.loads(done.stdout)["command_id"]).document
    assert (status["state"], status["person"]) == ("AWAITING_APPROVAL", "ann")
