"""Tokens come from open decisions, never reach beyond them, and always verify."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capabilities.details import GrantAction
from capabilities.errors import IssueCode, IssueError
from capabilities.issuer import (
    DecisionOutcome,
    DecisionRecord,
    Permission,
    TokenBudget,
    TokenRequest,
)
from capabilities.resources import QueryScope
from tests.support.access.decisions import ARTICLE, decision, issue, issuer, request
from tests.system.security.forge import AGENT, DEC, EC_KEY, EC_KID, JTI, KID, NOW_S, verifier


def refusal(of: DecisionRecord, what: TokenRequest) -> IssueCode:
    with pytest.raises(IssueError) as refused:
        issue(of, what)
    return refused.value.code


def test_an_issued_token_verifies_as_the_claims_that_were_returned() -> None:
    raw, claims = issuer().issue(decision(), request(), now_s=NOW_S, new_id=lambda: JTI)
    capability = verifier().verify(raw, NOW_S)
    assert capability.claims == claims
    assert (capability.kid, claims.jti, claims.dec, claims.sub) == (KID, JTI, DEC, AGENT)
    assert [detail.intent for detail in claims.details] == [GrantAction.PUBLISH, GrantAction.QUERY]
    assert claims.details[1].resources == (f"command/by-dec/{DEC}",)


def test_ecdsa_token_verifies_with_high_or_low_s() -> None:
    for second in range(8):
        raw, _ = issuer(key=EC_KEY).issue(decision(), request(), now_s=NOW_S + second, new_id=lambda: JTI)
        assert verifier().verify(raw, NOW_S).kid == EC_KID


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"tenant": "other"}, IssueCode.DECISION_OTHER_TENANT),
        ({"outcome": DecisionOutcome.REFUSED}, IssueCode.DECISION_NOT_APPROVED),
        ({"closed_at_s": NOW_S - 1}, IssueCode.DECISION_CLOSED),
        ({"valid_until_s": NOW_S}, IssueCode.DECISION_EXPIRED),
        ({"opened_at_s": NOW_S + 1}, IssueCode.DECISION_EXPIRED),
        ({"spent": TokenBudget(tokens=2, uses=0)}, IssueCode.BUDGET_EXHAUSTED),
        ({"spent": TokenBudget(tokens=0, uses=5)}, IssueCode.BUDGET_EXHAUSTED),
        ({"permissions": ()}, IssueCode.OUTSIDE_DECISION),
        (
            {"permissions": (Permission(intent=GrantAction.ORDER, resources=("site/blog/*",)),)},
            IssueCode.OUTSIDE_DECISION,
        ),
        ({"dec": "dec_1"}, IssueCode.INVALID_REQUEST),
    ],
)
def test_issuing_requires_an_open_approved_decision_with_budget(changes: dict[str, Any], code: IssueCode) -> None:
    assert refusal(decision(**changes), request()) is code


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"ttl_s": 901}, IssueCode.LIFETIME_TOO_LONG),
        ({"ttl_s": 0}, IssueCode.LIFETIME_TOO_LONG),
        ({"uses": 6}, IssueCode.BUDGET_EXHAUSTED),
        ({"uses": 0}, IssueCode.INVALID_REQUEST),
        ({"uses": -1}, IssueCode.INVALID_REQUEST),
        ({"client_id": "desk 3"}, IssueCode.INVALID_REQUEST),
        ({"approvals": 10}, IssueCode.INVALID_REQUEST),
        ({"effect_not_after_s": NOW_S + 8 * 86_400}, IssueCode.INVALID_REQUEST),
        ({"permissions": (ARTICLE, ARTICLE)}, IssueCode.INVALID_REQUEST),
        ({"permissions": (replace(ARTICLE, resources=()),)}, IssueCode.INVALID_REQUEST),
        ({"permissions": (replace(ARTICLE, resources=("site/*",)),)}, IssueCode.OUTSIDE_DECISION),
        ({"permissions": (replace(ARTICLE, resources=("site/**",)),)}, IssueCode.OUTSIDE_DECISION),
        ({"queries": (QueryScope(),)}, IssueCode.OUTSIDE_DECISION),
        ({"queries": (QueryScope(agent="agent:other"),)}, IssueCode.OUTSIDE_DECISION),
    ],
)
def test_request_exceeding_decision_or_verifier_limits_is_rejected(changes: dict[str, Any], code: IssueCode) -> None:
    assert refusal(decision(), request(**changes)) is code


def test_tenant_wide_query_token_is_issued_when_the_decision_allows_it() -> None:
    what = request(permissions=(), queries=(QueryScope(),))
    raw = issue(decision(queries=(QueryScope(),)), what)
    [detail] = verifier().verify(raw, NOW_S).claims.details
    assert (detail.intent, detail.resources) == (GrantAction.QUERY, ("command/any",))


def test_agent_can_get_a_query_scope_for_its_own_commands() -> None:
    raw = issue(decision(), request(queries=(QueryScope(agent=AGENT),)))
    assert verifier().verify(raw, NOW_S).claims.details[1].resources == ("command/by-agent/writer-7",)


def test_oversized_token_is_not_issued() -> None:
    long = tuple("/".join([f"{n:02d}" + "a" * 60] * 8) for n in range(16))
    wide = Permission(intent=GrantAction.PUBLISH, resources=long)
    assert refusal(decision(permissions=(wide,)), request(permissions=(wide,))) is IssueCode.TOKEN_TOO_LONG


@given(st.integers(-5, 2000), st.integers(-2, 8), st.booleans(), st.integers(-1, 11))
def test_every_issued_token_verifies(ttl_s: int, uses: int, repeat: bool, approvals: int) -> None:
    try:
        raw = issue(decision(), request(ttl_s=ttl_s, uses=uses, repeat=repeat, approvals=approvals))
    except IssueError:
        return
    claims = verifier().verify(raw, NOW_S).claims
    assert claims.exp - claims.iat == ttl_s <= 900
    assert claims.details[0].limits.max_uses == uses
    assert claims.details[0].constraints.repeat is repeat
