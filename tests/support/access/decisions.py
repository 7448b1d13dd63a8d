"""Builds decisions and token requests, and issues tokens from them without a home."""

from dataclasses import replace
from typing import Any

from capabilities.details import GrantAction
from capabilities.issuer import (
    DecisionOutcome,
    DecisionRecord,
    Issuer,
    Permission,
    RiskClass,
    TokenBudget,
    TokenRequest,
)
from tests.system.security.forge import AGENT, AUDIENCE, DEC, ISSUER, JTI, KEY, NOW_S, TENANT

BLOG = Permission(intent=GrantAction.PUBLISH, resources=("site/blog/*",))
ARTICLE = Permission(intent=GrantAction.PUBLISH, resources=("site/blog/article-0028",))


def decision(**changes: Any) -> DecisionRecord:
    found = DecisionRecord(
        dec=DEC,
        tenant=TENANT,
        who="human:anna",
        agent=AGENT,
        permissions=(BLOG,),
        evidence=("ticket/4711",),
        risk_class=RiskClass.MEDIUM,
        policy_hash="sha256:p",
        outcome=DecisionOutcome.APPROVED,
        opened_at_s=NOW_S - 10,
        valid_until_s=NOW_S + 3600,
        budget=TokenBudget(tokens=2, uses=5),
        spent=TokenBudget(tokens=0, uses=0),
    )
    return replace(found, **changes)


def request(**changes: Any) -> TokenRequest:
    return replace(TokenRequest(client_id="mcp-host:desk-3", permissions=(ARTICLE,)), **changes)


def issuer(**changes: Any) -> Issuer:
    return replace(Issuer(key=KEY, issuer=ISSUER, audience=AUDIENCE, tenant=TENANT), **changes)


def issue(of: DecisionRecord, what: TokenRequest) -> str:
    return issuer().issue(of, what, now_s=NOW_S, new_id=lambda: JTI)[0]
