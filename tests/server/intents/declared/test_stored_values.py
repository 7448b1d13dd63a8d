"""A field that was stored differently is reported, unless it is a secret that the system withholds."""

import json

import pytest

from execution.core.calls.read_back import STORED
from remit import CREDENTIAL_MASK
from server.intents.declared.responses.stored_values import dropped_by_response, stored_instead
from tests.support.credentials import KEY


@pytest.mark.parametrize(
    ("name", "sent", "stored"),
    [
        ("max_tokens", 8000, 4096),
        ("maxOutputTokens", "8000", "4096"),
        ("budget_tokens", 8000, 4096),
        ("token_budget", 8000, 4096),
        ("project_key", "OPS", "DEV"),
        ("token_type", "bot", "user"),
        ("tokenizer", "ngram", "standard"),
        ("secretary", "Ann", "Bob"),
        ("secret", True, False),
        ("password_min_length", 12, 8),
        ("zip_code", "01234", "1234"),
    ],
)
def test_a_field_that_only_resembles_a_secret_is_compared(name, sent, stored):
    assert json.loads(stored_instead({name: sent}, {name: stored}, ())[STORED]) == {name: stored}
    assert json.loads(dropped_by_response({name: sent}, {name: None}, ())[STORED]) == {name: None}


@pytest.mark.parametrize("name", ["password", "apikey", "pwd", "deploy_key", "authorization_header", "key"])
def test_a_withheld_secret_is_no_difference(name):
    for stored in ("", None, "****", "tu...p", "[REDACTED]"):
        assert stored_instead({name: "tulip"}, {name: stored}, ()) == {}
        assert dropped_by_response({name: "tulip"}, {name: stored}, ()) == {}


def test_a_field_that_may_be_a_secret_differs_without_its_value():
    found = stored_instead({"wifi": [{"network_key": "tulip"}]}, {"wifi": [{"network_key": "daisy"}]}, ())
    assert json.loads(found[STORED]) == {"wifi": [{"network_key": CREDENTIAL_MASK}]}
    for name, value in {"host_key": KEY, "token_code": 483920}.items():
        assert json.loads(stored_instead({name: "other"}, {name: value}, ())[STORED]) == {name: CREDENTIAL_MASK}
