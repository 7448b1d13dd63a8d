"""Setup asks once whether agents may see hidden posts, and new decisions follow the answer."""

import pytest

from server.cli.setup import wordpress_setup
from tests.support.desk import Desk

pytestmark = pytest.mark.services


@pytest.mark.parametrize("answer", [True, False])
def test_the_answer_at_setup_decides_what_a_new_token_reads(tmp_path, wordpress, monkeypatch, answer):
    editor, desk = wordpress.users["editor"], Desk(tmp_path / "home")
    monkeypatch.setattr(wordpress_setup, "on_terminal", lambda: True)
    monkeypatch.setattr("typer.prompt", lambda *_, **__: editor.application_password)
    monkeypatch.setattr("typer.confirm", lambda question, **_: answer and "drafts" in question)
    assert desk.remit("init", "--wordpress", wordpress.url, "--user", editor.login, as_json=False).code == 0

    def reads(*options):
        file = str(tmp_path / "token")
        assert desk.remit("token", "issue", "--agent", "writer", "--site", "blog", "--out", file, *options).code == 0
        return desk.remit("token", "inspect", file).document["reads"]

    assert ("publish/blog/unpublished" in reads()) == answer
    assert reads("--no-reads") == []
