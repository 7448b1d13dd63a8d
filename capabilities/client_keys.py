"""The private key of a registered client, and the assertions that it signs. `assertion` verifies them."""

from typing import Final

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

KEY_VARIABLE: Final = "REMIT_BOT_KEY"
_ASSERTION_S: Final = 120
ClientKey = ec.EllipticCurvePrivateKey | Ed25519PrivateKey


def new_client_key() -> tuple[str, str]:
    """Return a private and a public key as PEM. They are P-256, which every MCP SDK can sign with."""
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    public = key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
    return private.decode(), public.decode()


def parse_client_key(text: str) -> ClientKey:
    """Parse a P-256 or Ed25519 key. Some secret stores escape its line breaks. Raises ValueError."""
    try:
        key = serialization.load_pem_private_key(text.replace("\\n", "\n").encode(), password=None)
    except TypeError, UnsupportedAlgorithm:
        raise ValueError("the key is encrypted or unsupported") from None
    if isinstance(key, Ed25519PrivateKey):
        return key
    if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, ec.SECP256R1):
        return key
    raise ValueError("the key is neither P-256 nor Ed25519")


def sign_assertion(key: ClientKey, *, client_id: str, issuer: str, assertion_id: str, now_s: int) -> str:
    """Return a client assertion (RFC 7523 §3) for one token request."""
    claims = {
        "iss": client_id,
        "sub": client_id,
        "aud": issuer,
        "iat": now_s,
        "exp": now_s + _ASSERTION_S,
        "jti": assertion_id,
    }
    algorithm = "EdDSA" if isinstance(key, Ed25519PrivateKey) else "ES256"
    return jwt.encode(claims, jwt.Key.load(key, algorithm), algorithm=algorithm)
