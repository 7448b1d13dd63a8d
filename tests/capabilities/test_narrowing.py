"""A token never has more than its decision, its client's configuration and its person's limits allow."""

import pytest

from capabilities.access_limits import AccessLimits
from capabilities.details import GrantAction, parse_details
from capabilities.errors import IssueCode, IssueError
from capabilities.issuer import Permission
from capabilities.narrowing import narrow_request
from tests.support.access.decisions import ARTICLE, decision, issue, request
from tests.system.security.forge import AUDIENCE, NOW_S, RESOURCE, detail, verifier

ORDER = {"type": GrantAction.ORDER.urn, "actions": [GrantAction.ORDER.action]}
WIDEST = request(
    permissions=(ARTICLE, Permission(intent=GrantAction.ORDER, resources=(RESOURCE,))),
    effect_not_after_s=NOW_S + 86_400,
    unpublish=False,
)


def asking(member, change, **more):
    return detail(**{member: detail()[member] | change}, **more)


def narrowed(*details):
    return narrow_request(WIDEST, parse_details(list(details), location=AUDIENCE))


@pytest.mark.parametrize(
    "asked",
    [
        asking("limits", {"max_uses": 2}),
        asking("limits", {"max_bytes": 10**6}),
        asking("limits", {"max_open_commands": 2}),
        asking("constraints", {"repeat": True}),
        asking("constraints", {"unpublish": True}),
        asking("constraints", {"approval": "rule_or_human"}),
        asking("constraints", {"approval": "short_rule_or_human"}),
        asking("constraints", {"effect_not_after": NOW_S + 86_401}),
        asking("constraints", {"schedule_not_after": NOW_S + 60}),
        detail(constraints={"effect_not_after": NOW_S + 60}),
    ],
)
def test_a_client_cannot_ask_for_more_than_it_was_configured_with(asked):
    assert narrowed(detail()).permissions == (ARTICLE,)
    with pytest.raises(IssueError) as refused:
        narrowed(asked)
    assert refused.value.code is IssueCode.OUTSIDE_DECISION


def test_all_intents_of_a_request_share_their_limits():
    assert len(narrowed(detail(), detail(**ORDER)).permissions) == 2
    with pytest.raises(IssueError) as refused:
        narrowed(detail(), asking("limits", {"max_bytes": 10}, **ORDER))
    assert refused.value.code is IssueCode.INVALID_REQUEST


def test_a_token_reads_only_what_its_decision_allows():
    with pytest.raises(IssueError) as refused:
        issue(decision(reads=("publish/blog/posts",)), request(reads=("publish/blog/drafts",)))
    assert (refused.value.code, refused.value.field) == (IssueCode.OUTSIDE_DECISION, "reads")


@pytest.mark.parametrize(("is_allowed", "is_asked"), [(True, True), (True, False), (False, True)])
def test_unpublishing_needs_both_the_decision_and_the_request(is_allowed, is_asked):
    raw = issue(decision(may_unpublish=is_allowed), request(unpublish=is_asked))
    assert verifier().verify(raw, NOW_S).claims.details[0].constraints.unpublish is (is_allowed and is_asked)


def test_a_persons_limits_leave_only_what_both_sides_allow():
    details = parse_details([detail()], location=AUDIENCE)
    assert AccessLimits(writes=("blog:*",)).narrow_details(details) == details
    assert AccessLimits(writes=("shop:*",)).narrow_details(details) == ()
    both = AccessLimits(writes=("shop:*",)).narrowed(AccessLimits(writes=("shop:orders", "crm:leads")))
    assert both.writes == ("shop:orders",)


def test_no_token_is_issued_after_its_persons_access_has_ended():
    with pytest.raises(IssueError) as refused:
        issue(decision(limits=AccessLimits(until_s=NOW_S)), request())
    assert refused.value.code is IssueCode.DECISION_EXPIRED


def test_a_person_who_may_only_read_keeps_no_permission_to_change_a_database():
    shop = detail(type="urn:remit:intent:shop:1", actions=["propose_shop"])
    assert AccessLimits(writes=()).narrow_details(parse_details([shop], location=AUDIENCE, custom=["shop"])) == ()
