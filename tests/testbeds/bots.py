"""Signs a bot in at a shared server, as its job would."""

import time
import uuid

import httpx

from capabilities.client_keys import parse_client_key, sign_assertion
from server.endpoints.http_guard import RequestGuard, allowed_hosts_and_origins
from server.endpoints.token_endpoint import issuer_app

GRANT = {"grant_type": "client_credentials"}


def token_form(bot):
    """Return the token request of the bot that `remit bot add --json` described."""
    assertion = sign_assertion(
        parse_client_key(bot["private_key"]),
        client_id=bot["client_id"],
        issuer=bot["issuer"],
        assertion_id=uuid.uuid4().hex,
        now_s=int(time.time()),
    )
    return {
        "grant_type": "client_credentials",
        "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
        "client_assertion": assertion,
        "resource": bot["url"],
    }


def bot_token(server, bot):
    with server.http() as http:
        endpoint = http.get("/.well-known/oauth-authorization-server").json()["token_endpoint"]
        return http.post(endpoint, data=token_form(bot)).raise_for_status().json()["access_token"]


def token_endpoint(at):
    """Return an HTTP client of an issuer in this process."""
    app = issuer_app(at, RequestGuard(allowed_hosts_and_origins(at.config.settings.token_endpoint)))
    return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://127.0.0.1")


class Memory:
    tokens = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens
