"""The OAuth 2.1 token endpoint for unattended agents: client credentials with `private_key_jwt` or a secret.

A registered client names the gateway as `resource` (RFC 8707) and may narrow its permissions with
`authorization_details` (RFC 9396). It gets the same kind of token, under the same budget, as from `remit token issue`.
This runs in its own process so that the gateway never holds the signing key. If connectors are enabled, the same
application serves their endpoints from `oauth_routes`.

Errors follow RFC 6749 §5.2, with a stable code as the description, and never echo the request.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp

from _remit.error_codes import ErrorCode
from capabilities import strict_json
from capabilities.assertion import AssertionVerifier, ClientAssertion
from capabilities.details import GrantAction, grant_action_named, parse_details
from capabilities.errors import CredentialError, IssueCode, IssueError, KeyFileError
from capabilities.issuer import QUERY_USES_DEFAULT, DecisionRecord, TokenRequest
from capabilities.keys import VerificationKey, load_client_key
from capabilities.narrowing import narrow_request
from capabilities.reads import READ_TYPE, read_details, split_reads
from capabilities.strict_json import StrictJsonError
from capabilities.token import LIFETIME_S_MAX
from execution.store.access import authority
from execution.store.connection import Connection
from execution.store.errors import StoreError
from server.configuration.loader import Config, ConfigError, load_config
from server.configuration.settings import ClientSection
from server.endpoints.forms import BadForm, read_form
from server.endpoints.http_guard import HttpRefused, RequestGuard, as_asgi_app, json_response, require_method
from server.endpoints.oauth_routes import GRANT_TYPES, REGISTER_PATH, REVOKE_PATH, ConnectorRoutes, connector_metadata
from server.endpoints.secret_sign_in import authenticated_bot
from server.endpoints.url_spellings import names_gateway
from server.gateway.errors import Refusal
from server.operations.access import tokens
from server.rate_limit import RateLimiter
from server.runtime.installation import Installation

CLIENT_PREFIX: Final = "client:"
METADATA_PATH: Final = "/.well-known/oauth-authorization-server"
RESOURCE_PATH: Final = "/.well-known/oauth-protected-resource"
TOKEN_PATH: Final = "/token"  # noqa: S105 (a path)
AUTHORIZE_PATH: Final = "/authorize"
BODY_BYTES_MAX: Final = 16_384
FIELDS_MAX: Final = 16
REQUESTS_MAX: Final = 300
"""Requests per authenticated client per 15 minutes, so that a looping client cannot quickly drain its budget."""
_BOT_REQUESTS_MAX: Final = 3_000
"""The same for a bot, which may sign in once for each of its jobs."""
_QUERIES_PER_OPEN_COMMAND: Final = 10
_BOT_QUERIES_MAX: Final = 10_000
_RENEW_BOT: Final = "For a bot, an administrator can run `remit bot renew NAME --until 90d`."
_FIXES: Final = {
    "wrong_client_secret": "The client ID or secret is wrong or missing, or the bot was removed. Use the values that "
    "`remit bot add --secret` printed. An administrator can make a new secret with `remit bot secret NAME`.",
    "decision_expired": f"The client's access has ended. {_RENEW_BOT}",
    "decision_closed": f"The client's access was closed. {_RENEW_BOT}",
    "budget_exhausted": f"The client's access is used up. {_RENEW_BOT}",
}
ASSERTION_TYPE: Final = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"

log = logging.getLogger("remit.issuer")


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenRequestRefused(Exception):
    """The token request was refused.

    `error` is the OAuth error, `code` is Remit's error code, and `again_s` is the retry delay. `fix` replaces the
    code's usual advice.
    """

    error: str
    code: str
    status: int = 400
    again_s: float = 0.0
    fix: str = ""


def resource_metadata(config: Config) -> Mapping[str, Any]:
    """Return the protected resource metadata (RFC 9728 §2)."""
    return {
        "resource": config.settings.http.url(),
        "authorization_servers": [config.settings.token_endpoint.url()],
        "bearer_methods_supported": ["header"],
        "authorization_details_types_supported": authorization_detail_types(config),
        "resource_name": "Remit",
    }


def authorization_detail_types(config: Config) -> list[str]:
    """Return the types of authorization details that this installation supports."""
    return [*(grant_action_named(name).urn for name in (*config.settings.grants(), GrantAction.QUERY)), READ_TYPE]


def issuer_metadata(config: Config) -> Mapping[str, Any]:
    """Return the authorization server metadata (RFC 8414 §2)."""
    url = config.settings.token_endpoint.url()
    return {
        "issuer": url,
        "token_endpoint": url + TOKEN_PATH,
        "authorization_endpoint": url + AUTHORIZE_PATH,
        "grant_types_supported": ["client_credentials"],
        "response_types_supported": [],
        "token_endpoint_auth_methods_supported": ["private_key_jwt", "client_secret_basic", "client_secret_post"],
        "token_endpoint_auth_signing_alg_values_supported": ["EdDSA", "ES256"],
        "authorization_details_types_supported": authorization_detail_types(config),
        **(connector_metadata(url) if config.settings.connectors.enabled else {}),
    }


def client_keys(config: Config) -> Mapping[str, VerificationKey]:
    """The keys of the registered clients, by client id. Raises KeyFileError."""
    return {
        CLIENT_PREFIX + name: load_client_key(config.path(section.public_key_file), CLIENT_PREFIX + name)
        for name, section in config.settings.client.items()
        if section.public_key_file
    }


def issuer_app(at: Installation, guard: RequestGuard) -> ASGIApp:
    """The application. Raises ConfigError, KeyFileError."""
    endpoint = TokenEndpoint(at)
    told, connectors = issuer_metadata(at.config), endpoint.connectors

    async def handle_request(request: Request) -> Response:
        await guard(request)
        match request.url.path:
            case path if path == METADATA_PATH:
                require_method(request, "GET", "HEAD")
                return json_response(200, told)
            case path if path == TOKEN_PATH:
                require_method(request, "POST")
                return await endpoint(request)
            case path if path == REGISTER_PATH and connectors:
                require_method(request, "POST")
                return await connectors.register(request)
            case path if path == REVOKE_PATH and connectors:
                require_method(request, "POST")
                return await connectors.revoke(request, await _read_token_form(request))
            case path if path == AUTHORIZE_PATH and connectors:
                require_method(request, "GET")
                return await connectors.authorize(request)
            case path if path == AUTHORIZE_PATH:
                return _refusal_response(
                    TokenRequestRefused(error="unsupported_response_type", code="no_authorization_page")
                )
            case _:
                raise HttpRefused(404, Refusal(code="not_found", fix=""))

    return as_asgi_app(lambda request: _respond_or_refuse(handle_request(request)), body=_as_oauth_error)


class TokenEndpoint:
    """Issues tokens to registered clients.

    Removing a client from the configuration takes effect at once. Files are reread only when they change, because
    anyone can call this endpoint.
    """

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._rates = RateLimiter(at.clock, at.rates())
        client_keys(at.config)
        tokens.issuer_of(at)
        self.connectors = ConnectorRoutes(at) if at.config.settings.connectors.enabled else None

    async def __call__(self, request: Request) -> Response:
        """Handle a token request with an uncacheable response."""
        return await _respond_or_refuse(self._answer_token_request(request))

    async def _answer_token_request(self, request: Request) -> Response:
        form = await _read_token_form(request)
        if self.connectors and form.get("grant_type") in GRANT_TYPES:
            return await self.connectors.token(request, form)
        if form.get("grant_type") != "client_credentials":
            raise TokenRequestRefused(error="unsupported_grant_type", code="unsupported_grant_type")
        config = load_config(self._at.config.home)
        authorization = request.headers.get("authorization")
        if "client_assertion" not in form and (authorization or "client_secret" in form):
            token = await self._exchange_secret(config, authorization or "", form)
        elif authorization is None:
            token = await self._exchange_assertion(config, form)
        else:
            raise _invalid_client_error("private_key_jwt_required")
        return json_response(200, token, {"Pragma": "no-cache"})

    async def _exchange_secret(self, config: Config, authorization: str, form: Mapping[str, str]) -> Mapping[str, Any]:
        """`scope` is ignored (RFC 6749 §3.3) and `resource` is optional, because many clients cannot choose them."""
        name = authenticated_bot(config.settings, authorization, form, self._at.clock.now_ms())
        if name is None:
            raise _invalid_client_error(ErrorCode.WRONG_CLIENT_SECRET)
        await self._check_rate(config, name)
        if form.get("resource"):
            _check_resource(config, form["resource"])
        return await self._issue_token(config, name, form, once=lambda _: True)

    async def _exchange_assertion(self, config: Config, form: Mapping[str, str]) -> Mapping[str, Any]:
        assertion = self._authenticate_client(config, form)
        name = assertion.client_id.removeprefix(CLIENT_PREFIX)
        await self._check_rate(config, name)
        _check_resource(config, form.get("resource", ""))
        if form.get("scope", ""):
            raise TokenRequestRefused(error="invalid_scope", code="scope_not_supported")
        once = partial(
            authority.use_token,
            iss=assertion.client_id,
            jti=assertion.jti,
            tenant=self._at.tenant,
            max_uses=1,
            now_ms=self._at.clock.now_ms(),
        )
        return await self._issue_token(config, name, form, once)

    async def _check_rate(self, config: Config, name: str) -> None:
        limit = _BOT_REQUESTS_MAX if config.settings.client[name].owner else REQUESTS_MAX
        again_s = await self._rates.take_shared(f"client:{CLIENT_PREFIX}{name}", limit)
        if again_s > 0:
            raise TokenRequestRefused(error="slow_down", code=ErrorCode.RATE_LIMITED, status=429, again_s=again_s)

    async def _issue_token(
        self, config: Config, name: str, form: Mapping[str, str], once: Callable[[Connection], bool]
    ) -> Mapping[str, Any]:
        try:
            decision, widest = await self._widest_request(config, name)
            request = self._narrowed_request(widest, form.get("authorization_details"))
            token_id, by = self._at.ids.new("tok"), decision.who
            raw, claims = await tokens.issue(self._at, decision, request, token_id=token_id, by=by, once=once)
        except tokens.CredentialReused:
            raise _invalid_client_error("assertion_used") from None
        except IssueError as error:
            asked_badly = error.code is IssueCode.INVALID_REQUEST and "authorization_details" in form
            kind = "invalid_authorization_details" if asked_badly else "unauthorized_client"
            raise TokenRequestRefused(error=kind, code=error.code) from None
        return {
            "access_token": raw,
            "token_type": "Bearer",
            "expires_in": claims.exp - claims.iat,
            "authorization_details": [
                *(detail.to_json() for detail in claims.details),
                *read_details(claims.reads, claims.aud),
            ],
        }

    def _authenticate_client(self, config: Config, form: Mapping[str, str]) -> ClientAssertion:
        if form.get("client_assertion_type") != ASSERTION_TYPE or "client_secret" in form:
            raise _invalid_client_error("private_key_jwt_required")
        verifier = AssertionVerifier(clients=client_keys(config), issuer=config.settings.token_endpoint.url())
        try:
            assertion = verifier.verify(form.get("client_assertion", ""), self._at.clock.now_ms() // 1000)
        except CredentialError as error:
            raise _invalid_client_error(error.code) from None
        if form.get("client_id", assertion.client_id) != assertion.client_id:
            raise _invalid_client_error("wrong_client")
        return assertion

    async def _widest_request(self, config: Config, name: str) -> tuple[DecisionRecord, TokenRequest]:
        """Return the client's decision and the widest token it allows."""
        section = config.settings.client[name]
        decision = await tokens.load_verified_decision(self._at, section.decision)
        uses_left = decision.budget.uses - decision.spent.uses
        return decision, TokenRequest(
            client_id=CLIENT_PREFIX + name,
            ttl_s=config.settings.issuer.token_ttl_s if config.settings.issuer else LIFETIME_S_MAX,
            query_uses=_query_uses(section),
            permissions=tuple(
                each for each in decision.permissions if each.intent in self._at.config.settings.grants()
            ),
            queries=tokens.token_query_scopes(decision),
            reads=decision.reads,
            uses=max(1, min(section.uses, uses_left)) if section.owner else section.uses,
            open_commands_max=section.open,
            repeat=section.repeat,
            approvals=section.approvals,
            allow_rules=section.allow_rules,
        )

    def _narrowed_request(self, widest: TokenRequest, details: str | None) -> TokenRequest:
        if details is None:
            return widest
        try:
            value, settings = strict_json.loads(details.encode()), self._at.config.settings
            others, reads = split_reads(value, settings.gateway.audience)
            if not set(reads) <= set(widest.reads):
                raise IssueError(IssueCode.OUTSIDE_DECISION, field="reads")
            parse = partial(parse_details, location=settings.gateway.audience, custom=settings.intent)
            return replace(narrow_request(widest, () if reads and not others else parse(others)), reads=reads)
        except StrictJsonError, UnicodeEncodeError:
            raise TokenRequestRefused(error="invalid_authorization_details", code=ErrorCode.NOT_JSON) from None
        except (CredentialError, IssueError) as error:
            raise TokenRequestRefused(error="invalid_authorization_details", code=error.code) from None


def _check_resource(config: Config, resource: str) -> None:
    if not names_gateway(config.settings.http, resource):
        fix = f"Use {config.settings.http.url()} as the server's URL, and as `resource`."
        raise TokenRequestRefused(error="invalid_target", code="wrong_audience", fix=fix)


def _query_uses(client: ClientSection) -> int:
    """Let a bot check on all of its unfinished commands."""
    if not client.owner:
        return QUERY_USES_DEFAULT
    return max(QUERY_USES_DEFAULT, min(client.open * _QUERIES_PER_OPEN_COMMAND, _BOT_QUERIES_MAX))


async def _read_token_form(request: Request) -> Mapping[str, str]:
    """Parse the form, rejecting duplicate parameters and parameters in the URL."""
    if request.url.query:
        raise TokenRequestRefused(error="invalid_request", code="query_not_allowed")
    return await read_form(request, bytes_max=BODY_BYTES_MAX, fields_max=FIELDS_MAX)


async def _respond_or_refuse(response: Awaitable[Response]) -> Response:
    """Return the response, or the OAuth error for an expected failure."""
    try:
        return await response
    except TokenRequestRefused as error:
        refused = error
    except BadForm as error:
        refused = TokenRequestRefused(error="invalid_request", code=error.code, status=error.status)
    except (StoreError, KeyFileError, ConfigError) as error:
        log.error("cannot issue tokens: %s", error)
        return _refusal_response(
            TokenRequestRefused(error="temporarily_unavailable", code=ErrorCode.UNAVAILABLE, status=503)
        )
    log.info("token request refused: %s, %s", refused.error, refused.code)
    return _refusal_response(refused)


def _invalid_client_error(code: str) -> TokenRequestRefused:
    return TokenRequestRefused(error="invalid_client", code=code, status=401)


def _refusal_response(error: TokenRequestRefused) -> Response:
    headers = {"WWW-Authenticate": "private_key_jwt"} if error.status == 401 else {}
    if error.code == ErrorCode.WRONG_CLIENT_SECRET:
        headers["WWW-Authenticate"] = 'Basic realm="remit"'
    if error.again_s:
        headers["Retry-After"] = str(int(error.again_s))
    body = {"error": error.error, "error_description": error.code}
    if fix := error.fix or _FIXES.get(error.code):
        body["fix"] = fix
    return json_response(error.status, body, headers)


def _as_oauth_error(found: Refusal) -> Mapping[str, Any]:
    """Format an HTTP guard refusal as an OAuth error."""
    body = {"error": "invalid_request", "error_description": found.code}
    if found.code in ("host_not_allowed", "origin_not_allowed"):  # the other advice is about the MCP endpoint
        body["fix"] = found.fix
    return body
