"""Finds the writes that have no preview, and what an operator could tell Remit to give them one."""

import json
from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from server.intents.profiles.applying import MARKER, has_guessed_pair
from server.intents.profiles.arguments import pairs_of
from server.intents.wrapped.file import serves_previews
from server.intents.wrapped.switches import switches_context
from server.setup.wrapping.pairing.arguments import Table
from server.setup.wrapping.pairing.changes import pair_changes
from server.setup.wrapping.pairing.conditions import preview_condition
from server.setup.wrapping.pairing.fitting import Fit, Fitter
from server.setup.wrapping.pairing.notes import DIFF, OBJECT, abilities
from server.setup.wrapping.pairing.parts import removes_by_value
from server.setup.wrapping.pairing.words import ADDS, DELETES, GETS, INSERTS, LEAVES_OBJECT, MOVES, UPDATES, words_of
from server.setup.wrapping.suggestions import credential_risk, is_named_like_secret, seems_only_to_read

_OWN_PREVIEW_KEYS: Final = ("current", "changes", "affects", "steps", "watch", "lookup", "undo", "compensation")
_ENOUGH_SHOWN: Final = 0.9
"""With a preview for this share of its writes, a server is asked only about plain updates and deletions."""


@dataclass(frozen=True)
class WriteGroup:
    """Writes that the same reads fit. `additions` fit them too, but seem to replace nothing.

    unclear: those of the `writes` whose names do not say whether they change existing data.
    """

    writes: list[str]
    unclear: list[str]
    additions: list[str]
    reads: list[str]
    fits: list[Fit]


class Gaps:
    """What can be asked about a server's tools, except about those that are `settled`."""

    def __init__(self, tables: Mapping[str, Table], settled: Collection[str] = ()) -> None:
        self._tables = tables
        self._settled = settled
        self._fitter = Fitter(tables)

    @cached_property
    def unmarked_reads(self) -> list[str]:
        """The MCP tools that need approval only because their server does not say that they are reads."""
        asking = {name: table for name, table in self._tables.items() if table["mode"] == "ask" and "tool" in table}
        return [
            name
            for name, table in asking.items()
            if name not in self._settled
            and not table.get("read_only_hint")
            and is_plain_read(name, table)
            and not credential_risk(table["tool"], table["description"])
        ]

    @cached_property
    def writes_needing_unmarked(self) -> list[str]:
        """The writes that could get a preview from the `unmarked_reads`."""
        reads = set(self.unmarked_reads)
        if not (reads and self._unshown):
            return []
        guessed = self._guessed_reads(reads)
        fitter = Fitter(self._tables_with_reads(reads))
        fitted = {name for name in self._unshown for fit in self._offers(fitter, name) if fit.read.name in reads}
        return [name for name in self._unshown if name in guessed or name in fitted]

    @cached_property
    def off_reads(self) -> dict[str, str]:
        """For each write that a read which is off would show, that read."""
        reads = [
            name
            for name, table in self._tables.items()
            if table["mode"] == "off" and name not in self._settled and _is_read_of_settings(name, table)
        ]
        if not (reads and self._unshown):
            return {}
        guessed = self._guessed_reads(reads)
        wanted = [name for name in self._unshown if name in guessed]
        return {name: guessed[name] for name in wanted if not self._fitter.fit(name, guessed[name]).missing}

    @cached_property
    def groups(self) -> list[WriteGroup]:
        """The other writes for which there is a read to offer. Those with the most updates and deletions are first."""
        if not self._unshown:
            return []
        offers = {name: self._offers(self._fitter, name) for name in self._open if name not in self.off_reads}
        by_reads = defaultdict[frozenset[str], list[str]](list)
        for name, fits in offers.items():
            by_reads[frozenset(fit.read.name for fit in fits)].append(name)
        groups = []
        for reads, names in by_reads.items():
            writes = [name for name in names if name in self._unshown]
            if reads and writes:
                additions = [name for name in names if name not in writes]
                ranked = [fit.read.name for fit in offers[writes[0]]]
                unclear = [name for name in writes if not self.surely_replaces(name)]
                fits = [fit for name in writes for fit in offers[name]]
                groups.append(WriteGroup(writes, unclear, additions, ranked, fits))
        return sorted(groups, key=lambda group: (len(group.unclear) - len(group.writes), -len(group.writes)))

    @cached_property
    def writes_without_read(self) -> list[str]:
        """The updates and deletions about which there is nothing to ask, unless no write has a preview anyway."""
        if not writes_with_preview(self._tables):
            return []
        asked = {
            *self.writes_needing_unmarked,
            *self.off_reads,
            *(name for each in self.groups for name in each.writes),
        }
        return [name for name in self._unshown if name not in asked and self.surely_replaces(name)]

    def _offers(self, fitter: Fitter, write: str) -> list[Fit]:
        return fitter.offers(write) or (fitter.incomplete_offers(write) if self.surely_replaces(write) else [])

    @cached_property
    def _open(self) -> list[str]:
        """Leave out the writes whose pair the operator has removed."""
        tables = self._tables
        removed = {name for name, table in tables.items() if "pair_hash" in table and "pair" not in table}
        return [name for name in tables if is_open(name, tables[name]) and name not in (*removed, *self._settled)]

    @cached_property
    def _unshown(self) -> list[str]:
        """The updates and deletions that are worth a question. A profile has already decided for its server."""
        if any(MARKER in table for table in self._tables.values()):
            return []
        unshown = [name for name in self._open if self.may_replace(name)]
        shown = len(writes_with_preview(self._tables))
        if shown < _ENOUGH_SHOWN * (shown + len(unshown)):
            return unshown
        return list(filter(self.surely_replaces, unshown))

    def surely_replaces(self, name: str) -> bool:
        method = str(self._tables[name].get("request")).partition(" ")[0]
        required = [each for each in self._fitter.tools[name].arguments if each.is_required]
        actions = [choice for each in required for choice in each.choices]  # such as `operation = "remove"`
        has_verb = not (UPDATES | DELETES | MOVES | INSERTS).isdisjoint(words_of(" ".join([name, *actions])))
        return has_verb or method in ("PUT", "PATCH", "DELETE")

    def may_replace(self, name: str) -> bool:
        """Guarding a creation would only let a colleague's unrelated edit stop it."""
        if self.surely_replaces(name):
            return True
        write = self._fitter.tools[name]
        if write.phrase.verb == "add":
            return any(removes_by_value(other, write) for other in self._fitter.tools.values())
        verbs = {write.phrase.verb, *words_of(name)[:1]}
        # The name of an operation may be only its method and path. "Post a comment" explains `comment_on_story`.
        only_adds = (UPDATES | DELETES | MOVES | INSERTS).isdisjoint(write.described)
        if "request" in self._tables[name] or (only_adds and not write.phrase.verb):
            verbs.update(write.described[:1])
        return not self._tables[name].get("run_each_time") and verbs.isdisjoint(ADDS | GETS | LEAVES_OBJECT)

    def _tables_with_reads(self, reads: Collection[str]) -> dict[str, Table]:
        return {name: {**table, "mode": "read"} if name in reads else table for name, table in self._tables.items()}

    def _guessed_reads(self, reads: Collection[str]) -> dict[str, str]:
        """Return which of these tools Remit would pair with each write, if they were reads."""
        found: dict[str, str] = {}
        for name, change in pair_changes(self._tables, also_read=reads).items():
            for pair in pairs_of(change.added):
                if pair["read"] in reads and pair["action"] != "parent":
                    found.setdefault(name, pair["read"])
        return found


def writes_with_preview(tables: Mapping[str, Table]) -> list[str]:
    """Return the writes whose page shows what they replace."""
    shown = [
        name for name, table in tables.items() if {DIFF, OBJECT} & set(abilities(table)) or _declares_preview(table)
    ]
    return [name for name in shown if not unusable_reads(tables[name], tables)]


def conditional_previews(tables: Mapping[str, Table]) -> dict[str, str]:
    """Return the writes that have a preview only in some calls, each with that condition in words."""
    paired = [name for name in writes_with_preview(tables) if not own_preview_keys(tables[name])]
    return {name: condition for name in paired if (condition := preview_condition(tables[name], tables))}


def unusable_reads(table: Table, tables: Mapping[str, Table]) -> list[str]:
    """Return the reads that a write's pairs name, and that Remit may not call for them."""
    unusable = []
    for pair in pairs_of(table) if table["mode"] == "ask" else ():
        read = tables.get(pair["read"], {})
        if read.get("mode") != "read" and not (pair.get("raw") and serves_previews(read)):
            unusable.append(pair["read"])
    return unusable


def own_preview_keys(table: Table) -> list[str]:
    """Return the keys of a table that take precedence over a pair."""
    return [key for key in _OWN_PREVIEW_KEYS if key in table]


def is_chosen(table: Table) -> bool:
    return isinstance(table.get("pair"), dict) and table["pair"].get("raw") is True


def is_open(name: str, table: Table) -> bool:
    """Whether it is a write without a preview, which would lose no guard and no edit to a chosen pair."""
    if table["mode"] != "ask" or table.get("read_only_hint") or own_preview_keys(table) or is_plain_read(name, table):
        return False
    if "pair" not in table:
        return True
    only_names = all(pair["action"] == "parent" and "condition" not in pair for pair in pairs_of(table))
    return only_names and has_guessed_pair(table)


def is_plain_read(name: str, table: Table) -> bool:
    """Whether it seems only to read, and takes no URL, SQL, code or output file."""
    if "request" in table and not str(table["request"]).startswith("GET "):
        return False
    is_marked = "request" in table or table.get("read_only_hint") is True
    with suppress(KeyError, TypeError, ValueError):  # the table of a tool that is off is not validated
        schema = json.loads(table["input_schema"])
        only_reads = seems_only_to_read(table.get("tool", name), table["description"], schema, is_marked=is_marked)
        return only_reads and not switches_context(table)
    return False


def _is_read_of_settings(name: str, table: Table) -> bool:
    """Such a read is off by Remit's own suggestion. Any other is off for a reason that Remit does not know."""
    about = (str(table.get("tool", name)), str(table.get("description", "")), str(table.get("request", "")))
    return bool(credential_risk(*about)) and not is_named_like_secret(*about) and is_plain_read(name, table)


def _declares_preview(table: Table) -> bool:
    if table["mode"] != "ask":
        return False
    watched = table.get("watch", {}).values()
    return "changes" in table or any(each.get("proposed") or each.get("preview") for each in watched)
