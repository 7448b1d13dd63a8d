"""`remit call` finds the token that `remit up` has written."""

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
