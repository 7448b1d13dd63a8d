"""Refuses a probe of what PostgreSQL's functions and statistics return, because no shadow can mask their tables."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final

from sqlglot import exp

from adapters.database.privacy.definers import called_names
from adapters.database.privacy.probes.probe import ColumnName
from adapters.database.privacy.probes.refusals import MASKED_VALUE
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.probes.uses import Depth, Use, UseReader, uses_of
from adapters.database.privacy.relations import Reached, StoredTable
from adapters.database.privacy.statement_reach import Reach
from adapters.database.statement.columns import Reference, references
from adapters.database.statement.syntax import Node, conjuncts, parse
from remit import Rejected

_STATISTICS: Final = ("most_common_vals", "most_common_elems", "histogram_bounds")
_ANY_TABLE: Final = ""
_DESCRIPTIONS: Final = (
    "schemaname",
    "tablename",
    "attname",
    "inherited",
    "null_frac",
    "avg_width",
    "n_distinct",
    "most_common_freqs",
    "correlation",
)


def refuse_indirect_probes(inspected: Inspected, reached: Reached, holders: Collection[ColumnName]) -> None:
    """Raises Rejected unless every use of such values is shown to be plain."""
    if reached.reach.is_direct:
        return
    if reached.index_parts:
        raise _refusal(f"{reached.index_parts[0]} is a part of an index, which can keep the words of a deleted secret")
    tables = {table.name for table in (*reached.named, *reached.others)}
    held = sorted(name for name in holders if name[:2] in tables)
    for name, calls in _function_calls(inspected, reached):
        is_harmless = calls is not None and all(_runs_harmless_query(call, reached, held) for call in calls)
        if not (reached.code[name].strip() or is_harmless):
            raise _refusal(f"{name} reads tables without Remit's masks")
    for name, code in probed_code(inspected, reached).items():
        if _may_use_secrets(code, held):
            raise _refusal(f"{name} can return a secret, so its values can only be selected as they are")
    described = probed_statistics(inspected, reached)
    if not described.isdisjoint([_ANY_TABLE, *(table for _, table, _ in held)]):
        raise _refusal("The statistics can contain a secret, so their values can only be selected as they are")


def probed_code(inspected: Inspected, reached: Reached) -> dict[str, Reach]:
    """Return the code of the application's functions whose results are not shown to be used plainly, by name."""
    return {
        name: _with_code(reached, reached.code[name])
        for name, calls in _function_calls(inspected, reached)
        if reached.code[name].strip()
        and (calls is None or _is_probed(use for call in calls for use in _uses_of_call(inspected, call)))
    }


def called_code(inspected: Inspected, reached: Reached) -> list[Reach]:
    """Return the code of the functions that the statements call, however they use the results.

    A function without code, such as `ts_stat`, runs a query that is among the statement's constants.
    """
    codes = (reached.code[name].strip() for name, _ in _function_calls(inspected, reached))
    return [_with_code(reached, code) if code else Reach(inspected.kind, reached.reach.sql) for code in codes]


def _function_calls(inspected: Inspected, reached: Reached) -> Iterator[tuple[str, list[Node] | None]]:
    """Yield the functions that may read tables, each with the statements' calls of it."""
    relations = [*reached.named, *reached.views]
    functions = reached.code.keys() - {table.name[1].lower() for table in relations}
    if functions:
        columns = {name for table in relations for name in table.columns}
        called = {name.lower() for text in inspected.texts for name in called_names(text, columns)}
        yield from ((name, _calls(inspected, name)) for name in sorted(called & functions))


def _refusal(problem: str) -> Rejected:
    return Rejected(MASKED_VALUE, f"{problem}. Query the table itself.")


def _is_probed(uses: Iterable[Use]) -> bool:
    return any(use.depth >= Depth.WHOLE or use.is_copy for use in uses)


def _calls(inspected: Inspected, name: str) -> list[Node] | None:
    """Return the nodes of a function's calls, or None if the name occurs among the tokens more often."""
    nodes = (node for tree in inspected.trees or () for node in tree.find_all(exp.Anonymous))
    calls = [node for node in nodes if node.name.lower() == name]
    count = 0
    for text in inspected.texts:
        named = (index for index, token in enumerate(text.tokens) if token.is_name and token.text.lower() == name)
        count += sum(text.at(index + 1) == "(" or text.at(index - 1) == "." for index in named)
    return calls if len(calls) == count else None


def _with_code(reached: Reached, sql: str) -> Reach:
    """Return SQL with the code of the views and functions that it uses."""
    reach = Reach(reached.reach.kind, sql)
    followed: set[str] = set()
    while names := (reach.names & reached.code.keys()) - followed:
        followed |= names
        for name in names:
            reach.include(reached.code[name].strip() or None)
    return reach


def _may_use_secrets(reach: Reach, held: Sequence[ColumnName]) -> bool:
    is_unknown = reach.is_unknown or reach.mentions("execute")
    return any(is_unknown or (reach.mentions(table) and reach.may_use(table, column)) for _, table, column in held)


def _runs_harmless_query(call: Node, reached: Reached, held: Sequence[ColumnName]) -> bool:
    """Whether a function such as `crosstab` gets constants, which are queries of stored tables without secrets."""
    arguments = call.expressions
    if not all(isinstance(each, exp.Literal | exp.RawString | exp.Boolean) for each in arguments):
        return False
    stored = {table.name[1].lower() for table in (*reached.named, *reached.others)}
    queries = [each.name for each in arguments if each.name and not each.is_number]
    for sql in queries:
        tree = parse(sql, reached.reach.kind, stored)
        if (
            not isinstance(tree, exp.Query)
            or tree.find(exp.Anonymous)
            or _may_use_secrets(Reach(reached.reach.kind, sql), held)
        ):
            return False
        if not {table.name.lower() for table in tree.find_all(exp.Table)} <= {*stored, ""}:
            return False
    return bool(queries)


def _uses_of_call(inspected: Inspected, call: Node) -> Iterator[Use]:
    """In FROM, a function is a table whose columns are unknown."""
    reader = UseReader(inspected.trees or [], inspected.kind)
    table = call.parent
    if not isinstance(table, exp.Table):
        yield from reader.of_value(table if isinstance(table, exp.Dot) else call)
        return
    qualifiers = ("", table.alias.lower(), call.name.lower())
    for node in call.root().find_all(exp.Column, exp.Star):
        if node.is_star and not isinstance(node.parent, exp.Column):
            yield from reader.of_row(node)
        elif isinstance(node, exp.Column) and node.table.lower() in qualifiers:
            yield from reader.of_value(node)


def probed_statistics(inspected: Inspected, reached: Reached) -> set[str]:
    """Return the names of the tables whose values in the statistics are not shown to be used plainly."""
    return _statistics(inspected, reached, _is_probed)


def tables_in_statistics(inspected: Inspected, reached: Reached) -> list[StoredTable]:
    """Return the tables whose values in the statistics are used in any way."""
    names = _statistics(inspected, reached, any)
    return [table for table in (*reached.named, *reached.others) if names & {_ANY_TABLE, table.name[1]}]


def _statistics(inspected: Inspected, reached: Reached, counts: Callable[[Iterable[Use]], bool]) -> set[str]:
    if not reached.reach.is_unknown:
        return set()

    def is_statistics(name: str) -> bool:
        return name.lower().startswith("pg_stats")

    def columns_of(table: Node) -> Collection[str]:
        return (*_STATISTICS, *_DESCRIPTIONS) if is_statistics(table.name) else ()

    trees = inspected.trees
    if trees is None or not inspected.lost_names.isdisjoint(_STATISTICS):
        return {_ANY_TABLE for name in inspected.names if is_statistics(name)}
    found = (reference for tree in trees for reference in references(tree, columns_of, inspected.kind))
    return {
        _described_table(reference)
        for reference in found
        if counts(use for name in _STATISTICS for use in uses_of(trees, reference, name))
    }


def _described_table(statistics: Reference) -> str:
    for test in conjuncts(statistics.scope.args.get("where")):
        is_name = isinstance(test, exp.EQ) and statistics.owns(test.this) and test.this.name == "tablename"
        if is_name and test.expression.is_string:
            return str(test.expression.name)
    return _ANY_TABLE
