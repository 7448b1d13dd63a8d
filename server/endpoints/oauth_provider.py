"""Issues, rotates and revokes connector tokens, as a provider for the MCP SDK's authorization server.

A refresh token is valid only if it has the issuer's HMAC and its hash is the current one in the journal. Neither write
access to the database nor a copy of the HMAC secret is therefore enough to create one.

Clients refresh in parallel. During a grace period, a used refresh token therefore gets the current refresh token and an
access token with the current ID, which shares that token's uses. All copies of the client end up on one chain.

A laptop can lose a response and then sleep for days. For a person's own agent, the previous refresh token therefore
stays valid until its successor is used.
"""

import hmac
import logging
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import urlencode

from mcp.server.auth.provider import (
    AccessToken,
    AuthorizationCode,
    AuthorizationParams,
    AuthorizeError,
    OAuthAuthorizationServerProvider,
    RefreshToken,
    RegistrationError,
    TokenError,
)
from mcp.shared.auth import InvalidRedirectUriError, OAuthClientInformationFull, OAuthToken
from pydantic import AnyUrl, ValidationError

from _remit.error_codes import ErrorCode
from _remit.urls import origin_of
from capabilities.errors import CredentialError, IssueError
from capabilities.identifiers import is_id
from capabilities.issuer import DecisionRecord, TokenRequest
from capabilities.keyfile import read_private_file
from capabilities.revocation import RevocationKind, RevocationScope, token_scope
from execution.admin.operations import OperationRefused
from execution.store.access import authority, refresh_rotations, refresh_tokens
from execution.store.connection import Connection
from server.configuration.loader import ConfigError
from server.endpoints.overdue_sign_on import check_not_overdue
from server.endpoints.url_spellings import names_gateway
from server.gateway.records import token_refusal
from server.machine import new_secret
from server.operations.access import connectors, own_agents, tokens
from server.operations.access.connectors import ClientRegistration, ConsentRequest, principal_of, sha256
from server.runtime.installation import Installation

SECRET_CHARS_MIN: Final = 32

log = logging.getLogger("remit.issuer")


class ConnectorClient(OAuthClientInformationFull):
    """A registered connector."""

    registration: ClientRegistration

    def validate_scope(self, requested_scope: str | None) -> None:
        """Ignore OAuth scopes: the operator chooses the permissions."""

    def validate_redirect_uri(self, redirect_uri: AnyUrl | None) -> AnyUrl:
        if redirect_uri is None:
            return super().validate_redirect_uri(None)
        if not self.registration.redirects_to(redirect_uri):
            raise InvalidRedirectUriError("redirect_uri is not registered for this client")
        return redirect_uri


class VerifiedRefreshToken(RefreshToken):
    """An authentic refresh token. `token_id` and `issued_s` describe the access token that was issued with it."""

    token_id: str
    issued_s: int


def load_secret(at: Installation) -> bytes:
    """Return the HMAC secret, creating it next to the issuer key on first use. Raises KeyFileError, ConfigError."""
    path = tokens.connector_secret_file(tokens.issued_log_file(at).parent)
    secret = read_private_file(path).strip()
    if len(secret) < SECRET_CHARS_MIN:
        raise ConfigError(str(path), "the secret is too short", "Delete the file, then add each connector again.")
    return secret


class ConnectorOAuthProvider(OAuthAuthorizationServerProvider[AuthorizationCode, VerifiedRefreshToken, AccessToken]):
    """Handles one request. The `subject` of a code or token is its decision ID.

    `client_id` is the ID in the request, which the SDK authenticates before it loads a token.
    """

    def __init__(self, at: Installation, secret: bytes, client_id: str = "") -> None:
        self._at = at
        self._settings = at.config.settings
        self._secret = secret
        self._client_id = client_id

    def is_own_resource(self, resource: str | None) -> bool:
        """Whether a resource indicator (RFC 8707) names the gateway, which is also the default."""
        if not resource or names_gateway(self._settings.http, resource):
            return True
        return resource.removesuffix("/") == self._settings.gateway.audience.removesuffix("/")

    async def register_client(self, client_info: OAuthClientInformationFull) -> None:
        """Replace the credentials that the SDK generated with ones that need no storage."""
        section = self._settings.connectors
        uris = [uri for uri in client_info.redirect_uris or () if connectors.is_allowed_redirect(uri, section)]
        if not uris:
            problem = "use a loopback redirect URI, or add its origin to [connectors] redirect_origins in remit.toml"
            log.info("connector registration refused: %s", problem)
            raise RegistrationError("invalid_redirect_uri", problem)
        if dropped := {origin_of(str(uri)) for uri in client_info.redirect_uris or () if uri not in uris}:
            log.info("connector registered without %.200r: see [connectors] redirect_origins", sorted(dropped))
        registration = ClientRegistration(
            nonce=new_secret()[:16],
            name=(client_info.client_name or "")[: connectors.NAME_CHARS_MAX],
            auth_method=client_info.token_endpoint_auth_method or "none",
            redirect_uris=uris,
        )
        client = await self.get_client(registration.client_id())
        if client is None:
            raise RegistrationError("invalid_client_metadata", "the redirect URIs are too many or too long")
        for name in ("client_id", "client_secret", "redirect_uris", "grant_types"):
            setattr(client_info, name, getattr(client, name))

    async def get_client(self, client_id: str) -> ConnectorClient | None:
        registration = connectors.registration_of(client_id, self._settings.connectors)
        if registration is None:
            return None
        return ConnectorClient(
            client_id=client_id,
            client_secret=None if registration.auth_method == "none" else self._hmac_hex("client", client_id),
            token_endpoint_auth_method=registration.auth_method,
            redirect_uris=registration.redirect_uris,
            registration=registration,
        )

    async def authorize(self, client: OAuthClientInformationFull, params: AuthorizationParams) -> str:
        """Return the URL of the console's consent page."""
        if not self.is_own_resource(params.resource):
            raise AuthorizeError("invalid_target", f"resource must be {self._settings.gateway.audience}")
        try:
            request = ConsentRequest(client_id=client.client_id, **params.model_dump())
        except ValidationError as error:
            raise AuthorizeError("invalid_request", f"invalid {error.errors()[0]['loc'][0]}") from None
        return f"{self._settings.console.link('connect')}?{urlencode(request.model_dump(exclude_none=True))}"

    async def load_authorization_code(
        self, client: OAuthClientInformationFull, authorization_code: str
    ) -> AuthorizationCode | None:
        decision_id, consent = authorization_code.partition(".")[0], None
        if is_id(decision_id, "dec"):
            with suppress(IssueError):
                consent = connectors.consent_of(await tokens.load_verified_decision(self._at, decision_id))
        presented = (principal_of(client.client_id), sha256(authorization_code))
        if consent is None or (consent.client, consent.code_sha256) != presented:
            return None
        return AuthorizationCode(
            code=authorization_code,
            subject=decision_id,
            scopes=[],
            client_id=client.client_id,
            expires_at=consent.code_expires_s,
            code_challenge=consent.code_challenge,
            redirect_uri=consent.redirect_uri,
            redirect_uri_provided_explicitly=consent.redirect_uri_provided_explicitly,
        )

    async def load_refresh_token(
        self, client: OAuthClientInformationFull, refresh_token: str
    ) -> VerifiedRefreshToken | None:
        body, _, mac = refresh_token.rpartition(".")
        if not hmac.compare_digest(mac.encode(), self._hmac_hex("refresh", client.client_id, body).encode()):
            return None
        return self._refresh_token(client.client_id, body)

    def _refresh_token(self, client_id: str, body: str) -> VerifiedRefreshToken:
        decision_id, token_id, issued_s, _ = body.split(".")
        return VerifiedRefreshToken(
            token=f"{body}.{self._hmac_hex('refresh', client_id, body)}",
            subject=decision_id,
            scopes=[],
            client_id=client_id,
            token_id=token_id,
            issued_s=int(issued_s),
        )

    async def load_access_token(self, token: str) -> AccessToken | None:
        try:
            claims = self._at.verifier().verify(token, self._at.clock.now_ms() // 1000).claims
        except CredentialError:
            return None
        if claims.client_id != principal_of(self._client_id):
            return None
        return AccessToken(token=token, subject=claims.dec, scopes=[], client_id=self._client_id)

    async def exchange_authorization_code(
        self, client: OAuthClientInformationFull, authorization_code: AuthorizationCode
    ) -> OAuthToken:
        return await self._exchange_grant(authorization_code)

    async def exchange_refresh_token(
        self, client: OAuthClientInformationFull, refresh_token: VerifiedRefreshToken, scopes: list[str]
    ) -> OAuthToken:
        return await self._exchange_grant(refresh_token)

    async def revoke_token(self, token: AccessToken | VerifiedRefreshToken) -> None:
        """End the client's access and refresh. Its accepted commands continue."""
        await self._revoke_connector_access(token.subject or "")
        log.info("access %s is closed: the connector disconnected", token.subject)

    async def _revoke_connector_access(self, decision_id: str) -> None:
        now_ms = self._at.clock.now_ms()

        def disconnect(conn: Connection) -> None:
            authority.close_decision(conn, decision_id, by="issuer", now_ms=now_ms)
            refresh_tokens.disconnect(conn, decision_id)

        await self._at.store.transact(disconnect)

    async def _exchange_grant(self, grant: AuthorizationCode | VerifiedRefreshToken) -> OAuthToken:
        """Spend a code or refresh token. Reuse outside the grace period may be theft, and ends the connection."""
        try:
            decision = await tokens.load_verified_decision(self._at, grant.subject or "")
            await self._check_not_invalidated(grant, decision)
            try:
                return await self._rotate_tokens(grant, decision)
            except tokens.CredentialReused, IssueError:  # the first refresh may have spent the rest of the budget
                if isinstance(grant, VerifiedRefreshToken) and (
                    repeated := await self._repeat_current_tokens(grant, decision)
                ):
                    return repeated
                raise
        except tokens.CredentialReused:
            await self._end_after_reuse(grant.subject or "")
            raise TokenError("invalid_grant", "already_used") from None
        except IssueError as error:
            await check_not_overdue(self._at, grant.subject or "")
            raise TokenError("invalid_grant", error.code) from None

    async def _rotate_tokens(
        self, grant: AuthorizationCode | VerifiedRefreshToken, decision: DecisionRecord
    ) -> OAuthToken:
        now_ms = self._at.clock.now_ms()
        body = f"{decision.dec}.{self._at.ids.new('tok')}.{now_ms // 1000}.{new_secret()}"
        refresh = self._refresh_token(grant.client_id, body)
        old, new = sha256(grant.token) if isinstance(grant, VerifiedRefreshToken) else None, sha256(refresh.token)

        def rotate_in_transaction(conn: Connection) -> bool:
            rotated = refresh_tokens.rotate(conn, decision.dec, old_sha256=old, new_sha256=new)
            if rotated and old is not None:
                rotation = refresh_rotations.RefreshRotation(
                    old_sha256=old,
                    new_sha256=new,
                    decision_id=decision.dec,
                    body=body,
                    uses_spent=decision.spent.uses,
                    at_ms=now_ms,
                )
                refresh_rotations.record(conn, rotation, keep_since_ms=self._grace_start_ms())
            return rotated

        request = self._token_request(grant.client_id, decision)
        raw, claims = await tokens.issue(
            self._at, decision, request, token_id=refresh.token_id, by=decision.who, once=rotate_in_transaction
        )
        return OAuthToken(access_token=raw, expires_in=claims.exp - claims.iat, refresh_token=refresh.token)

    async def _repeat_current_tokens(self, grant: VerifiedRefreshToken, decision: DecisionRecord) -> OAuthToken | None:
        """Return the current tokens without counting them again, or None if the grant's grace period has ended."""
        since_ms = self._grace_start_ms()
        rotation = await self._at.store.read(
            lambda conn: refresh_rotations.current_after(conn, decision.dec, sha256(grant.token), since_ms=since_ms)
        )
        if rotation is None and self._settings.connectors.refresh_grace_s and own_agents.is_personal(decision):
            rotation = await self._at.store.read(
                lambda conn: refresh_rotations.unused_successor(conn, decision.dec, sha256(grant.token))
            )
        if rotation is None:
            return None
        current = self._refresh_token(grant.client_id, rotation.body)
        if sha256(current.token) != rotation.new_sha256:  # only an issuer can have computed that hash
            return None
        await self._check_not_invalidated(current, decision)
        before = replace(decision, spent=replace(decision.spent, tokens=0, uses=rotation.uses_spent))
        request = self._token_request(grant.client_id, before)
        raw, claims = await tokens.issue(
            self._at, before, request, token_id=current.token_id, by=decision.who, already_counted=True
        )
        return OAuthToken(access_token=raw, expires_in=claims.exp - claims.iat, refresh_token=current.token)

    def _grace_start_ms(self) -> int:
        return self._at.clock.now_ms() - self._settings.connectors.refresh_grace_s * 1000

    async def _check_not_invalidated(
        self, grant: AuthorizationCode | VerifiedRefreshToken, decision: DecisionRecord
    ) -> None:
        """Refuse a grant that predates a restore of the journal, or whose access token was revoked."""
        scopes, issued_s = [], decision.opened_at_s
        if isinstance(grant, VerifiedRefreshToken):
            scopes = [token_scope(tenant=self._at.tenant, iss=self._settings.gateway.issuer, jti=grant.token_id)]
            issued_s = grant.issued_s
        check = partial(token_refusal, scopes=scopes, issued_s=issued_s, expires_s=decision.valid_until_s)
        code = await self._at.store.read(check)
        if code not in (None, ErrorCode.CLOCK_SKEW):  # `tokens.issue` reports expiry
            raise TokenError("invalid_grant", code)

    def _token_request(self, client_id: str, decision: DecisionRecord) -> TokenRequest:
        section, issuer = self._settings.connectors, self._settings.issuer
        assert issuer is not None, "the endpoint checks for an issuer key"
        limits = {"ttl_s": issuer.token_ttl_s, "uses": section.uses, "open_commands_max": section.open}
        if not own_agents.is_personal(decision):
            return tokens.renewal_request(self._settings, decision, principal_of(client_id), **limits)
        limits |= {"uses": own_agents.USES_PER_TOKEN, "open_commands_max": own_agents.OPEN_COMMANDS_MAX}
        request = tokens.renewal_request(self._settings, decision, principal_of(client_id), **limits)
        return own_agents.with_team_terms(self._settings, request)

    async def _end_after_reuse(self, decision_id: str) -> None:
        """End the connector's access, and hold its unfinished commands for an operator to resume or cancel."""
        await self._revoke_connector_access(decision_id)
        scope = RevocationScope(tenant=self._at.tenant, kind=RevocationKind.DECISION, value=decision_id)
        unfinished = await self._at.store.read(lambda conn: authority.roots_under(conn, scope))
        reason = "the connector's authorization code or refresh token was reused and may be stolen"
        for command_id in unfinished:
            with suppress(OperationRefused):  # it has just ended
                await self._at.operations().hold(command_id, operator="issuer", reason=reason)
        log.warning("access %s is closed and %d commands are on hold: %s", decision_id, len(unfinished), reason)

    def _hmac_hex(self, *parts: str) -> str:
        return hmac.new(self._secret, " ".join(parts).encode(), "sha256").hexdigest()
