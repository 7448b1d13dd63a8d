"""Decides which tables of a server's file get a guessed pair. Keys of a profile or of the operator always stay.

`pair_hash` records the pair that Remit wrote, so one that was edited, confirmed or removed is the operator's.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import tomlkit
from tomlkit import items

from server.intents.profiles.applying import MARKER, PAIR_KEYS, add_keys, has_guessed_pair, pair_hash
from server.intents.profiles.arguments import pairs_of
from server.setup.wrapping.openapi.generated import generated_keys
from server.setup.wrapping.pairing.arguments import Table
from server.setup.wrapping.pairing.guess import guess_pairs, likely_reads
from server.setup.wrapping.pairing.pair import Pair

_EXCLUDE_PAIR: Final = frozenset({"current", "lookup", "steps", "changes", "compensation"})
_DECLARE_UNDO: Final = frozenset({"watch", "undo"})


@dataclass(frozen=True)
class TableChange:
    """The keys to set in a tool's table, and those to remove."""

    added: Table
    removed: Collection[str] = ()


def pair_changes(
    tables: Mapping[str, Table], *, named: Collection[str] = (), also_read: Collection[str] = ()
) -> dict[str, TableChange]:
    """Return what pairing would change. A tool that is `named` also gets back a pair that the operator removed."""
    guesses = guess_pairs(tables, also_read)
    changes = {}
    for name, table in tables.items():
        was_removed = "pair_hash" in table and "pair" not in table
        is_open = has_guessed_pair(table) or ("pair" not in table and (name in named or not was_removed))
        if table["mode"] == "ask" and is_open and (change := _change_of(table, guesses.get(name, ()))):
            changes[name] = change
    return changes


def reads_in_other_modes(tables: Mapping[str, Table]) -> dict[str, list[str]]:
    """Return, for each write that modes keep from a pair, the tools that would have to be reads."""
    if not (candidates := likely_reads(tables)):
        return {}
    needed = {
        name: sorted(candidates.intersection(entry["read"] for entry in pairs_of(change.added)))
        for name, change in pair_changes(tables, also_read=candidates).items()
    }
    return {name: reads for name, reads in needed.items() if reads}


def confirmed_pair(table: Table) -> Any:
    """Return the table's `pair` with the undo of its updates confirmed, or None if it has no update."""
    entries = pairs_of(table)
    if not _EXCLUDE_PAIR.isdisjoint(table) or not any(map(sets_fields, entries)):
        return None
    return _one_or_list([{**each, "confirmed": True} if sets_fields(each) else each for each in entries])


def sets_fields(pair: Table) -> bool:
    """Only such a write can be found again in its object, or be repeated with the earlier values."""
    return pair.get("action") == "update" and not (pair.get("part") or pair.get("raw"))


def with_changes(text: str, changes: Mapping[str, TableChange]) -> str:
    """Return the file's text with these changes."""
    if not changes:
        return text
    document: Any = tomlkit.parse(text)
    for name, change in changes.items():
        table = document["tools"][name]
        comments = []
        for key in change.removed:
            comments += _closing_comments(table.pop(key, None))
        add_keys(table, change.added)
        # A table whose sections are scattered over the file has no single end.
        owner = table if isinstance(table, items.Table) else document
        for comment in comments:
            owner.add(comment)
    return tomlkit.dumps(document)


def _closing_comments(removed: object) -> list[items.Comment | items.Whitespace]:
    """The comments above the next tool are parsed as the end of a section such as `[tools.NAME.pair]`."""
    section = removed[-1] if isinstance(removed, items.AoT) else removed
    if not isinstance(section, items.Table):
        return []
    closing: list[items.Comment | items.Whitespace] = []
    for _, item in section.value.body:
        closing = [*closing, item] if isinstance(item, items.Comment | items.Whitespace) else []
    return closing


def _change_of(table: Table, guessed: Sequence[Pair]) -> TableChange | None:
    replaced = generated_keys(table) if any(pair.action != "parent" for pair in guessed) else []
    kept = table.keys() - replaced
    if kept & _EXCLUDE_PAIR or (kept & _DECLARE_UNDO and MARKER in table):
        return None
    if kept & _DECLARE_UNDO and any(pair.action != "parent" for pair in guessed):
        return None
    if not guessed:
        return TableChange({}, PAIR_KEYS) if "pair" in table else None
    pair = _one_or_list([each.table() for each in guessed])
    keys = {"pair": pair, "pair_hash": pair_hash(pair)}
    if "undo" in replaced:  # the operator has confirmed that the earlier values can be sent back
        keys["pair"] = confirmed_pair(keys) or pair
    return None if keys["pair"] == table.get("pair") else TableChange(keys, replaced)


def _one_or_list(entries: Sequence[Table]) -> Any:
    return entries[0] if len(entries) == 1 else entries
