"""The rows that a write changes, with their names and their present values as an agent may see them."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import islice
from typing import Any, Final, NamedTuple

from adapters.database.reads.results import CUT
from adapters.database.review.labels import label_columns
from adapters.database.review.telling_columns import Kind, identifier_columns, kind_of
from adapters.database.rows import display
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.changes import Row
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.timestamps import holds_times
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.documents import is_container
from adapters.database.stale_reads.member_edits import Edits
from adapters.database.statement.json_paths import Path
from remit import ReplacedValue

NO_ROW: Final = {"row": None}
"""The value of each column of a row that does not exist."""
UNSEEN: Final = {"masked": True}
"""Stands for the value of a masked column, of which not even a digest is stored."""
Key = tuple[str, ...]
Words = tuple[str, ...]
_WORD: Final = re.compile(r"\d+\.\d+|[^\W_]+")
_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d")
_RESPELLED: Final = re.compile("timestamp|float|double")
_NAME_WORDS_MAX: Final = 6
_SMALL_DIGITS_MAX: Final = 4
_SMALL_CHARS_MAX: Final = 2
_IDENTIFIER_CHARS_MIN: Final = 4
"""A shorter code, such as that of a country or a currency, is shared by many rows."""
_SEARCHED_NAMES_MAX: Final = 60
_SHARED_KINDS: Final = (Kind.STATE, Kind.FLAG, Kind.DATE, Kind.BOOKKEEPING)


def words_of(text: str) -> Words:
    """Return a text's words and numbers in lower case."""
    return tuple(_WORD.findall(text.lower()))


def is_readable(column: Column) -> bool:
    """Whether a query can select a column, if only as pseudonyms."""
    return column.is_masked or not (column.is_hidden or column.is_unreviewed)


def is_small(words: Words) -> bool:
    """Whether a value is so short that it also occurs by chance, as a count or a flag."""
    text = "".join(words)
    return len(text) <= (_SMALL_DIGITS_MAX if text.replace(".", "").isdigit() else _SMALL_CHARS_MAX)


@dataclass(frozen=True, eq=False)
class Selection:
    """How a statement chooses its rows.

    Attributes:
        columns: The table's columns that its condition mentions.
        tested: Those that it equates with one literal, and whose present values the agent therefore knows.
        literals: The literals in that condition.
        compared_texts: The strings that it compares something with, which may be a column of another table.
        has_key: It lists the values of a unique key.
        may_insert: It inserts a row if it finds none.
        is_cascade: The rows are deleted with those that the statement chooses.
        source: What follows FROM in a query of its rows, if it uses one table and a condition.
    """

    columns: frozenset[str] = frozenset()
    tested: frozenset[str] = frozenset()
    literals: frozenset[Words] = frozenset()
    compared_texts: frozenset[Words] = frozenset()
    has_key: bool = False
    may_insert: bool = False
    is_cascade: bool = False
    source: str = ""


@dataclass(eq=False)
class WrittenRow:
    """A row as the write finds it. Its values, and the edits and members of its JSON documents, are by column."""

    id: str
    row: Row
    selection: Selection
    values: dict[str, ReplacedValue] = field(default_factory=dict)
    edits: dict[str, Edits] = field(default_factory=dict)
    members: dict[str, dict[Path, ReplacedValue]] = field(default_factory=dict)


class Name(NamedTuple):
    """A value by which an agent can recognize a row. A literal of the write's condition may have no column."""

    row: WrittenRow
    column: str
    words: Words


@dataclass(eq=False)
class WrittenTable:
    """The rows of one table whose values are compared with reads.

    selecting_keys: the columns by which statements choose their rows. Such a statement has every row with those values.
    """

    dialect: Dialect
    table: Table
    rows: list[WrittenRow] = field(default_factory=list)
    selecting_keys: list[Key] = field(default_factory=list)
    _present: dict[tuple[WrittenRow, str], Any] = field(default_factory=dict)

    def present(self, written: WrittenRow, name: str) -> Any:
        """Return the form of a stored value, or UNKNOWN if a read would not show all of it.

        A decision that depended on a secret would confirm a guess of it, so all comparisons use these values.
        """
        if (written, name) not in self._present:
            self._present[written, name] = self.without_secret(written.row, name)
        return self._present[written, name]

    def without_secret(self, row: Row, name: str) -> Any:
        """Like `present`, for any row."""
        table = self.table
        column = table.columns[name]
        if column.is_hidden or column.is_unreviewed or name not in row or name in table.name_columns:
            return ReplacedValue.UNKNOWN
        form = spelling.of_stored(self.dialect, column, row[name])
        masker = table.column_maskers.get(name, table.masker)
        if masker and isinstance(form, str) and not masker.are_plain_numbers([form]) and masker.value(form) != form:
            return ReplacedValue.UNKNOWN
        return form

    def value_of(self, written: WrittenRow, name: str) -> ReplacedValue:
        """Return a column of a row as a value that the write leaves alone."""
        column = self.table.columns[name]
        form = UNSEEN if column.is_hidden else spelling.of_stored(self.dialect, column, written.row.get(name))
        return ReplacedValue(object=written.id, field=name, before=form, after=form, how="edits")

    def is_readable(self, name: str) -> bool:
        """Whether a query can select a column, if only as pseudonyms."""
        return is_readable(self.table.columns[name])

    def has_readable_key(self, rows: Sequence[WrittenRow]) -> bool:
        """Whether these rows can be recognized by their keys. MySQL's reads spell times and fractions otherwise."""
        key = self.keys[0]
        if any(_RESPELLED.match(self.table.columns[name].base) for name in key if self.dialect.kind == "mysql"):
            return False
        return all(self.rows_by_key[key].get(self.stored_key(each, key) or ()) is each for each in rows)

    def shows_present(self, written: WrittenRow, name: str, cell: str | None) -> bool:
        """Whether a cell of a result is a column's present value."""
        return bool(spelling.of_read(self.table.columns[name], cell) == self.present(written, name))

    def may_show_present(self, written: WrittenRow, name: str, cell: str | None) -> bool:
        """Like `shows_present`, but true of a value that reads may spell otherwise, cut or mask."""
        is_comparable = spelling.is_plain(self.table.columns[name]) and not (cell or "").endswith(CUT)
        is_known = self.present(written, name) is not ReplacedValue.UNKNOWN
        return not (is_comparable and is_known) or self.shows_present(written, name, cell)

    def key_form(self, name: str, text: str | None) -> str | None:
        """Return the form in which a cell or a literal is compared with a key."""
        column = self.table.columns[name]
        return spelling.as_key(column, spelling.of_read(column, text))

    def stored_key(self, written: WrittenRow, key: Key) -> tuple[str, ...] | None:
        """Return the forms of a key's values, unless one is NULL or secret."""
        forms = [self.present(written, name) for name in key]
        if not all(isinstance(each, str) for each in forms):
            return None
        return tuple(self.key_form(name, form) or "" for name, form in zip(key, forms, strict=True))

    @cached_property
    def keys(self) -> list[Key]:
        """The keys that identify a row, the primary one first."""
        keys = dict.fromkeys((self.table.key, *self.table.uniques.values(), *self.selecting_keys))
        return [key for key in keys if key and set(key) <= set(self.table.visible)]

    @cached_property
    def has_named_keys(self) -> bool:
        """Whether each row has its primary key among its names."""
        key = set(self.table.key)
        return bool(key) and all(key <= {name.column for name in self._own_names[each]} for each in self.rows)

    @cached_property
    def rows_by_key(self) -> dict[Key, dict[tuple[str, ...], WrittenRow]]:
        """For each key, the rows that it identifies."""
        index = {}
        for key in self.keys:
            groups = defaultdict(list)
            for written in self.rows:
                groups[self.stored_key(written, key)].append(written)
            index[key] = {forms: rows[0] for forms, rows in groups.items() if forms and len(rows) == 1}
        return index

    def names_of(self, written: WrittenRow) -> Iterator[Name]:
        """Yield the values of a row's keys and labels, and those by which the write has chosen it.

        The rows of a statement share its texts, of which a file has thousands, so those names are made on demand.
        """
        yield from self._own_names[written]
        yield from (Name(written, "", words) for words in self._foreign_texts[written.selection])

    def is_chosen_by_id(self, written: WrittenRow) -> bool:
        """Whether the write has a value that can come from a ticket, and not just a range, a state or a date."""
        selection = written.selection
        if selection.has_key or selection.is_cascade:
            return True
        for name in self.names_of(written):
            if not name.column:
                return True
            is_given = name.column in selection.columns and name.words in selection.literals
            text = self.present(written, name.column)
            if is_given and kind_of(self.table, name.column, text) not in _SHARED_KINDS:
                return True
        return False

    def present_texts(self) -> list[str]:
        """Return the rows' values, and the labels under which a result may have them."""
        table = self.table
        forms = [self.present(written, name) for written in self.rows for name in table.visible]
        labels = [*table.columns, *(name for key in table.referenced_by for name in key.columns)]
        labels += [f"{noun}{end}" for noun in self._nouns for end in ("", "_id")]
        return [*labels, *(each for each in forms if isinstance(each, str))]

    def names_in(self, words: Words) -> Iterator[Name]:
        """Yield the names that occur among these words."""
        for length in self._name_lengths:
            for start in range(len(words) - length + 1):
                part = words[start : start + length]
                yield from self._names_by_words.get(part, ())
                for rows in self._rows_by_foreign_text.get(part, ()):
                    yield from (Name(written, "", part) for written in rows)

    def may_be_named_in(self, text: str) -> bool:
        """Rule out most reads by their JSON text, which costs far less than parsing them."""
        if self._searched_words is None:
            return True
        lower = text.lower()
        return any(word in lower and pattern.search(lower) for word, pattern in self._searched_words.items())

    @cached_property
    def related_labels(self) -> Mapping[str, set[str]]:
        """By column, the names of other tables' columns that hold the same values, and the usual aliases of a key."""
        table = self.table
        labels = defaultdict(set)
        for key in table.referenced_by:
            for own, other in zip(key.parent_columns, key.columns, strict=True):
                labels[own].add(plain_label(other))
        for key in table.references:
            for own, other in zip(key.columns, key.parent_columns, strict=True):
                labels[own].add(plain_label(other))
        nouns = set(map(plain_label, self._nouns))
        for name in table.key:
            labels[name] |= {each + suffix for each in nouns for suffix in ("", "id", plain_label(name))}
        return dict(labels)

    @property
    def _nouns(self) -> set[str]:
        noun = self.table.name.lower()
        return {noun, noun.removesuffix("s"), noun.removesuffix("es"), re.sub("ies$", "y", noun)}

    @cached_property
    def _own_names(self) -> dict[WrittenRow, list[Name]]:
        return {written: list(self._names(written)) for written in self.rows}

    def _names(self, written: WrittenRow) -> Iterator[Name]:
        selection = written.selection
        chosen_by = () if selection.has_key else sorted(selection.columns)
        for name in dict.fromkeys([*self._naming_columns, *self._identifier_columns, *chosen_by]):
            form = self.present(written, name)
            words = words_of(form) if isinstance(form, str) else ()
            is_identifier = name in self._identifier_columns and len("".join(words)) >= _IDENTIFIER_CHARS_MIN
            is_chosen_by = name in chosen_by and words in selection.literals
            if words and (name in self._naming_columns or is_identifier or is_chosen_by):
                yield Name(written, name, words[:_NAME_WORDS_MAX])

    @cached_property
    def _foreign_texts(self) -> dict[Selection, set[Words]]:
        """The compared strings that none of the rows has, and that therefore belong to another table."""
        texts: dict[Selection, set[Words]] = {}
        for written in self.rows:
            selection = written.selection
            if selection not in texts:
                texts[selection] = set() if selection.has_key else set(selection.compared_texts)
            if texts[selection]:
                forms = (self.present(written, name) for name in selection.columns)
                texts[selection] -= {words_of(each) for each in forms if isinstance(each, str)}
        return {selection: {words[:_NAME_WORDS_MAX] for words in left} for selection, left in texts.items()}

    @cached_property
    def _rows_by_foreign_text(self) -> dict[Words, list[list[WrittenRow]]]:
        """For each of those strings, the rows of each statement that has it."""
        chosen = defaultdict(list)
        for written in self.rows:
            chosen[written.selection].append(written)
        index = defaultdict(list)
        for selection, texts in self._foreign_texts.items():
            for words in texts:
                index[words].append(chosen[selection])
        return dict(index)

    @cached_property
    def _naming_columns(self) -> list[str]:
        table = self.table
        unique = [key[0] for key in table.uniques.values() if len(key) == 1]
        return [*table.key, *unique, *label_columns(table)]

    @cached_property
    def _identifier_columns(self) -> list[str]:
        columns = self.table.columns
        return [name for name in identifier_columns(self.table) if not spelling.is_number(columns[name])]

    @cached_property
    def _names_by_words(self) -> dict[Words, list[Name]]:
        index = defaultdict(list)
        for names in self._own_names.values():
            for name in names:
                index[name.words].append(name)
        return dict(index)

    @cached_property
    def _name_lengths(self) -> Sequence[int]:
        return sorted({len(words) for words in (*self._names_by_words, *self._rows_by_foreign_text)})

    @cached_property
    def _searched_words(self) -> dict[str, re.Pattern[str]] | None:
        """A part of each name that no quoting or escaping changes, or None if a search would rule out too little."""
        names = list(
            islice((name.words for each in self.rows for name in self.names_of(each)), _SEARCHED_NAMES_MAX + 1)
        )
        forms = [forms[-1] for rows in self.rows_by_key.values() for forms in rows]
        if len(names) > _SEARCHED_NAMES_MAX:
            return None
        patterns = {}
        for words in (*names, *map(words_of, forms)):
            parts = re.findall("[a-z]+|[0-9]+", " ".join(words))
            if not parts:
                return None
            # A number tells `Item 7` from the other items.
            word = max(parts, key=lambda part: (part.isdigit(), len(part)))
            patterns[word] = re.compile(rf"{word}(?!\d)(?<![1-9]{word})" if word.isdigit() else word)
        return patterns


@dataclass(frozen=True, eq=False)
class CheckedValue:
    """A column of a written row, or the member at `path` of its JSON document. `label` names it without its row."""

    table: WrittenTable
    row: WrittenRow
    column: str
    value: ReplacedValue
    label: str
    path: Path | None = None

    def as_member(self, path: Path, value: ReplacedValue) -> CheckedValue:
        """Return a member of the column's document."""
        return replace(self, path=path, value=value)

    @property
    def name(self) -> str:
        """Its name for the agent and the approver."""
        return f"{self.label} of {display.row_name(self.table.dialect, self.table.table, self.row.row)}"

    @cached_property
    def columns(self) -> frozenset[str]:
        """Its column, and for an upsert the keys, since a read of those shows whether the row exists."""
        keys = self.table.keys if self.row.selection.may_insert else ()
        return frozenset([self.column]).union(*keys)

    @property
    def is_checked(self) -> bool:
        """Whether the write sets, computes or deletes it, instead of building on it."""
        return self.value.how != "edits" or (self.value.is_new and self.value.before is not NO_ROW)

    @property
    def is_known(self) -> bool:
        """Whether `value.before` is something that a read can show. A member's is taken from the masked document."""
        return self.path is not None or self.table.present(self.row, self.column) is not ReplacedValue.UNKNOWN

    @property
    def stored_text(self) -> str | None:
        """The column's present value, unless it is NULL or has a secret."""
        present = self.table.present(self.row, self.column)
        return present if isinstance(present, str) else None

    @property
    def replaced_text(self) -> str | None:
        """The text in whose place the write stores another. The date of a time or a rounded number is no beginning."""
        column = self.table.table.columns[self.column]
        is_replaced = self.value.how == "sets" and self.path is None and self.value.before != self.value.after
        text = self.stored_text
        if not (is_replaced and text) or holds_times(column) or _DATE.match(text) or spelling.is_numeral(text):
            return None
        return text if column.is_text or is_container(text) else None


def plain_label(name: str) -> str:
    """Return a column's name or a result's label without its case and separators."""
    return "".join(words_of(name))
