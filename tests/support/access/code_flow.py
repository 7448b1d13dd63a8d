"""Runs the authorization-code flow between a client, the issuer and the console."""

import hashlib
from contextlib import asynccontextmanager

import httpx
import pytest
from sqlalchemy import text as sql

from capabilities import base64url
from capabilities.keys import load_operator_key
from server.app import SystemClock, UlidGenerator, open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.endpoints.http_guard import RequestGuard, allowed_hosts_and_origins
from server.endpoints.token_endpoint import issuer_app
from server.gateway.errors import GatewayRefused
from server.setup.installing.init_home import create_home
from tests.server.console.visitor import Visitor
from tests.support.desk import OPERATOR, Desk
from tests.support.operators import key_of

ORIGIN = "https://remit.example.org"
CALLBACK = "https://claude.ai/api/mcp/auth_callback"
VERIFIER = "v" * 43
STATE = "a b&c=é"
CHOICES = {"publish/blog": "on", "agent": "claude", "days": "30", "proposals": "5"}
PEOPLE = f"""
[team]
url = "{ORIGIN}"
[operator.ann]
key = "{key_of("ann").public_key().encode()}"
roles = ["use"]
intents = ["publish"]
[operator.ben]
key = "{key_of("ben").public_key().encode()}"
roles = ["use", "approve"]
"""


class Flow:
    """A client and an operator. All requests go to in-process applications."""

    def __init__(self, desk, at, http):
        self.desk, self.at, self.http = desk, at, http
        self.client_id = ""

    async def log_in(self, at):
        self.operator = Visitor(console_app(at))
        await self.operator.logs_in(key=load_operator_key(self.desk.home / "operators" / f"{OPERATOR}.pem"))

    async def register(self, **changes):
        metadata = {"client_name": "Claude", "redirect_uris": [CALLBACK], "token_endpoint_auth_method": "none"}
        body = (await self.http.post("/register", json=metadata | changes)).json()
        self.client_id = body.get("client_id", self.client_id)
        return body

    async def authorize(self, **changes):
        query = {
            "response_type": "code",
            "client_id": self.client_id,
            "redirect_uri": CALLBACK,
            "code_challenge": base64url.encode(hashlib.sha256(VERIFIER.encode()).digest()),
            "code_challenge_method": "S256",
            "resource": f"{ORIGIN}/mcp",
            "scope": "offline_access",
            "state": STATE,
        }
        return await self.http.get("/authorize", params=query | changes)

    async def consent_path(self):
        return httpx.URL((await self.authorize()).headers["location"]).raw_path.decode()

    async def submit(self, path, **fields):
        return (await self.operator.submit(await self.operator.get(path), path, **fields)).json()

    async def code(self, **choices):
        prepared = await self.submit(await self.consent_path(), **CHOICES | choices)
        params = httpx.URL((await self.submit(prepared["go"]))["go"]).params
        assert (params["state"], params["iss"]) == (STATE, ORIGIN)
        return params["code"]

    async def token(self, **form):
        return (await self.http.post("/token", data={"client_id": self.client_id} | form)).json()

    async def exchange(self, code, **changes):
        form = {"code": code, "code_verifier": VERIFIER, "redirect_uri": CALLBACK, "resource": f"{ORIGIN}/mcp"}
        return await self.token(grant_type="authorization_code", **form | changes)

    async def refresh(self, tokens, **changes):
        return await self.token(grant_type="refresh_token", refresh_token=tokens["refresh_token"], **changes)

    async def claims(self, tokens):
        return (await self.at.tools().gateway.authenticate(tokens["access_token"])).claims

    async def assert_cut_off(self, tokens):
        assert (await self.refresh(tokens))["error"] == "invalid_grant"
        with pytest.raises(GatewayRefused) as refused:
            await self.claims(tokens)
        assert refused.value.refusal.code == "revoked"

    async def write(self, statement):
        assert await self.at.store.transact(lambda conn: conn.execute(sql(statement)).rowcount)


@asynccontextmanager
async def issuer(desk, client_id=""):
    async with open_installation(load_config(desk.home)) as at:
        section = at.config.settings.token_endpoint
        transport = httpx.ASGITransport(app=issuer_app(at, RequestGuard(allowed_hosts_and_origins(section))))
        async with httpx.AsyncClient(transport=transport, base_url=section.url()) as http:
            flow = Flow(desk, at, http)
            flow.client_id = client_id
            yield flow


@pytest.fixture
def desk(tmp_path):
    create_home(tmp_path / "home", clock=SystemClock(), ids=UlidGenerator(), operator=OPERATOR)
    made = Desk(tmp_path / "home")
    assert made.remit("intent", "new", "ticket", "--url", "http://127.0.0.1", "--enable").code == 0
    made.settings.write_text(made.settings.read_text() + PEOPLE)
    return made


@pytest.fixture
async def flow(desk):
    """Ann, and a client that has its own OAuth."""
    async with issuer(desk) as made:
        made.operator = Visitor(console_app(made.at), ORIGIN)
        await made.operator.logs_in("ann")
        await made.register(client_name="Claude Code (remit)")
        yield made
