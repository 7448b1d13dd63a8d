"""The scopes in which authority can be revoked.

Every fence checks its grant's six scopes against the stored revocations in its own transaction. Nothing is cached, so a
revocation stops the next write.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import assert_never

from capabilities.token import Capability


class RevocationKind(StrEnum):
    """What a revocation applies to, from one token to a whole tenant."""

    TOKEN = "token"  # noqa: S105 (a kind of thing that is revoked)
    DECISION = "decision"
    AGENT = "agent"
    CLIENT = "client"
    KEY = "key"
    TENANT = "tenant"


class RevocationEffect(StrEnum):
    """What happens to commands under a revoked grant.

    STOP: before the pivot compensate under operator authority, after it finish-only steps and a review.
    HOLD: suspected compromise; nothing runs, not even compensation.
    """

    STOP = "stop"
    HOLD = "hold"


@dataclass(frozen=True, slots=True, kw_only=True)
class RevocationScope:
    """One thing to revoke within one tenant. Compare by value; (tenant, kind, value) is a primary key.

    `value` is the jti after its issuer and a space (an issuer has none), the decision id, the agent's subject, the
    client id, the kid, or the tenant.
    """

    tenant: str
    kind: RevocationKind
    value: str

    @property
    def effect(self) -> RevocationEffect:
        """The revocation's effect on running commands."""
        match self.kind:
            case RevocationKind.KEY | RevocationKind.TENANT:
                return RevocationEffect.HOLD
            case RevocationKind.TOKEN | RevocationKind.DECISION | RevocationKind.AGENT | RevocationKind.CLIENT:
                return RevocationEffect.STOP
            case _:
                assert_never(self.kind)


def token_scope(*, tenant: str, iss: str, jti: str) -> RevocationScope:
    """The scope of one token. A token is its issuer and jti, never a hash of its text (signatures have variants)."""
    return RevocationScope(tenant=tenant, kind=RevocationKind.TOKEN, value=f"{iss} {jti}")


def scopes_of(holder: Capability) -> frozenset[RevocationScope]:
    """Return the capability's six scopes. Revoking any one invalidates it and its grants."""
    held = holder.claims
    named = {"dec": held.dec, "sub": held.sub, "client_id": held.client_id, "kid": holder.kid}
    return scopes_from_claims(tenant=held.tenant, iss=held.iss, jti=held.jti, **named)


def scopes_from_claims(
    *, tenant: str, iss: str, jti: str, dec: str, sub: str, client_id: str, kid: str
) -> frozenset[RevocationScope]:
    """Like `scopes_of`, but from a token's claims and header."""
    named = {
        RevocationKind.DECISION: dec,
        RevocationKind.AGENT: sub,
        RevocationKind.CLIENT: client_id,
        RevocationKind.KEY: kid,
        RevocationKind.TENANT: tenant,
    }
    others = {RevocationScope(tenant=tenant, kind=kind, value=value) for kind, value in named.items()}
    return frozenset(others | {token_scope(tenant=tenant, iss=iss, jti=jti)})
