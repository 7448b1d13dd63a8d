"""The issuer's endpoints for the authorization-code flow: Remit's request limits in front of the MCP SDK's handlers."""

import base64
import json
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final
from urllib.parse import unquote, urlencode

from mcp.server.auth.handlers.authorize import AuthorizationHandler
from mcp.server.auth.handlers.register import RegistrationHandler
from mcp.server.auth.handlers.revoke import RevocationHandler
from mcp.server.auth.handlers.token import TokenHandler
from mcp.server.auth.middleware.client_auth import ClientAuthenticator
from mcp.server.auth.provider import construct_redirect_uri
from mcp.server.auth.settings import ClientRegistrationOptions
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Message

from server.configuration.loader import load_config
from server.endpoints.forms import BadForm, read_body
from server.endpoints.http_guard import json_response
from server.endpoints.oauth_provider import ConnectorOAuthProvider, load_secret
from server.endpoints.overdue_sign_on import SignOnOverdue
from server.operations.access import tokens
from server.runtime.installation import Installation

GRANT_TYPES: Final = ("authorization_code", "refresh_token")
AUTH_METHODS: Final = ("none", "client_secret_post", "client_secret_basic")
REGISTER_PATH: Final = "/register"
REVOKE_PATH: Final = "/revoke"
REGISTRATION_BYTES_MAX: Final = 8_192

log = logging.getLogger("remit.issuer")


def connector_metadata(url: str) -> dict[str, Any]:
    """Return the authorization server metadata that changes when connectors are enabled."""
    return {
        "registration_endpoint": url + REGISTER_PATH,
        "revocation_endpoint": url + REVOKE_PATH,
        "grant_types_supported": [*GRANT_TYPES, "client_credentials"],
        "response_types_supported": ["code"],
        "code_challenge_methods_supported": ["S256"],
        "token_endpoint_auth_methods_supported": [*AUTH_METHODS, "private_key_jwt"],
        "revocation_endpoint_auth_methods_supported": AUTH_METHODS,
        "authorization_response_iss_parameter_supported": True,
    }


class ConnectorRoutes:
    """Each handler uses the current configuration, and may raise BadForm, ConfigError, KeyFileError or StoreError."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._secret = load_secret(at)

    async def register(self, request: Request) -> Response:
        body = await read_body(request, REGISTRATION_BYTES_MAX)
        handler = RegistrationHandler(self._build_oauth_provider(), ClientRegistrationOptions(enabled=True))
        return await handler.handle(_with_body(request, body))

    async def authorize(self, request: Request) -> Response:
        if len(request.query_params.multi_items()) != len(request.query_params):
            raise BadForm("duplicate_parameter")
        response = await AuthorizationHandler(self._build_oauth_provider()).handle(request)
        if location := response.headers.get("location"):  # RFC 9207 requires `iss` in error redirects too
            response.headers["location"] = construct_redirect_uri(location, iss=self._at.config.settings.gateway.issuer)
        return response

    async def token(self, request: Request, form: Mapping[str, str]) -> Response:
        tokens.issuer_of(self._at)
        provider, request = self._add_fields_required_by_sdk(request, form)
        if provider.is_own_resource(form.get("resource")):
            try:
                response: Response = await TokenHandler(provider, ClientAuthenticator(provider)).handle(request)
            except SignOnOverdue:
                response = json_response(503, {"error": "temporarily_unavailable", "error_description": "sso_overdue"})
        else:
            response = json_response(400, {"error": "invalid_target", "error_description": "wrong_audience"})
        if response.status_code != 200:
            log.info("token request refused: %(error)s, %(error_description)s", json.loads(bytes(response.body)))
        return response

    async def revoke(self, request: Request, form: Mapping[str, str]) -> Response:
        provider, request = self._add_fields_required_by_sdk(request, form)
        return await RevocationHandler(provider, ClientAuthenticator(provider)).handle(request)

    def _add_fields_required_by_sdk(
        self, request: Request, form: Mapping[str, str]
    ) -> tuple[ConnectorOAuthProvider, Request]:
        """Add the fields that the SDK requires although OAuth makes them optional, and drop the unused scope."""
        fields = {"client_id": _basic_auth_user_name(request), "client_secret": "", **form, "scope": ""}
        return self._build_oauth_provider(fields["client_id"]), _with_body(request, urlencode(fields).encode())

    def _build_oauth_provider(self, client_id: str = "") -> ConnectorOAuthProvider:
        return ConnectorOAuthProvider(
            replace(self._at, config=load_config(self._at.config.home)), self._secret, client_id
        )


def _basic_auth_user_name(request: Request) -> str:
    with suppress(ValueError):
        login = base64.b64decode(request.headers.get("authorization", "").removeprefix("Basic ")).decode()
        return unquote(login.partition(":")[0])
    return ""


def _with_body(request: Request, body: bytes) -> Request:
    async def receive() -> Message:
        return {"type": "http.request", "body": body}

    return Request(request.scope, receive)
