"""Asks the one question of `remit wrap`: the operator accepts the table, or names what to change."""

import re
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from typing import Final

from _remit.error_codes import ErrorCode
from server.cli.wrap.draft import ServerDraft
from server.cli.wrap.overview import ServerRow, say, show_details, show_overview
from server.cli.wrap.review import read_answer
from server.exits import CommandFailed
from server.intents.declared.schema import suggest_spelling
from server.intents.wrapped.file import MODES
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice
from server.setup.wrapping.source import name_list

_QUESTION: Final = 'Accept? Or type a change such as "off TOOL", or "details", "review" or "help". [Y/n]: '
_ACCEPT: Final = ("", "y", "yes", "rest")
_HELP: Final = """\
  read|ask|off TOOL...  Set the mode. TOOL can be a pattern such as delete_*, or SERVER.TOOL.
  details [SERVER]      List every tool and every note.
  review [SERVER]       Decide tool by tool, and about the instructions, the profile and undo.
  undo TOOL...          Confirm Remit's guess at how to undo a tool.
  skip SERVER...        With --from: leave the server in the client.
  move SERVER...        With --from: move it although Remit cannot carry something over.
  no                    Stop without changing anything."""

ChangeEntry = Callable[[str, int], ServerRow]
"""Takes `skip` or `move` and the position of a row, and returns the row that replaces it."""


def confirm_servers(given: Sequence[ServerRow], change_entry: ChangeEntry | None = None) -> None:
    """Return once the operator accepts the drafts as they are then. Raises CommandFailed otherwise."""
    rows = list(given)
    _take_suggestions(rows)
    show_overview(rows)
    while (answer := read_answer(f"\n{_QUESTION}")).lower() not in _ACCEPT:
        verb, *names = re.findall(r"[^\s,\"']+", answer) or ["help"]
        verb = verb.lower()
        if verb in ("n", "no", "q", "quit"):
            raise CommandFailed("not_confirmed", "Nothing was written.", "Run this again when you are ready.")
        if verb == "review" and not names:
            _review(_drafts(rows))
            if len(_drafts(rows)) == len(rows):
                return
            show_overview(rows)
            continue
        try:
            _follow(verb, names, rows, change_entry)
        except CommandFailed as error:
            if error.code != ErrorCode.USAGE:
                raise
            say(f"{error.message} {error.fix}")


def _take_suggestions(rows: Sequence[ServerRow]) -> None:
    for draft in _drafts(rows):
        for choice in draft.undecided:
            choice.mode = choice.suggested


def _review(drafts: Sequence[ServerDraft]) -> None:
    for draft in drafts:
        say(f"\nThe tools of {draft.name}")
        draft.review()


def _follow(verb: str, names: Sequence[str], rows: list[ServerRow], change_entry: ChangeEntry | None) -> None:
    """Act on an answer, and show the table again if it has changed. Raises CommandFailed for a wrong name."""
    if verb == "details":
        for draft in _drafts([rows[position] for position in _positions(rows, names)]):
            show_details(draft)
        return
    if verb in MODES and names:
        _set_mode(_drafts(rows), verb, names)
    elif verb == "review":
        _review(_drafts([rows[position] for position in _positions(rows, names)]))
    elif verb == "undo" and names:
        _confirm_undo(_drafts(rows), names)
    elif verb in ("skip", "move") and names and change_entry:
        for position in _positions(rows, names):
            rows[position] = change_entry(verb, position)
    else:
        say(_HELP)
        return
    show_overview(rows)


def _drafts(rows: Sequence[ServerRow]) -> list[ServerDraft]:
    return [row.draft for row in rows if row.draft]


def _positions(rows: Sequence[ServerRow], names: Sequence[str]) -> list[int]:
    """Return where the named servers are, or all of them if none is named."""
    known = [row.name for row in rows]
    for name in (name for name in names if name not in known):
        raise usage_error(f'The table has no server "{name}".', suggest_spelling(name, known))
    return [position for position, name in enumerate(known) if name in names or not names]


def _matches(drafts: Sequence[ServerDraft], pattern: str) -> list[tuple[ServerDraft, ToolChoice]]:
    found = [
        (draft, choice)
        for draft in drafts
        for choice in draft.found
        for name in {choice.name, choice.upstream_name}
        if fnmatchcase(name, pattern) or ("." in pattern and fnmatchcase(f"{draft.name}.{name}", pattern))
    ]
    if not found:
        names = [choice.name for draft in drafts for choice in draft.found]
        is_server = any(draft.name == pattern for draft in drafts)
        fix = f"For all of its tools, write {pattern}.*" if is_server else suggest_spelling(pattern, names)
        raise usage_error(f'"{pattern}" matches no tool.', fix)
    return found


def _set_mode(drafts: Sequence[ServerDraft], mode: str, patterns: Sequence[str]) -> None:
    """A pattern never turns a tool on, and no answer lifts a restriction of the client."""
    matches = [(pattern, *match) for pattern in patterns for match in _matches(drafts, pattern)]
    replies: dict[str, str] = {}
    for pattern, draft, choice in matches:
        limit = draft.limits.get(choice.upstream_name)
        if draft.is_reviewed:
            reply = f'Unchanged, unless you type "review {draft.name}" again'
        elif limit and MODES.index(mode) < MODES.index(limit.mode):
            reply = f"Still {choice.mode}, as in {limit.source}"
        elif choice.mode == "off" and mode != "off" and re.search(r"[*?[]", pattern):
            reply = "Still off, unless you give the exact name"
        else:
            draft.set_mode(choice, mode)
            choice.is_chosen = choice.name in patterns
            reply = f"Now {mode}"
        replies[f"{draft.name}.{choice.name}"] = reply
    for reply in dict.fromkeys(replies.values()):
        say(f"{reply}: {name_list([name for name, each in replies.items() if each == reply], 20)}.")


def _confirm_undo(drafts: Sequence[ServerDraft], patterns: Sequence[str]) -> None:
    matches = [match for pattern in patterns for match in _matches(drafts, pattern)]
    for draft in drafts:
        if names := [choice.name for owner, choice in matches if owner is draft]:
            draft.confirm_undo(names)
