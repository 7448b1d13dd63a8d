"""A group of intents grants exactly what separate details would."""

import json
from dataclasses import replace

import pytest

from capabilities import base64url
from capabilities.details import grant_action_named, parse_details
from capabilities.errors import CredentialError, IssueError
from capabilities.issuer import Permission
from server.cli.errors import as_failure
from tests.support.access.decisions import BLOG, decision, issue, request
from tests.system.security.forge import AUDIENCE, NOW_S, verifier

NAMES = [f"create_thing_{number}" for number in range(300)]


def permissions(count):
    places = (("live",), ("eu", "live"), ("us",))
    own = [
        Permission(intent=grant_action_named(name), resources=tuple(f"{name}/{place}/*" for place in places[index % 3]))
        for index, name in enumerate(NAMES[:count])
    ]
    return (*own, BLOG)


def token(count, **options):
    return issue(decision(permissions=permissions(count)), request(permissions=permissions(count), **options))


def entries(raw):
    return json.loads(base64url.decode(raw.split(".")[1]))["authorization_details"]


@pytest.mark.parametrize("count", [6, 7, 50])
def test_each_intent_keeps_its_own_resources_and_constraints(count):
    raw = token(count, repeatable=(NAMES[1],))
    details = [
        each for each in replace(verifier(), custom=NAMES).verify(raw, NOW_S).claims.details if each.intent != "query"
    ]
    assert {each.intent: set(each.resources) for each in details} == {
        each.intent: set(each.resources) for each in permissions(count)
    }
    assert [each.intent for each in details if each.constraints.repeat] == [NAMES[1]]
    assert any("intents" in entry for entry in entries(raw)) == (count > 6)


def test_the_error_for_too_many_intents_names_the_limit():
    with pytest.raises(IssueError) as refused:
        token(300)
    assert "8,000 characters" in as_failure(refused.value).message


@pytest.mark.parametrize(
    "change",
    [
        *({"intents": value} for value in ({}, [], {"*/*": NAMES[:1]}, {"../x": NAMES[:1]})),
        *({"intents": {"live/*": names}} for names in ([], "x", [1], ["unknown"], ["query"], NAMES[:1] * 2)),
        {"resources": ["site/blog/*"]},
        {"locations": ["https://other.example"]},
        {"limits": {}},
    ],
)
def test_an_invalid_group_invalidates_the_token(change):
    group = entries(token(9))[-1]
    assert len(parse_details([group], location=AUDIENCE, custom=NAMES)) == 9
    with pytest.raises(CredentialError):
        parse_details([group | change], location=AUDIENCE, custom=NAMES)
