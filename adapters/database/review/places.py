"""Says where rows belong, by the few parents and grandparents that tell most about them."""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.review.labels import is_person
from adapters.database.review.naming import PROBABLY, Naming, records_author
from adapters.database.review.relatives import Relative, Relatives
from adapters.database.review.statuses import status_of
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row, Value
from adapters.database.rows.display import row_name
from remit import plural

_NAMED_MAX: Final = 3
_SPLIT_NAME_CHARS_MAX: Final = 28
_BELOW: Final = "\u203a"


@dataclass(frozen=True)
class _Ancestors:
    """The rows at the end of a path of keys. `counts` says how many of the changed rows belong to each."""

    path: tuple[ForeignKey, ...]
    name: str
    rows: Sequence[Relative | None]
    counts: Sequence[int]

    @property
    def table(self) -> Table:
        return next(each.table for each in self.rows if each)


class Places:
    """The parents of some rows of one table. `skipped` are the columns that are shown elsewhere."""

    def __init__(self, relatives: Relatives, table: Table, rows: Sequence[Row], skipped: Collection[str]) -> None:
        self._relatives = relatives
        self._naming = Naming(relatives)
        self._table = table
        self._rows = rows
        self._skipped = set(skipped)

    def facts(self, count: int, *, has_counts: bool) -> tuple[list[tuple[str, str]], list[str]]:
        """Return up to `count` parents, the broadest first, each after `in` or its role, and their columns."""
        chosen = self._candidates()[:count]
        chosen.sort(key=lambda each: -sum(self._contains(each, other) for other in chosen))
        facts = []
        for index, each in enumerate(chosen):
            word = each.name if len(each.rows) == 1 else "in"
            if index and self._holds(chosen[index - 1], each):
                word = _BELOW
            elif any(self._holds(each, following) for following in chosen[index + 1 : index + 2]):
                word = "in"
            facts.append((word, self._text(each, has_counts=has_counts)))
        is_whole = (each for each in chosen if len(each.path) == 1 and len(each.rows) <= _NAMED_MAX)
        return facts, [name for each in is_whole for name in each.path[0].columns]

    def _candidates(self) -> list[_Ancestors]:
        """A parent without a name, such as an order, is known by its owner. A split among a few parents comes first."""
        keys = [key for key in self._naming.keys(self._table) if self._skipped.isdisjoint(key.columns)]
        keys = [key for key in keys if not records_author(key)] or keys
        reached = {key.parent for key in keys}
        near: list[_Ancestors] = []
        far: list[_Ancestors] = []
        for key in keys:
            parents = self._ancestors(self._table, (key,), self._rows, [1] * len(self._rows))
            if parents is None:
                continue
            near.append(parents)
            is_named = all(self._relatives.labels.page_label(*each) for each in parents.rows[:1] if each)
            for owner in self._naming.owner_keys(parents.table):
                rows = [each.row if each else {} for each in parents.rows]
                owners = self._ancestors(parents.table, (key, owner), rows, parents.counts)
                if owners and owner.parent not in reached:
                    reached.add(owner.parent)
                    (far if is_named else near).append(owners)
                    is_named = True
        found = [each for each in (*near, *far) if len(each.rows) > 1 or not self._is_sole(each.path[-1])]
        return sorted(found, key=lambda each: (len(each.rows) > _NAMED_MAX, len(each.rows) == 1))

    def _is_sole(self, key: ForeignKey) -> bool:
        return key.parent in self._relatives.tables_of_one_row

    def _ancestors(
        self, table: Table, path: tuple[ForeignKey, ...], rows: Sequence[Row], weights: Sequence[int]
    ) -> _Ancestors | None:
        key = path[-1]
        counts = Counter[tuple[Value, ...]]()
        examples = {}
        for row, weight in zip(rows, weights, strict=True):
            values = tuple(map(row.get, key.columns))
            counts[values] += weight
            examples[values] = row
        ordered = counts.most_common()
        parents = [self._relatives.parent(key, examples[values]) for values, _ in ordered]
        if not any(parents):
            return None
        name = self._naming.reference_name(table, key)
        if self._relatives.is_probable(self._table, path[0]):
            name = name.removesuffix(PROBABLY) + PROBABLY
        return _Ancestors(path, name, parents, [count for _, count in ordered])

    def _contains(self, broad: _Ancestors, narrow: _Ancestors) -> bool:
        leads_there = (key.parent == broad.path[-1].parent for key in self._relatives.keys(narrow.table))
        return broad.table != narrow.table and any(leads_there)

    def _holds(self, broad: _Ancestors, narrow: _Ancestors) -> bool:
        """Whether both are single rows, and the second belongs to the first."""
        inner = narrow.rows[0]
        if inner is None or len(broad.rows) + len(narrow.rows) > 2 or PROBABLY in broad.name + narrow.name:
            return False
        return any(
            self._relatives.parent(key, inner.row) == broad.rows[0] for key in self._naming.owner_keys(inner.table)
        )

    def _text(self, found: _Ancestors, *, has_counts: bool) -> str:
        if len(found.rows) == 1:
            (parent,) = found.rows
            assert parent is not None
            return describe(self._relatives, parent, is_brief=len(found.path) > 1).removeprefix(
                f"{parent.table.label} "
            )
        amount = f"{len(found.rows):,} {_plural(found.name)}"
        if len(found.rows) > _NAMED_MAX:
            return amount if has_counts else f"at least {amount}"
        names = [_name(self._relatives, each) if each else "none" for each in found.rows]
        names = [
            name if len(name) <= _SPLIT_NAME_CHARS_MAX else f"{name[: _SPLIT_NAME_CHARS_MAX - 1]}…" for name in names
        ]
        if len(set(names)) < len(names):
            names = [
                f"{name} #{_key(self._relatives, each)}" if each else name
                for name, each in zip(names, found.rows, strict=True)
            ]
        if has_counts and max(found.counts) > 1:
            names = [f"{name} ({count:,})" for name, count in zip(names, found.counts, strict=True)]
        return f"{amount}: {', '.join(names)}"


def _plural(name: str) -> str:
    noun = name.removesuffix(PROBABLY)
    return plural(noun, 2) + name.removeprefix(noun)


def describe(relatives: Relatives, parent: Relative, *, is_brief: bool = False) -> str:
    """Return a parent's name, its state, and what tells it from namesakes. A person's name has its second part."""
    name = _name(relatives, parent)
    if is_person(parent.table):
        name = relatives.labels.page_label(*parent) or name
    status = "" if is_brief else status_of(relatives, *parent)
    details = ", ".join(filter(None, [status, *Naming(relatives).distinctions(parent)]))
    return f"{name} ({details})" if details else name


def _name(relatives: Relatives, parent: Relative) -> str:
    return Naming(relatives).label(*parent) or row_name(relatives.labels.dialect, *parent)


def _key(relatives: Relatives, parent: Relative) -> str:
    return row_name(relatives.labels.dialect, *parent).removeprefix(f"{parent.table.label} ")
