"""Fetches and renews OAuth 2.0 access tokens with the client credentials grant (RFC 6749 §4.4)."""

import base64
import re
from collections.abc import Callable
from typing import Final
from urllib.parse import quote_plus, urlencode, urlsplit

from _remit.error_codes import ErrorCode
from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import Reply, parse_object, text_field
from adapters.http.system import HttpSystem
from adapters.http.token_cache import FetchedToken, TokenCache
from adapters.http.unjournaled import send_unjournaled
from execution.core.outcomes import FailureClass, Landed, Receipt, Unprepared, Unsent, WriteOutcome
from execution.core.quiescence import Bounds

DEADLINE_S: Final = 5.0
RENEW_EARLY_S: Final = 300
ASSUMED_LIFETIME_S: Final = 600
"""For a token whose response has no `expires_in`. A 401 ends it sooner."""


def token_lifetime_s(expires_in: object) -> float:
    """Return how long to use a token before renewing it. Some servers send `expires_in` as a string."""
    lifetime_s = float(str(expires_in)) if re.fullmatch(r"\d{1,12}(\.\d+)?", str(expires_in)) else ASSUMED_LIFETIME_S
    return max(lifetime_s - RENEW_EARLY_S, lifetime_s / 2)


class AccessTokens:
    """The access token of one OAuth client. `now` returns seconds. `basic` sends the credentials in a header."""

    def __init__(
        self,
        url: str,
        client_id: str,
        secret: str,
        scope: str,
        now: Callable[[], float],
        *,
        network: NetworkSettings = DIRECT,
        audience: str = "",
        basic: bool = False,
        plain_http: bool = False,
    ) -> None:
        parts = urlsplit(url)
        login = base64.b64encode(f"{quote_plus(client_id)}:{quote_plus(secret)}".encode()).decode()
        origin, headers = f"{parts.scheme}://{parts.netloc}", {"Authorization": f"Basic {login}"} if basic else {}
        self._system = HttpSystem(origin, bounds=Bounds(), headers=headers, plain_http=plain_http, network=network)
        form = {"grant_type": "client_credentials"} | (
            {} if basic else {"client_id": client_id, "client_secret": secret}
        )
        form |= {name: value for name, value in (("scope", scope), ("audience", audience)) if value}
        self._path = path_and_query(url)
        self._body = urlencode(form).encode()
        self._cache = TokenCache(now)

    async def get(self) -> str | Unsent:
        """Return a current token, or the reason why none could be fetched."""
        try:
            return await self._cache.get(self._fetch)
        except Unprepared as failure:
            return Unsent(code=failure.code)

    def discard(self) -> None:
        """Fetch a new token next time, because the server rejected this one."""
        self._cache.discard()

    async def _fetch(self) -> FetchedToken:
        fetched: list[FetchedToken] = []

        def read_token(reply: Reply) -> WriteOutcome:
            if reply.status != 200:
                is_refused = reply.status in (400, 401)
                return Unsent(code=ErrorCode.NOT_AUTHENTICATED if is_refused else f"http_{reply.status}")
            granted = parse_object(reply.body)
            lifetime_s = token_lifetime_s(granted.get("expires_in"))
            fetched.append(FetchedToken(text_field(granted, "access_token"), lifetime_s))
            return Landed(receipt=Receipt(resource_id="access_token"))

        form = "application/x-www-form-urlencoded"
        request = self._system.write("POST", self._path, self._body, judge=read_token, content_type=form)
        result = await send_unjournaled(request, DEADLINE_S)
        if isinstance(result, Landed):
            return fetched[0]
        if result.code == ErrorCode.NOT_AUTHENTICATED:
            raise Unprepared(FailureClass.TRANSIENT, result.code)
        raise Unprepared(FailureClass.TRANSIENT, "oauth_unavailable")
