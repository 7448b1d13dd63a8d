"""The subset of compact JWS (RFC 7515 §7.1) that capability tokens need.

`authenticate` runs the cheapest checks first: length and shape, the header, the key ID, the signature's canonical form,
and then the signature, which PyJWT verifies. The key selects the algorithm, never the header, and the verifier knows
neither `none` nor HMAC (RFC 8725 §3.1).

An ES256 signature is valid with either S value, so one token has two spellings. Uses and revocations are therefore
recorded by token ID, never by the token's text.

PyJWT is imported on first use. It loads the X.509 parser, and most commands only need this module's limits.
"""

from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Final

from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from capabilities import base64url, strict_json
from capabilities.credential import HEADER_CHARS_MAX
from capabilities.errors import CredentialCode, CredentialError
from capabilities.identifiers import is_segment
from capabilities.jwks import KeyLookup
from capabilities.keys import Algorithm, Signer, VerificationKey
from capabilities.strict_json import JsonValue, StrictJsonError

if TYPE_CHECKING:
    from jwt import PyJWS

TOKEN_CHARS_MAX: Final = 8_000
"""With its header's name, a token must fit in the 8 KB that nginx and Apache allow by default."""
SIGNATURE_BYTES: Final = 64
TOKEN_TYPE: Final = "at+jwt"  # noqa: S105 (RFC 9068 §2.1 names the type)
_HEADER_DEPTH_MAX: Final = 2
_HEADER_MEMBERS: Final = frozenset({"alg", "kid", "typ"})
_SIGNATURE_CHARS: Final = len(base64url.encode(bytes(SIGNATURE_BYTES)))

ED25519_ORDER: Final = 2**252 + 27742317777372353535851937790883648493  # RFC 8032 §5.1
P256_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551  # FIPS 186-4 D.1.2.3


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthenticatedPayload:
    """A payload signed by key `kid` as an access token. Its claims have not been validated yet."""

    kid: str
    payload: bytes


def authenticate(raw: str, keys: KeyLookup) -> AuthenticatedPayload:
    """Check everything about a token but its claims. Raises CredentialError; the work is bounded by the length cap."""
    from jwt import Key, PyJWTError

    header_segment, payload_segment, signature_segment = split_token(raw)
    algorithm, kid = _token_header(parse_header(header_segment, _HEADER_MEMBERS))
    payload, signature = decode_segment(payload_segment), decode_segment(signature_segment)
    key = keys.find(kid)
    if key is None:
        raise CredentialError(CredentialCode.UNKNOWN_KEY)
    if key.algorithm is not algorithm:
        raise CredentialError(CredentialCode.ALGORITHM_MISMATCH)
    if not is_canonical_signature(algorithm, with_low_s(signature) if algorithm is Algorithm.ES256 else signature):
        raise CredentialError(CredentialCode.BAD_SIGNATURE)
    try:
        _decoder().decode(raw, Key.load(key.public, key.algorithm.value), algorithms=[key.algorithm.value])
    except PyJWTError:
        raise CredentialError(CredentialCode.BAD_SIGNATURE) from None
    return AuthenticatedPayload(kid=kid, payload=payload)


@cache
def _decoder() -> PyJWS:
    from jwt import PyJWS

    return PyJWS(algorithms=[algorithm.value for algorithm in Algorithm])


def verify_signature(key: VerificationKey, message: bytes, signature: bytes) -> bool:
    """Whether `signature` (64 bytes, JWS form) is canonical and valid for `message` under the key's algorithm."""
    from jwt.algorithms import ECAlgorithm, OKPAlgorithm

    if not is_canonical_signature(key.algorithm, signature):
        return False
    match key.public:
        case Ed25519PublicKey() if key.algorithm is Algorithm.EDDSA:
            return OKPAlgorithm().verify(message, key.public, signature)
        case EllipticCurvePublicKey() if key.algorithm is Algorithm.ES256:
            return ECAlgorithm(ECAlgorithm.SHA256, SECP256R1).verify(message, key.public, signature)
        case _:
            return False


def sign(payload: bytes, signer: Signer) -> str:
    """The compact serialisation of `payload` under the header this module accepts."""
    header: dict[str, JsonValue] = {"alg": signer.algorithm.value, "kid": signer.kid, "typ": TOKEN_TYPE}
    signing_input = f"{base64url.encode(strict_json.canonical(header))}.{base64url.encode(payload)}"
    signature = signer.sign(signing_input.encode("ascii"))
    if signer.algorithm is Algorithm.ES256:
        signature = with_low_s(signature)
    return f"{signing_input}.{base64url.encode(signature)}"


def with_low_s(signature: bytes) -> bytes:
    """Of the two ES256 signatures (r, s) and (r, n−s), return the canonical one (BIP 62)."""
    s = int.from_bytes(signature[32:64], "big")
    low = P256_ORDER - s if P256_ORDER // 2 < s < P256_ORDER else s
    return signature[:32] + low.to_bytes(32, "big") + signature[64:]


def is_canonical_signature(algorithm: Algorithm, signature: bytes) -> bool:
    """Whether the signature is in its canonical form.

    EdDSA: S is below the group order (RFC 8032 §5.1.7).
    ES256: r and s are in 1…n−1, with s in the lower half.
    """
    if len(signature) != SIGNATURE_BYTES:
        return False
    if algorithm is Algorithm.EDDSA:
        return int.from_bytes(signature[32:], "little") < ED25519_ORDER
    r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
    return 0 < r < P256_ORDER and 0 < s <= P256_ORDER // 2


def split_token(raw: str) -> tuple[str, str, str]:
    """Split a token into encoded header, payload and signature. Reject oversized or malformed input first."""
    if not 0 < len(raw) <= TOKEN_CHARS_MAX or raw.count(".") != 2:
        raise CredentialError(CredentialCode.MALFORMED_TOKEN)
    header, payload, signature = raw.split(".")
    if not 0 < len(header) <= HEADER_CHARS_MAX or not payload or len(signature) > _SIGNATURE_CHARS:
        raise CredentialError(CredentialCode.MALFORMED_TOKEN)
    return header, payload, signature


def decode_segment(segment: str) -> bytes:
    """Decode a segment, accepting only its canonical encoding."""
    found = base64url.decode(segment)
    if found is None:
        raise CredentialError(CredentialCode.MALFORMED_TOKEN)
    return found


def parse_header(segment: str, members: frozenset[str]) -> dict[str, JsonValue]:
    """Parse the header, allowing only the given members."""
    try:
        header = strict_json.load_object(decode_segment(segment), depth_max=_HEADER_DEPTH_MAX)
    except StrictJsonError:
        raise CredentialError(CredentialCode.MALFORMED_HEADER) from None
    if not header.keys() <= members:
        raise CredentialError(CredentialCode.UNKNOWN_HEADER)
    return header


def algorithm_of(header: dict[str, JsonValue]) -> Algorithm:
    """Return the header's algorithm, which must be one of the two supported."""
    name = header.get("alg")
    if name == Algorithm.EDDSA.value:
        return Algorithm.EDDSA
    if name == Algorithm.ES256.value:
        return Algorithm.ES256
    raise CredentialError(CredentialCode.UNSUPPORTED_ALGORITHM)


def _token_header(header: dict[str, JsonValue]) -> tuple[Algorithm, str]:
    if header.get("typ") != TOKEN_TYPE:
        raise CredentialError(CredentialCode.WRONG_TOKEN_TYPE)
    kid = header.get("kid")
    algorithm = algorithm_of(header)
    if not is_segment(kid):
        raise CredentialError(CredentialCode.UNKNOWN_KEY)
    return algorithm, kid
