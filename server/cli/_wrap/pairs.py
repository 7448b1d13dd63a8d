"""Writes the guessed pairs into a server's file, except where that would end an approval rule unasked."""

from __future__ import annotations

import tomllib
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from server.authoring.workspace import usage_error
from server.cli._wrap.rules import RuledTools
from server.intents._profile_arguments import pairs_of
from server.wrapping._choices import ToolChoice
from server.wrapping._pairing.changes import pair_changes, with_changes
from server.wrapping._pairing.notes import mode_advice
from server.wrapping._pairing.unoffered import tables_for_pairing
from server.wrapping._source import ToolSource, name_list


def add_pairs(text: str, rules: RuledTools, named: Collection[str]) -> tuple[str, list[str]]:
    """Return the text and notes. The operator has asked for a change of the tools that are `named`."""
    tables = tables_for_pairing(tomllib.loads(text))
    changes = pair_changes(tables, named=named)
    notes = [f"{problem}. {fix}" for problem, fix in mode_advice(rules.server, tables)]
    if kept := rules.among([name for name in changes if name not in named]):
        notes.append(
            f"Remit did not update the pair of {name_list(kept)}, because {rules.reason}. "
            f"To update it anyway, run `remit wrap {rules.server} --pair {','.join(kept)}`."
        )
    return with_changes(text, {name: each for name, each in changes.items() if name not in kept}), notes


def check_paired(server: str, tables: Mapping[str, Any], named: Collection[str]) -> None:
    """Raise CommandFailed if --pair names only tools for which there is no pair."""
    if not any(pairs_of(tables[name]) for name in named):
        problem = f"Remit has no pair for {name_list(sorted(named))}."
        fix = f"Run `remit wrap {server}` to see if a read has the wrong mode, or write `pair` in the tool's table."
        raise usage_error(problem, fix)


def unwrapped_read_notes(source: ToolSource, found: Sequence[ToolChoice], tables: Mapping[str, Any]) -> Iterator[str]:
    """Name the operations of an API that its writes could be paired with, and that Remit does not use unasked."""
    wrapped = {choice.upstream_name for choice in found}
    missing = {tool.name: tool.reader for tool in source.tools if tool.reader and tool.reader not in wrapped}
    writes = [choice for choice in found if choice.mode == "ask" and choice.upstream_name in missing]
    if writes := [choice for choice in writes if "pair" not in tables[choice.name]]:
        reads = ",".join(sorted({missing[choice.upstream_name] for choice in writes}))
        yield (
            f"Remit cannot show the object of {name_list([choice.name for choice in writes])}, because its read may "
            f"return credentials. If agents may see that, run this again with --operation {reads} --read {reads}."
        )
