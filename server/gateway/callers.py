"""Token sources: a private file for stdio, and the Authorization header for HTTP.

A `Caller` verifies the token again on every call. The gateway receives its claims, never its text.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from _remit.error_codes import ErrorCode
from capabilities.errors import CredentialCode, CredentialError, KeyFileError
from capabilities.keyfile import read_token_file
from server.configuration.private_files import describe_key_file_error
from server.gateway.errors import refusal_error

if TYPE_CHECKING:
    from capabilities.token import Capability, TokenVerifier
    from execution.ports import Clock

Caller = Callable[[], "Capability"]
"""Verifies and returns the caller's token. Raises CredentialError, KeyFileError, or GatewayRefused (`no_token`)."""

SCHEME = "bearer"

log = logging.getLogger("remit.server")


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenFile:
    """The caller of a stdio process. The file is reread on every call, so renewed tokens take effect."""

    path: Path | None
    verifier: TokenVerifier
    clock: Clock

    def __call__(self) -> Capability:
        return self.verifier.verify(read_token(self.path), self.clock.now_ms() // 1000)


def read_token(path: Path | None) -> str:
    """The token in a private file. Raises GatewayRefused, KeyFileError, CredentialError."""
    if path is None:
        raise refusal_error(ErrorCode.NO_TOKEN)
    try:
        return read_token_file(path)
    except KeyFileError as error:  # the agent is not told the path, so the operator needs it in the log
        log.warning("token file %s. %s", *describe_key_file_error(error))
        raise
    except CredentialError as error:
        log.warning("token file %s", error.__cause__)
        raise


def bearer_token(value: bytes | None) -> str:
    """The token of an `Authorization` header (RFC 6750 §2.1). Raises GatewayRefused, CredentialError."""
    scheme, _, token = (value or b"").partition(b" ")
    if scheme.decode("latin-1").lower() != SCHEME:
        raise refusal_error(ErrorCode.NO_TOKEN)
    try:
        return token.strip(b" ").decode("ascii")
    except UnicodeDecodeError:
        raise CredentialError(CredentialCode.MALFORMED_TOKEN) from None
