"""Terminal rendering of command results."""

import io

import pytest
from rich.console import Console

from server.cli.output import Output, render_table, text_line
from server.cli.quoting import quote_untrusted

COMMAND = "cmd_01kb9zq3m4n5p6q7r8s9t0v1w2"


def test_id_is_not_split_in_a_narrow_terminal() -> None:
    shown = io.StringIO()
    rows = [(COMMAND, "SEO_ARTICLE_PUBLISH", "blog", "hello-world v1", "AWAITING_APPROVAL", "agent:writer")]
    Console(file=shown, width=80).print(render_table(("command", "intent", "site", "article", "state", "by"), rows))
    assert COMMAND in shown.getvalue()


def test_piped_table_has_one_line_per_row_without_trailing_spaces(capsys: pytest.CaptureFixture[str]) -> None:
    rows = [(COMMAND, "x" * 300, "agent:writer"), (COMMAND, "short", "me")]
    Output(as_json=False).show(None, render_table(("command", "what", "by"), rows))
    lines = capsys.readouterr().out.splitlines()
    assert [len(lines), *(line.split()[-1] for line in lines)] == [3, "by", "agent:writer", "me"]
    assert [line for line in lines if line != line.rstrip()] == []


def test_narrow_table_wraps_only_long_cells() -> None:
    shown = io.StringIO()
    rows = [(COMMAND, "AWAITING_APPROVAL", "hello-world v1 on blog", "agent:writer")]
    Console(file=shown, width=80).print(render_table(("command", "state", "about", "by"), rows))
    _, first, second = shown.getvalue().splitlines()
    assert (first.split(), second.split()) == (
        [COMMAND, "AWAITING_APPROVAL", "hello-world", "v1", rows[0][3]],
        ["on", "blog"],
    )


def test_very_narrow_table_falls_back_to_a_list_per_row() -> None:
    shown = io.StringIO()
    rows = [
        (COMMAND, f"dec_{COMMAND[4:]}", "agent:writer", "-"),
        (COMMAND, f"dec_{COMMAND[4:]}", "agent:anna", "two words"),
    ]
    Console(file=shown, width=60).print(render_table(("command", "decision", "by", "said"), rows))
    first, second = shown.getvalue().strip().split("\n\n")
    assert [line.split()[0] for line in first.splitlines()] == ["command", "decision", "by"]
    assert second.splitlines()[-1].split() == ["said", "two", "words"]


@pytest.mark.parametrize("width", [40, 60, 80, 100, 132])
def test_words_are_not_split_at_any_terminal_width(width: int) -> None:
    shown = io.StringIO()
    rows = [("2026-12-22T22:05:51Z", "operator:olivia", "not needed", "reason: the journal is a copy or was restored")]
    Console(file=shown, width=width).print(render_table(("at", "by", "signature", "what"), rows))
    assert set(" ".join(rows[0]).split()) <= set(shown.getvalue().split())


def test_a_line_break_in_a_name_adds_no_line(capsys: pytest.CaptureFixture[str]) -> None:
    name = "Ann\n  approved by: bob"
    Output(as_json=False).show(None, text_line(f"\n  change {name}\n"), quote_untrusted([f"\n{name}"]))
    escaped = "Ann<U+000A>  approved by: bob"
    assert capsys.readouterr().out.splitlines() == ["", f"  change {escaped}", "", f"  | <U+000A>{escaped}"]
