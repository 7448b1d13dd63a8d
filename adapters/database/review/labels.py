"""Says whose a row is, by its own name or by the rows that it refers to. It uses no column that is left out."""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together
from adapters.database.rows.catalog import Catalog, ForeignKey, Table
from adapters.database.rows.changes import Row, RowChange, Value, by_table, known
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import row_name, row_names, shown_column_safely, shown_safely
from adapters.database.rows.source import RowSource
from remit import Rejected

_CHARS_MAX: Final = 60
_LEVELS: Final = 2
_PARTS_MAX: Final = 2
_OWNERS_MAX: Final = 2
_PERSONAL: Final = ("firstname", "lastname", "fullname", "displayname", "username", "login", "email", "emailaddress")
_NAMES: Final = (*_PERSONAL[:4], "name", "title", "subject", "label", *_PERSONAL[4:])
_GIVEN_NAME: Final = "(first|given|fore|christian|f)names?|name(first|given)"
_FAMILY_NAME: Final = "(last|family|sur|l)names?|name(last|family)"
_ID_NAME: Final = re.compile(r".(_id|_ID|Id|ID)$")
_Reference = tuple[ForeignKey, tuple[str, ...]]


def _plain(name: str) -> str:
    return name.lower().replace("_", "")


@lru_cache(maxsize=256)
def label_columns(table: Table) -> tuple[str, ...]:
    """Return the columns that name a row, best first."""
    readable = [name for name in table.visible if name not in table.key and not table.columns[name].is_unreviewed]
    if settings := tuple(dict.fromkeys(name for name in table.name_columns.values() if name in readable)):
        return settings
    by_plain_name = {_plain(name): name for name in readable}
    names = [by_plain_name[each] for each in _NAMES if each in by_plain_name]
    own = re.compile(rf"({re.escape(_plain(table.name).removesuffix('s'))}s?|company)(name|title)")
    names = names or [name for name in readable if own.fullmatch(_plain(name))]
    return tuple(names or [name for name in readable if _is_named_after_table(table, name)])


@lru_cache(maxsize=256)
def has_masked_label(table: Table) -> bool:
    """Whether a row would have another label if its masked columns were shown."""
    columns = {name: replace(each, is_hidden=False) for name, each in table.columns.items() if each.is_masked}
    return bool(columns) and label_columns(replace(table, columns={**table.columns, **columns})) != label_columns(table)


def _is_named_after_table(table: Table, name: str) -> bool:
    """Whether a column is a text such as `city.city`."""
    is_text = re.search("char|text", table.columns[name].base, re.I) is not None
    return is_text and _plain(name) == _plain(table.name)


@lru_cache(maxsize=256)
def is_person(table: Table) -> bool:
    """Masked columns count too. Only their names are used here."""
    return any(_plain(name) in _PERSONAL for name in table.columns)


@lru_cache(maxsize=256)
def _is_link(table: Table) -> bool:
    """Whether the table's key contains several foreign keys, so that a row means nothing without each side."""
    return sum(set(key.columns) <= set(table.key) for key in table.references) > 1


@lru_cache(maxsize=256)
def _separator(*columns: str) -> str:
    return " " if list(map(_plain, columns)) == ["firstname", "lastname"] else ", "


@lru_cache(maxsize=256)
def page_label_columns(table: Table) -> tuple[str, ...]:
    """Like `label_columns` with more spellings. Those cannot be added there, because signed texts depend on it."""
    signed = label_columns(table)
    if table.name_columns:
        return signed
    if personal := personal_name_columns(table):
        return tuple(dict.fromkeys((*personal, *signed)))
    if any(_plain(name) not in _PERSONAL[4:] for name in signed):
        return signed
    own = _spelled(table, "name|title|label") or _spelled(table, _FAMILY_NAME)
    refers = table.references or any(_ID_NAME.search(name) for name in table.columns if name not in table.key)
    if not (own or signed or refers):  # elsewhere than in a lookup table, a description is a remark
        own = _spelled(table, "description|descr?")
    return (*own[:1], *signed)


@lru_cache(maxsize=256)
def personal_name_columns(table: Table) -> tuple[str, ...]:
    """Return the columns of a given and a family name, if the table has both."""
    family = _spelled(table, _FAMILY_NAME)
    given = _spelled(table, _GIVEN_NAME) or _spelled(table, "name")
    return (given[0], family[0]) if given and family else ()


def _spelled(table: Table, pattern: str) -> list[str]:
    """Return the columns with such a name, which may follow the noun of the table or its key, as in `branchname`."""
    plural = _plain(table.name)
    nouns = {plural, plural.removesuffix("s"), plural.removesuffix("es"), re.sub("ies$", "y", plural)}
    if len(table.key) == 1 and not any(key.columns == table.key for key in table.references):
        nouns.add(re.sub("(id|code|no|number|key)$", "", _plain(table.key[0])))
    spelling = re.compile(f"({'|'.join(map(re.escape, nouns))})?({pattern})")
    readable = (name for name in table.visible if name not in table.key and not table.columns[name].is_unreviewed)
    return [name for name in readable if spelling.fullmatch(_plain(name))]


def name_columns(table: Table, row: Row) -> list[str]:
    """Return the column that has a row's name on a page, or those of a given and a family name."""
    names = [name for name in page_label_columns(table) if isinstance(row.get(name), str)][:_PARTS_MAX]
    return names if tuple(names) == personal_name_columns(table) else names[:1]


def _labelled(name: str, label: str) -> str:
    return f"{name} ({label})" if label else name


@dataclass
class Labels:
    """The rows that a change refers to. Without any, rows are named by their own columns only."""

    dialect: Dialect
    parents: dict[_Reference, tuple[Table, Row]] = field(default_factory=dict)
    _owner_labels: dict[tuple[Table, tuple[Value, ...]], str] = field(default_factory=dict, init=False)

    def name(self, table: Table, row: Row) -> str:
        """Return a name such as `customer 41 (Ann Lee)` or `orders 812 of customer 41 (Ann Lee)`."""
        return self.names(table, [row])[0]

    def names(self, table: Table, rows: Sequence[Row]) -> list[str]:
        """Like `name` for each row."""
        labels = self._labels(table, rows)
        names = row_names(self.dialect, table, rows)
        if table.visible_key:
            names = list(map(_labelled, names, labels))
        if not table.references:
            return names
        self._owner_labels.clear()  # more secrets may be known by now
        return [self._with_owners(table, *each) for each in zip(rows, names, labels, strict=True)]

    def _with_owners(self, table: Table, row: Row, name: str, label: str) -> str:
        owners = [] if is_person(table) and label_columns(table) else self._owners(table, row, _LEVELS)
        people = [each for each in owners if is_person(each[0])]
        chosen = people or ([] if label else owners)
        if _is_link(table):
            chosen = [*people, *owners]
        names = list(dict.fromkeys(self._own_name(*each) for each in chosen))[:_OWNERS_MAX]
        return f"{name} of {' and '.join(names)}" if names else name

    def of_value(self, table: Table, column: str, row: Row) -> str:
        """Return the label of the row that a foreign key's value refers to, or an empty string."""
        for key in table.references:
            if key.columns == (column,) and (parent := self._parent(key, row)):
                owners = self._owners(*parent, _LEVELS - 1)
                return self.own_label(*parent) or next((f"of {self._own_name(*each)}" for each in owners), "")
        return ""

    def _own_name(self, table: Table, row: Row) -> str:
        label = self.own_label(table, row) if table.visible_key else ""
        return _labelled(row_name(self.dialect, table, row), label)

    def own_label(self, table: Table, row: Row) -> str:
        """Return the label of a row to which many others may refer."""
        content = (table, tuple(map(row.get, label_columns(table))))
        if content not in self._owner_labels:
            self._owner_labels[content] = self._labels(table, [row])[0]
        return self._owner_labels[content]

    def page_label(self, table: Table, row: Row) -> str:
        """Like `own_label`, for the texts that are not signed."""
        columns = page_label_columns(table)
        if columns == label_columns(table):
            return self.own_label(table, row)
        names = [name for name in columns if isinstance(row.get(name), str)][:_PARTS_MAX]
        texts = (str(shown_safely(self.dialect, table, name, row[name], _CHARS_MAX)) for name in names)
        return (" " if tuple(names) == personal_name_columns(table) else ", ").join(filter(None, texts))

    def short_label(self, table: Table, row: Row) -> str:
        """Like `page_label`, without a second part such as an email address. A first and a last name stay together."""
        names = name_columns(table, row)
        return self.page_label(table, {name: row[name] for name in names}) or self.page_label(table, row)

    def _labels(self, table: Table, rows: Sequence[Row]) -> list[str]:
        """Each label has the first of the row's label columns that have a value."""
        parts: list[dict[str, str]] = [{} for _ in rows]
        for name in label_columns(table):
            positions = [
                position
                for position, row in enumerate(rows)
                if len(parts[position]) < _PARTS_MAX and isinstance(row.get(name), str)
            ]
            values = [rows[position][name] for position in positions]
            texts = shown_column_safely(self.dialect, table, name, values, _CHARS_MAX)
            for position, text in zip(positions, texts, strict=True):
                parts[position][name] = str(text)
        return [_separator(*each).join(filter(None, each.values())) for each in parts]

    def _parent(self, key: ForeignKey, row: Row) -> tuple[Table, Row] | None:
        values = known(map(row.get, key.columns))
        return self.parents.get((key, values)) if values else None

    def _owners(self, table: Table, row: Row, levels: int) -> list[tuple[Table, Row]]:
        """Return the nearest rows that this one refers to and that have a label or stand for a person."""
        owners = []
        for key in usable_keys(table) if levels else ():
            if parent := self._parent(key, row):
                is_named = self.own_label(*parent) or is_person(parent[0])
                if is_named:
                    owners.append(parent)
                elif parent[0].label != table.label:  # another row of the same table can have another owner
                    owners += self._owners(*parent, levels - 1)
        return owners


@lru_cache(maxsize=256)
def usable_keys(table: Table) -> list[ForeignKey]:
    """Return the foreign keys that the reader can follow, in the order of their columns."""
    keys = [key for key in table.references if set(key.columns) <= set(table.visible)]
    return sorted(keys, key=lambda key: table.visible.index(key.columns[0]))


async def read_labels(database: Database, catalog: Catalog, changes: Sequence[RowChange]) -> Labels:
    """Like `labels_in`, in a transaction of its own."""
    async with database.reading() as session:
        return await labels_in(RowSource(session, catalog), changes)


async def labels_in(source: RowSource, changes: Sequence[RowChange]) -> Labels:
    """Read the rows that these changes refer to. The source must be the reader's, without these changes."""
    labels = Labels(source.dialect)
    if not any(usable_keys(table) for table in by_table(changes)):
        return labels
    level = {
        table: [row for each in group for row in (each.before, each.after) if row]
        for table, group in by_table(changes).items()
    }
    inserted = by_table(change for change in changes if change.before is None)
    for _ in range(_LEVELS):
        level = await _read_parents(source, level, inserted, labels)
    return labels


async def _read_parents(
    source: RowSource, children: dict[Table, list[Row]], inserted: dict[Table, list[RowChange]], labels: Labels
) -> dict[Table, list[Row]]:
    """Add the children's parents to `labels`, and return those that have no label themselves."""
    unnamed: dict[Table, list[Row]] = {}

    async def read(key: ForeignKey, rows: list[Row]) -> None:
        with suppress(Rejected):  # a policy may fail for a table that the statement does not use
            parent = await source.table(key.parent)
            if not set(key.parent_columns) <= set(parent.visible):
                return
            matches = await source.matching(parent, key.parent_columns, _keys(rows, key.columns))
            found = {match.values: match.row for match in matches}
            for change in inserted.get(parent, ()):
                found |= dict.fromkeys(_keys([change.row], key.parent_columns), change.row)
            labels.parents |= {(key, values): (parent, row) for values, row in found.items()}
            if not label_columns(parent):
                unnamed.setdefault(parent, []).extend(found.values())

    reads = [read(key, rows) for table, rows in children.items() for key in usable_keys(table)]
    await together(source.session, reads, is_isolated=True)
    return unnamed


def _keys(rows: Iterable[Row], columns: Sequence[str]) -> list[tuple[str, ...]]:
    return [values for row in rows if (values := known(map(row.get, columns)))]
