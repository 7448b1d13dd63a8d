"""Writes the pairs into a server's file, and says how to get more. A guess ends no approval rule unasked."""

import tomllib
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from server.cli.output import pluralize
from server.cli.wrap.rules import RuledTools
from server.intents.profiles.arguments import pairs_of
from server.intents.wrapped.file import PREVIEWS_ONLY
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice
from server.setup.wrapping.pairing.changes import TableChange, pair_changes, reads_in_other_modes, with_changes
from server.setup.wrapping.pairing.chosen import PairChoice, chosen_changes
from server.setup.wrapping.pairing.gaps import (
    Gaps,
    WriteGroup,
    conditional_previews,
    is_chosen,
    is_open,
    unusable_reads,
    writes_with_preview,
)
from server.setup.wrapping.pairing.notes import mode_advice
from server.setup.wrapping.pairing.unoffered import tables_for_pairing
from server.setup.wrapping.source import ToolSource, name_list

_NAMES_MAX: Final = 20
GROUPS_MAX: Final = 3
"""The groups of writes that one run asks or advises about."""


def add_pairs(text: str, rules: RuledTools, named: Collection[str]) -> tuple[str, list[str]]:
    """Return the text and notes. The operator has asked for a change of the tools that are `named`."""
    tables = tables_for_pairing(tomllib.loads(text))
    changes = pair_changes(tables, named=named)
    notes = []
    if kept := rules.among([name for name in changes if name not in named]):
        notes.append(
            f"Remit did not update the pair of {name_list(kept)}, because {rules.reason}. "
            f"To update it anyway, run `remit wrap {rules.server} --pair {','.join(kept)}`."
        )
    return with_changes(text, {name: each for name, each in changes.items() if name not in kept}), notes


def add_chosen_pairs(text: str, found: Sequence[ToolChoice], choices: Sequence[PairChoice]) -> tuple[str, list[str]]:
    """Return the text and notes. Raises CommandFailed."""
    if not choices:
        return text, []
    tables = tables_for_pairing(tomllib.loads(text))
    changes = chosen_changes(tables, found, choices)
    return with_changes(text, changes), list(_describe_choices(tables, changes))


def _describe_choices(tables: Mapping[str, Any], changes: Mapping[str, TableChange]) -> Iterator[str]:
    by_read: dict[str, list[str]] = {}
    for name, change in changes.items():
        for pair in pairs_of(change.added):
            by_read.setdefault(pair["read"], []).append(name)
    off = [name for name, change in changes.items() if PREVIEWS_ONLY in change.added]
    for read, writes in by_read.items():
        if read not in off:
            yield f"Paired {name_list(writes)} with {read}."
    if off:
        yield f"These reads now serve previews, and stay off for agents: {name_list(off)}."
    paired = [name for writes in by_read.values() for name in writes]
    had_other_pair = [name for name in paired if pairs_of(tables[name]) and not is_chosen(tables[name])]
    if replaced := [name for name in had_other_pair if not is_open(name, tables[name])]:
        yield f"{name_list(replaced)} would otherwise have another pair, which may give a diff of fields and an undo."
    if removed := [name for name, change in changes.items() if "pair" in change.removed and name not in paired]:
        yield f"Removed the pair of {name_list(removed)}."


def mode_notes(server: str, tables: Mapping[str, Any], offered: Collection[str]) -> Iterator[str]:
    """Name the reads whose modes cost a preview, unless a question or its advice has `offered` all of them."""
    needed = {read for reads in reads_in_other_modes(tables).values() for read in reads}
    if not needed.issubset(offered):
        yield from (f"{problem}. {fix}" for problem, fix in mode_advice(server, tables))
    by_read: dict[str, list[str]] = {}
    for name, table in tables.items():
        for read in unusable_reads(table, tables) if is_chosen(table) else ():
            by_read.setdefault(read, []).append(name)
    for read, writes in by_read.items():
        yield (
            f"The pair of {name_list(writes)} shows nothing, because {read} is not turned on as a read. To choose that "
            f"or another read, run `remit wrap {server} --pair {','.join(writes)}=READ`."
        )


def preview_advice(server: str, gaps: Gaps) -> Iterator[str]:
    """Yield, for each question about previews, the command that answers it."""
    if writes := gaps.writes_needing_unmarked:
        yield (
            f"A preview of {name_list(writes)} needs reads that the server does not mark. If these change nothing, let "
            f"agents call them without approval: `remit wrap {server} --read {','.join(gaps.unmarked_reads)}`."
        )
    if gaps.off_reads:
        options = " ".join(f"--pair {write}={read}" for write, read in gaps.off_reads.items())
        yield (
            f"A preview of {pluralize(len(gaps.off_reads), 'write')} needs reads of settings, which are off. To show "
            f"their responses only to approvers, run `remit wrap {server} {options}`."
        )
    yield from (_group_advice(server, group) for group in gaps.groups[:GROUPS_MAX])
    if further := [name for group in gaps.groups[GROUPS_MAX:] for name in group.writes]:
        yield f"There are also reads that fit {name_list(further)}. Choose them with --pair WRITE=READ."
    if writes := gaps.writes_without_read:
        yield (
            f"Remit found no read for {name_list(writes)}. Such a call shows only its arguments, and can overwrite a "
            "colleague's edit. If a read does show its object, choose it with --pair 'WRITE=READ(ARGUMENT=SOURCE)'."
        )


def _group_advice(server: str, group: WriteGroup) -> str:
    writes = ",".join(group.writes)
    start = f"For a preview of {pluralize(len(group.writes), 'more write')}, run"
    fit = group.fits[0]
    if fit.missing:
        values = ", ".join(f'{name}="TEXT"' for name in fit.missing)
        return (
            f"{start} `remit wrap {server} --pair '{writes}={fit.read.name}({values})'`. "
            f"Replace TEXT with a fixed value, because the write has no {name_list(fit.missing)}."
        )
    return (
        f"{start} `remit wrap {server} --pair {writes}=READ`. "
        f"READ is the read that shows the change, such as {name_list(group.reads)}."
    )


def condition_notes(tables: Mapping[str, Any]) -> Iterator[str]:
    """Name the writes that have a preview only in some calls."""
    by_condition: dict[str, list[str]] = {}
    for name, condition in conditional_previews(tables).items():
        by_condition.setdefault(condition, []).append(name)
    for condition, names in by_condition.items():
        verb = "has" if len(names) == 1 else "have"
        yield (
            f"{name_list(names, _NAMES_MAX)} {verb} a preview only if {condition}. "
            "For any other call, Remit does not show or guard what it replaces."
        )


def preview_counts(tables: Mapping[str, Any]) -> dict[str, int]:
    """Count the tools that need approval, except marked reads, and those whose page shows what they replace."""
    writes = {name for name, table in tables.items() if table["mode"] == "ask" and not table.get("read_only_hint")}
    counts = {"writes": len(writes), "with_preview": len(writes.intersection(writes_with_preview(tables)))}
    if conditional := writes.intersection(conditional_previews(tables)):
        counts["conditional"] = len(conditional)
    return counts


def preview_summary(counts: Mapping[str, int]) -> str:
    """Return the sentence with which a setup ends."""
    exceptions = f" ({counts['conditional']} only for some calls)" if counts.get("conditional") else ""
    summary = f"Writes with a preview: {counts['with_preview']} of {counts['writes']}{exceptions}."
    if counts["with_preview"] == counts["writes"]:
        return summary
    return f"{summary} For the others, an approver does not see what a call replaces."


def check_paired(server: str, tables: Mapping[str, Any], named: Collection[str]) -> None:
    """Raise CommandFailed if --pair names only tools for which there is no pair."""
    if not any(pairs_of(tables[name]) for name in named):
        problem = f"Remit has no pair for {name_list(sorted(named))}."
        fix = f"Name the read that shows it, with `remit wrap {server} --pair {min(named)}=READ`."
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
            f"return credentials. If agents may see that, run this again with --operation {reads} --read {reads}. "
            "To show it only to approvers, use --pair WRITE=READ instead of --read."
        )
