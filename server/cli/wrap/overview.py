"""Prints the table of the servers that `remit wrap` is about to save, with what is unusual about each."""

import sys
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass, field
from typing import Final

from rich.console import RenderableType

from execution.text.invisible_chars import escape_invisible
from server.cli.output import Output, render_table, text_block, text_line
from server.cli.wrap.draft import Preview, ServerDraft
from server.cli.wrap.pairs import preview_counts
from server.cli.wrap.review import InstructionsNote
from server.intents.wrapped.file import MODES
from server.setup.wrapping.pairing.notes import DIFF, UNDO, abilities, promised_abilities
from server.setup.wrapping.pairing.unoffered import tables_for_pairing
from server.setup.wrapping.source import RoutineNote, name_list

_LEGEND: Final = "read: runs without approval. ask: runs after your approval. off: hidden from agents."
_NAMES_MAX: Final = 20
_SERVERS_NAMED_MAX: Final = 4
_EXCERPT_CHARS: Final = 80


@dataclass
class ServerRow:
    """A line of the table. A server without a draft has a `state` and `notes` that say why."""

    name: str
    draft: ServerDraft | None = None
    state: str = ""
    notes: Sequence[str] = field(default_factory=list)


def show_overview(rows: Sequence[ServerRow]) -> None:
    """Print the counts of each server, and each note that is not routine.

    With several servers, what each tool gets is left to "details", so that it does not bury what they can expose.
    """
    is_single = len(rows) == 1
    cells: list[tuple[object, ...]] = []
    notes: dict[str, list[str]] = {}
    for row in rows:
        if row.draft is None:
            cells.append((row.name, None, None, None, row.state))
            notes[row.name] = list(row.notes)
            continue
        preview = row.draft.preview()
        modes = Counter(choice.mode for choice in row.draft.found)
        cells.append((row.name, *(modes[mode] for mode in MODES), _abilities(preview)))
        own = [
            *row.notes,
            *_tool_notes(row.draft, names_all=is_single),
            *(preview.ability_lines() or _undo_exceptions(preview)),
            *_short_notes(preview.notes),
        ]
        left_out = set() if is_single else {*preview.about_previews(), *_undo_exceptions(preview)}
        notes[row.name] = [note for note in own if note not in left_out]
        row.draft.shown.update(preview.notes, preview.ability_lines())
    table = render_table(("server", *MODES, ""), cells)
    show_on_stderr(table, text_line(_LEGEND, "dim"), *map(text_block, grouped_notes(notes)))


def show_details(draft: ServerDraft) -> None:
    """Print every tool and every note of a server."""
    rows = [
        (choice.name, choice.mode, choice.note_for(choice.mode), choice.tool and excerpt(choice.tool.description))
        for choice in draft.found
    ]
    table = render_table((f"tools of {draft.name}", "mode", "note", "description"), rows)
    preview = draft.preview()
    notes = [*(preview.ability_lines() or _undo_exceptions(preview)), *preview.notes]
    show_on_stderr(text_line(""), table, *map(text_block, notes))


def show_on_stderr(*shown: RenderableType) -> None:
    """Print what a question is about, so that stdout has only the result."""
    with redirect_stdout(sys.stderr):
        Output(as_json=False).show(None, *shown)


def say(text: str) -> None:
    """Print a reply to the operator's answer."""
    print(escape_invisible(text, keep="\n"), file=sys.stderr)


def grouped_notes(notes: Mapping[str, Iterable[str]]) -> Iterator[str]:
    """Yield each note once, after the names of the servers to which it applies."""
    servers = defaultdict[str, list[str]](list)
    for name, own in notes.items():
        for note in own:
            servers[note].append(name)
    for note, names in servers.items():
        is_for_all = len(names) == len(notes) > _SERVERS_NAMED_MAX
        yield f"{'All servers' if is_for_all else ', '.join(names)}: {note}"


def _abilities(preview: Preview) -> str:
    file = tomllib.loads(preview.text)
    previews = preview_counts(tables_for_pairing(file))["with_preview"]
    return ability_counts([promised_abilities(table) for table in file["tools"].values()], previews)


def _undo_exceptions(preview: Preview) -> list[str]:
    """Name the writes that have no undo although others have one. The table only counts those."""
    tables = tomllib.loads(preview.text)["tools"]
    writes = [name for name, table in tables.items() if table["mode"] == "ask"]
    without_undo = [name for name in writes if UNDO not in abilities(tables[name])]
    if not without_undo or without_undo == writes:
        return []
    return [f"without undo: {name_list(without_undo, _NAMES_MAX)}"]


def ability_counts(tools: Sequence[Sequence[str]], previews: int) -> str:
    """Sum up what each tool gets. A diff is one kind of preview, of which `previews` has the count."""
    diffs = sum(DIFF in each for each in tools)
    undos = sum(UNDO in each for each in tools)
    shown = "a preview"
    if 0 < diffs <= previews:
        shown += f" ({diffs} of them with a diff)"
    return ", ".join(f"{count} with {what}" for count, what in ((previews, shown), (undos, "undo")) if count)


def _tool_notes(draft: ServerDraft, *, names_all: bool) -> Iterator[str]:
    """Name the tools that have an unusual reason for their mode. For a single server, name the others too."""
    groups = defaultdict[tuple[str, str], list[str]](list)
    for choice in draft.found:
        if choice.tool is None and not choice.note:
            continue
        is_usual = choice.mode != "off" and choice.has_usual_note
        reason = "" if is_usual else choice.note
        is_limited = choice.upstream_name in draft.limits and choice.mode == draft.limits[choice.upstream_name].mode
        if (reason or names_all) and not is_limited:
            groups[choice.mode, reason].append(choice.name)
    for mode, reason in sorted(groups, key=lambda group: (MODES.index(group[0]), group[1])):
        names = groups[mode, reason]
        listed = name_list(names) if mode == "ask" and not names_all else name_list(names, _NAMES_MAX)
        yield f"{mode}{reason and f' ({reason})'}: {listed}"


def _short_notes(notes: Iterable[str]) -> Iterator[str]:
    for note in notes:
        if isinstance(note, InstructionsNote):
            yield f'Agents get its instructions, which "details" shows in full: "{excerpt(note.instructions)}"'
        elif not isinstance(note, RoutineNote):
            yield note


def excerpt(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= _EXCERPT_CHARS else f"{line[:_EXCERPT_CHARS]}…"
