"""Renders the credentials of a declared system."""

import asyncio
import base64
from functools import partial
from typing import Final
from urllib.parse import parse_qsl

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from adapters.http.oauth import AccessTokens
from adapters.http.responses import Reply
from adapters.upstream.calls import SIGN_IN_NEEDED
from adapters.upstream.responses import CallResponse
from adapters.upstream.sign_ins import StoredSignIn
from execution.core.outcomes import FailureClass, Unprepared, Unsent
from execution.intents.redaction import register_secret
from server.intents.declared.encoding import render_headers, render_url
from server.intents.declared.expressions import Scope, render_text, root_names
from server.intents.declared.outcomes import reports_expired_token
from server.intents.declared.schema import SystemTable
from server.intents.declared.tokens import DeclaredTokens

_URL_SECRET_CHARS_MIN: Final = 16
"""A shorter value in the query of a secret URL is an option, such as a version, that occurs in ordinary text."""


class SystemCredentials:
    """The headers and query parameters that every request to a system carries."""

    def __init__(
        self, system: SystemTable, scope: Scope, network: NetworkSettings, sign_in: StoredSignIn | None = None
    ) -> None:
        text = partial(render_text, scope=scope)
        self._system = system
        self._scope = scope
        self._tokens: AccessTokens | DeclaredTokens | StoredSignIn | None = sign_in
        self._login: dict[str, str] = {}
        if system.bearer:
            self._login = render_headers({"authorization": f"Bearer {system.bearer}"}, scope)
        if system.basic:
            login = f"{text(system.basic.user)}:{text(system.basic.password)}"
            encoded = base64.b64encode(login.encode()).decode()
            self._login = {"authorization": f"Basic {encoded}"}
            register_secret(self, encoded.rstrip("="))
        if system.token:
            self._tokens = DeclaredTokens(system, scope, network)
        if oauth := system.oauth:
            self._tokens = AccessTokens(
                text(oauth.token_url),
                text(oauth.client_id),
                text(oauth.client_secret),
                text(oauth.scope),
                asyncio.get_running_loop().time,
                network=network,
                audience=text(oauth.audience),
                basic=oauth.basic,
                plain_http=system.plain_http,
            )
        self._url_query = dict(parse_qsl(render_url(system.url or "", scope).partition("?")[2], keep_blank_values=True))
        if "secrets" in root_names(system.url):
            self._protect_url_query()

    async def headers(self) -> dict[str, str]:
        """Raises Unprepared if no access token can be fetched."""
        token = await self._token()
        headers = render_headers(self._system.headers, {**self._scope, "token": token}) | self._login
        if token is None or "token" in root_names([self._system.headers, self._system.query]):
            return headers
        return headers | {"authorization": f"Bearer {token}"}

    async def query(self) -> dict[str, str]:
        """Raises Unprepared if no access token can be fetched."""
        templates = self._system.query
        token = await self._token() if "token" in root_names(templates) else None
        scope = {**self._scope, "token": token}
        return self._url_query | {name: render_text(each, scope) for name, each in templates.items()}

    def is_token_refused(self, reply: Reply) -> bool:
        """Whether a response says that the token of the system's `token` request is no longer valid."""
        token = self._system.token
        return token is not None and reports_expired_token(token.expired, CallResponse.of(reply))

    def note_status(self, status: int | None) -> None:
        """Discard an access token that the system no longer accepts."""
        if status == 401 and self._tokens is not None:
            self._tokens.discard()

    async def _token(self) -> str | None:
        if self._tokens is None:
            return None
        token = await self._tokens.get()
        if isinstance(token, Unsent):
            code = token.code if token.code in (ErrorCode.NOT_AUTHENTICATED, SIGN_IN_NEEDED) else "connect_oauth_failed"
            raise Unprepared(FailureClass.TRANSIENT, code)
        register_secret(self, token)
        return token

    def _protect_url_query(self) -> None:
        """If the whole URL is the secret, a system that quotes its token omits the rest."""
        for value in self._url_query.values():
            if len(value) >= _URL_SECRET_CHARS_MIN:
                register_secret(self, value)
