"""Verifies capability tokens: JWT access tokens (RFC 7519, 9068 and 8725) with authorization details (RFC 9396).

A token allows its bearer to propose for at most 15 minutes, plus the tolerated clock skew. `jws` checks the signature
and `details` parses the permissions. The gateway keeps the resulting `Capability` and discards the token text.

Verification reads nothing from the journal, so a revoked token still verifies. `server.gateway.gateway` checks for
revocation at each call, and the fence (`execution.policy.fence`) checks again before each write.

Times are whole epoch seconds, rounded down, and clocks may differ by SKEW_S. Every claim is required and validated, and
unknown claims are rejected.
"""

from collections.abc import Collection
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NoReturn

from capabilities import strict_json
from capabilities.details import DETAILS_MAX, SCHEDULE_S_MAX, AuthorizationDetail, Details, GrantAction, parse_details
from capabilities.errors import ClockSkewError, CredentialCode, CredentialError, ExpiredTokenError
from capabilities.grouped_details import group_details
from capabilities.identifiers import IdPrefix, is_id, is_principal
from capabilities.jwks import KeyLookup
from capabilities.jws import TOKEN_CHARS_MAX, authenticate
from capabilities.place_lists import expand_place_lists, with_place_lists
from capabilities.reads import read_details, split_reads
from capabilities.strict_json import JsonValue, StrictJsonError

__all__ = [
    "LIFETIME_S_MAX",
    "SKEW_S",
    "TOKEN_CHARS_MAX",
    "AuthorizationDetail",
    "Capability",
    "Claims",
    "GrantAction",
    "TokenVerifier",
    "parse_claims",
]

LIFETIME_S_MAX: Final = 900
SKEW_S: Final = 30
EFFECT_S_MAX: Final = 7 * 86_400
TOKEN_VERSION: Final = 1
_PLAIN_DETAILS_BYTES_MAX: Final = 3_000

_CLAIMS: Final = frozenset(
    {
        "iss",
        "sub",
        "client_id",
        "aud",
        "iat",
        "nbf",
        "exp",
        "jti",
        "ver",
        "tenant",
        "dec",
        "authorization_details",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Claims:
    """A token's claims.

    `sub` is the agent, `jti` is the token's ID, and `dec` is the ID of the decision under which it was issued. `iat`,
    `nbf` and `exp` are epoch seconds. `details` lists what it may propose and query, and `reads` what it may read.
    A decision is an operator's standing permission to issue tokens with a certain scope and budget.
    """

    iss: str
    sub: str
    client_id: str
    aud: str
    iat: int
    nbf: int
    exp: int
    jti: str
    tenant: str
    dec: str
    details: Details
    reads: tuple[str, ...] = ()

    def encode(self) -> bytes:
        """Encode the claims as a token's payload. Many or long details are compacted, which changes their order."""
        own: list[JsonValue] = [detail.to_json() for detail in self.details]
        reads = read_details(self.reads, self.aud)
        details = [*own, *reads]
        if len(own) > DETAILS_MAX or len(strict_json.canonical(details)) > _PLAIN_DETAILS_BYTES_MAX:
            details = with_place_lists([*group_details(own), *reads])
        return strict_json.canonical(
            {
                "iss": self.iss,
                "sub": self.sub,
                "client_id": self.client_id,
                "aud": self.aud,
                "iat": self.iat,
                "nbf": self.nbf,
                "exp": self.exp,
                "jti": self.jti,
                "ver": TOKEN_VERSION,
                "tenant": self.tenant,
                "dec": self.dec,
                "authorization_details": details,
            }
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class FormerWork:
    """What removed people's agents did: the work under their `decisions`, and under one name before `until_ms`."""

    decisions: frozenset[str] = frozenset()
    until_ms: int = 0


NO_FORMER_WORK: Final = FormerWork()


@dataclass(frozen=True, slots=True, kw_only=True)
class Capability:
    """A verified token's claims, signing key id and key set digest. Safe to log: it omits the token text."""

    claims: Claims
    kid: str
    key_set: str = ""
    former_work: FormerWork = NO_FORMER_WORK
    """The gateway adds it from the journal."""

    def is_own(self, agent: str, decision_id: str, at_ms: int) -> bool:
        """Whether a command or read is the bearer's, and not that of an earlier agent with its name."""
        former = self.former_work
        return agent == self.claims.sub and decision_id not in former.decisions and at_ms >= former.until_ms


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenVerifier:
    """Verifies tokens from one issuer, for one audience (this gateway) and one tenant.

    These are compared exactly, without normalization, prefixes or lists (RFC 8725, sections 3.8 and 3.9).
    """

    keys: KeyLookup
    issuer: str
    audience: str
    tenant: str
    custom: Collection[str] = ()
    """The names of the installation's own intents."""

    def verify(self, raw: str, now_s: int) -> Capability:
        """Verify `raw`. Any invalid input raises CredentialError with a stable code, never another exception."""
        keys = self.keys.current()
        # The signature comes first, so that a forged payload is never parsed or cached.
        signed = authenticate(raw, keys)
        claims = _claims_of_signed_payload(
            signed.payload, self.issuer, self.audience, self.tenant, frozenset(self.custom)
        )
        check_times(claims, now_s)
        return Capability(claims=claims, kid=signed.kid, key_set=keys.digest)


@lru_cache(maxsize=64)
def _claims_of_signed_payload(
    payload: bytes, issuer: str, audience: str, tenant: str, custom: frozenset[str]
) -> Claims:
    """Cache the parsed claims, because an agent sends the same token with every call.

    The signature and the times are checked outside the cache, so a removed key or an expired token is still noticed.
    """
    return parse_claims(payload, issuer=issuer, audience=audience, tenant=tenant, custom=custom)


def parse_claims(payload: bytes, *, issuer: str, audience: str, tenant: str, custom: Collection[str] = ()) -> Claims:
    """Parse a signed payload and check its issuer, audience and tenant. Times are only checked against each other."""
    members = _parse_known_claims(payload)
    # The type is checked too, because Python considers True equal to 1.
    if members["ver"] != TOKEN_VERSION or type(members["ver"]) is not int:
        raise CredentialError(CredentialCode.UNSUPPORTED_VERSION, field="ver")
    _require_claim(members, "iss", issuer, CredentialCode.WRONG_ISSUER)
    _require_claim(members, "aud", audience, CredentialCode.WRONG_AUDIENCE)
    _require_claim(members, "tenant", tenant, CredentialCode.WRONG_TENANT)
    expanded_details = expand_place_lists(members["authorization_details"])
    details, reads = split_reads(expanded_details, audience)
    claims = Claims(
        iss=issuer,
        aud=audience,
        tenant=tenant,
        sub=_principal_claim(members, "sub"),
        client_id=_principal_claim(members, "client_id"),
        iat=_timestamp_claim(members, "iat"),
        nbf=_timestamp_claim(members, "nbf"),
        exp=_timestamp_claim(members, "exp"),
        jti=_identifier_claim(members, "jti", "tok"),
        dec=_identifier_claim(members, "dec", "dec"),
        details=parse_details(details, location=audience, custom=custom),
        reads=reads,
    )
    _check_lifetime(claims)
    return claims


def check_times(claims: Claims, now_s: int) -> None:
    """Raise CredentialError unless the token is valid at `now_s`, allowing for a clock skew of SKEW_S."""
    if claims.iat > now_s + SKEW_S:
        raise ClockSkewError(token_time_s=claims.iat, our_time_s=now_s)
    if claims.nbf > now_s + SKEW_S:
        raise CredentialError(CredentialCode.NOT_YET_VALID, field="nbf")
    if claims.exp <= now_s - SKEW_S or claims.iat < now_s - LIFETIME_S_MAX - SKEW_S:
        raise ExpiredTokenError(claims.jti)


def _check_lifetime(claims: Claims) -> None:
    """Limit how long the token and the commands proposed with it stay authorized, whatever its issuer signed."""
    if claims.exp <= claims.iat:
        _raise_invalid_claim("exp")
    if claims.exp - claims.iat > LIFETIME_S_MAX:
        raise CredentialError(CredentialCode.LIFETIME_TOO_LONG, field="exp")
    for detail in claims.details:
        effect_until_s = detail.constraints.effect_not_after_s
        if effect_until_s is not None and not claims.iat < effect_until_s <= claims.iat + EFFECT_S_MAX:
            raise CredentialError(CredentialCode.INVALID_DETAILS, field="effect_not_after")
        schedule_until_s = detail.constraints.schedule_not_after_s
        if schedule_until_s is not None and not claims.iat < schedule_until_s <= claims.iat + SCHEDULE_S_MAX:
            raise CredentialError(CredentialCode.INVALID_DETAILS, field="schedule_not_after")


def _parse_known_claims(payload: bytes) -> dict[str, JsonValue]:
    try:
        members = strict_json.load_object(payload)
    except StrictJsonError:
        raise CredentialError(CredentialCode.MALFORMED_PAYLOAD) from None
    if not members.keys() <= _CLAIMS:
        # An unknown claim could be a restriction, and ignoring it would grant more than the issuer intended.
        raise CredentialError(CredentialCode.UNKNOWN_CLAIM)
    missing_claims = _CLAIMS - members.keys()
    if missing_claims:
        raise CredentialError(CredentialCode.MISSING_CLAIM, field=min(missing_claims))
    return members


def _require_claim(members: dict[str, JsonValue], name: str, expected: str, code: CredentialCode) -> None:
    if members[name] != expected:
        raise CredentialError(code, field=name)


def _principal_claim(members: dict[str, JsonValue], name: str) -> str:
    value = members[name]
    if not is_principal(value):
        _raise_invalid_claim(name)
    return value


def _identifier_claim(members: dict[str, JsonValue], name: str, prefix: IdPrefix) -> str:
    value = members[name]
    if not is_id(value, prefix):
        _raise_invalid_claim(name)
    return value


def _timestamp_claim(members: dict[str, JsonValue], name: str) -> int:
    value = members[name]
    if type(value) is not int or value <= 0:
        _raise_invalid_claim(name)
    return value


def _raise_invalid_claim(field: str) -> NoReturn:
    raise CredentialError(CredentialCode.INVALID_CLAIM, field=field)
