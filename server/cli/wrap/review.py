"""Asks the operator to confirm what `remit wrap` found. The questions go to stderr, so that --json stays valid."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import text_digest
from execution.text.invisible_chars import escape_invisible
from server.exits import CommandFailed, ExitCode
from server.intents.wrapped.file import INSTRUCTIONS_CHARS_MAX
from server.setup.wrapping.choices import ToolChoice


class InstructionsNote(str):
    """A note that quotes the server's instructions."""

    instructions: str = ""


def ask_for_modes(found: Sequence[ToolChoice]) -> bool:
    """Ask for the mode of each tool. Returns whether the operator chose to take all remaining suggestions."""
    if found:
        print("read: runs without approval. ask: runs after your approval. off: hidden from agents.", file=sys.stderr)
        print('Press Enter to take a suggestion, or type "rest" to take all that remain.', file=sys.stderr)
    answer = ""
    for number, choice in enumerate(found, 1):
        assert choice.tool is not None, "only new and changed tools have a suggestion"
        if answer != "rest":
            note = choice.note_for(choice.suggested)
            about = f"\n{number}/{len(found)} {choice.name}{note and f' ({note})'}"
            print(about, escape_invisible(" ".join(choice.tool.description.split())), sep="\n  ", file=sys.stderr)
            answer = _prompt("read, ask or off", ("read", "ask", "off", "rest"), choice.suggested)
        choice.mode = choice.suggested if answer == "rest" else answer
    return answer == "rest"


def review_instructions(
    name: str, offered: str | None, file: Mapping[str, Any], *, yes: bool
) -> tuple[dict[str, Any], list[str]]:
    """Return the keys that save the server's instructions, and notes. Changed ones wait until the operator reads them.

    `offered` is None if the server was not asked, and `file` is empty for a new server.
    """
    text = (offered or "").strip()
    seen, digest = file.get("upstream", {}).get("instructions"), text and text_digest(text)[:16]
    if offered is None or digest == (seen or ""):
        return {}, []
    if not text:
        return {"instructions": "", "upstream": {}}, ["The server no longer has instructions, so they were removed."]
    if yes and file:
        return {}, [f"The server has new instructions for agents. To review them, run `remit wrap {name}`."]
    saved = text[:INSTRUCTIONS_CHARS_MAX]
    shown = "\n".join(f"  {escape_invisible(line)}" for line in saved.splitlines())
    notes = [f"Only the first {len(saved):,} characters of the server's instructions were kept."] * (saved != text)
    if yes:
        heading = "Agents get the server's instructions, which you can edit in its file:"
        note = InstructionsNote(f"{heading}\n{shown}")
        note.instructions = shown
        notes.append(note)
    else:
        print(f"\nThe server has these instructions for agents:\n{shown}", file=sys.stderr)
        if _prompt("Pass them on? yes or no", ("yes", "no"), "yes") == "no":
            saved, notes = file.get("instructions", ""), []
    return {"instructions": saved, "upstream": {"instructions": digest}}, notes


def read_answer(question: str) -> str:
    """Return the line that the operator types. Raises CommandFailed if there is no input."""
    print(question, end="", file=sys.stderr, flush=True)
    try:
        typed = sys.stdin.readline()
    except OSError:
        typed = ""
    if not typed:
        print(file=sys.stderr)
        fix = "Nothing was written. Run this in a terminal, or add --yes to take the suggestions."
        raise CommandFailed(ErrorCode.USAGE, "The suggestions were not confirmed.", fix, ExitCode.USAGE)
    return typed.strip()


def _prompt(question: str, answers: Sequence[str], suggested: str) -> str:
    while True:
        typed = read_answer(f"  {question} [{suggested}]: ").lower()
        for answer in answers:
            if (typed or suggested) in (answer, answer[0]):
                return answer
