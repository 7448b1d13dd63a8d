"""Connector registrations and consent, shared by the console and the issuer.

A client ID encodes its registration, so anonymous requests store nothing. Anyone may register, so an ID proves nothing.
Authority comes only from a decision that an operator signs, whose evidence names the client and the code's hash.
"""

import hashlib
from typing import Annotated, Final, Literal

from pydantic import AnyUrl, BaseModel, Field, TypeAdapter, ValidationError

from _remit.urls import LOOPBACK, origin_of
from capabilities import base64url
from capabilities.issuer import DecisionRecord
from execution.store.access.refresh_tokens import CLIENT_PREFIX
from server.configuration.listeners import ConnectorsSection

CLIENT_ID_CHARS_MAX: Final = 1_024
NAME_CHARS_MAX: Final = 60
CODE_TTL_S: Final = 600

_REGISTRATION: Final[TypeAdapter[tuple[str, str, str, list[AnyUrl]]]] = TypeAdapter(
    tuple[
        str,
        Annotated[str, Field(max_length=NAME_CHARS_MAX)],
        Literal["none", "client_secret_post", "client_secret_basic"],
        list[AnyUrl],
    ]
)


class ClientRegistration(BaseModel):
    """A client's own, unverified description. `nonce` distinguishes otherwise equal clients."""

    nonce: str
    name: str
    auth_method: str
    redirect_uris: list[AnyUrl]

    def client_id(self) -> str:
        return base64url.encode(_REGISTRATION.dump_json((self.nonce, self.name, self.auth_method, self.redirect_uris)))

    def redirects_to(self, uri: AnyUrl) -> bool:
        """Whether the URI is registered. A loopback URI may use any port (RFC 8252 §7.3)."""
        return _comparable_uri(uri) in map(_comparable_uri, self.redirect_uris)


class ConsentRequest(BaseModel):
    """An authorization request, as the issuer passes it to the console through the browser."""

    client_id: str
    redirect_uri: AnyUrl
    redirect_uri_provided_explicitly: bool
    code_challenge: str = Field(pattern="^[A-Za-z0-9_-]{43}$")
    state: str | None = Field(default=None, max_length=2_048)


class Consent(BaseModel):
    """The evidence in a connector's decision. It binds the operator's signature to one client and one code."""

    client: str
    redirect_uri: AnyUrl
    redirect_uri_provided_explicitly: bool
    code_challenge: str
    code_sha256: str
    code_expires_s: int
    personal: bool = False
    """The client is the signer's own agent."""


def registration_of(client_id: str, section: ConnectorsSection) -> ClientRegistration | None:
    """Decode a client ID. Return None if it is invalid or none of its redirect URIs is currently allowed."""
    if not section.enabled or len(client_id) > CLIENT_ID_CHARS_MAX:
        return None
    try:
        nonce, name, method, uris = _REGISTRATION.validate_json(base64url.decode(client_id) or b"")
    except ValidationError:
        return None
    allowed = [uri for uri in uris if is_allowed_redirect(uri, section)]
    return ClientRegistration(nonce=nonce, name=name, auth_method=method, redirect_uris=allowed) if allowed else None


def consent_of(decision: DecisionRecord) -> Consent | None:
    """Return the decision's consent, or None if it was not opened for a connector."""
    try:
        return Consent.model_validate_json("".join(decision.evidence))
    except ValidationError:
        return None


def is_allowed_redirect(uri: AnyUrl, section: ConnectorsSection) -> bool:
    if (uri.fragment, uri.username, uri.password) != (None, None, None):
        return False
    return is_loopback(uri) or origin_of(str(uri)) in section.redirect_origins


def is_loopback(uri: AnyUrl) -> bool:
    return uri.scheme == "http" and (uri.host or "").strip("[]") in LOOPBACK


def principal_of(client_id: str) -> str:
    """Return the client's name in tokens and in the journal."""
    return CLIENT_PREFIX + sha256(client_id)[:32]


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _comparable_uri(uri: AnyUrl) -> object:
    return (uri.username, uri.password, uri.host, uri.path, uri.query, uri.fragment) if is_loopback(uri) else str(uri)
