"""Has the database compute a checksum of each row to delete, and of each row that goes with it or refers to it.

A column that is added meanwhile counts as edited unless it is NULL or holds its default. A computed default, such as a
random ID, cannot be recognized, so those rows are skipped.
"""

# ruff: noqa: S608 (names are quoted)

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.trees import equal
from adapters.database.batches.choice.watching import Watched, key_name, readable_columns
from adapters.database.batches.target import Target
from adapters.database.rows.cascades import Link
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.dialect import column_list
from adapters.database.sets.storage import own_rows
from remit import Rejected

_ABOVE_ANY_CHECKSUM: Final = 2**34
_SHORT_CHECKSUM_MASK: Final = 2**13 - 1


def has_only_lost_rows(chosen: str, current: str) -> bool:
    """Compare two lists of a family's checksums. An earlier batch may have removed a row that had two parents."""
    return chosen == current or Counter(current.split(",")) <= Counter(chosen.split(","))


def checksum_of(batcher: Batcher, table: Table, watched: Watched, alias: str) -> str:
    """Return the expression for one row. Raises Rejected if it would not be comparable with an earlier one."""
    for name, type_name in watched["columns"].items():
        if name not in table.columns or table.columns[name].type != type_name:
            raise Rejected("schema_changed", f"Columns of {table.label} were changed after the rows were chosen.")
    return batcher.checksum(batcher.source.select_list(table, watched["columns"], alias) or ["0"])


@dataclass(frozen=True)
class Member:
    """The rows of a family in one table.

    Attributes:
        links: The foreign keys that lead to them. The statement's own rows have none.
        added: For each column that is newer than the choice, the condition that someone has set it.
    """

    table: Table
    links: Sequence[Link]
    watched: Watched
    alias: str
    added: Mapping[str, str]


class FamilyChecksums:
    """The same query serves the choice and the batches."""

    def __init__(self, batcher: Batcher, members: Sequence[Member]) -> None:
        self._batcher = batcher
        self._target = batcher.target
        self.members = members

    @classmethod
    async def of(cls, batcher: Batcher, family: Sequence[Watched]) -> FamilyChecksums:
        """Raises Rejected if one of the foreign keys is gone."""
        await batcher.prepare_checksums()
        return cls(batcher, [await _member(batcher, each) for each in family])

    def query(self, select: Callable[[Sequence[str]], str], *, with_columns: bool = False) -> str:
        """Return a query of each row's key, as remit_0 and so on, and its family's checksums as `remit_sums`.

        `select` returns a query of some expressions over the rows, with such names. `with_columns` adds
        `remit_columns`, which has a short checksum of each value, and serves only to name the columns that change.
        """
        target = self._target
        batcher = self._batcher
        others = self.members[1:]
        referred = (name for each in others for name in each.links[0].key.parent_columns)
        names = list(dict.fromkeys([*target.table.key, *referred]))
        fields = {name: f"remit_chosen.remit_{index}" for index, name in enumerate(names)}
        results = ["remit_sums", "remit_columns"] if with_columns else ["remit_sums"]
        rows = select([*map(target.column, names), *self._values(0, with_columns=with_columns)])
        if target.screened.statement.joined:
            rows = f"SELECT DISTINCT * FROM ({rows}) AS remit_matches"
        key = ", ".join(f"remit_{index}" for index in range(len(target.table.key)))
        own_values = {name: f"remit_{index}" for index, name in enumerate(results, start=len(names))}
        if not others:
            texts = ", ".join(f"{batcher.as_text.format(value)} AS {name}" for name, value in own_values.items())
            return f"SELECT {key}, {texts} FROM ({rows}) AS r"
        # Joins read a table once even if its foreign key has no index, unlike a subquery for each row.
        named = ", ".join(f"{value} AS {name}" for name, value in own_values.items())
        parts = [f"SELECT {key}, {named} FROM remit_chosen"]
        for number, member in enumerate(others, start=1):
            values = ", ".join(self._values(number, with_columns=with_columns))
            parts.append(f"SELECT {key}, {values} FROM remit_chosen {self._joins(member.links, fields.__getitem__)}")
        lists = (f"{batcher.as_text.format(batcher.comma_separated.format(f'r.{name}'))} AS {name}" for name in results)
        return (
            f"WITH remit_chosen AS ({rows}) "
            f"SELECT {key}, {', '.join(lists)} FROM ({' UNION ALL '.join(parts)}) AS r GROUP BY {key}"
        )

    def _values(self, number: int, *, with_columns: bool) -> list[str]:
        """Return the expressions for one row's entries in `remit_sums` and `remit_columns`."""
        batcher = self._batcher
        member = self.members[number]
        flags = [f"CASE WHEN {is_set} THEN 1 ELSE 0 END" for is_set in member.added.values()]
        checksum = f"{checksum_of(batcher, member.table, member.watched, member.alias)} + {number}"
        checksum += "".join(f" + {flag} * {_ABOVE_ANY_CHECKSUM}" for flag in flags)
        if not with_columns:
            return [checksum]
        values = batcher.source.select_list(member.table, member.watched["columns"], member.alias)
        short = [f"({batcher.checksum([value])} & {_SHORT_CHECKSUM_MASK})" for value in values]
        return [checksum, batcher.space_separated([str(number), *short, *flags])]

    async def lock_children(self, table: str, condition: str) -> None:
        """Lock what cascades will delete with some locked rows, so that no edit can follow their comparison."""
        source = self._target.source
        for links in (each.links for each in self.members[1:]):
            lock = source.lock(links[-1].child, _alias(len(links)))
            if lock and links[-1].action == "delete":
                clauses = f"FROM {table} {self._joins(links, self._target.column)} WHERE {condition}{lock}"
                await source.session.defer(self._batcher.counting.format(clauses))

    def _joins(self, links: Sequence[Link], own_column: Callable[[str], str]) -> str:
        join = self._target.source.dialect.lookup_join
        joins = []
        for depth, link in enumerate(links):
            names = link.key.parent_columns
            parent = [column_list([name], _alias(depth)) if depth else own_column(name) for name in names]
            child = [column_list([name], _alias(depth + 1)) for name in link.key.columns]
            joins.append(f"{join} {own_rows(link.child)} AS {_alias(depth + 1)} ON {equal(parent, child)}")
        return " ".join(joins)


def _alias(depth: int) -> str:
    return f"remit_child{depth}"


async def _member(batcher: Batcher, watched: Watched) -> Member:
    target = batcher.target
    links = await _links(target, watched["path"])
    if not links:
        table = target.table
        alias = target.derivation.alias
    else:
        table = links[-1].child
        alias = _alias(len(links))
    is_deleted = not links or links[-1].action == "delete"
    added = await _added_columns(batcher, table, watched.get("known", table.columns), alias) if is_deleted else {}
    return Member(table, links, watched, alias, added)


async def _added_columns(batcher: Batcher, table: Table, known: Collection[str], alias: str) -> dict[str, str]:
    """A new column counts as set unless it is NULL, or is seen to hold its default or what the migration gave it."""
    source = batcher.source
    columns = [table.columns[name] for name in readable_columns(table) if name not in known]
    columns = [each for each in columns if not (each.is_generated or each.is_serial or each.on_update)]
    defaults = await source.defaults(columns)
    conditions = {}
    for column in columns:
        value = column_list([column.name], alias)
        untouched = [f"{value} IS NULL", *batcher.holds_filled_value(table, column, value)]
        if isinstance(defaults[column.name], str):
            # Not every type can be compared, and a collation can call different texts equal.
            stored = batcher.checksum([source.dialect.read(value, column)])
            untouched.append(f"{stored} = {batcher.checksum([source.dialect.read_assigned(column.default, column)])}")
        conditions[column.name] = f"({' OR '.join(untouched)}) IS NOT TRUE"
    return conditions


async def _links(target: Target, path: Sequence[str]) -> list[Link]:
    links: list[Link] = []
    for name in path:
        parent = links[-1].child if links else target.table
        key = foreign_key(parent, name)
        links.append(Link(key, parent, await target.source.table(key.child), is_deletion=True))
    return links


def foreign_key(parent: Table, name: str) -> ForeignKey:
    """Return the key with this `key_name`. Raises Rejected if it is gone."""
    for key in parent.referenced_by:
        if key_name(key) == name:
            return key
    raise Rejected("schema_changed", f"The foreign key of {name} was dropped after the rows were chosen.")
