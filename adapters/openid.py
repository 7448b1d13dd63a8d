"""An OpenID Connect client for the authorization-code flow with PKCE. Authlib validates the provider's tokens."""

import asyncio
import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final

import httpx2
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.base_client.errors import MismatchingIssuerError
from authlib.integrations.starlette_client import OAuth, StarletteOAuth2App

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings, is_certificate_error
from adapters.upstream.mcp_http import outbound_transport, require_https

GOOGLE: Final = "https://accounts.google.com"
DISCOVERY_PATH: Final = "/.well-known/openid-configuration"
TIMEOUT_S: Final = 10.0
MESSAGE_CHARS_MAX: Final = 300
WITHDRAWN: Final = ("invalid_grant", "access_denied", "interaction_required", "login_required", "consent_required")
"""Errors after which a refresh token is useless, unless they come with HTTP 401: see `ProviderError.is_final`."""
_WRONG_CLIENT: Final = ("invalid_client", "unauthorized_client", "deleted_client", "disabled_client")
_BUSY: Final = ("temporarily_unavailable", "slow_down")
_REFUSING_STATUSES: Final = (200, 400, 401, 403, 404, 410, 500)
"""Dex and GitLab fail with 500 for a user who is gone."""
_NOT_A_CREDENTIAL: Final = "remit-client-check"
_ENDPOINTS: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")
_MALFORMED: Final = (ValueError, LookupError, TypeError, AttributeError)

Tokens = Mapping[str, Any]


class ProviderError(Exception):
    """The provider refused a request, could not be reached, or sent something invalid.

    `status` is the HTTP status with which its token or UserInfo endpoint refused, and otherwise 0.
    """

    def __init__(self, code: str, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.code = code
        self.status = status

    @property
    def is_final(self) -> bool:
        """Whether a refresh token will never work again. Auth0 reports a wrong secret as 401 `access_denied`."""
        return self.code == "invalid_grant" or (self.code in WITHDRAWN and self.status != HTTPStatus.UNAUTHORIZED)

    @property
    def may_concern_account(self) -> bool:
        """Whether this can be a refusal of one account. `OpenIdProvider.check_health` rules out the other causes."""
        return self.status in _REFUSING_STATUSES and self.code not in (*_WRONG_CLIENT, *_BUSY)


class WrongIssuer(ProviderError):
    """The provider's metadata names another issuer than the configured one."""

    def __init__(self, named: str) -> None:
        super().__init__("wrong_issuer", f'the provider says that its issuer URL is "{printable(named)}"')
        self.named = named


@dataclass(frozen=True, slots=True, kw_only=True)
class Registration:
    """Remit's registration as a client of the provider."""

    issuer: str
    client_id: str
    client_secret: str = field(repr=False)
    redirect_uri: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """What the provider says about a person. Only `subject` identifies them. `groups` is None without that claim."""

    subject: str
    email: str
    username: str
    groups: tuple[str, ...] | None


class OpenIdProvider:
    """A provider. Call `discover` first, and make one request at a time. Every request raises ProviderError."""

    def __init__(self, registration: Registration, network: NetworkSettings) -> None:
        self.registration = registration
        self._metadata: Mapping[str, Any] = {}
        self._response: httpx2.Response | None = None
        client = OAuth().register(
            "provider",
            client_id=registration.client_id,
            client_secret=registration.client_secret,
            issuer=registration.issuer,
            server_metadata_url=registration.issuer.removesuffix("/") + DISCOVERY_PATH,
            client_kwargs={
                "code_challenge_method": "S256",
                "transport": outbound_transport(network),
                "trust_env": False,
                "timeout": TIMEOUT_S,
                "event_hooks": {"response": [self._remember_response]},
            },
        )
        assert isinstance(client, StarletteOAuth2App)
        self._client = client

    async def discover(self) -> None:
        """Load the provider's metadata, which must name the configured issuer and only HTTPS endpoints."""
        async with self._request():
            try:
                self._metadata = await self._client.load_server_metadata()
            except MismatchingIssuerError:
                assert self._response is not None
                raise WrongIssuer(str(self._response.json()["issuer"])) from None
        try:
            for name in _ENDPOINTS:
                require_https(str(self._metadata[name]))
            require_https(str(self._metadata.get("userinfo_endpoint", self.registration.issuer)))
        except KeyError as error:
            raise ProviderError(ErrorCode.INVALID_RESPONSE, f"its metadata has no {error}") from None
        except ValueError as error:
            raise ProviderError(ErrorCode.INVALID_RESPONSE, str(error)) from None
        methods = self._metadata.get("token_endpoint_auth_methods_supported")
        if methods and "client_secret_basic" not in methods:
            self._client.client_kwargs["token_endpoint_auth_method"] = "client_secret_post"  # noqa: S105 (a method name)

    def usual_scopes(self) -> list[str]:
        """Return the scopes for identity, and those for groups and refresh tokens if the provider lists them."""
        supported = self._metadata.get("scopes_supported") or ()
        return ["openid", "email", "profile", *(name for name in ("groups", "offline_access") if name in supported)]

    async def check_client(self) -> None:
        """Send a code that cannot be valid, to learn whether the provider refuses the client ID or secret."""
        await self._refusal_of_invalid_code()

    async def check_health(self, after: ProviderError) -> None:
        """Raise ProviderError unless the endpoint that failed still accepts Remit and refuses a made-up credential."""
        if self._response is not None and self._response.request.method == "GET":
            await self._check_userinfo(after)
            return
        refusal = await self._refusal_of_invalid_code()
        if refusal is None or refusal.code == ErrorCode.INVALID_RESPONSE or not refusal.may_concern_account:
            raise after

    async def _refusal_of_invalid_code(self) -> ProviderError | None:
        try:
            await self.exchange_code(_NOT_A_CREDENTIAL, "0" * 43)
        except ProviderError as error:
            if error.code in (*_WRONG_CLIENT, ErrorCode.UNREACHABLE):
                raise
            if error.status == HTTPStatus.UNAUTHORIZED and error.code != "invalid_grant":
                raise ProviderError("invalid_client", f"it refused the client ID or secret ({error})") from None
            return error
        return None

    async def _check_userinfo(self, after: ProviderError) -> None:
        token = {"access_token": _NOT_A_CREDENTIAL, "token_type": "Bearer"}
        async with self._request():
            response = await self._client.get(self._metadata["userinfo_endpoint"], token=token)
        if response.status_code not in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED):
            raise after

    async def authorization_url(
        self,
        scopes: Sequence[str],
        *,
        state: str,
        nonce: str,
        verifier: str,
        asks_consent: bool,
        max_age_s: int | None = None,
    ) -> str:
        """Return the URL at which a person signs in, again if their session is older than `max_age_s`."""
        options = {"scope": " ".join(scopes), "state": state, "nonce": nonce, "code_verifier": verifier}
        if max_age_s is not None:
            options["max_age"] = str(max_age_s)
        if asks_consent:
            options["prompt"] = "consent"
        if self.registration.issuer == GOOGLE:  # it has no offline_access scope
            options["access_type"] = "offline"
        created = await self._client.create_authorization_url(self.registration.redirect_uri, **options)
        return str(created["url"])

    async def exchange_code(self, code: str, verifier: str) -> Tokens:
        """Exchange an authorization code for tokens."""
        async with self._request(code):
            uri = self.registration.redirect_uri
            return await self._client.fetch_access_token(uri, code=code, code_verifier=verifier)

    async def refresh(self, refresh_token: str) -> Tokens:
        """Get new tokens. If they include a refresh token, the old one may no longer work."""
        async with self._request(refresh_token):
            return await self._client.fetch_access_token(grant_type="refresh_token", refresh_token=refresh_token)

    async def account(self, tokens: Tokens, groups_claim: str, *, nonce: str | None) -> Account:
        """Validate the ID token, and ask UserInfo for the claims that it lacks. `nonce` is None after a refresh."""
        if nonce is not None and not tokens.get("id_token"):
            raise ProviderError(ErrorCode.INVALID_RESPONSE, "it sent no ID token")
        async with self._request():
            claims = dict(await self._client.parse_id_token(tokens, nonce) or {})
            if groups_claim in claims.get("_claim_names", ()):
                raise ProviderError("too_many_groups", "the account has more groups than fit in its token")
            is_complete = "email" in claims and _groups(claims, groups_claim) is not None
            if not is_complete and "userinfo_endpoint" in self._metadata:
                more = await self._client.userinfo(token={**tokens, "userinfo": claims})
                claims = {**more, **claims}
        if not _text(claims, "sub"):
            raise ProviderError(ErrorCode.INVALID_RESPONSE, "it did not name the account")
        return Account(
            subject=claims["sub"],
            email=_text(claims, "email"),
            username=_text(claims, "preferred_username"),
            groups=_groups(claims, groups_claim),
        )

    async def _remember_response(self, response: httpx2.Response) -> None:
        """Authlib's errors do not include the response."""
        self._response = response

    def _refusal_status(self) -> int:
        """Return the last response's status if it was a refusal by the token or UserInfo endpoint, or else 0."""
        response = self._response
        if response is None:
            return 0
        if response.request.method == "POST":  # some providers send their errors with HTTP 200
            return response.status_code
        is_userinfo = response.request.url == self._metadata.get("userinfo_endpoint", "")
        return response.status_code if is_userinfo and response.is_error else 0

    @asynccontextmanager
    async def _request(self, *secrets: str) -> AsyncIterator[None]:
        """Limit a request's time, and turn its failure into a ProviderError that repeats no secret."""
        self._response = None
        try:
            async with asyncio.timeout(TIMEOUT_S):
                yield
        except AuthlibBaseError as error:
            message = str(error)
            for secret in filter(None, (self.registration.client_secret, *secrets)):
                message = message.replace(secret, "[secret]")
            raise ProviderError(str(error.error), printable(message), self._refusal_status()) from None
        except httpx2.HTTPStatusError as error:
            message = f"{error.request.url} returned HTTP {error.response.status_code}"
            raise ProviderError(ErrorCode.INVALID_RESPONSE, message, self._refusal_status()) from None
        except (httpx2.HTTPError, httpx2.StreamError, httpx2.InvalidURL, TimeoutError) as error:
            if is_certificate_error(error):
                raise ProviderError(ErrorCode.UNREACHABLE, "its TLS certificate is not trusted") from None
            raise ProviderError(ErrorCode.UNREACHABLE, f"it did not respond ({type(error).__name__})") from None
        except _MALFORMED:
            raise ProviderError(ErrorCode.INVALID_RESPONSE, "its response is not valid OpenID Connect") from None


def printable(message: str) -> str:
    """Shorten a provider's message to one line of ASCII."""
    return re.sub("[^ -~]+", " ", message)[:MESSAGE_CHARS_MAX].rstrip(".: ")


def _text(claims: Mapping[str, Any], name: str) -> str:
    value = claims.get(name)
    return value if isinstance(value, str) and value.isprintable() else ""


def _groups(claims: Mapping[str, Any], name: str) -> tuple[str, ...] | None:
    """Read a claim that holds one string or a list. A name such as `realm_access.roles` may be a path."""
    if name == "email" and claims.get("email_verified") is not True:
        return None
    value: Any = claims
    for part in [name] if name in claims else name.split("."):
        value = value.get(part) if isinstance(value, Mapping) else None
    if isinstance(value, str):
        value = [value]
    if isinstance(value, list):
        return tuple(each for each in value if isinstance(each, str) and each.isprintable())
    return None
