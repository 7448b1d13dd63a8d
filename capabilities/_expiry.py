"""The error for a token whose only fault is its age."""

from __future__ import annotations

from capabilities.errors import CredentialCode, CredentialError


class ExpiredTokenError(CredentialError):
    """The token's signature is valid, so its ID can be used to say how to replace it. It authorizes nothing."""

    def __init__(self, token_id: str) -> None:
        self.token_id = token_id
        super().__init__(CredentialCode.EXPIRED, field="exp")
