"""Refuses a statement that uses what a view or a generated column computes from a secret.

No mask recognizes a part or an encoding of a secret. So the definitions are searched for probes, as a statement is, and
a column is refused if the rows and members from which it is computed have a secret.
"""

# ruff: noqa: S608 (the query is only parsed)

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from sqlglot import exp

from adapters.database.privacy.column_types import TableName
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.probes.conditions import row_condition
from adapters.database.privacy.probes.definitions import (
    add_probe,
    drop_items,
    keeps_rows_apart,
    named_items,
    parsed,
    uses_in_view,
)
from adapters.database.privacy.probes.indirect import called_code, probed_code, tables_in_statistics
from adapters.database.privacy.probes.probe import ColumnName, Probe
from adapters.database.privacy.probes.refusals import MASKED_VALUE, USE_LIKE
from adapters.database.privacy.probes.rows import ProbeRows
from adapters.database.privacy.probes.search import ProbeSearch, table_of
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.probes.uses import Depth, Use, uses_of
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.relations import OTHER_SOURCE, Reached, SecretSources, StoredTable
from adapters.database.privacy.statement_reach import Reach
from adapters.database.settings import Settings, quoted
from adapters.database.statement.columns import Reference, may_reach, references
from adapters.database.statement.syntax import Node
from adapters.database.verdicts import Verdicts
from remit import Rejected

_UNKNOWN: Final = frozenset({Use(Depth.PROBED, may_run_early=True)})
_Name = tuple[str, ...]
"""A view, or a generated column."""


class _Limit(NamedTuple):
    """The conditions at a reference. `columns` maps its lower-case names to those of the table that they limit."""

    trees: Sequence[Node]
    reference: Reference
    columns: Mapping[str, str]


@dataclass(frozen=True)
class _Access:
    """The use of one table or view. Names are in lower case.

    Attributes:
        tested: The columns that are not only selected.
        probed: The uses by which a view above it probes each column.
        is_early: A use may see, and quote in an error, the rows that conditions exclude.
        through: The definitions that lead to it, from the outermost.
    """

    table: StoredTable
    columns: Collection[str]
    through: tuple[_Name, ...] = ()
    limits: Sequence[_Limit] = ()
    tested: Collection[str] = ()
    probed: Mapping[str, Collection[Use]] = field(default_factory=dict)
    is_early: bool = False


@dataclass(frozen=True)
class Derived:
    """A view or a generated column, and the probe of a column from which it is computed.

    Attributes:
        is_survey: The statement does not use it, but the rows of a write may show it.
        is_unread: Its definition cannot be read.
        is_early: Conditions do not limit the rows from which it may be computed.
    """

    name: _Name
    probe: Probe
    is_survey: bool = False
    is_unread: bool = False
    is_early: bool = False


class DerivedSearch(ProbeSearch):
    """Searches the columns from which others are computed."""

    def __init__(self, settings: Settings, verdicts: Verdicts, holders: set[ColumnName]) -> None:
        super().__init__(settings, verdicts)
        self.holders = holders

    def trace(
        self,
        rounds: QueryRounds,
        reached: Reached,
        inspected: Inspected | None,
        hidden_views: Mapping[TableName, str] | None,
    ) -> list[Derived]:
        """Return the probes with the rows that have arrived. `hidden_views` is None until they have been asked for."""
        if not self._settings.mask_credentials:
            return []
        tracer = _Tracer(self, self._settings, reached, hidden_views)
        found = list(tracer.of_statements(inspected)) if inspected else []
        if inspected is None or inspected.is_write:
            found += tracer.surveys()
        for each in found:
            ProbeRows(self._sql, rounds, each.probe).read(self._scan_limits)
        return found

    def judge_sources(self, found: Sequence[Derived], known: KnownSecrets, inspected: Inspected | None) -> bool:
        """Like `judge`, for the result of `trace`."""
        return self.judge([each.probe for each in found], known, inspected or Inspected([], self._settings.kind))

    def probes(self, access: _Access, column: str, uses: Collection[Use]) -> Iterator[Probe]:
        """Yield the probes of a column, if it may have masked secrets."""
        table = access.table
        if not uses or column not in self._searched(table):
            return
        probe = Probe(table, column, uses, None, can_shadow=False, name_column=self._name_column(table, column))
        probe.is_holder = probe.name in self.holders
        if not (access.is_early or any(use.may_run_early for use in uses)):
            probe.condition = self._limited(probe, access.limits)
        yield probe

    def _limited(self, probe: Probe, limits: Sequence[_Limit]) -> str:
        """A refusal must not depend on a test of anything that may have a part of a secret."""
        table = probe.table
        closed = {probe.column, *table.name_columns(self._verdicts), *table.generated}
        is_wide = probe.is_suspect or table.is_view
        usable = {
            name
            for name in self._readable(table)
            if name not in closed and (*table.name, name) not in self.holders and (is_wide or name in table.keys)
        }
        conditions = (
            row_condition(trees, reference, {outer: name for outer, name in columns.items() if name in usable})
            for trees, reference, columns in limits
        )
        return " AND ".join(filter(None, conditions))


class _Tracer:
    """Follows the columns that one call uses through their definitions."""

    def __init__(
        self, search: DerivedSearch, settings: Settings, reached: Reached, hidden_views: Mapping[TableName, str] | None
    ) -> None:
        self._search = search
        self._settings = settings
        self._kind = settings.kind
        self._included = set(map(str.lower, settings.include))
        self._sources = SecretSources.of(settings.kind)()
        self._reached = reached
        self._tables = [*reached.named, *reached.views, *reached.others, *reached.other_views]
        self._is_waiting = hidden_views is None
        self._view_code = {**reached.view_code, **(hidden_views or {})}

    def of_statements(self, inspected: Inspected) -> Iterator[Derived]:
        """Yield what the statements use themselves, through functions, or in the statistics."""
        for table in self._tables:
            is_searched = table.is_full_text and self._reached.reach.may_search(table.name[1])
            if is_searched and self._is_followed(table.name, ()):
                yield from self._of_unknown_use(_Access(table, table.lower_names, (table.name,)))
        if not (self._view_code or any(table.generated for table in self._tables)):
            return
        trees = inspected.trees or []
        accesses = [
            _access(inspected, trees, reference, table)
            for tree in trees
            for reference, table in self._references(tree)
            if table.generated or table.name in self._view_code
        ]
        accesses += (_Access(table, table.lower_names) for table in self._lost_tables(inspected))
        accesses += (_Access(table, table.lower_names) for table in tables_in_statistics(inspected, self._reached))
        accesses += (each for code in called_code(inspected, self._reached) for each in self._mentioned(code, ()))
        for access in accesses:
            yield from self._of_definitions(access)
        yield from self._of_undescribed(inspected.names, ())

    def surveys(self) -> Iterator[Derived]:
        """Yield the generated columns of the named tables. Only their first rows are read, to keep writes fast."""
        for table in self._reached.named:
            for each in self._of_generated(_Access(table, table.lower_names)):
                uses = [replace(use, depth=Depth.WHOLE) for use in each.probe.uses]
                yield Derived(each.name, replace(each.probe, uses=uses), is_survey=True)

    def _lost_tables(self, inspected: Inspected) -> list[StoredTable]:
        """Return the tables that are named where the parser shows no table."""
        names = inspected.names if inspected.trees is None else inspected.lost_names
        lost = set(map(str.lower, names))
        tables = [table for table in self._tables if table.name[1].lower() in lost]
        return [table for table in tables if inspected.trees is None or table.name[1].lower() not in table.lower_names]

    def _mentioned(self, code: Reach, through: tuple[_Name, ...]) -> Iterator[_Access]:
        for table in self._tables:
            if code.mentions(table.name[1]):
                used = {name for name in table.lower_names if code.may_use(table.name[1], name)}
                yield _Access(table, used, through, is_early=True)

    def _references(self, tree: Node) -> Iterator[tuple[Reference, StoredTable]]:
        def columns_of(node: Node) -> Collection[str]:
            table = table_of(node, self._tables)
            return table.columns if table else ()

        for reference in references(tree, columns_of, self._kind):
            table = table_of(reference.node, self._tables)
            assert table is not None
            yield reference, table

    def _of_definitions(self, access: _Access) -> Iterator[Derived]:
        if access.table.name in self._view_code:
            yield from self._of_view(access)
        else:
            yield from self._of_probed(access, access.probed)
            yield from self._of_generated(access)

    def _is_followed(self, name: _Name, through: tuple[_Name, ...]) -> bool:
        return name not in through and ".".join(name).lower() not in self._included

    def _of_generated(self, access: _Access) -> Iterator[Derived]:
        """Even a whole secret counts, because the stored copy lacks the name by which it is masked."""
        table = access.table
        for column, code in table.generated.items():
            name = (*table.name, column)
            if column.lower() not in access.columns or not self._is_followed(name, access.through):
                continue
            own_code, *others = code.split(OTHER_SOURCE)
            for query in others:
                yield from self._of_code(Reach(self._kind, f"SELECT {query}"), (*access.through, name))
            expression = self._sources.generation(own_code, column)
            inspected, tree = parsed(f"SELECT {expression} FROM {quoted(*table.name)}", self._kind)
            reference = next((each for each, _ in self._references(tree)), None) if tree else None
            mentioned = Reach(self._kind, expression or own_code)
            sources = [each for each in table.columns if each != column and mentioned.mentions(each)]
            inner = replace(access, columns=set(map(str.lower, sources)), through=(*access.through, name))
            for source in sources:
                uses: Collection[Use] = _UNKNOWN
                if reference and source.lower() not in inspected.lost_names:
                    uses = uses_of([tree], reference, source.lower())
                yield from self._derived(inner, source, {Use(Depth.PROBED, use.path) for use in uses})
            yield from self._of_generated(inner)

    def _of_view(self, access: _Access) -> Iterator[Derived]:
        """A secret that a view passes on in one piece is masked in the result, so only a probe counts."""
        view = access.table
        if not self._is_followed(view.name, access.through):
            yield from self._of_probed(access, access.probed)
            return
        through = (*access.through, view.name)
        query = self._query_of(view.name)
        inspected, shared = parsed(query, self._kind)
        if shared is None:
            yield from self._of_unclear_query(query, through)
            yield from self._of_probed(access, access.probed)
            return
        for table in self._lost_tables(inspected):
            yield from self._of_unknown_use(_Access(table, table.lower_names, through))
        for code in probed_code(inspected, self._reached).values():
            yield from self._of_code(code, through)
        yield from self._of_undescribed(inspected.names, through)
        yield from self._of_query(access, inspected, self._without_star(shared.copy()))

    def _query_of(self, view: TableName) -> str:
        code = self._view_code[view]
        return code and self._sources.view_query(code)

    def _of_unclear_query(self, query: str, through: tuple[_Name, ...]) -> Iterator[Derived]:
        if query:
            yield from self._of_code(Reach(self._kind, query), through)
        elif not self._is_waiting:
            yield from self._of_unread_view(through)

    def _of_code(self, code: Reach, through: tuple[_Name, ...]) -> Iterator[Derived]:
        """Code that is not understood may probe every column that it names."""
        for access in self._mentioned(code, through):
            yield from self._of_unknown_use(access)
        yield from self._of_undescribed(code.names, through)

    def _of_unknown_use(self, access: _Access) -> Iterator[Derived]:
        return self._of_definitions(replace(access, probed=dict.fromkeys(access.columns, _UNKNOWN)))

    def _of_undescribed(self, names: Collection[str], through: tuple[_Name, ...]) -> Iterator[Derived]:
        """MariaDB lists no columns of a view that calls a function which the reader may not call."""
        for view in sorted(self._view_code.keys() - {table.name for table in self._tables}):
            is_denied = not through and self._settings.hides(*view)
            if view[1].lower() in map(str.lower, names) and self._is_followed(view, through) and not is_denied:
                yield from self._of_unclear_query(self._query_of(view), (*through, view))

    def _of_query(self, access: _Access, inspected: Inspected, tree: Node) -> Iterator[Derived]:
        view = access.table
        items = named_items(tree, [name for name in view.columns if name in view.types])
        keeps_limits = view.is_view and keeps_rows_apart(tree)  # a materialized view's rows may be older
        # The database merges the view with the statement, and then computes a tested value for any row.
        tested = [items[name].unalias() if name in items else None for name in access.tested]
        is_early = access.is_early or not all(isinstance(each, exp.Column) for each in tested)
        used = {name for name in access.columns if self._is_followed((*view.name, name), access.through)}
        for name, uses in access.probed.items():
            if name in items and name in used:
                for use in uses:
                    add_probe(items[name], use.path)
        drop_items(tree, (item for name, item in items.items() if name not in used))
        # Reading a view can be slow, so its own values are searched only if its tables do not show them.
        yield from self._of_probed(access, access.probed.keys() - items if view.is_view else access.probed)
        for reference, table in self._references(tree):
            inner = _access(inspected, [tree], reference, table)
            outer = access.limits if keeps_limits and reference.scope is tree else ()
            inner = replace(
                inner,
                through=(*access.through, view.name),
                limits=[*inner.limits, *(_renamed(limit, items, reference) for limit in outer)],
                tested={*inner.tested, *(each.name.lower() for each in tested if each)},
                probed=_probed(inspected, reference),
                is_early=is_early or inner.is_early,
            )
            yield from self._of_definitions(inner)

    def _of_probed(self, access: _Access, names: Collection[str]) -> Iterator[Derived]:
        for column in access.table.columns:
            if column.lower() in names:
                yield from self._derived(access, column, access.probed[column.lower()])

    def _without_star(self, tree: Node) -> Node:
        """SQLite keeps `*` in a definition. Listing a single table's columns lets the unused ones be dropped."""
        own = [table for reference, table in self._references(tree) if reference.scope is tree]
        if isinstance(tree, exp.Select) and len(own) == 1 and not (tree.args.get("joins") or tree.ctes):
            columns = own[0].columns
            lists = (
                [exp.column(name, quoted=True) for name in columns] if item.is_star else [item] for item in tree.selects
            )
            tree.set("expressions", [item for each in lists for item in each])
        return tree

    def _of_unread_view(self, through: tuple[_Name, ...]) -> Iterator[Derived]:
        """It may be computed from any column in which a secret has been seen."""
        for table in (*self._reached.named, *self._reached.others):
            for column in (name for name in table.columns if (*table.name, name) in self._search.holders):
                found = self._derived(_Access(table, (), through), column, _UNKNOWN)
                yield from (replace(each, is_unread=True) for each in found)

    def _derived(self, access: _Access, column: str, uses: Collection[Use]) -> Iterator[Derived]:
        is_early = access.is_early or any(use.may_run_early for use in uses)
        probes = self._search.probes(access, column, uses)
        return (Derived(access.through[0], probe, is_early=is_early) for probe in probes)


def _access(inspected: Inspected, trees: Sequence[Node], reference: Reference, table: StoredTable) -> _Access:
    lost = table.lower_names & inspected.lost_names
    uses = {name: uses_of(trees, reference, name) for name in table.lower_names}
    # Even the length of a computed value can tell a part of a secret.
    named = {node.name.lower() for node in reference.columns}
    counted = {name for name in uses if any(_is_in_row(row, reference, name) for row in reference.rows)}
    used = {name for name in uses if uses[name]} | named | counted | lost
    tested = {name for name in used if not uses[name] or not all(map(_is_selected, uses[name]))}
    is_early = bool(lost) or any(use.may_run_early for each in uses.values() for use in each)
    # An earlier statement can bring rows into a view by assigning a column that has another name there.
    is_early |= table.is_view and reference.node.root() is not trees[0]
    limit = _Limit(trees, reference, {name.lower(): name for name in table.columns})
    return _Access(table, used, limits=[limit], tested=tested, is_early=is_early)


def _probed(inspected: Inspected, reference: Reference) -> dict[str, Collection[Use]]:
    """Return the uses by which a view's query probes each column of a table."""
    found: dict[str, Collection[Use]] = {}
    for name in reference.lower_names:
        uses = _UNKNOWN if name in inspected.lost_names else uses_in_view(reference, name)
        if probing := {use for use in uses if use.depth is Depth.PROBED}:
            found[name] = probing
    return found


def _is_in_row(row: Node, reference: Reference, column: str) -> bool:
    """Whether a row value has the column, even if only its size is taken."""
    is_item = isinstance(row.parent, exp.Select)
    return not is_item and (not row.is_star or may_reach(row, reference, column))


def _is_selected(use: Use) -> bool:
    return use.depth is Depth.SHOWN or use.is_sorted


def _renamed(limit: _Limit, items: Mapping[str, Node], reference: Reference) -> _Limit:
    """Return a limit on a view as one on a table whose columns the view selects."""
    names = {name.lower(): name for name in reference.names}
    selected = {name: item.unalias() for name, item in items.items()}
    own = {name: names[node.name.lower()] for name, node in selected.items() if reference.owns(node)}
    columns = {outer: own[name.lower()] for outer, name in limit.columns.items() if name.lower() in own}
    return limit._replace(columns=columns)


def _may_expose(probe: Probe) -> bool:
    if probe.has_failed or any(probe.exposed_by(Depth.WHOLE)):
        return True
    return not probe.is_complete and any(
        use.names_secret or (probe.is_suspect and not use.is_ordinary_member) for use in probe.uses
    )


def refuse_derived(found: Sequence[Derived]) -> None:
    """Raises Rejected if the statement uses something that may be computed from a secret."""
    for each in found:
        if each.is_survey or not _may_expose(each.probe):
            continue
        label = each.probe.table.settings.location.label(".".join(each.name))
        problem = (
            f"{label} can hold a part of {each.probe.label}, which may have a secret in a row that the statement can "
            f"reach. Name the other columns instead of *, or use {each.probe.label} itself, where the secret is masked."
        )
        if not each.is_early:
            problem += " Or limit the statement to the other rows, by comparing their keys or names with constants."
        if each.probe.table.is_full_text and each.name == each.probe.table.name:
            problem = f"The full-text index of {each.probe.label} may have a secret. {USE_LIKE}"
        if each.is_unread:
            problem = (
                f"Remit cannot read all the code of {label}, so it may be computed from the secrets in "
                f"{each.probe.label}. Query the tables instead, or ask for SHOW VIEW for Remit's reader."
            )
        raise Rejected(MASKED_VALUE, f"{problem} An operator can allow it with `remit wrap` and `--include {label}`.")


def clear_generated(reached: Reached, found: Sequence[Derived], probes: Sequence[Probe]) -> set[ColumnName]:
    """Return the generated columns that the rows of a write may show. `probes` are the statements' own."""
    is_copying = any(probe.secrets and use.is_copy for probe in probes for use in probe.uses)

    def is_clear(probe: Probe) -> bool:
        is_known = probe.is_complete and not is_copying
        return not _may_expose(probe) and (is_known or all(use.is_ordinary_member for use in probe.uses))

    unclear = {each.name for each in found if not is_clear(each.probe)}
    generated = ((*table.name, column) for table in reached.named for column in table.generated)
    return {name for name in generated if name not in unclear}
