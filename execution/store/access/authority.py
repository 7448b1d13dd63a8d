"""Stores the data that fences check: grants, token uses, restrictions and decisions.

Every freeze, unfreeze and revocation first increments `authority.revision`. That locks the row which all fences share,
so permissions cannot change between a fence's check and its commit.

Restriction scopes: `freeze:all`, `freeze:tenant:T`, `freeze:system:S`, `freeze:site:X`, `freeze:command:C` (a saga's
root), `revoked:token:ISS JTI`, `revoked:decision:D`, `revoked:agent:A`, `revoked:client:C`, `revoked:key:K` and
`revoked:tenant:T`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, fields
from enum import StrEnum
from operator import attrgetter
from types import MappingProxyType
from typing import Final

from sqlalchemy import (
    ColumnElement,
    Connection,
    and_,
    bindparam,
    delete,
    insert,
    literal,
    literal_column,
    or_,
    select,
    update,
)

from capabilities.revocation import RevocationKind, RevocationScope
from execution.core.states import Blocker
from execution.store import schema
from execution.store.commands.registry import PAGE_MAX, ROOTS, UNFINISHED
from execution.store.connection import Statement
from execution.store.sql import deferred, statements
from execution.store.sql.statements import CompiledQuery, insert_new


class RestrictionKind(StrEnum):
    """A freeze ends when it is lifted; a revocation is meant to stay."""

    FREEZE = "freeze"
    REVOCATION = "revocation"


RENEWS: Final = "renews "
"""Precedes, in a decision's evidence, the ID of the decision that it continues."""
FROZEN_ALL: Final = "freeze:all"
_GRANT: Final = CompiledQuery(select(schema.GRANTS).where(schema.GRANTS.c.root_id == bindparam("root_")), "root_")
_T: Final = schema.TOKEN_USES.c
_TOKEN_USES: Final = CompiledQuery(
    select(_T.used).where(_T.iss == bindparam("iss_"), _T.jti == bindparam("jti_")), "iss_", "jti_"
)
_DECISION: Final = CompiledQuery(
    select(schema.DECISIONS).where(schema.DECISIONS.c.decision_id == bindparam("decision_")), "decision_"
)
_DETAILS_AND_RISK: Final = CompiledQuery(
    select(
        select(schema.GRANTS.c.details).where(schema.GRANTS.c.root_id == bindparam("root_")).scalar_subquery(),
        select(schema.DECISIONS.c.risk_class)
        .where(schema.DECISIONS.c.decision_id == bindparam("decision_"))
        .scalar_subquery(),
    ),
    "root_",
    "decision_",
)
_RESTRICTIONS: Final = CompiledQuery(
    select(schema.RESTRICTIONS).order_by(schema.RESTRICTIONS.c.since_ms.desc(), schema.RESTRICTIONS.c.scope)
)
_REVISION: Final = CompiledQuery(select(schema.AUTHORITY.c.revision))
_RAISE: Final = CompiledQuery(
    update(schema.AUTHORITY).values(revision=schema.AUTHORITY.c.revision + literal_column("1"))
)
_LIFT: Final = CompiledQuery(
    delete(schema.RESTRICTIONS).where(schema.RESTRICTIONS.c.scope == bindparam("scope_")), "scope_"
)
_C: Final = schema.COMMANDS.c
_DUE_NOW: Final = CompiledQuery(
    update(schema.COMMANDS)
    .where(
        _C.next_check_at_ms > bindparam("now_"),
        _C.parent_id.is_(None),
        _C.lease_owner.is_(None),
        or_(*(_C.blockers.contains(blocker.value) for blocker in (Blocker.HELD, Blocker.AWAITING_AUTHORIZATION))),
    )
    .values(next_check_at_ms=bindparam("now_"), version=_C.version + literal_column("1")),
    "now_",
    "now_",
)
_SCOPES: Final = (
    "freeze:tenant:",
    "freeze:system:",
    "freeze:site:",
    "freeze:command:",
    *(f"revoked:{kind.value}:" for kind in RevocationKind),
)
_G: Final = schema.GRANTS.c
_HELD_AS: Final[Mapping[RevocationKind, ColumnElement[str]]] = MappingProxyType(
    {
        RevocationKind.TOKEN: _G.iss + literal(" ") + _G.jti,
        RevocationKind.DECISION: _G.decision_id,
        RevocationKind.AGENT: _G.sub,
        RevocationKind.CLIENT: _G.client_id,
        RevocationKind.KEY: _G.kid,
        RevocationKind.TENANT: _G.tenant,
    }
)
"""The grant column that each kind of revocation matches."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Grant:
    """The authority recorded at acceptance.

    details: canonical JSON.
    operator: granted by an operator instead of a token.
    policy_hash: the policy it was accepted under; empty if no policy applies.
    """

    root_id: str
    iss: str
    jti: str
    kid: str
    sub: str
    client_id: str
    decision_id: str
    tenant: str
    details: str
    details_hash: str
    policy_hash: str
    grant_until_ms: int
    operator: bool
    created_at_ms: int


def put_grant(conn: Connection, grant: Grant) -> None:
    """Record the authority of a new root, in the transaction that accepts it."""
    deferred.write_rows(conn, [(statements.for_connection(conn).insert_grant, [_grant_values(grant)])])


def find_grant(conn: Connection, root_id: str) -> Grant | None:
    """The authority of a root."""
    row = _GRANT.first(conn, root_id)
    if row is None:
        return None
    found = dict(zip(schema.GRANTS.columns.keys(), row, strict=True))
    return Grant(**{**found, "operator": bool(found["operator"])})


def details_and_risk_query(conn: Connection, root_id: str, decision_id: str) -> Statement:
    """Return the query that `details_and_risk` makes."""
    return _DETAILS_AND_RISK.bound(conn, root_id, decision_id)


def details_and_risk(conn: Connection, root_id: str, decision_id: str) -> tuple[str, str | None]:
    """Return the details of a root's grant (an empty list if it has none) and the risk class of its decision."""
    details, risk = _DETAILS_AND_RISK.first(conn, root_id, decision_id)
    return details or "[]", risk


def use_token(conn: Connection, *, iss: str, jti: str, tenant: str, max_uses: int, now_ms: int) -> bool:
    """Count one use of a token; False when all its uses are spent. One row is changed, guarded by its count."""
    if max_uses < 1 or (deferred.is_deferring(conn) and token_uses(conn, iss, jti) >= max_uses):
        return False
    row = (iss, jti, 1, max_uses, tenant, now_ms, now_ms)
    return deferred.write_one_row(conn, statements.for_connection(conn).count_token_use, row)


def token_uses(conn: Connection, iss: str, jti: str) -> int:
    """How often a token was used."""
    return sum(used for (used,) in _TOKEN_USES.rows(conn, iss, jti))


def tokens_used(conn: Connection, iss: str, *, since_ms: int, limit: int) -> tuple[str, ...]:
    """Return the ids of the issuer's tokens first used since the given time, newest first."""
    t = schema.TOKEN_USES.c
    wanted = select(t.jti).where(t.iss == iss, t.first_use_at_ms >= since_ms).order_by(t.first_use_at_ms.desc())
    return tuple(conn.execute(wanted.limit(limit)).scalars())


def keys_of_tokens(conn: Connection, iss: str, jtis: Sequence[str]) -> list[tuple[str, str]]:
    """Return each of these tokens that has proposed a command, with the ID of a key that signed it."""
    wanted = select(_G.jti, _G.kid).where(_G.iss == iss, _G.jti.in_(jtis)).distinct()
    return [(jti, kid) for jti, kid in conn.execute(wanted)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Restriction:
    """A freeze or revocation in force."""

    scope: str
    kind: RestrictionKind
    reason: str
    by: str
    since_ms: int


def scope_kind(scope: str) -> RestrictionKind:
    """The kind of a scope; ValueError for a scope that no fence would ever ask for."""
    if scope != FROZEN_ALL and not any(scope.startswith(p) and len(scope) > len(p) for p in _SCOPES):
        raise ValueError(f"invalid restriction scope: {scope!r}")
    return RestrictionKind.FREEZE if scope.startswith("freeze:") else RestrictionKind.REVOCATION


def restrict(conn: Connection, scope: str, *, reason: str, by: str, now_ms: int) -> bool:
    """Freeze or revoke; in force at the next fence. False when it was in force already. ValueError: unknown scope."""
    kind = scope_kind(scope)
    _increment_authority_revision(conn)
    values = {"scope": scope, "kind": kind.value, "reason": reason, "by": by, "since_ms": now_ms}
    return insert_new(conn, schema.RESTRICTIONS, values)


def revocation_key(scope: RevocationScope) -> str:
    """Return the restriction key for a revocation scope."""
    return f"revoked:{scope.kind.value}:{scope.value}"


def roots_under(conn: Connection, scope: RevocationScope) -> tuple[str, ...]:
    """Return the unfinished roots affected by the revocation, oldest first."""
    c = schema.COMMANDS.c
    held = select(c.command_id).join(schema.GRANTS, _G.root_id == c.command_id).where(*_grants_in_scope(scope))
    unfinished = held.where(c.tenant == scope.tenant, ROOTS, UNFINISHED)
    return tuple(conn.execute(unfinished.order_by(c.created_at_ms + 0, c.command_id)).scalars())


def is_known(conn: Connection, scope: RevocationScope) -> bool:
    """Whether the scope appears in any grant or, for agents and decisions, in any decision."""
    if conn.execute(select(_G.root_id).where(*_grants_in_scope(scope)).limit(1)).first() is not None:
        return True
    d = schema.DECISIONS.c
    match scope.kind:
        case RevocationKind.DECISION:
            about = d.decision_id == scope.value
        case RevocationKind.AGENT:
            own = f'"command/by-agent/{scope.value.removeprefix("agent:")}"'
            about = d.resources.contains(own, autoescape=True)
        case _:
            return False
    return conn.execute(select(d.decision_id).where(d.tenant == scope.tenant, about).limit(1)).first() is not None


def _grants_in_scope(scope: RevocationScope) -> tuple[ColumnElement[bool], ...]:
    return (_G.tenant == scope.tenant, _HELD_AS[scope.kind] == scope.value)


def lift(conn: Connection, scope: str) -> bool:
    """Lift a freeze or revocation. Return False if it was not in force."""
    _increment_authority_revision(conn)
    return _LIFT.write(conn, (scope,)) == 1


def wake_blocked_roots(conn: Connection, now_ms: int) -> int:
    """Make roots that are held or awaiting authority due now, and return the count.

    A worker about to postpone one has to reload it.
    """
    return _DUE_NOW.write(conn, (now_ms, now_ms))


def restrictions(conn: Connection) -> tuple[Restriction, ...]:
    """Everything in force, the newest first."""
    names = tuple(schema.RESTRICTIONS.columns.keys())
    found = (dict(zip(names, row, strict=True)) for row in _RESTRICTIONS.rows(conn))
    return tuple(Restriction(**{**row, "kind": RestrictionKind(row["kind"])}) for row in found)


def restricted_scopes(conn: Connection, scopes: tuple[str, ...]) -> tuple[str, ...]:
    """Which of these scopes are restricted (outside a fence: only a hint)."""
    found = statements.fetch_in(conn, statements.for_connection(conn).restrictions, scopes)
    return tuple(sorted({row[0] for row in found}))


def restrictions_revision(conn: Connection) -> int:
    """Return a counter that increases whenever a restriction is imposed or lifted."""
    return int(_REVISION.one(conn)[0])


def _increment_authority_revision(conn: Connection) -> None:
    """Increment the revision. The row lock blocks every fence until this transaction commits."""
    _RAISE.write(conn, ())


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredDecision:
    """Who allowed what, on which evidence, until when and how often.

    intents, resources, evidence: canonical JSON lists (resources are the token's patterns: site/blog/*). outcome: what
    was decided, `allowed` or `refused`. Budgets count issued tokens and accepted proposals.
    """

    decision_id: str
    tenant: str
    opened_by: str
    intents: str
    resources: str
    evidence: str
    risk_class: str
    policy_hash: str
    outcome: str
    opened_at_ms: int
    valid_until_ms: int
    tokens_max: int
    tokens_issued: int = 0
    uses_max: int
    uses: int = 0
    closed_at_ms: int | None = None
    closed_by: str | None = None


def open_decision(conn: Connection, decision: StoredDecision) -> None:
    conn.execute(insert(schema.DECISIONS).values(dict(zip(_DECISION_COLUMNS, astuple(decision), strict=True))))
    if f'"{RENEWS}' in decision.evidence:  # commands may have waited for this renewal
        _DUE_NOW.write(conn, (decision.opened_at_ms, decision.opened_at_ms))


def find_decision(conn: Connection, decision_id: str) -> StoredDecision | None:
    row = _DECISION.first(conn, decision_id)
    return None if row is None else StoredDecision(**dict(zip(schema.DECISIONS.columns.keys(), row, strict=True)))


def list_decisions(
    conn: Connection, tenant: str, limit: int = PAGE_MAX, *, open_at_ms: int | None = None
) -> tuple[StoredDecision, ...]:
    """Return a tenant's decisions, newest first. `open_at_ms` excludes those closed or expired by then."""
    d = schema.DECISIONS
    wanted = select(d).where(d.c.tenant == tenant).order_by(d.c.opened_at_ms.desc()).limit(limit)
    if open_at_ms is not None:
        wanted = wanted.where(d.c.closed_at_ms.is_(None), d.c.valid_until_ms > open_at_ms)
    return tuple(StoredDecision(**row._mapping) for row in conn.execute(wanted))


def close_decision(conn: Connection, decision_id: str, *, by: str, now_ms: int) -> bool:
    """Close a decision to new tokens and proposals. Return False if it is not open."""
    d = schema.DECISIONS
    still = and_(d.c.decision_id == decision_id, d.c.closed_at_ms.is_(None))
    return conn.execute(update(d).where(still).values(closed_at_ms=now_ms, closed_by=by)).rowcount == 1


def spend_token(conn: Connection, decision_id: str, now_ms: int) -> bool:
    """Count one issued token; False when the decision is closed, expired or exhausted."""
    return deferred.write_one_row(conn, *_SPEND_TOKEN.bound(conn, decision_id, now_ms))


def spend_use(conn: Connection, decision_id: str, now_ms: int) -> bool:
    """Count one accepted proposal; False when the decision is closed, expired or exhausted."""
    return deferred.write_one_row(conn, *_SPEND_USE.bound(conn, decision_id, now_ms))


def _spend_budget_query(count: str, most: str) -> CompiledQuery:
    d = schema.DECISIONS.c
    alive = (d.decision_id == bindparam("decision_"), d.closed_at_ms.is_(None), d.valid_until_ms > bindparam("now_"))
    counted = update(schema.DECISIONS).where(*alive, d[count] < d[most]).values({count: d[count] + literal_column("1")})
    return CompiledQuery(counted, "decision_", "now_")


_SPEND_TOKEN: Final = _spend_budget_query("tokens_issued", "tokens_max")
_SPEND_USE: Final = _spend_budget_query("uses", "uses_max")
_grant_values: Final = attrgetter(*schema.GRANTS.columns.keys())
_DECISION_COLUMNS: Final = tuple(field.name for field in fields(StoredDecision))


def lasting_decisions(conn: Connection, tenant: str, longer_than_ms: int) -> dict[str, StoredDecision]:
    """Return, by agent, the newest access that was given for longer than that, unless it was closed or revoked."""
    decisions = schema.DECISIONS.c
    acts = schema.ACTS.c
    is_renewal = decisions.evidence.contains(f'"{RENEWS}')
    is_lasting = decisions.valid_until_ms - decisions.opened_at_ms > longer_than_ms
    query = (
        select(acts.subject, schema.DECISIONS)
        .join_from(schema.DECISIONS, schema.ACTS, acts.act_id == decisions.decision_id)
        .where(decisions.tenant == tenant, decisions.tokens_max > 0, is_lasting | is_renewal)
        .order_by(decisions.opened_at_ms)
    )
    newest = {}
    for row in conn.execute(query):
        fields = dict(row._mapping)
        agent = fields.pop("subject").removeprefix("agent:")
        newest[agent] = StoredDecision(**fields)
    revoked = {each.scope for each in restrictions(conn)} if newest else set()
    return {
        agent: decision
        for agent, decision in newest.items()
        if decision.closed_at_ms is None
        and revoked.isdisjoint((f"revoked:decision:{decision.decision_id}", f"revoked:agent:agent:{agent}"))
    }
