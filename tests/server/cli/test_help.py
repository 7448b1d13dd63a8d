"""CLI help is complete, makes commands easy to find, and has working examples."""

import re
import shlex
from pathlib import Path

import pytest

from server.cli.help_text import EXAMPLES, WANTED, walk_commands
from server.cli.main import parser, run
from tests.repo.tree import text

VERBS = dict(walk_commands(parser))
LEAVES = [words for words, verb in VERBS.items() if not hasattr(verb, "commands")]


@pytest.mark.behaviour("people.help")
def test_full_help_lists_each_command_once_with_its_complete_summary(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    listed = [name for names in WANTED.values() for name in names]
    assert sorted(listed) == sorted(words for words in VERBS if " " not in words)
    assert run(["help", "--all"]) == 0
    lines = capsys.readouterr().out.splitlines()
    for name in listed:
        (said,) = [line for line in lines if line.startswith(f"  {name} ")]
        assert said.endswith("."), said
        assert said.split(None, 1)[1] == VERBS[name].get_short_help_str(1_000), "update server/cli/index.py"


def test_the_default_help_lists_the_everyday_commands_and_points_to_the_rest(capsys):
    assert run(["--help"]) == 0
    shown = capsys.readouterr().out
    assert sum(f"\n  {name}  " in shown for name in VERBS) == 17
    assert "remit help --all" in shown
    places = [
        shown.index(f"\n  {name}  ")
        for name in ("init", "wrap", "bot", "up", "demo", "reject", "status", "history", "token", "call", "undo")
    ]
    assert places == sorted(places)


@pytest.mark.behaviour("people.help")
@pytest.mark.parametrize("words", LEAVES)
def test_help_for_each_command_shows_an_example(words: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run([*words.split(), "--help"]) == 0
    assert f"\n    remit {words}" in capsys.readouterr().out


PYTHON_NOTATION = re.compile(
    r"<(str|int|float|path|file|list|\w+\|)|list\[|x[<>]=|\[default:|\[required\]|\{\w+\}\.{3}"
)


def help_of(words, capsys):
    assert run([*words.split(), "--help"]) == 0
    return capsys.readouterr().out


def test_every_help_shows_each_flag_and_no_python_type(capsys):
    for words, verb in walk_commands(parser):  # also under their older names
        shown = help_of(words, capsys)
        assert PYTHON_NOTATION.findall(shown) == [], words
        assert "{" not in shown.partition("\n\n")[0], words
        rows = re.findall(r"^  (-\S+(?: \S+)*)", shown.partition("\n  Example")[0], re.MULTILINE)
        listed = [flag for row in rows if not row.endswith(".") for flag in re.findall(r"(?:^|, )(-[\w-]+)", row)]
        visible = [each for each in verb.params if not each.hidden]
        flags = [flag for each in visible for flag in (*each.opts, *each.secondary_opts) if flag.startswith("-")]
        assert set(flags) <= set(listed), words


def test_the_reference_shows_no_python_type():
    assert PYTHON_NOTATION.findall(text("docs/reference/cli.md")) == []


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("up", "--days NUMBER Days until new access expires. At most 365. Default: 30."),
        ("up", "--for CLIENT"),
        ("up", "One of claude-desktop, claude-code,"),
        ("up", "--ttl DURATION"),
        ("up", "--install-in FILE"),
        ("join", "--install, --no-install"),
        ("join", "Default: --install."),
        ("worker", "Also read from REMIT_HEALTH_PORT."),
        ("bot add", "Usage: remit bot add [OPTIONS] NAME "),
        ("bot add", "Repeatable. Required."),
        ("wrap", "Usage: remit wrap [OPTIONS] [NAME] [COMMAND...]"),
        ("wrap", "remit wrap shop --database "),
        ("wrap", "remit wrap crm --openapi "),
        ("call", '"arguments": {"path"'),
    ],
)
def test_help_says_what_an_option_takes(words, expected, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    assert expected in " ".join(help_of(words, capsys).split())


def test_long_lists_of_options_have_sections_that_name_real_flags():
    for words, verb in VERBS.items():
        named = " ".join(getattr(verb, "sections", {}).values()).split()
        others = [each for each in verb.params if each.opts[0] not in named]
        assert len(named) + len(others) == len(verb.params), f"{words} names a flag twice, or one that it lacks"
        assert len(others) <= 15, f"give {words} sections, with `with_sections`"


@pytest.mark.behaviour("people.help")
@pytest.mark.parametrize("example", EXAMPLES)
def test_the_parser_accepts_each_example(example: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("article.md", "picture.png", "prices.csv", "prices.xlsx"):
        (tmp_path / name).touch()
    verb, words, context = parser, shlex.split(example), None
    while commands := getattr(verb, "commands", {}):
        if not words or words[0] not in commands:
            break
        context = verb.make_context(verb.name, words[:1], parent=context, resilient_parsing=True)
        verb, words = commands[words[0]], words[1:]
    with verb.make_context(verb.name, words, parent=context) as parsed:
        assert parsed.params.keys() >= {"as_json"}
