"""Names a row for its approver by what it is, and by the rows that it belongs to."""

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from adapters.database.review.labels import is_person, page_label_columns, personal_name_columns
from adapters.database.review.relatives import Relative, Relatives
from adapters.database.review.telling_columns import (
    Kind,
    identifier_columns,
    is_routine,
    kind_of,
    ranked,
    readable_columns,
    text_of,
)
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined, row_name, shown_column_safely
from adapters.database.rows.timestamps import words

PROBABLY: Final = " (probably)"
_OWNERS_MAX: Final = 2
_DISTINCTIONS_MAX: Final = 2
_DISTINCTION_CHARS_MAX: Final = 30
_IDENTIFIERS_MAX: Final = 3
_IDENTIFIER_CHARS_MAX: Final = 80
_AUTHORSHIP: Final = re.compile(r".* by( id)?|(creat|updat|modif|edit)\w+( user)?( id)?")


def records_author(key: ForeignKey) -> bool:
    """Whether a key, such as `created_by_id`, says who wrote a row and not what it belongs to."""
    return _AUTHORSHIP.fullmatch(words(key.columns[0])) is not None


@lru_cache(maxsize=1024)
def _importance(table: Table, key: ForeignKey) -> tuple[bool, ...]:
    """The sides of a link come first. They are in a unique key, whether or not the table also has an `id`."""
    uniques = (table.key, *table.uniques.values())
    is_side = any(set(key.columns) <= set(columns) for columns in uniques)
    is_required = all(table.columns[name].is_required for name in key.columns)
    return not is_side, records_author(key), not is_required


def identifiers(dialect: Dialect, table: Table, rows: Sequence[Row]) -> list[dict[str, str]]:
    """Return the values by which people know each row, such as its name and its SKU, without secrets."""
    found: list[dict[str, str]] = [{} for _ in rows]
    for name in identifying_columns(table):
        positions = [position for position, row in enumerate(rows) if isinstance(row.get(name), str)]
        values = [rows[position][name] for position in positions]
        texts = shown_column_safely(dialect, table, name, values, _IDENTIFIER_CHARS_MAX)
        for position, text in zip(positions, texts, strict=True):
            if text != "":
                found[position][name] = str(text)
    return found


@lru_cache(maxsize=256)
def identifying_columns(table: Table) -> list[str]:
    """Return the readable columns that have a row's name or its codes."""
    labels = personal_name_columns(table) or page_label_columns(table)[:1]
    return list(dict.fromkeys([*labels, *identifier_columns(table)]))[:_IDENTIFIERS_MAX]


class Naming:
    """Uses no column that is left out or masked."""

    def __init__(self, relatives: Relatives) -> None:
        self._relatives = relatives
        self._dialect = relatives.labels.dialect

    def keys(self, table: Table) -> list[ForeignKey]:
        """Return a table's references, those that say most about a row first."""
        return sorted(self._relatives.keys(table), key=lambda key: _importance(table, key))

    def owner_keys(self, table: Table) -> list[ForeignKey]:
        """Return the references by which a parent is told from another of the same name."""
        return [key for key in self.keys(table) if not records_author(key)][:_OWNERS_MAX]

    def label(self, table: Table, row: Row) -> str:
        """Return a row's own name or title, or else what stands for one, such as its version."""
        return self._relatives.labels.short_label(table, row) or self._identifier(table, row)

    def full_name(self, table: Table, row: Row, keys: Sequence[ForeignKey]) -> str:
        """Return a name such as `releases 19 (2.1.0) of packages 4 (httpx) and users 5 (Emil Lee)`."""
        parents = []
        for key in keys:
            if parent := self._relatives.parent(key, row):
                doubt = "probably " if self._relatives.is_probable(table, key) else ""
                parents.append(doubt + self._title(*parent, is_dated=True))
        name = self._title(table, row, is_dated=False)
        return f"{name} of {joined(list(dict.fromkeys(parents)))}" if parents else name

    def parent_text(self, key: ForeignKey, row: Row, *, is_short: bool = False) -> str:
        """Return what a reference stands for, such as `Ann Lee, ann@example.com`. Empty if that is not known."""
        parent = self._relatives.parent(key, row)
        if parent is None:
            return ""
        label = self._relatives.labels.page_label(*parent)
        if not label:
            return self._title(*parent, is_dated=True)
        if is_short:
            return self.label(*parent)
        return ", ".join(filter(None, [label, self._identifier(*parent, besides=label)]))

    def parent_note(self, table: Table, key: ForeignKey, row: Row, *, is_short: bool) -> str:
        """Like `parent_text` with the parent's owners, as in `Editors · organization: Riverside`."""
        parent = self._relatives.parent(key, row)
        if parent is None:
            return ""
        text = self.parent_text(key, row, is_short=is_short)
        owners = [
            f"{self.reference_name(parent.table, each)}: {owner}"
            for each in (() if is_short else self.owner_keys(parent.table))
            if (owner := self.parent_text(each, parent.row, is_short=True))
        ]
        doubt = "probably " if self._relatives.is_probable(table, key) else ""
        return f"{doubt}{text} · {'; '.join(owners)}" if owners else doubt + text

    def distinctions(self, parent: Relative) -> list[str]:
        """Return the values that tell a parent from its namesakes, such as `medium DVD`.

        Things with different owners, such as the sizes of two products, are expected to share names. People are not.
        """
        table, row = parent
        others = next((rows for each, rows in self._relatives.parent_namesakes if each == parent), [])
        owners = self.owner_keys(table)
        if not (is_person(table) or personal_name_columns(table)):
            owning = [name for key in owners for name in key.columns]
            others = [each for each in others if all(each.get(name) == row.get(name) for name in owning)]
        if not others:
            return []
        differing = [
            name for name in readable_columns(table) if all(each.get(name) != row.get(name) for each in others)
        ]
        found = [self.parent_text(key, row, is_short=True) for key in owners if key.columns[0] in differing]
        taken = {*table.key, *(name for key in self.keys(table) for name in key.columns)}
        texts = {name: text_of(self._dialect, table, name, row.get(name)) for name in differing if name not in taken}
        names = sorted(ranked(table, texts), key=lambda name: len(texts[name]) > _DISTINCTION_CHARS_MAX)
        names = [name for name in names if not is_routine(table, name, texts[name])] or names
        found += [f"{name} {texts[name]}" for name in names]
        return list(filter(None, found))[:_DISTINCTIONS_MAX] or [row_name(self._dialect, table, row)]

    def reference_name(self, table: Table, key: ForeignKey) -> str:
        """Return `organization` for `organization_id`, and `organization (probably)` if it has no foreign key."""
        name = key.parent[1] if len(key.columns) > 1 else re.sub(r"(?<=.)(_id|_ID|Id|ID)$", "", key.columns[0])
        return name + PROBABLY if self._relatives.is_probable(table, key) else name

    def _title(self, table: Table, row: Row, *, is_dated: bool) -> str:
        name = row_name(self._dialect, table, row)
        if not table.visible_key:  # its name has its first values
            return name
        label = self.label(table, row)
        if is_dated and not self._relatives.labels.page_label(table, row):
            label = ", ".join(filter(None, [label, self._date(Relative(table, row))]))
        return f"{name} ({label})" if label else name

    def _identifier(self, table: Table, row: Row, besides: str = "") -> str:
        for name in identifier_columns(table):
            text = text_of(self._dialect, table, name, row.get(name))
            if text not in ("", "true", "false") and text.lower().removesuffix("…")[:40] not in besides.lower():
                return f"{name} {text}" if text.isdigit() else text
        return ""

    def _date(self, parent: Relative) -> str:
        """A row without a name, such as an order, is known by its date."""
        table, row = parent
        texts = {name: text_of(self._dialect, table, name, row.get(name)) for name in readable_columns(table)}
        dates = (name for name in ranked(table, texts) if kind_of(table, name, texts[name]) is Kind.DATE)
        return next((f"{name} {texts[name][:10]}" for name in dates if name not in identifier_columns(table)), "")
