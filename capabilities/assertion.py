"""Verifies client assertions (RFC 7523 §3, `private_key_jwt`), by which an OAuth client proves it holds its key.

As with tokens, the key determines the algorithm, length and shape are checked first, and unknown claims are rejected.
An assertion names exactly one issuer and lasts at most five minutes. The caller records its ID to prevent reuse.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from capabilities import jws, strict_json
from capabilities.errors import CredentialCode, CredentialError
from capabilities.keys import Algorithm, VerificationKey
from capabilities.strict_json import JsonValue, StrictJsonError
from capabilities.token import SKEW_S

ASSERTION_S_MAX: Final = 300
ID_CHARS_MAX: Final = 128
_HEADER: Final = frozenset({"alg", "typ", "kid"})
_TYPES: Final = (None, "JWT", "client-authentication+jwt")
_REQUIRED: Final = frozenset({"iss", "sub", "aud", "exp", "iat", "jti"})
_CLAIMS: Final = _REQUIRED | {"nbf"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientAssertion:
    """An authenticated client, and the assertion id used to detect replays."""

    client_id: str
    jti: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AssertionVerifier:
    """Verifies assertions against the keys of registered clients, by client id."""

    clients: Mapping[str, VerificationKey]
    issuer: str

    def verify(self, raw: str, now_s: int) -> ClientAssertion:
        """Verify `raw`. Any invalid input raises CredentialError with a stable code, never another exception."""
        head, body, proof = jws.split_token(raw)
        header = jws.parse_header(head, _HEADER)
        if header.get("typ") not in _TYPES:
            raise CredentialError(CredentialCode.WRONG_TOKEN_TYPE)
        algorithm = jws.algorithm_of(header)
        claims = _parse_known_claims(jws.decode_segment(body))
        client_id = claims["sub"]
        key = self.clients.get(client_id) if isinstance(client_id, str) else None
        if key is None or not isinstance(client_id, str):
            raise CredentialError(CredentialCode.UNKNOWN_KEY)
        if key.algorithm is not algorithm:
            raise CredentialError(CredentialCode.ALGORITHM_MISMATCH)
        signature = jws.decode_segment(proof)
        if algorithm is Algorithm.ES256 and len(signature) == jws.SIGNATURE_BYTES:
            signature = jws.with_low_s(signature)  # clients may sign with high or low S; replays are detected by id
        if not jws.verify_signature(key, raw.rpartition(".")[0].encode("ascii"), signature):
            raise CredentialError(CredentialCode.BAD_SIGNATURE)
        if claims["iss"] != client_id:
            raise CredentialError(CredentialCode.WRONG_ISSUER, field="iss")
        spellings = (self.issuer, self.issuer.removesuffix("/") + "/")  # URL libraries add a slash to a bare host
        if not any(claims["aud"] in (each, [each]) for each in spellings):
            raise CredentialError(CredentialCode.WRONG_AUDIENCE, field="aud")
        _check_times(claims, now_s)
        return ClientAssertion(client_id=client_id, jti=_assertion_id(claims["jti"]))


def _parse_known_claims(payload: bytes) -> dict[str, JsonValue]:
    try:
        claims = strict_json.load_object(payload)
    except StrictJsonError:
        raise CredentialError(CredentialCode.MALFORMED_PAYLOAD) from None
    if not claims.keys() <= _CLAIMS:
        raise CredentialError(CredentialCode.UNKNOWN_CLAIM)
    for name in sorted(_REQUIRED - claims.keys()):
        raise CredentialError(CredentialCode.MISSING_CLAIM, field=name)
    return claims


def _check_times(claims: dict[str, JsonValue], now_s: int) -> None:
    iat, exp = _timestamp_claim(claims, "iat"), _timestamp_claim(claims, "exp")
    nbf = _timestamp_claim(claims, "nbf") if "nbf" in claims else iat
    if not iat < exp <= iat + ASSERTION_S_MAX:
        raise CredentialError(CredentialCode.LIFETIME_TOO_LONG, field="exp")
    if max(iat, nbf) > now_s + SKEW_S:
        raise CredentialError(CredentialCode.NOT_YET_VALID, field="nbf")
    if exp <= now_s - SKEW_S:
        raise CredentialError(CredentialCode.EXPIRED, field="exp")


def _timestamp_claim(claims: dict[str, JsonValue], name: str) -> int:
    value = claims[name]
    if type(value) is not int or value <= 0:
        raise CredentialError(CredentialCode.INVALID_CLAIM, field=name)
    return value


def _assertion_id(value: JsonValue) -> str:
    if (
        not isinstance(value, str)
        or not 0 < len(value) <= ID_CHARS_MAX
        or not (value.isascii() and value.isprintable())
    ):
        raise CredentialError(CredentialCode.INVALID_CLAIM, field="jti")
    return value
