"""An ES256 token has two valid signatures. Both are accepted, and both count as the same token."""

import json

import jwt
import pytest

from capabilities import base64url
from capabilities.jwks import KeySet, write_key_set
from capabilities.jws import P256_ORDER
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.support.desk import OPERATOR, Desk
from tests.system.security.forge import EC_KEY


@pytest.fixture
def desk(tmp_path):
    made = Desk(tmp_path / "home")
    assert made.remit("init", "--operator", OPERATOR).code == 0
    return made


@pytest.fixture(params=["low S first", "high S first"])
def spellings(request, desk, tmp_path):
    assert desk.remit("token", "issue", "--agent", "writer", "--uses", "1", "--out", str(tmp_path / "token")).code == 0
    claims = json.loads(base64url.decode((tmp_path / "token").read_text().split(".")[1]))
    write_key_set(next(desk.home.rglob("*jwks*.json")), KeySet.of([EC_KEY.verification_key()]))
    key = jwt.Key.load(EC_KEY.private, "ES256")
    signed, _, encoded = jwt.encode(claims, key, "ES256", {"kid": EC_KEY.kid, "typ": "at+jwt"}).rpartition(".")
    signature = base64url.decode(encoded)
    s = int.from_bytes(signature[32:])
    values = sorted((s, P256_ORDER - s), reverse=request.param == "high S first")
    return [f"{signed}.{base64url.encode(signature[:32] + value.to_bytes(32))}" for value in values]


async def test_token_use_count_and_revocation_do_not_depend_on_signature_bytes(desk, spellings):
    first, second = spellings
    async with open_installation(load_config(desk.home)) as installation:

        async def propose(token, article_id, content="Text"):
            capability = installation.verifier().verify(token, installation.clock.now_ms() // 1000)
            article = {"article_id": article_id, "version": 1, "site": "blog", "title": "T", "content": content}
            arguments = article | {"wait_seconds": 0}
            call = IncomingToolCall(
                name="propose_publish", arguments=arguments, caller=lambda: capability, envelope=arguments
            )
            return (await installation.tools().call(call)).result

        accepted = await propose(first, "one")
        assert (await propose(second, "one")).command_id == accepted.command_id
        assert (await propose(second, "two")).code == "token_exhausted"
        assert (await propose(first, "three", content=first)).code == "credential_in_arguments"
        assert (await propose(second, "one")).code == "revoked"
