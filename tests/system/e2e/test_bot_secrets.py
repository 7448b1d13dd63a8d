"""A bot with a client secret, added while a plain `remit up` runs, and used through other people's OAuth clients."""

import json
import sqlite3
import subprocess
from contextlib import closing
from types import SimpleNamespace

import httpx
import httpx2
import jwt
import pytest
from authlib.integrations.httpx_client import OAuth2Client
from mcp.client.auth.extensions.client_credentials import ClientCredentialsOAuthProvider
from mcp.client.client import Client
from mcp.client.streamable_http import streamable_http_client
from standardwebhooks import Webhook

from server.configuration.loader import load_config
from tests.support.access.laptops import credit_proposal, propose
from tests.support.desk import Desk
from tests.testbeds.bots import GRANT, Memory
from tests.testbeds.outcome_receiver import outcome_receiver
from tests.testbeds.shared_server import SharedServer, call

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("bot secrets")]


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("bots")
    with closing(sqlite3.connect(folder / "shop.db", isolation_level=None)) as database:
        database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, credit INTEGER)")
        database.execute("INSERT INTO customer VALUES (1, 'Customer One', 0)")
    desk = Desk(folder / "home")
    assert desk.remit("wrap", "shop", "--database", str(folder / "shop.db"), "--yes").code == 0
    server = SharedServer(desk.home, folder)
    try:
        server.start()
        earlier_token = (desk.home / "tokens/writer").read_text()
        bot = add_bot(desk, "nightly", "--uses", "1")
        with httpx.Client(base_url=bot["url"].removesuffix("/mcp"), trust_env=False, timeout=120) as http:
            yield SimpleNamespace(desk=desk, bot=bot, http=http, earlier_token=earlier_token, log=server.log)
    finally:
        server.stop()


def add_bot(desk, name, *options):
    added = desk.remit("bot", "add", name, "--system", "shop", "--secret", *options)
    assert added.code == 0, added.stderr
    return added.document


def token_of(home, bot):
    response = home.http.post(bot["token_url"], data=GRANT, auth=(bot["client_id"], bot["client_secret"]))
    return response.json()["access_token"]


def works(home, token):
    return "commands" in call(home.http, token, "query_command_status").json()["result"]["structuredContent"]


def propose_credit(home, token, credit, **more):
    tool, arguments = credit_proposal(credit)
    return call(home.http, token, tool, **(arguments | more)).json()["result"]["structuredContent"]


def test_the_first_bot_leaves_other_tokens_valid_and_its_secret_is_stored_nowhere(home):
    assert works(home, home.earlier_token)
    assert works(home, token_of(home, home.bot))
    files = [home.log, *(file for file in home.desk.home.rglob("*") if file.is_file())]
    assert not [file for file in files if home.bot["client_secret"].encode() in file.read_bytes()]


@pytest.mark.parametrize("method", ["client_secret_basic", "client_secret_post"])
def test_authlib_signs_in(home, method):
    options = {"token_endpoint_auth_method": method, "scope": "mcp", "trust_env": False, "timeout": 120}
    with OAuth2Client("nightly", home.bot["client_secret"], **options) as client:
        assert works(home, client.fetch_token(home.bot["token_url"], **GRANT)["access_token"])


@pytest.mark.parametrize("client_id", ["nightly", "client:nightly", "client%3Anightly"])
def test_curl_signs_in(home, client_id):
    login = f"{client_id}:{home.bot['client_secret']}"
    words = ["curl", "-s", "--noproxy", "*", "-u", login, "-d", "grant_type=client_credentials", home.bot["token_url"]]
    assert works(home, json.loads(subprocess.check_output(words))["access_token"])


async def test_the_sdk_discovers_the_endpoint_and_replaces_each_spent_token(home):
    bot = home.bot
    auth = ClientCredentialsOAuthProvider(bot["url"], Memory(), "nightly", bot["client_secret"], issuer=bot["issuer"])
    http = httpx2.AsyncClient(auth=auth, trust_env=False, timeout=120)
    async with http, Client(streamable_http_client(bot["url"], http_client=http)) as sdk:
        assert len({await propose(sdk, credit) for credit in (1, 2, 3)}) == 3


def test_wrong_credentials_are_explained_and_lock_nobody_out(home):
    secret = home.bot["client_secret"]
    for request in (
        {"data": GRANT, "auth": ("nightly", "wrong")},
        {"data": GRANT, "auth": ("nobody", secret)},
        {"data": GRANT | {"client_id": "other"}, "auth": ("nightly", secret)},
        {"data": GRANT | {"client_id": "nightly", "client_secret": "é"}},
        {"data": GRANT, "headers": {"Authorization": "Basic /w=="}},
    ):
        response = home.http.post(home.bot["token_url"], **request)
        assert (response.status_code, response.json()["error_description"]) == (401, "wrong_client_secret")
        assert "remit bot secret" in response.json()["fix"]
    elsewhere = GRANT | {"resource": "https://other.example.org/mcp"}
    assert home.http.post(home.bot["token_url"], data=elsewhere, auth=("nightly", secret)).status_code == 400
    assert works(home, token_of(home, home.bot))


def test_the_gateway_sends_a_bot_without_a_valid_token_to_the_token_endpoint(home):
    token = token_of(home, home.bot)
    claims = jwt.decode(token, options={"verify_signature": False})
    claims |= {name: claims[name] - 3_600 for name in ("iat", "nbf", "exp")}
    key = (home.desk.home / load_config(home.desk.home).settings.issuer.key_file).read_text()
    expired = jwt.encode(claims, jwt.Key.load(key, "EdDSA"), "EdDSA", jwt.get_unverified_header(token))
    responses = [
        call(home.http, each, "query_command_status") for each in (expired, home.bot["client_secret"], "a.!.c")
    ]
    for response in (*responses, home.http.post("/mcp", json={})):
        assert response.status_code == 401
        assert home.bot["token_url"] in response.text
        assert "remit up" not in response.text
        assert "REMIT_TOKEN_FILE" not in response.text


def test_a_bot_at_its_limit_can_preview_and_is_told_how_to_raise_it(home):
    bot = add_bot(home.desk, "small", "--open", "1")
    token = token_of(home, bot)
    assert "command_id" in propose_credit(home, token, 11)
    assert "remit bot set small --open" in propose_credit(home, token, 12)["fix"]
    preview = propose_credit(home, token, 12, preview=True)
    assert preview["accepted"] is False
    assert "would be refused now" in str(preview)
    assert home.desk.remit("bot", "set", "small", "--open", "2").code == 0
    assert "command_id" in propose_credit(home, token_of(home, bot), 12)


async def test_one_command_prints_all_that_a_job_needs_to_propose_and_hear_the_outcome(home):
    with outcome_receiver() as receiver:
        words = ("bot", "add", "tickets", "--system", "shop", "--secret", "--webhook", receiver.url)
        lines = (await home.desk.asks(*words, as_json=False)).stdout.splitlines()
        bot = {name.removeprefix("REMIT_").lower(): value for name, value in (line.split("=") for line in lines)}
        command = propose_credit(home, token_of(home, bot), 21)
        await receiver.hears(command, "needs_approval")
        status = (await home.desk.asks("status", command["command_id"])).document
        (key,) = home.desk.home.glob("operators/*.pem")
        signed = ("--hash", status["approval"]["content_hash"], "--operator-key", str(key))
        approved = await home.desk.asks("approve", command["command_id"], *signed)
        assert approved.code == 0, approved.stderr
        post = await receiver.hears(command, "succeeded")
    assert Webhook(bot["webhook_secret"]).verify(post.body, post.headers)["data"]["executed"] == "yes"
