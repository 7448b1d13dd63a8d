"""What a token permits, and that what was narrowed never permits more."""

import json
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capabilities.details import (
    AuthorizationDetail,
    Details,
    GrantAction,
    TokenConstraints,
    TokenLimits,
    encode_details,
    hash_details,
    parse_details,
)
from capabilities.errors import CredentialError, IssueError, ScopeCode, ScopeError
from capabilities.issuer import Permission, TokenRequest
from capabilities.narrowing import narrow_request
from capabilities.resources import QueryScope, covers, is_pattern, is_resource, matches, parse_query_scope
from capabilities.revocation import (
    RevocationEffect,
    RevocationKind,
    RevocationScope,
    scopes_of,
    token_scope,
)
from capabilities.scope import may_query, permits, query_scopes, still_permits
from capabilities.token import Capability
from tests.system.security.forge import AGENT, AUDIENCE, DEC, ISSUER, JTI, KID, NOW_S, RESOURCE, TENANT, token, verifier

SEGMENTS = st.sampled_from(["a", "b", "a-1"])  # few and short, so that patterns often meet
RESOURCES = st.lists(SEGMENTS, min_size=1, max_size=3).map("/".join)
PATTERNS = st.one_of(RESOURCES, RESOURCES.map(lambda parent: f"{parent}/*"), st.just("*"))


def publish(**changes: Any) -> AuthorizationDetail:
    found = AuthorizationDetail(
        intent=GrantAction.PUBLISH,
        location=AUDIENCE,
        resources=(RESOURCE,),
        limits=TokenLimits(max_uses=2, max_bytes=1000, max_open_commands=1),
        constraints=TokenConstraints(approvals=1),
    )
    return replace(found, **changes)


def query(*resources: str) -> AuthorizationDetail:
    return AuthorizationDetail(
        intent=GrantAction.QUERY,
        location=AUDIENCE,
        resources=resources,
        limits=TokenLimits(max_uses=9),
        constraints=TokenConstraints(),
    )


def capability() -> Capability:
    return verifier().verify(token(), NOW_S)


def refusal(details: Details, intent: GrantAction, resource: str, **changes: Any) -> ScopeError:
    with pytest.raises(ScopeError) as refused:
        permits(details, intent, resource, **changes)
    assert refused.value.http_status == 403
    return refused.value


def test_permits_returns_the_matching_authorization_detail() -> None:
    assert permits((query("command/any"), publish()), GrantAction.PUBLISH, RESOURCE, content_bytes=1000) == publish()


def test_each_scope_violation_has_its_own_error_code() -> None:
    details = (publish(),)
    assert refusal(details, GrantAction.ORDER, RESOURCE).code is ScopeCode.INTENT_NOT_GRANTED
    assert refusal((), GrantAction.PUBLISH, RESOURCE).code is ScopeCode.INTENT_NOT_GRANTED
    assert refusal(details, GrantAction.PUBLISH, "site/blog/article-0029").code is ScopeCode.RESOURCE_NOT_GRANTED
    assert refusal(details, GrantAction.PUBLISH, RESOURCE, repeat=True).code is ScopeCode.REPEAT_NOT_GRANTED
    too_large = refusal(details, GrantAction.PUBLISH, RESOURCE, content_bytes=1001)
    assert (too_large.code, too_large.limit, too_large.actual) == (ScopeCode.LIMIT_EXCEEDED, 1000, 1001)


@pytest.mark.parametrize(
    "resource",
    [
        "",
        "*",
        "site/blog/*",
        "site/../x",
        "Site/blog",
        "site/blog/\u0430",
        "/site",
        "site/",
        "a/b/c/d/e/f/g/h/i",
        "a" * 65,
        "site/blog/article-0028\n",
        "site/blog/%61",
        "a\x00",
    ],
)
def test_a_malformed_resource_is_never_permitted(resource: str) -> None:
    assert (
        refusal((publish(resources=("*", "site/blog/*")),), GrantAction.PUBLISH, resource).code
        is ScopeCode.MALFORMED_RESOURCE
    )


def test_repeat_constraint_permits_a_repeat() -> None:
    detail = publish(constraints=TokenConstraints(repeat=True))
    assert permits((detail,), GrantAction.PUBLISH, RESOURCE, repeat=True) == detail


def test_a_wildcard_stands_for_exactly_one_segment() -> None:
    assert matches("site/blog/*", "site/blog/x")
    assert not matches("site/blog/*", "site/blog")
    assert not matches("site/blog/*", "site/blog/x/y")
    assert not matches("site/blog/*", "site/blogger/x")
    assert matches("*", "x")
    assert not matches("*", "x/y")


@pytest.mark.parametrize(
    "text", ["", "**", "a/**", "*/a", "a*", "a/*b", "a//b", "/", "a/b/c/d/e/f/g/h/*", "A", None, 7, ["a"]]
)
def test_invalid_pattern_matches_nothing(text: Any) -> None:
    assert not is_pattern(text)
    assert isinstance(text, str) is False or not matches(text, "a")


def test_resources_and_patterns_can_have_eight_segments() -> None:
    assert is_resource("a/b/c/d/e/f/g/h")
    assert matches("a/b/c/d/e/f/g/*", "a/b/c/d/e/f/g/h")


@given(PATTERNS, RESOURCES)
def test_matching_agrees_with_its_definition_segment_by_segment(pattern: str, resource: str) -> None:
    have, want = pattern.split("/"), resource.split("/")
    expected = len(have) == len(want) and have[:-1] == want[:-1] and have[-1] in {"*", want[-1]}
    assert matches(pattern, resource) is expected


@given(PATTERNS, PATTERNS, RESOURCES)
def test_covering_pattern_matches_everything_the_narrower_pattern_matches(
    wider: str, narrower: str, resource: str
) -> None:
    if covers(wider, narrower) and matches(narrower, resource):
        assert matches(wider, resource)


@given(st.text(max_size=40), st.text(max_size=40))
def test_only_valid_patterns_and_resources_match(pattern: str, resource: str) -> None:
    if matches(pattern, resource):
        assert is_pattern(pattern)
        assert is_resource(resource)


@pytest.mark.behaviour("threat.41")
def test_oversized_patterns_and_resources_do_not_match() -> None:
    assert not matches("(a+)+$" * 10_000, "a" * 64)
    assert not matches("a/" * 1_000_000, "a")
    assert not matches("a", "a/" * 1_000_000)


@pytest.mark.parametrize(
    ("resource", "dec", "agent", "tenant", "seen"),
    [
        (f"command/by-dec/{DEC}", DEC, "agent:other", TENANT, True),
        (f"command/by-dec/{DEC}", DEC[:-1] + "0", AGENT, TENANT, False),
        ("command/by-agent/writer-7", "dec_x", AGENT, TENANT, True),
        ("command/by-agent/writer-7", DEC, "human:writer-7", TENANT, False),
        ("command/by-agent/writer-7", DEC, "agent:writer-70", TENANT, False),
        ("command/any", "dec_x", "agent:other", TENANT, True),
        ("command/any", DEC, AGENT, "other", False),
    ],
)
def test_a_query_scope_shows_its_commands_and_no_others(
    resource: str, dec: str, agent: str, tenant: str, seen: bool
) -> None:
    assert may_query((query(resource),), token_tenant=TENANT, tenant=tenant, dec=dec, agent=agent) is seen


def test_token_without_a_query_detail_cannot_query() -> None:
    assert query_scopes((publish(resources=("command/any",)),)) == ()
    assert not may_query((publish(),), token_tenant=TENANT, tenant=TENANT, dec=DEC, agent=AGENT)


@pytest.mark.parametrize("scope", [QueryScope(), QueryScope(dec=DEC), QueryScope(agent=AGENT)])
def test_a_query_scope_reads_back_from_its_resource(scope: QueryScope) -> None:
    assert parse_query_scope(scope.resource) == scope


def test_grant_snapshot_round_trips_and_an_edited_one_has_another_hash() -> None:
    details = (
        publish(constraints=TokenConstraints(approvals=2, effect_not_after_s=5, repeat=True)),
        query("command/any"),
    )
    snapshot = encode_details(details)
    assert parse_details(json.loads(snapshot), location=AUDIENCE) == details
    assert hash_details(details) != hash_details((publish(), query("command/any")))
    for broken in (b"{}", snapshot.replace(b"human:2", b"human:x")):
        with pytest.raises(CredentialError):
            parse_details(json.loads(broken), location=AUDIENCE)


LIMITS = st.builds(
    TokenLimits, max_uses=st.integers(1, 4), max_bytes=st.integers(1, 2000), max_open_commands=st.integers(1, 3)
)
CONSTRAINTS = st.builds(
    TokenConstraints,
    approvals=st.integers(0, 2),
    effect_not_after_s=st.none() | st.integers(NOW_S + 1, NOW_S + 500),
    repeat=st.booleans(),
)
ASKED = st.builds(
    publish,
    resources=st.lists(PATTERNS, min_size=1, max_size=3, unique=True).map(tuple),
    limits=LIMITS,
    constraints=CONSTRAINTS,
)


@given(
    st.lists(PATTERNS, min_size=1, max_size=4, unique=True).map(tuple), LIMITS, CONSTRAINTS, ASKED, RESOURCES, st.data()
)
def test_requested_details_can_narrow_but_never_widen_a_token(
    held: tuple[str, ...],
    limits: TokenLimits,
    constraints: TokenConstraints,
    asked: AuthorizationDetail,
    resource: str,
    data: st.DataObject,
) -> None:
    widest = TokenRequest(
        client_id="client:x",
        permissions=(Permission(intent=GrantAction.PUBLISH, resources=held),),
        uses=limits.max_uses,
        content_bytes_max=limits.max_bytes or 0,
        open_commands_max=limits.max_open_commands or 0,
        approvals=constraints.approvals,
        effect_not_after_s=constraints.effect_not_after_s,
        repeat=constraints.repeat,
    )
    try:
        found = narrow_request(widest, (asked,))
    except IssueError:
        return
    (permission,) = found.permissions
    granted = publish(
        resources=permission.resources,
        limits=TokenLimits(
            max_uses=found.uses, max_bytes=found.content_bytes_max, max_open_commands=found.open_commands_max
        ),
        constraints=TokenConstraints(
            approvals=found.approvals, effect_not_after_s=found.effect_not_after_s, repeat=found.repeat
        ),
    )
    assert granted == asked, "neither more nor less than was asked for"
    whole = publish(resources=held, limits=limits, constraints=constraints)
    assert granted.limits.max_uses <= limits.max_uses
    assert (granted.limits.max_open_commands or 0) <= (limits.max_open_commands or 0)
    assert granted.constraints.approvals >= constraints.approvals
    until = constraints.effect_not_after_s
    assert until is None or (granted.constraints.effect_not_after_s or until + 1) <= until
    size, repeat = data.draw(st.integers(0, 2000)), data.draw(st.booleans())
    try:
        permits((granted,), GrantAction.PUBLISH, resource, content_bytes=size, repeat=repeat)
    except ScopeError:
        return
    assert permits((whole,), GrantAction.PUBLISH, resource, content_bytes=size, repeat=repeat) == whole


OTHER_INTENT = st.builds(
    publish,
    intent=st.just(GrantAction.ORDER),
    resources=st.lists(PATTERNS, min_size=1, max_size=2, unique=True).map(tuple),
)


@pytest.mark.behaviour("threat.8")
@given(
    ASKED,
    OTHER_INTENT,
    st.lists(RESOURCES, max_size=2).map(tuple),
    st.sampled_from([GrantAction.PUBLISH, GrantAction.ORDER]),
)
def test_grant_snapshot_permits_the_same_resources_as_its_token(
    asked: AuthorizationDetail, other: AuthorizationDetail, resources: tuple[str, ...], intent: GrantAction
) -> None:
    """What a fence reads in the snapshot of a grant is what the gateway read in the token."""
    details = (asked, other, query("command/any"))

    def granted(resource: str) -> bool:
        with suppress(ScopeError):
            return permits(details, intent, resource) in details
        return False

    kept = still_permits(encode_details(details).decode(), intent.action, resources)
    assert kept is (bool(resources) and all(map(granted, resources)))
    assert not still_permits(encode_details(details).decode(), "approve", resources)


@pytest.mark.parametrize(
    "snapshot", ["", "{}", "[1]", '[{"actions":"propose_publish","resources":["*"]}]', "[", "null"]
)
def test_malformed_snapshot_permits_nothing(snapshot: str) -> None:
    assert not still_permits(snapshot, "propose_publish", ("a",))


def test_query_only_request_gets_no_proposal_permissions() -> None:
    widest = TokenRequest(
        client_id="client:x", permissions=(Permission(intent=GrantAction.PUBLISH, resources=("site/blog/*",)),)
    )
    found = narrow_request(widest, (query(f"command/by-dec/{DEC}"),))
    assert (found.permissions, found.queries, found.query_uses) == ((), (QueryScope(dec=DEC),), 9)
    assert narrow_request(replace(widest, query_uses=9), (query("command/any"),)).query_uses == 9
    with pytest.raises(IssueError):
        narrow_request(replace(widest, query_uses=8), (query("command/any"),))
    limits = TokenLimits(max_uses=1, max_bytes=1, max_open_commands=1)
    proposing = narrow_request(replace(widest, queries=(QueryScope(agent="a"),)), (publish(limits=limits),))
    assert (proposing.queries, proposing.query_uses) == ((QueryScope(agent="a"),), widest.query_uses)
    with pytest.raises(IssueError):
        narrow_request(widest, (publish(), publish(limits=TokenLimits(max_uses=1, max_bytes=1, max_open_commands=1))))


def test_capability_has_a_revocation_scope_of_every_kind() -> None:
    scopes = scopes_of(capability())
    assert {scope.kind for scope in scopes} == set(RevocationKind)
    assert token_scope(tenant=TENANT, iss=ISSUER, jti=JTI) in scopes
    assert RevocationScope(tenant=TENANT, kind=RevocationKind.KEY, value=KID) in scopes


def test_revocation_scopes_are_specific_to_tenant_and_issuer() -> None:
    scopes = scopes_of(capability())
    assert RevocationScope(tenant="other", kind=RevocationKind.AGENT, value=AGENT) not in scopes
    assert token_scope(tenant=TENANT, iss="https://other", jti=JTI) not in scopes


def test_only_key_and_tenant_revocations_have_the_hold_effect() -> None:
    effects = {scope.kind: scope.effect for scope in scopes_of(capability())}
    held = {kind for kind, effect in effects.items() if effect is RevocationEffect.HOLD}
    assert held == {RevocationKind.KEY, RevocationKind.TENANT}


def test_intents_have_distinct_types_and_actions() -> None:
    for first, second in pairwise(GrantAction):
        assert first.urn != second.urn
        assert first.action != second.action
