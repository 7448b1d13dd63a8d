"""An OpenID Connect client for the authorization-code flow with PKCE. Authlib validates the provider's tokens."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import httpx2
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.starlette_client import OAuth, StarletteOAuth2App

from adapters.transport.network import NetworkSettings, is_certificate_error
from adapters.upstream.mcp_http import outbound_transport, require_https

GOOGLE: Final = "https://accounts.google.com"
DISCOVERY_PATH: Final = "/.well-known/openid-configuration"
TIMEOUT_S: Final = 10.0
MESSAGE_CHARS_MAX: Final = 300
WITHDRAWN: Final = ("invalid_grant", "access_denied", "interaction_required", "login_required", "consent_required")
"""Errors that concern one account. Any other, such as an expired client secret, says nothing about the account."""
_ENDPOINTS: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")
_MALFORMED: Final = (ValueError, LookupError, TypeError, AttributeError)

Tokens = Mapping[str, Any]


class ProviderError(Exception):
    """The provider refused a request, could not be reached, or sent something invalid."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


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
            },
        )
        assert isinstance(client, StarletteOAuth2App)
        self._client = client

    async def discover(self) -> None:
        """Load the provider's metadata, which must name the configured issuer and only HTTPS endpoints."""
        async with self._request():
            self._metadata = await self._client.load_server_metadata()
        try:
            for name in _ENDPOINTS:
                require_https(str(self._metadata[name]))
            require_https(str(self._metadata.get("userinfo_endpoint", self.registration.issuer)))
        except KeyError as error:
            raise ProviderError("invalid_response", f"its metadata has no {error}") from None
        except ValueError as error:
            raise ProviderError("invalid_response", str(error)) from None
        methods = self._metadata.get("token_endpoint_auth_methods_supported")
        if methods and "client_secret_basic" not in methods:
            self._client.client_kwargs["token_endpoint_auth_method"] = "client_secret_post"  # noqa: S105 (a method name)

    def usual_scopes(self) -> list[str]:
        """Return the scopes for identity, and those for groups and refresh tokens if the provider lists them."""
        supported = self._metadata.get("scopes_supported") or ()
        return ["openid", "email", "profile", *(name for name in ("groups", "offline_access") if name in supported)]

    async def check_client(self) -> None:
        """Send a code that cannot be valid, to learn whether the provider refuses the client ID or secret."""
        try:
            await self.exchange_code("remit-client-check", "0" * 43)
        except ProviderError as error:
            if error.code in ("invalid_client", "unauthorized_client", "unreachable"):
                raise

    async def authorization_url(
        self, scopes: Sequence[str], *, state: str, nonce: str, verifier: str, asks_consent: bool
    ) -> str:
        """Return the URL at which a person signs in. This makes no request."""
        options = {"scope": " ".join(scopes), "state": state, "nonce": nonce, "code_verifier": verifier}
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
            raise ProviderError("invalid_response", "it sent no ID token")
        async with self._request():
            claims = dict(await self._client.parse_id_token(tokens, nonce) or {})
            if groups_claim in claims.get("_claim_names", ()):
                raise ProviderError("too_many_groups", "the account has more groups than fit in its token")
            is_complete = "email" in claims and _groups(claims, groups_claim) is not None
            if not is_complete and "userinfo_endpoint" in self._metadata:
                more = await self._client.userinfo(token={**tokens, "userinfo": claims})
                claims = {**more, **claims}
        if not _text(claims, "sub"):
            raise ProviderError("invalid_response", "it did not name the account")
        return Account(
            subject=claims["sub"],
            email=_text(claims, "email"),
            username=_text(claims, "preferred_username"),
            groups=_groups(claims, groups_claim),
        )

    @asynccontextmanager
    async def _request(self, *secrets: str) -> AsyncIterator[None]:
        """Limit a request's time, and turn its failure into a ProviderError that repeats no secret."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                yield
        except AuthlibBaseError as error:
            message = str(error)
            for secret in filter(None, (self.registration.client_secret, *secrets)):
                message = message.replace(secret, "[secret]")
            raise ProviderError(str(error.error), printable(message)) from None
        except httpx2.HTTPStatusError as error:
            message = f"{error.request.url} returned HTTP {error.response.status_code}"
            raise ProviderError("invalid_response", message) from None
        except (httpx2.HTTPError, httpx2.StreamError, httpx2.InvalidURL, TimeoutError) as error:
            if is_certificate_error(error):
                raise ProviderError("unreachable", "its TLS certificate is not trusted") from None
            raise ProviderError("unreachable", f"it did not respond ({type(error).__name__})") from None
        except _MALFORMED:
            raise ProviderError("invalid_response", "its response is not valid OpenID Connect") from None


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
