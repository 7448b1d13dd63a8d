"""Builds the UPDATE or DELETE of one batch, for those of its chosen rows that are still to be changed."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.checksums import FamilyChecksums, foreign_key, has_only_lost_rows
from adapters.database.batches.choice.chooser import row_digest
from adapters.database.batches.choice.inputs import sum_of_all_rows
from adapters.database.batches.choice.previewed import family_numbers, row_checksum
from adapters.database.batches.choice.retest import Retest
from adapters.database.batches.choice.skipped import Skipped
from adapters.database.batches.choice.storage import Portion, keys_of
from adapters.database.batches.choice.syntax import placeholder, spliced
from adapters.database.batches.choice.trees import equal, referring_rows, tree_keys
from adapters.database.batches.target import Target
from adapters.database.preview.inserts import derive
from adapters.database.preview.screening import Screened, writable_column
from adapters.database.sets.storage import column_types, storage_of
from adapters.database.statement.clauses import Statement
from adapters.database.statement.conditions import conjuncts


class Narrowing:
    """A statement, and the decisions about what its batches evaluate again."""

    def __init__(self, target: Target, retest: Retest) -> None:
        self._target = target
        self._retest = retest
        self._batcher = Batcher.of(target.source.dialect.kind)(target)
        self._statement = target.screened.statement

    async def check(self) -> None:
        """Have the database compile what is left of a join. Raises Rejected."""
        if self._retest.drops_join:
            statement = self._rewritten("1 = 1", dict.fromkeys(self._retest.stored, "NULL"))
            derivation = await derive(self._target.source, replace(self._target.screened, statement=statement))
            await derivation.check()

    async def statement_for(self, chosen: Portion) -> Screened | None:
        """Return the batch's statement, or None if all its rows must stay. It may lock them."""
        rows = await self._still_wanted(chosen)
        if not rows:
            return None
        if self._retest.stored:
            statement = await self._with_stored_values(rows)
        else:
            name = placeholder(self._statement, "keys")
            statement = spliced(self._rewritten(name, {}), name, self._among(rows))
        return replace(self._target.screened, statement=statement)

    def _among(self, rows: Portion) -> str:
        return self._batcher.among_numbers(rows.numbers) if rows.numbers else self._batcher.among(rows.keys)

    async def _still_wanted(self, rows: Portion) -> Portion:
        target = self._target
        source = target.source
        table = target.table
        alias = target.derivation.alias
        foreign_keys = [*(foreign_key(table, name) for name in self._retest.counted), *tree_keys(target)]
        has_signs = bool(self._retest.compared or foreign_keys)
        if rows and self._retest.edited:
            rows = rows.where([not is_edited for is_edited in await self._were_edited_before(rows)])
        if not rows or not (has_signs or self._retest.reads_other_rows or self._retest.family):
            return rows
        clauses = f"FROM {self._relation} WHERE {self._among(rows)}"
        # The lock has a statement of its own. One that waits for it would miss the rows that its holder has added.
        if lock := source.lock(table, alias):
            await source.session.defer(self._batcher.counting.format(f"{clauses}{lock}"))
        if self._retest.family:
            rows = await self._with_same_families(rows)
        if not has_signs:
            return rows
        if rows.numbers and foreign_keys:  # the table has gained a key to itself, for which the rows are not ordered
            raise target.schema_changed()
        items = source.select_list(table, [*table.key, *self._retest.compared], alias)
        items += [f"(SELECT count(*) {referring_rows(target, key)})" for key in foreign_keys]
        result = await source.session.run(f"SELECT {', '.join(items)} {clauses}")
        width = len(table.key)
        keys = [[source.dialect.decode(row[at]) for row in result.rows] for at in range(width)]
        current = self._aligned(rows, keys, (row[width:] for row in result.rows))
        return rows.where([self._is_unchanged(rows, index, now) for index, now in enumerate(current)])

    async def _were_edited_before(self, rows: Portion) -> list[bool]:
        """Tell for each row whether it was edited between the preview and the choice."""
        if self._retest.edited and self._retest.previewed_family:
            return await self._had_edited_families(rows)
        if not self._retest.edited or self._retest.previewed is None:
            return [False] * len(rows)
        target = self._target
        items = target.source.select_list(target.table, target.table.key, target.derivation.alias)
        items.append(self._batcher.as_text.format(await row_checksum(target, self._retest.previewed)))
        query = f"SELECT {', '.join(items)} FROM {self._relation} WHERE {self._among(rows)}"
        *keys, checksums = await storage_of(target.source).fetch_once(query, len(items))
        edited = set(map(str, self._retest.edited))
        return [each in edited for each in self._aligned(rows, keys, map(self._batcher.plain, checksums))]

    async def _had_edited_families(self, rows: Portion) -> list[bool]:
        checksums = await FamilyChecksums.of(self._batcher, self._retest.previewed_family)
        (sums,) = await self._read_families(checksums, rows, with_columns=False)
        edited = set(self._retest.edited)
        pairs = zip(keys_of(self._target, rows), sums, strict=True)
        return [listed is not None and not edited.isdisjoint(family_numbers(key, listed)) for key, listed in pairs]

    @property
    def _relation(self) -> str:
        table = self._target.table
        hint = self._target.source.dialect.index_hint(table, table.key)
        return f"{table.sql} AS {self._target.derivation.alias}{hint}"

    async def _with_same_families(self, rows: Portion) -> Portion:
        checksums = await FamilyChecksums.of(self._batcher, self._retest.family)
        await checksums.lock_children(self._relation, self._among(rows))
        (sums,) = await self._read_families(checksums, rows, with_columns=False)
        pairs = zip(rows.checksums, sums, strict=True)
        return rows.where([now is not None and has_only_lost_rows(then, now) for then, now in pairs])

    async def skipped_among(self, rows: Portion) -> Skipped:
        """Examine those of a DELETE's chosen rows that are left after their batch."""
        checksums = await FamilyChecksums.of(self._batcher, self._retest.family)
        sums, columns = await self._read_families(checksums, rows, with_columns=True)
        were_edited = await self._were_edited_before(rows)
        skipped = Skipped()
        for index, now in enumerate(sums):
            if now is None:
                continue
            skipped.remaining += 1
            skipped.positions.add(index)
            if were_edited[index]:
                continue
            if has_only_lost_rows(rows.checksums[index], now):
                skipped.unmatched += 1
            else:
                skipped.compare(checksums.members, rows.columns[index] if rows.columns else "", columns[index] or "")
        return skipped

    def decisive_inputs(self) -> list[str]:
        """Return where a change makes an UPDATE skip a row. No earlier values are kept that could single one out."""
        table = self._target.table
        folded = self._target.source.dialect.name
        tested = self._statement.where.names | self._statement.joined.names
        names = [name for name in table.columns if folded(name) in tested and name not in table.key]
        inputs = [f"{table.label}.{name}" for name in dict.fromkeys([*names, *self._retest.compared])]
        if self._retest.reads_other_rows:
            inputs.insert(0, "other rows that the statement reads")
        return inputs

    async def _read_families(
        self, checksums: FamilyChecksums, rows: Portion, *, with_columns: bool
    ) -> list[list[str | None]]:
        """Return the results of `FamilyChecksums.query`, each with an entry for every row."""
        source = self._target.source
        key = column_types(self._target.table, self._target.table.key)

        def select(items: Sequence[str]) -> str:
            named = ", ".join(f"{item} AS remit_{index}" for index, item in enumerate(items))
            return f"SELECT {named} FROM {self._relation} WHERE {self._among(rows)}"

        items = [source.dialect.read(f"remit_{index}", column) for index, column in enumerate(key)]
        items += ["remit_sums", "remit_columns"] if with_columns else ["remit_sums"]
        families = checksums.query(select, with_columns=with_columns)
        found = await storage_of(source).fetch_once(
            f"SELECT {', '.join(items)} FROM ({families}) AS remit_families", len(items)
        )
        return [self._aligned(rows, found[: len(key)], map(self._batcher.plain, each)) for each in found[len(key) :]]

    def _aligned[T](self, rows: Portion, keys: Sequence[Sequence[Any]], values: Iterable[T]) -> list[T | None]:
        """Return the value for each of the rows, or None if its key is not in the columns `keys`."""
        if rows.numbers:
            by_number = dict(zip(map(int, map(self._batcher.plain, keys[0])), values, strict=True))
            return list(map(by_number.get, rows.numbers))
        by_key = dict(zip(zip(*keys, strict=True), values, strict=True))
        return [by_key.get(tuple(key)) for key in rows.keys]

    async def still_matching(self, rows: Portion) -> Portion:
        """Drop the rows that someone else may have taken out of the whole statement. It locks nothing."""
        target = self._target
        source = target.source
        retest = self._retest
        name = placeholder(self._statement, "keys")
        statement = spliced(target.narrowed(name).statement, name, self._among(rows))
        derivation = (await target.in_transaction(source, replace(target.screened, statement=statement))).derivation
        items = source.select_list(target.table, target.table.key, derivation.alias)
        query = f"SELECT DISTINCT * FROM ({derivation.select_items(items)}) AS remit_matches"
        keys = await storage_of(source).fetch_once(query, len(items))
        matching = rows.where([each is not None for each in self._aligned(rows, keys, keys[0])])
        if len(matching) == len(rows):
            return rows
        if retest.inputs_sum is not None and retest.inputs_sum == await sum_of_all_rows(target, retest.inputs):
            return rows
        retest.inputs_sum = None
        return matching

    def _is_unchanged(self, rows: Portion, index: int, current: Sequence[Any] | None) -> bool:
        width = len(self._retest.compared)
        if current is None or (width and row_digest(current[:width]) != rows.digests[index]):
            return False
        if len(current) == width:
            return True
        # The keys of a tree have no stored count: every chosen child has gone in an earlier batch.
        allowed = iter(rows.counts[index] if rows.counts else ())
        return all(int(count) <= next(allowed, 0) for count in current[width:])

    async def _with_stored_values(self, rows: Portion) -> Statement:
        table = self._target.table
        names = [*table.key, *self._retest.stored]
        fields = {name: f"remit_stored.remit_field{index}" for index, name in enumerate(names)}
        is_same_row = equal(self._batcher.key_columns, (fields[name] for name in table.key))
        name = placeholder(self._statement, "values")
        statement = self._rewritten(is_same_row, fields, f"({name}) AS remit_stored")
        columns = [*zip(*rows.keys, strict=True), *zip(*rows.values, strict=True)]
        listed = await storage_of(self._target.source).relation(column_types(table, names), columns)
        items = ", ".join(f"column{index + 1} AS remit_field{index}" for index in range(len(names)))
        return spliced(statement, name, f"SELECT {items} FROM ({listed}) AS remit_list")

    def _rewritten(self, condition: str, values: dict[str, str], joined: str = "") -> Statement:
        """Return the statement with a further condition, other `values`, and without the parts that are fixed."""
        target = self._target
        retest = self._retest
        if not (retest.drops_join or retest.untested or retest.stored):
            return target.narrowed(condition).statement
        tested = (each for index, each in enumerate(conjuncts(self._statement.where)) if index not in retest.untested)
        assignments = []
        for assignment in self._statement.assignments:
            name = writable_column(target.source, target.table, assignment.column).name
            column = str(assignment.part) or target.source.dialect.quoted(name)
            assignments.append(f"{column} = {values.get(name, assignment.sql)}")
        where = " AND ".join([condition, *(f"({each})" for each in tested)])
        head = self._batcher.head(assignments, joined)
        return target.source.dialect.parse(f"{self._statement.ctes} {head} WHERE {where}".lstrip())
