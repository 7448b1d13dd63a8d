"""Fetches and renews a system's access token with the request that its `token` table declares."""

import re
from datetime import datetime
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from adapters.http.oauth import token_lifetime_s
from adapters.http.responses import NoReply
from adapters.http.system import HttpSystem
from adapters.http.token_cache import FetchedToken, TokenCache
from adapters.upstream.excerpts import explanation_in
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.quiescence import Bounds
from execution.intents.excerpts import excerpt
from execution.intents.redaction import register_secret
from server.intents.declared.encoding import build_request, render_url
from server.intents.declared.expressions import BadValue, Scope, evaluate, render_templates, render_text
from server.intents.declared.schema import JwtTable, SystemTable
from server.machine import SystemClock

_JWT_BACKDATED_S: Final = 60
"""Allows for a server whose clock is behind."""
_JWT_LIFETIME_S: Final = 600
"""The most that GitHub accepts."""
_UNIX_TIME_MIN: Final = 10**9
_UNIX_MS_MIN: Final = 10**12
_REFUSALS: Final = (200, 400, 401, 403, 404)
"""Without a token, these mean that a setting or secret is wrong. Some systems send every error with 200."""


class DeclaredTokens:
    """The access token of one system in one process. It is kept only in memory."""

    def __init__(self, system: SystemTable, scope: Scope, network: NetworkSettings) -> None:
        assert system.token is not None, "only a system with a token request has these"
        self._system = system
        self._table = system.token
        self._scope = scope
        self._network = network
        self._clock = SystemClock()
        self._cache = TokenCache(lambda: self._clock.boot_s())

    async def get(self) -> str:
        """Return a current token. Raises Unprepared."""
        return await self._cache.get(self._fetch)

    def discard(self) -> None:
        """Fetch a new token next time, because the server rejected this one."""
        self._cache.discard()

    async def _request_token(self) -> CallResponse:
        scope = dict(self._scope)
        if self._table.jwt:
            scope["jwt"] = self._signed_jwt(self._table.jwt)
            register_secret(self, scope["jwt"])
        request = build_request(self._table.call, self._system, scope)
        endpoint = self._endpoint()
        try:
            reply = await endpoint.read(request.method, request.target, request.body, request.headers)
        finally:
            await endpoint.aclose()
        if isinstance(reply, NoReply):
            raise Unprepared(FailureClass.TRANSIENT, "connect_oauth_failed")
        return CallResponse.of(reply)

    def _endpoint(self) -> HttpSystem:
        url = render_url(self._table.url or self._system.url or "", self._scope).partition("?")[0]
        try:
            return HttpSystem(
                url, bounds=Bounds(), headers={}, plain_http=self._system.plain_http, network=self._network
            )
        except ValueError:
            raise BadValue("url_not_configured", "token.url must be https://HOST[:PORT][/PATH]") from None

    async def _fetch(self) -> FetchedToken:
        response = await self._request_token()
        scope = response.add_to_template_scope({})
        token = None if response.is_error else evaluate(self._table.value, scope)
        if not isinstance(token, str) or not token:
            raise self._refusal(response)
        return FetchedToken(token, token_lifetime_s(self._seconds_left(scope)))

    def _refusal(self, response: CallResponse) -> Unprepared:
        """Only the explanatory fields are kept, because a token under an unexpected name is not known as a secret."""
        is_refused = response.status in _REFUSALS and response.body is not None and not response.is_rate_limited
        code = ErrorCode.NOT_AUTHENTICATED if is_refused else "connect_oauth_failed"
        explanation = explanation_in(response.body) or f"HTTP {response.status} without a token"
        message = excerpt(f"The token request failed. {explanation}", list(self._scope["secrets"].values()))
        return Unprepared(FailureClass.TRANSIENT, code, response.retry_after_s, message=message)

    def _seconds_left(self, response: Scope) -> int | None:
        expires = str(evaluate(self._table.expires, response))
        now_s = self._clock.now_ms() / 1000
        if re.fullmatch(r"\d{1,15}(\.\d+)?", expires):
            number = float(expires)
            if number < _UNIX_TIME_MIN:
                return int(number)
            return int((number / 1000 if number >= _UNIX_MS_MIN else number) - now_s)
        try:
            return int(datetime.fromisoformat(expires).timestamp() - now_s)
        except ValueError:
            return None

    def _signed_jwt(self, table: JwtTable) -> str:
        import jwt  # only systems that sign one pay for the import

        issued_s = self._clock.now_ms() // 1000 - _JWT_BACKDATED_S
        try:
            claims = {"iat": issued_s, "exp": issued_s + _JWT_LIFETIME_S, **render_templates(table.claims, self._scope)}
            if isinstance(claims.get("iss"), int):  # an app's ID is often configured as a number
                claims["iss"] = str(claims["iss"])
            headers = {"kid": render_text(table.key_id, self._scope)} if table.key_id else None
            key = jwt.Key.load(render_text(table.key, self._scope), table.algorithm)
            return jwt.encode(claims, key, table.algorithm, headers)
        except BadValue, jwt.PyJWTError, ValueError, TypeError:
            # The library's message can quote the key. Replacing the secret ends the wait.
            message = f"The secret in token.jwt is not a private key for {table.algorithm}, or a claim has no value."
            raise Unprepared(FailureClass.TRANSIENT, ErrorCode.NOT_AUTHENTICATED, message=message) from None
