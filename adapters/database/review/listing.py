"""Assembles a page's list of changes: a summary, the rows that are shown with the exceptions first, and all rows."""

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.database.review import summary
from adapters.database.review.context import Contexts
from adapters.database.review.entry import Entries, change_kind
from adapters.database.review.headlines import headline
from adapters.database.review.labels import Labels
from adapters.database.review.patterns import Patterns
from adapters.database.review.relatives import Relatives
from adapters.database.review.repeated_edits import edits_by_row, first_edits, net_changes
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.display import ACTIONS, joined
from adapters.database.rows.masking import all_without_secrets, without_secrets
from adapters.database.tools import Action
from remit import Change, ChangeList, Headline, plural

ENTRIES_MAX: Final = 50
_SENTENCES_MAX: Final = 8
_SHORTENED: Final = "The display of a long value is shortened. The whole value is written."


@dataclass(frozen=True)
class Part:
    """What one statement does.

    Attributes:
        changes: Its changes and their cascades, or a sample.
        irreversible: Why the changes to each table cannot be undone.
        patterns: If `changes` is a sample, the patterns of all the statement's own rows.
        cascades: If `changes` is a sample, how many rows the cascades reach.
        unknown: The entry for a statement whose rows are not known.
        is_sample: `changes` is a sample, although it has no `patterns`.
    """

    changes: Sequence[RowChange] = ()
    irreversible: Mapping[Table, str] = field(default_factory=dict)
    patterns: Patterns | None = None
    cascades: Mapping[tuple[Table, Action], int] = field(default_factory=dict)
    unknown: Change | None = None
    is_sample: bool = False


def list_changes(
    parts: Sequence[Part], names: Labels | Relatives, *, is_proposal: bool, proposed: Collection[str] = ()
) -> ChangeList:
    """Return the changes of these statements in their order, without the secrets that are not among `proposed`.

    With relatives, they have the context that only an approver gets.
    """
    labels = names.labels if isinstance(names, Relatives) else names
    repeated = edits_by_row([part.changes for part in parts])
    patterns = _patterns(parts, labels, repeated)
    parts = _without_secrets(parts, patterns, labels, proposed)
    findings = [finding for each in patterns for finding in summary.findings(each, labels)]
    findings.sort(key=lambda finding: not finding.exceptions)
    exceptions = {id(change): change for finding in findings for change in finding.exceptions}
    if repeated:  # the summary has one change for several of a row's entries
        odd = {(each.table, each.id) for each in exceptions.values() if each.action == "update"}
        exceptions |= {id(each): each for part in parts for each in part.changes if (each.table, each.id) in odd}
    entries = Entries(labels, is_proposal=is_proposal, alters_nothing=all(map(_alters_nothing, parts)))
    if isinstance(names, Relatives):
        is_sample = any(part.is_sample or part.patterns for part in parts)
        entries.contexts = Contexts(names, [change for part in parts for change in part.changes], is_sample=is_sample)
        entries.headlines = _headlines(parts, patterns, names)
    total = sum(len(part.changes) for part in parts)
    room = ENTRIES_MAX // len(parts) if total > ENTRIES_MAX else ENTRIES_MAX
    changes = [entry for part in parts for entry in _shown(part, entries, exceptions, room)]
    notes = (_SHORTENED,) if entries.has_cut_value else ()
    is_listed = all(part.patterns is None and part.unknown is None for part in parts)
    groups = (group for part in parts for group in _groups(part.changes).values())
    return ChangeList(
        tuple(changes),
        notes=notes,
        summary=(*_sentences(findings), *_omissions(entries)),
        all_changes=tuple(entry for group in groups for entry in entries.of_all(group)) if is_listed else (),
        repeats=sum(len(edits) - 1 for edits in repeated),
        highlights=_highlights(parts, entries.contexts, has_repeats=bool(repeated)),
    )


def _highlights(parts: Sequence[Part], contexts: Contexts | None, *, has_repeats: bool) -> tuple[str, ...]:
    if contexts and has_repeats:
        return contexts.of_some(first_edits([part.changes for part in parts])).highlights()
    return contexts.highlights() if contexts else ()


def _headlines(parts: Sequence[Part], patterns: Sequence[Patterns], relatives: Relatives) -> dict[Hashable, Headline]:
    """Each counts all rows of its table that have its action, and a row that two statements change only once."""
    rows: defaultdict[Hashable, set[Hashable]] = defaultdict(set)
    unlisted = Counter[Hashable]()
    for part in parts:
        own = [change for change in part.changes if not change.cause]
        for change in own:
            rows[change.table, change.action].add(change.id if change.before and change.id else id(change))
        if part.patterns and own:
            unlisted[own[0].table, own[0].action] += part.patterns.all.count - len(own)
    groups = defaultdict(list)
    repeated = edits_by_row([part.changes for part in parts])
    for change in net_changes((each for part in parts for each in part.changes if not each.cause), repeated):
        groups[change_kind(change)].append(change)
    has_no_count = any(part.is_sample for part in parts)
    found = {}
    for each in patterns:
        kind = change_kind(each.all.examples[0]) if each.all.examples else None
        if group := groups.get(kind):
            event = group[0].table, group[0].action
            reached = _reached(parts, group[0])
            made = headline(relatives, group, each, reached, is_sample=has_no_count or unlisted[event] > 0)
            found[kind] = replace(made, count=0 if has_no_count else len(rows[event]) + unlisted[event])
    return found


def _reached(parts: Sequence[Part], change: RowChange) -> list[RowChange]:
    """Return the rows that foreign keys change because of the deletions from this row's table."""
    if change.action != "delete":
        return []
    own = (part for part in parts if any(not each.cause and each.table is change.table for each in part.changes[:1]))
    return [each for part in own for each in part.changes if each.cause]


def _without_secrets(
    parts: Sequence[Part], patterns: Sequence[Patterns], labels: Labels, proposed: Collection[str]
) -> list[Part]:
    """Mask the rows and the patterns' examples. Each row gets one copy, because exceptions are found by identity."""
    rows = [change for part in parts for change in part.changes]
    masked_rows = all_without_secrets(labels.dialect, rows, proposed)
    copies = {id(row): (row, copy) for row, copy in zip(rows, masked_rows, strict=True)}

    def masked(change: RowChange) -> RowChange:
        if id(change) not in copies:
            copies[id(change)] = (change, without_secrets(labels.dialect, change, proposed))
        return copies[id(change)][1]

    for each in patterns:
        each.replace_examples(masked)
    return [replace(part, changes=list(map(masked, part.changes))) for part in parts]


def _alters_nothing(part: Part) -> bool:
    if part.patterns or part.unknown:
        return False
    return all(change.action == "update" and not change.alters(change.written) for change in part.changes)


def _omissions(entries: Entries) -> list[str]:
    """A deleted or restored row looks whole, so the page names the columns that it lacks."""
    names = sorted(entries.omitted_columns)
    return [f"Hidden columns are not shown: {joined(names)}."] if names else []


def _sentences(findings: Sequence[summary.Finding]) -> tuple[str, ...]:
    texts = [finding.text for finding in findings]
    if len(texts) > _SENTENCES_MAX:
        texts[_SENTENCES_MAX:] = ["The rows show further changes."]
    return tuple(texts)


def _patterns(parts: Sequence[Part], labels: Labels, repeated: Sequence[Sequence[RowChange]]) -> list[Patterns]:
    """Rows of several statements are taken together, so that an exception cannot hide in a statement of its own."""
    found: defaultdict[object, Patterns] = defaultdict(lambda: Patterns(labels.dialect))
    own = (each for part in parts if part.patterns is None for each in part.changes if not each.cause)
    for change in net_changes(own, repeated):
        found[change_kind(change)].add(change)
    return [*found.values(), *(part.patterns for part in parts if part.patterns)]


def _shown(part: Part, entries: Entries, exceptions: Mapping[int, RowChange], room: int) -> list[Change]:
    if part.unknown:
        return [part.unknown]
    if part.patterns:
        shown = _sampled(part, part.patterns, entries, exceptions)
    else:
        shown = _listed(part, entries, exceptions, room)
    is_unlinked = bool(part.changes) and part.changes[0].action == "delete"
    counts = part.cascades or summary.cascade_counts(part.changes)
    if shown and (sentence := summary.cascade_sentence(counts, is_unlinked=is_unlinked)):
        shown[0] = replace(shown[0], caution="; ".join(filter(None, [shown[0].caution, sentence])))
    return shown


def _listed(part: Part, entries: Entries, exceptions: Mapping[int, RowChange], room: int) -> list[Change]:
    """Show some rows of each table and action, and count the rest."""
    groups = _groups(part.changes)
    shown = []
    for ((table, action), group), quota in zip(groups.items(), _quotas(groups.values(), room), strict=True):
        odd = [change for change in group if id(change) in exceptions][:quota]
        usual = [change for change in group if id(change) not in exceptions]
        reason = part.irreversible.get(table, "")
        shown += [entries.of(change, reason) for change in (*odd, *_spread(usual, quota - len(odd)))]
        if rest := len(group) - quota:
            shown.append(counted_entry(table, action, rest, reason, is_rest=True))
    return shown


def _sampled(part: Part, patterns: Patterns, entries: Entries, exceptions: Mapping[int, RowChange]) -> list[Change]:
    if not part.changes:
        return []
    table = part.changes[0].table
    reason = part.irreversible.get(table, "")
    odd = [entries.of(change, reason) for change in patterns.examples() if id(change) in exceptions]
    keys = {entry.key for entry in odd}
    shown = odd + [entry for entry in (entries.of(each, reason) for each in part.changes) if entry.key not in keys]
    if rest := patterns.all.count - len(shown):
        shown.append(counted_entry(table, part.changes[0].action, rest, reason, is_rest=True))
    return shown + [counted_entry(*event, count, reason) for event, count in part.cascades.items()]


def _spread(changes: Sequence[RowChange], count: int) -> list[RowChange]:
    """Return this many of the changes, evenly spaced from the first to the last."""
    if count >= len(changes):
        return list(changes)
    return [changes[index * (len(changes) - 1) // max(count - 1, 1)] for index in range(count)]


def _groups(changes: Iterable[RowChange]) -> dict[tuple[Table, Action], list[RowChange]]:
    groups: defaultdict[tuple[Table, Action], list[RowChange]] = defaultdict(list)
    for change in changes:
        groups[change.table, change.action].append(change)
    return {event: group if event[1] == "insert" else sorted(group, key=_order) for event, group in groups.items()}


def _order(change: RowChange) -> list[tuple[int, str]]:
    """Shorter texts come first, which puts whole numbers in their order."""
    values = pick(change.before or {}, change.table.visible_key or change.table.visible)
    return [(len(value), value) if isinstance(value, str) else (0, "") for value in values]


def _quotas(groups: Iterable[Sequence[RowChange]], room: int) -> list[int]:
    sizes = [len(group) for group in groups]
    for share in range(room, 1, -1):
        if sum(min(size, share + 1) for size in sizes) <= room:
            return [size if size <= share + 1 else share for size in sizes]
    return [1] * len(sizes)


def counted_entry(table: Table, action: Action, count: int, irreversible: str, *, is_rest: bool = False) -> Change:
    """Return one entry for rows that are not shown."""
    name = f"{table.label}: {count:,} {'more ' if is_rest else ''}{plural('row', count)}"
    return Change(kind="row", name=name, action=ACTIONS[action], count=count, irreversible=irreversible)
