"""A credential is hidden even if a system quotes only its secret part, or escapes it."""

import json

import pytest

from execution.intents.redaction import contains_secret, mask_secrets

KEY = "Zq81xw+Lk/77pa"


@pytest.mark.parametrize(
    "secret",
    [
        f"token {KEY}",
        json.dumps({"Authorization": f"Bearer {KEY}"}),
        "postgresql://app:Zq81xw%2BLk%2F77pa@db/shop",
        f"Server=db;Password={KEY};User=app",
    ],
)
def test_the_credential_inside_a_longer_value_is_hidden(secret):
    assert mask_secrets(f"unknown key {KEY} for app", [secret]) == "unknown key [redacted] for app"


@pytest.mark.parametrize("echo", [KEY.replace("+", r"\u002B"), KEY.replace("/", r"\/")])
def test_json_escapes_do_not_expose_a_secret(echo):
    assert contains_secret({"text": echo}, [KEY])
    assert "Zq81xw" not in mask_secrets(json.dumps({"text": echo}), [KEY])


def test_a_password_that_is_a_common_word_does_not_hide_that_word():
    assert not contains_secret("owner: postgres", ["postgresql://app:postgres@db/shop"])
