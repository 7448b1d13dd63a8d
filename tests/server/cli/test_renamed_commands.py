"""`remit plan` and `remit inbox` work like `remit preview` and `remit reports`, but are not offered."""

import pytest

from server.cli.main import run
from tests.system.integration.world import proposal


async def test_the_released_spellings_give_the_same_output(world, office):
    await world.published(proposal(article="hello"))
    assert (await office.asks("inbox", "add", "there", "--about", "hello")).code == 0
    for old, new, *words in (("plan", "preview", "show", "hello"), ("inbox", "reports", "ls")):
        for as_json in (True, False):
            released = await office.asks(old, *words, as_json=as_json)
            current = await office.asks(new, *words, as_json=as_json)
            assert (released.code, released.stdout, released.stderr) == (0, current.stdout, "")
    assert len((await office.asks("reports", "ls")).document["facts"]) == 1


def test_help_and_completion_offer_only_the_new_spellings(capsys, monkeypatch):
    def completions(typed):
        monkeypatch.setenv("_REMIT_COMPLETE", "complete_bash")
        monkeypatch.setenv("COMP_WORDS", f"remit {typed}")
        monkeypatch.setenv("COMP_CWORD", str(typed.count(" ") + 1))
        with pytest.raises(SystemExit):
            run([])
        return set(capsys.readouterr().out.split())

    assert run(["help", "--all"]) == 0
    listed = {line.split()[0] for line in capsys.readouterr().out.splitlines() if line.startswith("  ")}
    for offered in (listed, completions("")):
        assert offered & {"plan", "inbox", "preview", "reports"} == {"preview", "reports"}
    assert completions("plan sh") == completions("preview sh") == {"show"}
