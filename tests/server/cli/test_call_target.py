"""`remit call` finds the token that `remit up` has written."""

import pytest

from server.cli.run.call_target import choose_target


def test_the_default_token_is_the_writers_or_else_that_of_the_agent_of_remit_up(desk):
    home = desk.settings.parent
    tokens = home / "tokens"
    tokens.mkdir(exist_ok=True)
    (home / "up.lock").write_text("nightly")
    (tokens / "nightly").touch()
    assert choose_target(home, None, None, None).file == tokens / "nightly"
    (tokens / "writer").touch()
    assert choose_target(home, None, None, None).file == tokens / "writer"


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("--bot night --token-file token", "no single agent"),
        ("--key-file night.key", "no single agent"),
        ("--bot night --cron 03:00", "a bot's key"),
        ("--bot night --key-file night.key --url http://remit.example.org", "not safe"),
    ],
)
def test_a_bot_needs_its_own_key_and_a_safe_url(desk, options, cause):
    assert cause in desk.remit("call", "query_command_status", *options.split()).document["error"]["message"]
