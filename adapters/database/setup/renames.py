"""Carries decisions about tables and columns over to their new names.

Only PostgreSQL gives a column an identity, and a restore changes that. So setup saves an outline of the schema: a
digest of each table's name, and the digests of the columns in order where something was decided. In doubt, a new name
is left out and not included.
"""

from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from adapters.database.privacy.outline import name_digest, parse_outline
from adapters.database.privacy.secret_names import looks_secret
from adapters.database.settings import Settings
from adapters.database.setup.survey import Relation

_SHARED_COLUMNS_MIN: Final = 0.5


class Rename(NamedTuple):
    """A dotted name that is gone, and one that it may have now."""

    old: str
    new: str
    is_certain: bool


class Outline:
    """Tells which names a `full_outline` has."""

    def __init__(self, text: str) -> None:
        self._tables = parse_outline(text)

    def has(self, schema: str, table: str, column: str = "") -> bool:
        """Whether it has a table or a column."""
        label = f"{schema}.{table}"
        return self.has_column(label, column) if column else self.has_table(label)

    def has_table(self, label: str) -> bool:
        """Whether it has the table with this dotted name."""
        return name_digest(label) in self._tables

    def has_column(self, label: str, column: str) -> bool:
        """Whether that table has the column."""
        return name_digest(column) in self._tables.get(name_digest(label), ())

    def new_columns(self, table: Relation) -> list[str]:
        """Return the columns of a current table that it lacks."""
        return [column for column in table.columns if not self.has_column(table.label, column)]

    def is_unchanged(self, table: Relation) -> bool:
        """Whether it has the table with the same columns in the same order."""
        return self._tables.get(name_digest(table.label)) == list(map(name_digest, table.columns))


def full_outline(relations: Sequence[Relation]) -> str:
    """Return an outline with the columns of all tables."""
    tables = sorted((table.label, *table.columns) for table in relations if table.is_offered)
    return " ".join(":".join(map(name_digest, names)) for names in tables)


def with_outline(settings: Settings, relations: Sequence[Relation]) -> Settings:
    """Record the schema for the next setup, if there is a decision to carry over, or for workers that follow it."""
    if settings.is_following:
        return settings.model_copy(update={"schema_outline": full_outline(relations)})
    decided = {name_digest(label) for entry in (*settings.leave_out, *settings.include) for label, _ in _splits(entry)}
    tables = []
    for table in relations:
        if table.is_offered:
            name = name_digest(table.label)
            tables.append(":".join([name, *map(name_digest, table.columns if name in decided else ())]))
    return settings.model_copy(update={"schema_outline": " ".join(tables) if decided else ""})


def follow_renames(settings: Settings, relations: Sequence[Relation]) -> tuple[Settings, list[Rename]]:
    """Return the settings with the new names, and the renames that changed them."""
    schema = _Comparison(settings.schema_outline, [each for each in relations if each.is_offered])
    hidden = [rename for entry in settings.leave_out for rename in schema.renames(entry)]
    shown = [rename for entry in settings.include for rename in schema.renames(entry) if rename.is_certain]
    shown = [rename for rename in shown if rename.new not in {each.new for each in hidden} and _may_stay_shown(rename)]
    reasons = []
    for old, new, is_certain in hidden:
        kept = settings.reason_for(old) if is_certain else ""
        reasons.append(f"{new}: {kept or f'may be {settings.location.label(old)} under a new name'}")
    displaced = {new: entry for entry in settings.leave_out for new in schema.displaced(entry)}
    reasons += [f"{new}: may be the former {settings.location.label(old)}" for new, old in displaced.items()]
    changes = {
        "leave_out": _renamed([*settings.leave_out, *displaced], hidden),
        "include": _renamed(settings.include, shown),
        "mask": _renamed(settings.mask, [each for each in hidden if each.is_certain]),
        "reasons": (*settings.reasons, *reasons),
    }
    return settings.model_copy(update=changes), hidden + shown


def _may_stay_shown(rename: Rename) -> bool:
    """A dropped column and an added one can look like a rename, which must not show a new secret."""
    old = rename.old.rpartition(".")[2].lower()
    new = rename.new.rpartition(".")[2]
    return old in new.lower() or not looks_secret(new)


def _renamed(entries: Sequence[str], renames: Sequence[Rename]) -> tuple[str, ...]:
    gone = {rename.old for rename in renames}.intersection(entries)
    return tuple(sorted({*entries} - gone | {rename.new for rename in renames if rename.old in gone}))


class _Comparison:
    """The saved outline and the current tables."""

    def __init__(self, outline: str, tables: Sequence[Relation]) -> None:
        self._saved = parse_outline(outline)
        self._current = {name_digest(table.label): table for table in tables}
        self._added = [table for name, table in self._current.items() if name not in self._saved]

    def renames(self, entry: str) -> Iterator[Rename]:
        """Yield the names that a table or column may have now. Nothing if it still exists."""
        for label, column in _splits(entry):
            saved = self._saved.get(name_digest(label))
            if not saved or (column and name_digest(column) not in saved):
                continue
            tables = self._successors(label, saved)
            for table in tables:
                columns, is_in_place = _column_successors(saved, table.columns, column) if column else ([""], True)
                for each in columns:
                    new = f"{table.label}.{each}" if each else table.label
                    if new != entry:
                        yield Rename(entry, new, is_in_place and len(tables) == 1)

    def displaced(self, entry: str) -> Iterator[str]:
        """Yield what a table or column may have become if a migration gave its name to a replacement."""
        for label, column in _splits(entry):
            saved = self._saved.get(name_digest(label))
            table = self._current.get(name_digest(label))
            if not (saved and table):
                continue
            if column and name_digest(column) not in saved:
                continue
            for other in self._added:
                if table.name in other.name and not other.parents and list(map(name_digest, other.columns)) == saved:
                    yield f"{other.label}.{column}" if column else other.label
            if column in table.columns and (former := _in_former_place(saved, table.columns, column)):
                yield f"{table.label}.{former}"

    def _successors(self, label: str, saved: Sequence[str]) -> list[Relation]:
        """Return the table of that name, or else the new tables that have most of its columns."""
        if table := self._current.get(name_digest(label)):
            return [table]
        shares = [
            len(set(saved).intersection(map(name_digest, each.columns))) / max(len(saved), len(each.columns))
            for each in self._added
        ]
        best = max([_SHARED_COLUMNS_MIN, *shares])
        return [table for table, share in zip(self._added, shares, strict=True) if share == best]


def _column_successors(saved: Sequence[str], columns: Sequence[str], column: str) -> tuple[list[str], bool]:
    """Return the columns that a column may have become, and whether one took exactly its place."""
    digests = list(map(name_digest, columns))
    if name_digest(column) in digests:
        return [columns[digests.index(name_digest(column))]], True
    position = saved.index(name_digest(column))
    added = [name for name, digest in zip(columns, digests, strict=True) if digest not in saved]
    for _, start, end, new_start, new_end in SequenceMatcher(None, saved, digests, autojunk=False).get_opcodes():
        if start <= position < end and (in_place := [name for name in columns[new_start:new_end] if name in added]):
            similar = [name for name in in_place if column.lower() in name.lower()]
            found = similar or in_place
            return found, len(found) == 1 and (bool(similar) or end - start == 1)
    return added, False


def _in_former_place(saved: Sequence[str], columns: Sequence[str], column: str) -> str:
    """Return the new column that stands where this one stood, if this one now comes after all of the saved ones."""
    before, now = saved.index(name_digest(column)), columns.index(column)
    is_appended = now > before and not any(name_digest(each) in saved for each in columns[now + 1 :])
    return columns[before] if is_appended and name_digest(columns[before]) not in saved else ""


def _splits(entry: str) -> Iterator[tuple[str, str]]:
    """Yield each way to read a dotted name as a table and possibly a column. A name can contain a dot."""
    parts = entry.split(".")
    for length in range(2, len(parts) + 1):
        yield ".".join(parts[:length]), ".".join(parts[length:])
