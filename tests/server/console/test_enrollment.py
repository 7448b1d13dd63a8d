"""Who may add a passkey without an invitation, and who may stop their key file from approving."""

from types import SimpleNamespace

import pytest

from server.configuration.loader import load_config
from server.console.sign_in import enrollment
from tests.support.desk import furnish

LOGINS = {
    "key": SimpleNamespace(passkey=None, account_id=None),
    "passkey": SimpleNamespace(passkey="passkey", account_id=None),
    "single sign-on": SimpleNamespace(passkey="passkey", account_id="account"),
}


@pytest.fixture
def config(tmp_path):
    return load_config(furnish(tmp_path, installation="test", url="https://blog.example", smtp_port=1).home)


def logins_that(may, config):
    at = SimpleNamespace(config=config)
    return [name for name, session in LOGINS.items() if may(SimpleNamespace(at=at, operator="olivia", session=session))]


def test_a_key_adds_a_passkey_and_only_a_passkey_retires_the_key(config):
    assert logins_that(enrollment._may_enroll, config) == ["key"]
    assert logins_that(enrollment._may_retire_key, config) == ["passkey"]


@pytest.mark.parametrize("condition", ["is_writable", "_key_approves"])
def test_neither_is_offered_in_a_read_only_home_or_for_a_retired_key(config, monkeypatch, condition):
    monkeypatch.setattr(enrollment, condition, lambda given: False)
    assert logins_that(enrollment._may_enroll, config) == []
    assert logins_that(enrollment._may_retire_key, config) == []
