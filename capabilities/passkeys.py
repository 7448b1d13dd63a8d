"""Verifies passkey (WebAuthn) registrations and signatures.

A passkey signs the same messages as a key file: the WebAuthn challenge is the message's SHA-256. The assertion is
stored as `passkey.ID.AUTHENTICATOR_DATA.CLIENT_DATA.SIGNATURE`, each part in base64url. To sign several messages with
one touch, the passkey signs `BATCH_DOMAIN` followed by their hashes, and those hashes are stored as a sixth part.

`webauthn` is imported on first use, because it is slow to load and most commands never need it.
"""

import hashlib
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from capabilities import base64url

PREFIX: Final = "passkey."
BATCH_DOMAIN: Final = b"remit-batch-v1\x00"
BATCH_MAX: Final = 50
SIGNATURE_CHARS_MAX: Final = 8_192
ALGORITHMS: Final = (-7, -8, -257)
"""The COSE identifiers of ES256, Ed25519 and RS256."""
_HASH_BYTES: Final = 32
_MALFORMED: Final = (ValueError, LookupError, TypeError, RecursionError)
"""What `webauthn` raises for malformed input, besides its own errors."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Passkey:
    """A passkey's credential ID and COSE public key in base64url, and the only origin at which it may sign.

    The origin includes the port, because a browser offers the same passkey to every port of a host.
    """

    id: str
    public_key: str
    origin: str

    @property
    def code(self) -> str:
        """A fingerprint that two people can compare."""
        return hashlib.sha256(f"{self.id} {self.public_key} {self.origin}".encode()).digest()[:8].hex("-", 2)

    def has_signed(self, message: bytes, signature: str) -> bool:
        """Whether this passkey signed the message at its origin, after verifying its user."""
        prefix = f"{PREFIX}{self.id}."
        if len(signature) > SIGNATURE_CHARS_MAX or not signature.startswith(prefix):
            return False
        parts = signature.removeprefix(prefix).split(".")
        if len(parts) not in (3, 4) or not all(map(base64url.decode, parts)):
            return False
        challenge = hashlib.sha256(message).digest()
        if len(parts) == 4:
            batch = base64url.decode(parts.pop()) or b""
            hashes = [batch[start : start + _HASH_BYTES] for start in range(0, len(batch), _HASH_BYTES)]
            if challenge not in hashes or len(hashes) > BATCH_MAX:
                return False
            challenge = hashlib.sha256(BATCH_DOMAIN + batch).digest()
        response = dict(zip(("authenticatorData", "clientDataJSON", "signature"), parts, strict=True))
        return self._is_valid_assertion(challenge, response)

    def _is_valid_assertion(self, challenge: bytes, response: dict[str, str]) -> bool:
        from webauthn import verify_authentication_response
        from webauthn.helpers import base64url_to_bytes, parse_client_data_json
        from webauthn.helpers.exceptions import WebAuthnException

        try:
            verify_authentication_response(
                credential={"id": self.id, "rawId": self.id, "type": "public-key", "response": response},
                expected_challenge=challenge,
                expected_rp_id=urlsplit(self.origin).hostname or "",
                expected_origin=self.origin,
                credential_public_key=base64url_to_bytes(self.public_key),
                credential_current_sign_count=0,  # one assertion is verified many times, so the counter is ignored
                require_user_verification=True,
            )
            return not parse_client_data_json(base64url_to_bytes(response["clientDataJSON"])).cross_origin
        except (WebAuthnException, *_MALFORMED):
            return False


def registered_passkey(registration: str, challenge: str, origin: str) -> Passkey | None:
    """Return the passkey in a browser's registration response (JSON), or None if the response is invalid.

    Anyone can produce a valid response. The caller must establish whose it is.
    """
    from webauthn import verify_registration_response
    from webauthn.helpers.cose import COSEAlgorithmIdentifier
    from webauthn.helpers.exceptions import WebAuthnException

    try:
        verified = verify_registration_response(
            credential=registration,
            expected_challenge=challenge.encode(),
            expected_rp_id=urlsplit(origin).hostname or "",
            expected_origin=origin,
            require_user_verification=True,
            supported_pub_key_algs=[COSEAlgorithmIdentifier(number) for number in ALGORITHMS],
        )
    except (WebAuthnException, *_MALFORMED):
        return None
    public_key = base64url.encode(verified.credential_public_key)
    return Passkey(id=base64url.encode(verified.credential_id), public_key=public_key, origin=origin)
