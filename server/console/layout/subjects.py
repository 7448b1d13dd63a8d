"""Sorts the objects of a call or a plan by their kind and by what happens to them, with one change for each kind."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, takewhile
from typing import Final

from execution.core.calls import changes as signed
from execution.core.calls.changes import ChangeAction, ChangeList, Headline
from execution.core.calls.signed_changes import PLAIN_KIND
from execution.proposal import CallView
from execution.text.plurals import plural
from execution.views.results.change_lists import Repeats, repeated_edits
from server.console.layout.change import Change, Diff
from server.console.layout.changed_words import (
    SENT_CHARS_MAX,
    VALUE_CHARS_MAX,
    RowValue,
    changed_value,
    cut_middle,
    cut_text,
    words_of_diff,
)
from server.console.layout.field_tables import Cell, FieldTable, ObjectDiff
from server.operations.approvals.argument_layout import ArgumentBlock
from server.operations.approvals.summaries.row_details import unnamed_context

CASCADES: Final = "foreign keys also "
_VERBS: Final = {
    ChangeAction.DELETE: "Delete",
    ChangeAction.MOVE: "Move",
    ChangeAction.CHANGE: "Edit",
    ChangeAction.CREATE: "Create",
}
_EDIT: Final = _VERBS[ChangeAction.CHANGE]
_NAMED_MAX: Final = 3
_FACTS_MAX: Final = 3
_DIFFS_MAX: Final = 3
_LACKING: Final = ("", "null")
"""A headline's field that a new object lacks. It comes first, because the title will not mention it."""
_COUNTED_ROWS: Final = re.compile(r"([\d,]+) rows? of ([^\s,;]+)")
_LABEL: Final = re.compile(r"(\(new\)|[^\s(]+)(?: \((.*?)\)(?= of |$))?")
"""The key and the label in a row's name, such as `41 (Ann Lee)`."""
_STATED_LENGTH: Final = re.compile(r"(?<=…) <[\d,]+ characters in all>")
_NEEDS_QUOTES: Final = re.compile(r"|null|true|false|\s.*|.*\s", re.DOTALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """Objects of one kind to which the same thing happens. Without a `verb`, its name is the title of a call.

    See `Headline` for `flag`, `facts` and `notes`.
    """

    verb: str = ""
    noun: str = ""
    count: int = 1
    names: Sequence[str] = ()
    flag: str = ""
    facts: Sequence[Sequence[str]] = ()
    values: Sequence[RowValue] = ()
    notes: Sequence[Sequence[str]] = ()
    parents: Sequence[RowValue] = ()
    """The references of a new row that are among its `facts`, and so not among its `values`."""
    is_maximum: bool = False
    """Some objects may be in `count` several times."""
    is_phrase: bool = False
    """Its name is a connector's own wording, which a narrow row wraps instead of cutting it."""

    @property
    def kind(self) -> str:
        """What stands before the name of a single object."""
        return self.noun if self.count == 1 and self.names else ""

    @property
    def name(self) -> str:
        """The name of a single object, or the count of several."""
        if self.count == 1 and self.names:
            return self.names[0]
        if self.count == 1 and self.noun.endswith("s"):  # the name of a table
            return f"1 row of {self.noun}"
        name = f"{self.count:,} {self.noun if self.noun.endswith('s') else plural(self.noun, self.count)}"
        return f"up to {name}" if self.is_maximum else name

    @property
    def examples(self) -> str:
        """The names of a few objects, or the one that they share. Empty if the values name them all."""
        if self.count in (1, len({value.owner for value in self.values if value.owner})):
            return ""
        return ", ".join(self.names[:_NAMED_MAX]) + (", …" if len(self.names) > _NAMED_MAX else "")

    def in_shared_folder(self) -> Subject:
        """Say the folder of several paths once, among the facts, which leaves room for the names of the files."""
        levels = zip(*(name.rstrip("/").split("/")[:-1] for name in self.names), strict=False)
        folder = "".join(f"{level[0]}/" for level in takewhile(lambda level: len(set(level)) == 1, levels))
        if len(self.names) == 1 or not folder.strip("/") or not self.verb:
            return self
        return replace(
            self,
            names=[name.removeprefix(folder) for name in self.names],
            facts=[("in", folder), *self.facts],
            values=[value._replace(owner=value.owner.removeprefix(folder)) for value in self.values],
        )


def subjects_of(listed: ChangeList, change: Change | None, title: str) -> list[Subject]:
    """Return those of one call. Without its layout, they have only the values that their headlines give."""
    found = [_subject(entries, change, title) for entries in _groups(listed)]
    if not found:
        return [Subject(names=[title], values=argument_values(change) if change else ())]
    # Each headline of a table counts all of its rows, because two statements may change the same ones.
    return merged(found, is_counted=any(entry.headline and entry.headline.count for entry in listed.changes))


def headed_subjects(listed: ChangeList) -> list[Subject]:
    """Return those of a call whose connector gives headlines."""
    return subjects_of(listed, None, "") if any(entry.headline for entry in listed.changes) else []


def merged(subjects: Sequence[Subject], *, is_counted: bool = False) -> list[Subject]:
    """Join those of one kind, and put deletions first."""
    groups: dict[tuple[str, str], list[Subject]] = {}
    for each in subjects:
        groups.setdefault((each.verb, each.noun), []).append(each)
    joined = [_joined(group, is_counted=is_counted) for group in groups.values()]
    return sorted(joined, key=lambda each: each.verb != _VERBS[ChangeAction.DELETE])


def merged_over_calls(calls: Sequence[tuple[CallView, Sequence[Subject]]]) -> list[Subject]:
    """Join the subjects of a plan's calls. An object that several of them edit counts once."""
    joined = []
    for subject in merged([each for _, own in calls for each in own]):
        editors = [call for call, own in calls if any((each.verb, each.noun) == (_EDIT, subject.noun) for each in own)]
        is_shared = subject.verb == _EDIT and subject.count > 1 and len(editors) > 1
        joined.append(_without_repeats(subject, repeated_edits(editors)) if is_shared else subject)
    return joined


def _without_repeats(subject: Subject, repeats: Repeats) -> Subject:
    table = f"{subject.noun} "
    again = sum(kind == subject.noun or (kind == "row" and key.startswith(table)) for kind, key in repeats.objects)
    return replace(subject, count=subject.count - again, is_maximum=repeats.may_be_more)


def _joined(group: Sequence[Subject], *, is_counted: bool) -> Subject:
    """Only what holds for all of them stays among the facts."""
    first = group[0]
    if len(group) == 1:
        return first
    counts = [each.count for each in group]
    names = list(dict.fromkeys(name for each in group for name in each.names))
    is_one = all(each.count == 1 and (each.names, each.facts) == (first.names, first.facts) for each in group)
    count = max(counts) if is_counted or (is_one and first.names and first.verb == "Edit") else sum(counts)
    return replace(
        first,
        count=count,
        names=names if all(each.names for each in group) else (),
        flag=next(filter(None, (each.flag for each in group)), ""),
        facts=[fact for fact in first.facts if all(fact in each.facts for each in group)],
        values=_joined_values(group),
        parents=(),
        notes=(),
    )


def _joined_values(group: Sequence[Subject]) -> list[RowValue]:
    """Edits that differ say whose they are. The fields of many objects need not, because their names explain them."""
    own = [[*each.parents, *each.values] for each in group]
    are_alike = all(values == own[0] for values in own) or all(each.names == group[0].names for each in group)
    if group[0].verb != _EDIT or are_alike:
        return list(dict.fromkeys(chain.from_iterable(own)))
    owned = []
    for each, values in zip(group, own, strict=True):
        owner = each.names[0] if len(each.names) == 1 else ""
        for value in values:
            needs_owner = any(value) and not value.owner and (len(group) <= _NAMED_MAX or not value.name)
            owned.append(value._replace(owner=owner) if needs_owner else value)
    return list(dict.fromkeys(owned))


def _groups(listed: ChangeList) -> Iterator[list[signed.Change]]:
    """A headline stands for the other rows of its table, and a caution for the rows that foreign keys reach."""
    headed = [entry for entry in listed.changes if entry.headline]
    cautions = " ".join(entry.caution.partition(CASCADES)[2] for entry in listed.changes)
    reached = {table for _, table in _COUNTED_ROWS.findall(cautions)}
    own = [entry for entry in listed.changes if entry.headline or CASCADES in entry.caution] or listed.changes[:1]
    reached -= {_noun(entry) for entry in own}
    groups: dict[tuple[ChangeAction, str], list[signed.Change]] = {}
    for entry in listed.changes:
        noun = next((each.headline.noun for each in headed if each.headline and _is_in(entry, each.headline)), "")
        groups.setdefault((entry.action, noun or _noun(entry)), []).append(entry)
    for (_, noun), entries in groups.items():
        firsts = [entry for entry in entries if entry.headline]
        for first in firsts:
            yield [first, *(entry for entry in entries if entry is not first)]
        if not firsts and noun not in reached:
            yield entries


def _is_in(entry: signed.Change, headline: Headline) -> bool:
    return entry.name.startswith((f"{headline.noun} ", f"{headline.noun}:"))


def _noun(entry: signed.Change) -> str:
    """The name of a row starts with that of its table."""
    if entry.headline:
        return entry.headline.noun
    is_row = entry.kind == "row" and (entry.key or ":" in entry.name)
    return (entry.key or entry.name).partition(" ")[0].removesuffix(":") if is_row else entry.kind


def _subject(entries: Sequence[signed.Change], change: Change | None, title: str) -> Subject:
    first = entries[0]
    headline = first.headline or Headline(noun=_noun(first))
    values = [*_cascades(entries), *(_values(entries, headline, change) if change else _given_values(headline))]
    count = headline.count or sum(entry.count for entry in entries)
    if first.action not in _VERBS or (count == 1 and not first.name):
        return Subject(noun="call", names=[title], values=values)
    facts = headline.facts
    if first.headline is None and count == 1:
        facts = [(name, cut_text(text, VALUE_CHARS_MAX)) for name, text in unnamed_context(first).items()][:_FACTS_MAX]
    names = [headline.name] if headline.name else []
    if first.headline and not names and count == 1:
        names = [_label(first.name.removeprefix(f"{headline.noun} "))]
    elif first.headline is None:
        names = [(each.full_name or each.name).removeprefix(f"{headline.noun} ") for each in entries if each.count == 1]
    return Subject(
        verb=first.verb.capitalize() or _VERBS[first.action],
        noun="" if headline.noun == PLAIN_KIND and count == 1 else headline.noun,
        count=count,
        names=[cut_middle(_STATED_LENGTH.sub("", name)) for name in names if name != "(new)"],
        flag=headline.flag,
        facts=facts,
        values=values,
        notes=headline.notes,
        parents=[each for each in _given_values(headline) if each.name in headline.named_fields],
    )


def _cascades(entries: Sequence[signed.Change]) -> Iterator[RowValue]:
    for entry in entries:
        if reached := entry.caution.partition(CASCADES)[2].partition(";")[0]:
            text = _COUNTED_ROWS.sub(r"\1 \2", reached).removeprefix("delete ")
            yield RowValue(plain=f"also {text}", is_loss=True)


def _given_values(headline: Headline) -> list[RowValue]:
    return [value for name, old, new in headline.fields for value in changed_value(name, old, new)]


def _values(entries: Sequence[signed.Change], headline: Headline, change: Change) -> list[RowValue]:
    first = entries[0]
    if first.action is ChangeAction.MOVE:
        return changed_value("", first.name, first.destination)
    own = set(map(id, entries))
    tables = [part for part in change.parts if isinstance(part, FieldTable)]
    objects = [each for table in tables for each in table.objects if id(each.listed) in own]
    diffs = [part for part in change.parts if isinstance(part, Diff)]
    is_few = max(headline.count, sum(entry.count for entry in entries)) <= _NAMED_MAX
    if first.action is ChangeAction.CHANGE and is_few and objects and len(entries) > 1:
        owners = _owners(entries, headline)
        return [*_values_of_each(objects, owners), *_words_of_each(diffs, entries, owners)]
    if objects:
        return list(_field_values(objects, first, headline))
    words = list(_words_of_each(diffs, entries[:_DIFFS_MAX], _owners(entries[:_DIFFS_MAX], headline)))
    if not words and not tables:
        words = [value for part in diffs[:_DIFFS_MAX] for value in words_of_diff(part.lines)]
    if first.action is ChangeAction.UNKNOWN:
        return [*words, *argument_values(change)]
    given = _given_values(headline)
    if given and headline.count > 1 and not (is_few and words and first.action is ChangeAction.CHANGE):
        return given
    return [*given, *words] or ([] if first.headline else argument_values(change))


def _words_of_each(
    diffs: Sequence[Diff], entries: Sequence[signed.Change], owners: Mapping[str, str]
) -> Iterator[RowValue]:
    """Yield the changed words of those objects that have a diff instead of fields."""
    for diff in diffs:
        names = [each.name for each in entries if _is_about(diff, each)]
        if names:
            owner = owners[max(names, key=len)]
            yield from (value._replace(owner=owner) if any(value) else value for value in words_of_diff(diff.lines))


def _is_about(diff: Diff, entry: signed.Change) -> bool:
    return any(name and name in diff.heading for name in (entry.name, entry.full_name))


def _values_of_each(objects: Sequence[ObjectDiff], owners: Mapping[str, str]) -> Iterator[RowValue]:
    """A few objects show each old and new value. What is the same in all of them is shown once."""
    for name in dict.fromkeys(name for each in objects for name in each.fields or ()):
        own = [_own_values(each, name) for each in objects]
        if len(objects) >= len(owners) and all(values == own[0] for values in own):
            yield from own[0]
            continue
        for each, values in zip(objects, own, strict=True):
            yield from (value._replace(owner=owners[each.listed.name]) for value in values)


def _own_values(found: ObjectDiff, name: str) -> list[RowValue]:
    cell = (found.fields or {}).get(name)
    if cell is None or name in found.listed.minor_fields:
        return []
    return _cell_values(name, cell, found.listed.value_notes)


def _owners(entries: Sequence[signed.Change], headline: Headline) -> dict[str, str]:
    """Map each object's name to its label, with its key if another has the same label. One object needs none."""
    names = {each.name: each.name.removeprefix(f"{headline.noun} ") for each in entries}
    if len(names) == 1:
        return dict.fromkeys(names, "")
    labels = {name: _label(short) if entries[0].kind == "row" else short for name, short in names.items()}
    uses = Counter(labels.values())
    return {name: cut_middle(label if uses[label] == 1 else names[name]) for name, label in labels.items()}


def _label(name: str) -> str:
    """Return the label in a row's name, or else its key."""
    found = _LABEL.match(name)
    return (found[2] or found[1]) if found else name


def _field_values(objects: Sequence[ObjectDiff], first: signed.Change, headline: Headline) -> Iterator[RowValue]:
    """A field that the headline does not sum up has the values of the first few objects."""
    model = next((each for each in objects if each.listed is first), objects[0])
    # A row that already has one of its new values lacks that field. Rows with their own headline have their own line.
    others = (each for each in objects if each is model or not each.listed.headline)
    alike = [each.fields for each in others if each.fields and each.fields.keys() >= (model.fields or {}).keys()]
    fields = dict.fromkeys(name for each in (model.fields or {}, *alike) for name in each)
    if first.action is ChangeAction.DELETE and (first.headline or len(objects) > 1):
        return
    given = {name: (old, new) for name, old, new in headline.fields}
    for name in sorted(fields, key=lambda name: given.get(name) != _LACKING or first.action is not ChangeAction.CREATE):
        if name in first.minor_fields or (first.action is ChangeAction.CREATE and name in headline.named_fields):
            continue
        if name in given:
            yield from changed_value(name, *given[name]) if len(objects) == 1 else [RowValue(name, *given[name])]
            continue
        cells = list(dict.fromkeys(each[name] for each in alike if name in each))
        if len(cells) == 1:
            yield from _cell_values(name, cells[0], first.value_notes)
        elif first.action is ChangeAction.CHANGE:
            for index, cell in enumerate(cells):
                yield from _cell_values("" if index else name, cell, {}) if index < _NAMED_MAX else [RowValue()]
        else:
            texts = [cut_middle(_unquoted(cell.after), VALUE_CHARS_MAX) for cell in cells[: _NAMED_MAX + 1]]
            yield RowValue(name, new=", ".join(texts) + (", …" if len(cells) > len(texts) else ""))


def _cell_values(name: str, cell: Cell, notes: Mapping[str, str]) -> list[RowValue]:
    old, new = map(_unquoted, cell)
    if old == new and cell.before != cell.after:  # only the type changes
        old, new = cell
    note = notes.get(name, "")
    if note and new.startswith("<known only"):
        new = note.replace(" at the preview", "")
    elif note and old and " → " in note:
        old, _, new = note.partition(" → ")
    elif note and new:
        new = f"{new} ({note})"
    return changed_value(name, old, new)


def _unquoted(text: str) -> str:
    is_quoted = len(text) > 1 and text[0] == text[-1] == '"'
    return text[1:-1] if is_quoted and not _NEEDS_QUOTES.fullmatch(text[1:-1]) else text


def argument_values(change: Change) -> list[RowValue]:
    """Return the arguments of a call that has no preview of its effect."""
    values = []
    for name, text in change.fields:
        meaning = cut_text(change.description(name), VALUE_CHARS_MAX)
        quote = f" “{meaning}”" if meaning else ""
        values.append(RowValue(name, plain=cut_middle(_unquoted(text)) + quote))
    for part in change.parts:
        if isinstance(part, ArgumentBlock) and part.lines:
            values.append(RowValue(part.path, plain=cut_text(" ".join(part.lines), SENT_CHARS_MAX)))
        elif isinstance(part, ArgumentBlock):
            values.append(RowValue(part.path, plain=_records(part.rows)))
    return values


def _records(rows: Sequence[Sequence[str]]) -> str:
    """Return the values of a few records, or the count of many."""
    if len(rows) > _NAMED_MAX:
        return f"{len(rows):,} items…"
    return cut_text("; ".join(", ".join(_unquoted(cell) for cell in row if cell) for row in rows), SENT_CHARS_MAX)
