"""Fetches a bot's tokens for `remit connect`, with OAuth client credentials. Nothing is written to disk."""

import asyncio
import os
import re
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from _remit import files
from _remit.error_codes import ErrorCode
from adapters.http.network import Proxy
from capabilities.client_keys import KEY_VARIABLE, ClientKey, parse_client_key, sign_assertion
from server.configuration.urls import is_safe_url
from server.endpoints.connect.stdio_proxy import GatewayResponse, NoGatewayResponse, request_json
from server.exits import CommandFailed, ExitCode
from server.gateway.errors import GatewayRefused, standard_refusal
from server.machine import SystemClock, new_secret

_KEY_BYTES_MAX: Final = 16_384
_RENEW_BEFORE_S: Final = 60
_ASSERTION_TYPE: Final = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
_CAUSES: Final = {
    "unknown_key": "the server has no bot with this name",
    "bad_signature": "its key is not the one that `remit bot add` printed",
    "algorithm_mismatch": "its key is not the one that `remit bot add` printed",
    "decision_expired": "its access has ended, and an administrator can run `remit bot renew`",
    "budget_exhausted": "its access is used up, and an administrator can run `remit bot renew`",
    "expired": "this machine's clock is behind the server's",
    "not_yet_valid": "this machine's clock is ahead of the server's",
}


class BotSignIn:
    """The `RenewingTokens` of a bot."""

    def __init__(self, url: str, name: str, key: ClientKey, ca: Path | None, proxy: Proxy | None) -> None:
        self._url = url
        self._name = name
        self._key = key
        self._ca = ca
        self._proxy = proxy
        self._clock = SystemClock()
        self._lock = asyncio.Lock()
        self._current = ""
        self._renew_at_s = 0.0

    async def token(self, *, instead_of: str | None = None) -> str:
        """Return a current access token. `instead_of` is one that the gateway refused. Raises GatewayRefused."""
        async with self._lock:
            if instead_of == self._current or self._clock.boot_s() >= self._renew_at_s:
                await self._renew()
            return self._current

    def ended_error(self, cause: str = "its access has ended") -> GatewayRefused:
        """Return the refusal that says why the bot gets no token. The next call asks for one again."""
        self._renew_at_s = 0.0
        fix = f"The call did nothing, because the bot {self._name} cannot sign in: {cause}. Stop, and report this."
        return GatewayRefused(standard_refusal(ErrorCode.SIGN_IN_NEEDED, fix=fix))

    async def _renew(self) -> None:
        try:
            response = await self._request_token()
            document = response.document
            if response.status in (400, 401):
                code = re.sub("[^a-z_]", "", str(document["error_description"]))[:40]
                raise self.ended_error(_CAUSES.get(code, f"the server refused it ({code})"))
            token, lifetime_s = str(document["access_token"]), int(document["expires_in"])
        except NoGatewayResponse, ValueError, LookupError, TypeError:
            fix = (
                "The Remit server gave the bot no token, so nothing was sent. Retry later, or check the URL, the "
                "network and the server's certificate."
            )
            raise GatewayRefused(standard_refusal(ErrorCode.GATEWAY_UNREACHABLE, fix=fix)) from None
        self._current = token
        self._renew_at_s = self._clock.boot_s() + max(lifetime_s - _RENEW_BEFORE_S, lifetime_s / 2)

    async def _request_token(self) -> GatewayResponse:
        parts = urlsplit(self._url)
        address = f"{parts.scheme}://{parts.netloc}/.well-known/oauth-protected-resource{parts.path}"
        metadata = (await request_json(address, self._ca, self._proxy)).document
        issuer = str(metadata["authorization_servers"][0])
        is_same_resource = str(metadata["resource"]).removesuffix("/") == self._url.removesuffix("/")  # RFC 9728 §3.3
        if not is_same_resource or not is_safe_url(issuer):
            raise self.ended_error("the URL is not the one that `remit bot add` printed")
        client_id, now_s = f"client:{self._name}", self._clock.now_ms() // 1000
        proof = sign_assertion(self._key, client_id=client_id, issuer=issuer, assertion_id=new_secret(), now_s=now_s)
        form = {
            "grant_type": "client_credentials",
            "client_assertion_type": _ASSERTION_TYPE,
            "client_assertion": proof,
            "resource": metadata["resource"],
        }
        return await request_json(f"{issuer}/token", self._ca, self._proxy, form)


def load_bot_key(file: Path | None) -> ClientKey:
    """Read the key from the file, or else from the environment. Raises CommandFailed."""
    from server.configuration.loader import environment_variable  # slow, and only a bot needs it

    if file is not None and not os.path.exists(file):  # the message omits the name, which may be the key itself
        raise CommandFailed(
            ErrorCode.USAGE, "The file of --key-file does not exist.", "Check its path.", ExitCode.USAGE
        )
    text = files.read_text(file, bytes_max=_KEY_BYTES_MAX) if file else environment_variable(KEY_VARIABLE)
    if not text.strip():
        fix = f"Set {KEY_VARIABLE} in the environment that the MCP client gives this command, or pass --key-file."
        raise CommandFailed(ErrorCode.USAGE, "The bot's key is missing.", fix, ExitCode.USAGE)
    try:
        return parse_client_key(text)
    except ValueError:
        fix = (
            "Use all the lines that `remit bot add` printed, from BEGIN PRIVATE KEY to END PRIVATE KEY. "
            "A bot that was added with --secret has no key."
        )
        raise CommandFailed(ErrorCode.USAGE, "The bot's key is not a private key.", fix, ExitCode.USAGE) from None
