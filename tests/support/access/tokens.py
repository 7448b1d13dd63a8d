"""Obtains, renews and restricts the tokens of agents and registered programs."""

import re
import time
import uuid
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

import httpx
import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.roles import OperatorVerb
from server.endpoints.token_endpoint import ASSERTION_TYPE
from tests.support.desk import Desk
from tests.system.integration.world import World
from tests.system.security import forge

CLIENT: Final = "client:nightly"
ISSUER: Final = "http://127.0.0.1:8766"
GATEWAY: Final = "http://127.0.0.1:8765/mcp"
OPEN: Final = ("access", "open", "--agent", "nightly", "--article", "one")


@dataclass(frozen=True, slots=True)
class Program:
    """A registered client, and an issuer in this process."""

    desk: Desk
    key: Ed25519PrivateKey
    decision: str
    http: httpx.AsyncClient

    async def asks(self, key: Ed25519PrivateKey | None = None) -> tuple[int, str | None]:
        """Status, and our code where it is refused."""
        now = int(time.time())
        claims = {"iss": CLIENT, "sub": CLIENT, "aud": ISSUER, "iat": now, "exp": now + 60, "jti": str(uuid.uuid4())}
        form = {
            "grant_type": "client_credentials",
            "client_assertion_type": ASSERTION_TYPE,
            "client_assertion": jwt.encode(claims, jwt.Key.load(key or self.key, "EdDSA"), "EdDSA"),
            "resource": GATEWAY,
        }
        told = await self.http.post("/token", data=form)
        return told.status_code, told.json().get("error_description")


def registered(desk: Desk, key: Ed25519PrivateKey, decision: str) -> None:
    """The configuration with a token endpoint and one client."""
    text = desk.settings.read_text()
    for before, after in {
        r'^issuer = ".*"$': f'issuer = "{ISSUER}"',
        r'^audience = ".*"$': f'audience = "{GATEWAY}"',
        r"^(\[http\][^[]*?^port = )\d+$": r"\g<1>8765",
    }.items():
        text = re.sub(before, after, text, count=1, flags=re.MULTILINE)
    client = f'[client.nightly]\npublic_key_file = "clients/nightly.pem"\ndecision = "{decision}"\n'
    desk.settings.write_text(f"{text}\n[token_endpoint]\nenabled = true\n{client}")
    (desk.home / "clients").mkdir()
    (desk.home / "clients" / "nightly.pem").write_bytes(pem(key))


def pem(key: Ed25519PrivateKey) -> bytes:
    """Its public half."""
    form = (serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    return key.public_key().public_bytes(*form)


async def started(at, new=False):
    renewal = TokenRenewal(who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900)
    await renewal.choose_decision(None, new=new, days=1)
    await renewal.check()
    return renewal


def limited(play, uses):
    """A token with one open command, as `remit token issue` makes by default."""
    limits = {"max_uses": uses, "max_bytes": 10_000, "max_open_commands": 1}
    return play.caller(
        authorization_details=[play._publishing("site/blog/*") | {"limits": limits}, forge.query_detail()]
    )


def restricting(world: World, scope: str) -> Callable[[], Awaitable[None]]:
    async def restrict() -> None:
        await world.restrict(scope)

    return restrict
