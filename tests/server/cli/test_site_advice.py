"""Advice on a site that cannot be reached names what the running command takes, and not a URL in remit.toml."""

from types import SimpleNamespace

import pytest

from adapters.http.network import DIRECT
from adapters.wordpress.detection import SiteNotFound
from adapters.wordpress.diagnostics import symptoms_for_codes
from server.cli.setup import wordpress_setup
from server.exits import CommandFailed

URL = "https://blog.example.org"
PASSWORD = "a" * 24


def fix_of(function, *arguments):
    with pytest.raises(CommandFailed) as refused:
        function(*arguments)
    return refused.value.fix


@pytest.mark.parametrize(
    ("code", "at_setup", "at_move"),
    [
        ("connect_failed", "add --proxy URL", "add it to [network]"),
        ("certificate_invalid", "add --ca FILE", "add ca_file to [network]"),
        ("proxy_refused", "Check --proxy", "Check the proxy"),
        ("http_301", "Set --wordpress to", "Set the URL to"),
        ("unreadable_answer", "Check --wordpress,", "Check the URL,"),
        ("other_host", f"with --wordpress {URL}", f"with the URL {URL}"),
    ],
)
def test_setup_names_its_options_and_a_move_names_the_settings(monkeypatch, code, at_setup, at_move):
    async def locate(url, network):
        raise SiteNotFound(code, url)

    monkeypatch.setattr(wordpress_setup, "locate_rest_api", locate)
    config = SimpleNamespace(network=lambda: DIRECT)
    assert at_setup in fix_of(wordpress_setup.locate_site, URL, DIRECT)
    assert at_move in fix_of(wordpress_setup.tested_new_url, config, "blog", URL)


@pytest.mark.parametrize(
    ("code", "password", "expected"),
    [
        ("http_404", PASSWORD, "Check --wordpress."),
        ("something_else", PASSWORD, "Check --wordpress, and"),
        ("not_authorised", PASSWORD, "Check the user name and the application password. If they are correct"),
        ("not_authorised", "login password", "An application password has 24"),
    ],
)
def test_a_failed_test_of_the_account_does_not_point_to_remit_toml(code, password, expected):
    (symptom,) = symptoms_for_codes((code,), "slug")
    fix = wordpress_setup._setup_failure(symptom, "ann", password, "").fix
    assert ("remit.toml" in symptom.fix, "remit.toml" in fix, expected in fix) == (True, False, True)
