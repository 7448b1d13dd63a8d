"""What the HTTP gateway does differently for bots. It follows remit.toml, so that a new bot needs no restart."""

import json
from dataclasses import replace

from starlette.types import Message, Send

from _remit.error_codes import ErrorCode
from capabilities import base64url, strict_json
from capabilities.strict_json import StrictJsonError
from capabilities.token import Claims
from server.configuration.client_secrets import PREFIX
from server.configuration.loader import Config, ConfigError
from server.configuration.settings import Settings
from server.endpoints.token_endpoint import TOKEN_PATH
from server.gateway.advice.bots import bot_name
from server.gateway.errors import Refusal
from server.permissions.reloading import ReloadedSettings


class BotRequests:
    """The bots of one home."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._settings = ReloadedSettings(config)

    def config_with_token_endpoint(self) -> Config | None:
        """Return the current configuration, if it has a token endpoint."""
        settings = self.current_settings()
        return replace(self._config, settings=settings) if settings.token_endpoint.enabled else None

    def uses_secret(self, claims: Claims) -> bool:
        """Whether the token belongs to a bot that signs in with a client secret."""
        name = bot_name(claims.sub, claims.client_id)
        client = self.current_settings().client.get(name) if name else None
        return client is not None and bool(client.secret_sha256)

    def with_sign_in_advice(self, refusal: Refusal, authorization: str) -> Refusal:
        """Say where a bot gets a token, unless the request shows that its sender is no bot."""
        settings = self.current_settings()
        if not any(client.owner for client in settings.client.values()):
            return refusal
        source = f"{settings.token_endpoint.url()}{TOKEN_PATH}, with grant_type=client_credentials"
        if authorization.lower().startswith(("basic ", f"bearer {PREFIX}")):
            return replace(refusal, fix=f"A client secret is not a token. Exchange it for one at {source}.")
        claims = _unverified_claims(authorization)
        if not claims:
            fix = (
                f"Send a valid token as `Authorization: Bearer TOKEN`. A bot gets it from {source}. "
                "For another agent, ask the user to connect it again."
            )
            return replace(refusal, fix=fix)
        is_bot = bot_name(str(claims.get("sub")), str(claims.get("client_id")))
        if is_bot and refusal.code not in (ErrorCode.REVOKED, ErrorCode.DECISION_CLOSED, ErrorCode.CLOCK_SKEW):
            return replace(refusal, fix=f"The token is no longer valid. Get a new one from {source}, and retry.")
        return refusal

    def current_settings(self) -> Settings:
        """Return the last valid version of remit.toml."""
        try:
            return self._settings.current()
        except ConfigError:  # the lookup of operators reports it
            return self._settings.last_valid


def _unverified_claims(authorization: str) -> dict[str, object]:
    """These only choose the wording of a refusal."""
    try:
        return dict(strict_json.load_object(base64url.decode(authorization.split(".")[1]) or b""))
    except IndexError, StrictJsonError:
        return {}


class HeldResponse:
    """Holds a tool's response, so that a spent token can get 401. OAuth clients renew on no other response."""

    def __init__(self) -> None:
        self._messages: list[Message] = []

    async def hold(self, message: Message) -> None:
        """The `send` of the application that responds."""
        self._messages.append(message)

    def spent_token_refusal(self) -> Refusal | None:
        """Return the refusal if the call did nothing because its token is spent."""
        body = b"".join(message.get("body", b"") for message in self._messages)
        match json.loads(body) if b"token_exhausted" in body else None:
            case {
                "result": {"isError": True, "structuredContent": {"code": ErrorCode.TOKEN_EXHAUSTED, "fix": str(fix)}}
            }:
                return Refusal(code=ErrorCode.TOKEN_EXHAUSTED, fix=fix)
            case _:
                return None

    async def release(self, send: Send) -> None:
        """Send the response unchanged."""
        for message in self._messages:
            await send(message)
