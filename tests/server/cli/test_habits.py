"""The command line accepts what people type from habit."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from execution.intents.planning import object_id
from server.cli.main import run
from server.cli.output import Output, text_line
from tests.system.integration.world import proposal


@pytest.mark.parametrize("words", [["--help"], ["--version"]])
def test_help_and_version_import_no_large_library(words):
    source = "import sys; from server.cli.main import run; assert run(sys.argv[1:]) == 0; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", source, *words], text=True).split()
    assert not {"sqlalchemy", "pydantic", "cryptography", "asyncio", "httpx"} & set(loaded)


@pytest.mark.parametrize("words", [[], ["ls"], ["token", "issue"]])
def test_help_is_also_a_command(words, capsys):
    assert run(["help", *words]) == 0
    shown = capsys.readouterr().out
    assert run([*words, "-h"]) == 0
    assert capsys.readouterr().out == shown
    assert shown.startswith(" ".join(["Usage: remit", *words]))


def test_home_and_json_may_precede_the_command(desk, capsys):
    for leading in (["--home", str(desk.home), "--json"], ["--json", f"--home={desk.home}"]):
        assert run([*leading, "access", "ls"]) == 0
        assert json.loads(capsys.readouterr().out) == {"decisions": []}


def test_bash_completes_commands_and_options():
    script = 'eval "$(remit completion bash)" 2>/dev/null\n'
    for typed in ("remit unap", "remit token issue --eff"):
        script += f"COMP_WORDS=({typed}); COMP_CWORD={typed.count(' ')}; _remit_completion remit; echo $COMPREPLY\n"
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.defpath}"
    assert subprocess.check_output(["bash", "-c", script], env={"PATH": path}).split() == [b"unapprove", b"--effects"]


async def test_an_object_name_stands_for_its_unfinished_or_newest_command(world, office):
    first = await world.published(proposal(article="hello"))
    assert (await office.asks("status", "hello")).document["command_id"] == first
    second = await world.until_approval(proposal(article="hello", version=2, content="Corrected."))
    assert (await office.asks("approve", "blog/hello", "--show")).document["command_id"] == second
    assert (await office.asks("status", "shop/hello")).error == "unknown_command"
    assert (await office.asks("reject", "hello")).document["command_id"] == second
    await world.settle(second)
    assert (await office.asks("withdraw", "hello", "--reason", "outdated")).document["withdraws"] == first


async def test_name_matching_several_unfinished_commands_is_refused(world, office):
    both = [await world.accepted(proposal(article="hello", version=version)) for version in (1, 2)]
    refused = await office.asks("cancel", "hello")
    assert refused.error == "ambiguous_name"
    assert all(command_id in refused.stderr for command_id in both)
    assert (await office.asks("acts")).document["acts"] == []


async def test_an_article_named_like_an_id_does_not_hide_that_command(world, office):
    prefix = (await world.accepted(proposal(article="hello")))[:-1]
    await world.accepted(proposal(article=prefix, slug="other"))
    assert (await office.asks("cancel", prefix)).error == "ambiguous_name"


async def test_second_withdrawal_by_name_still_resolves_to_the_publication(world, office):
    published = await world.published(proposal(article="hello"))
    withdrawal = (await office.asks("withdraw", "hello")).document["command_id"]
    await world.settle(withdrawal)
    await world.approve(withdrawal)
    await world.settle(withdrawal)
    assert (await office.asks("status", "hello")).document["state"] == "SUCCESS"
    again = (await office.asks("withdraw", "hello")).document
    assert (again["withdraws"], again["command_id"]) == (published, withdrawal)


async def test_a_key_of_several_parts_is_found_by_its_label(world, office):
    command = await world.accepted(proposal(article=object_id("EU", "17"), slug="eu"))
    assert (await office.asks("status", "EU/17")).document["command_id"] == command


def test_ambiguous_id_prefix_is_refused(desk):
    first, second = (desk.remit("access", "open", "--agent", name).document["decision_id"] for name in "ab")
    shared = max(first[:length] for length in range(len(first)) if second.startswith(first[:length]))
    assert desk.remit("access", "close", shared).error == "ambiguous_name"
    unique = second[: len(shared) + 1]
    for typed in (unique, unique.removeprefix("dec_").upper()):
        assert desk.remit("access", "show", typed).document["decision_id"] == second


async def test_repeated_site_and_article_options_are_all_applied(office):
    words = shlex.split("token issue --agent writer --site blog --site shop --article a --article b")
    issued = (await office.asks(*words)).document
    resources = (await office.asks("access", "show", issued["decision_id"])).document["resources"]
    assert resources[1:] == ["site/blog/a", "site/blog/b", "site/shop/a", "site/shop/b"]
    assert "--site nowhere" in (await office.asks(*words[:4], "--site", "nowhere", *words[4:])).stderr


async def test_ls_filters_by_the_state_it_shows(world, office):
    done = await world.published(proposal(article="done"))
    waiting = await world.until_approval(proposal(article="waiting", slug="waiting"))
    queued = await world.accepted(proposal(article="queued", slug="queued"))

    async def listed(options):
        return [each["command_id"] for each in (await office.asks("ls", *options.split())).document["commands"]]

    assert await listed("--state awaiting-approval --limit 1") == [waiting]
    assert await listed("--state open --site blog --site shop") == [queued, waiting]
    assert await listed("--state SUCCESS --state failed") == [done]
    assert await listed("--site shop") == []
    assert "awaiting_approval" in (await office.asks("ls", "--state", "pending")).stderr


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("list", "ls"), ("view", "status"), ("review list", "review ls"), ("review view", "review show")],
)
def test_aliases_resolve_within_their_group(typed, meant, capsys):
    assert run([*typed.split(), "-h"]) == 0
    assert capsys.readouterr().out.startswith(f"Usage: remit {meant} ")


def test_the_advice_for_a_missing_home_works_when_its_path_has_a_space(tmp_path, capsys):
    home = ["--home", str(tmp_path / "My Blog")]

    def suggested(*words):
        assert run([*words, *home]) != 0
        return shlex.split(capsys.readouterr().err.split("`")[-2])[1:]

    assert run(suggested("ls")) == 0
    assert suggested("init") == ["up", *home]
    assert suggested("approve") == ["ls", *home]


def test_a_narrow_terminal_does_not_split_a_suggested_command(capsys, monkeypatch):
    advice = "The withdrawal needs approval. Run `remit approve hello-world --home /srv/remit`."
    monkeypatch.setenv("COLUMNS", "50")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    Output(as_json=False).show({}, text_line(advice))
    assert advice in capsys.readouterr().out
