"""Refuses a probe that would see the real value: in a write, through a view, or in what a function returns."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from sqlglot import exp

from adapters.database.privacy.probes.search import ColumnName, Inspected, Probe, SecretValue
from adapters.database.privacy.probes.uses import Depth, function_name, is_probed
from adapters.database.privacy.relations import Reached
from adapters.database.privacy.statement_reach import Reach
from adapters.database.statement.syntax import conjuncts
from remit import CREDENTIAL_MASK, Rejected

_CODE: Final = "masked_value"
_DISTINCTIVE_CHARS_MIN: Final = 8
_STATISTICS: Final = frozenset({"most_common_vals", "most_common_elems", "histogram_bounds"})
_ADVICE: Final = (
    "Limit the statement to the other rows, by comparing their keys or names with constants. "
    "The query tool finds them, if it reads the table itself."
)


def is_refused_unparsed(probes: Iterable[Probe]) -> bool:
    """Return whether they are refused for syntax that the parser rejects. The database may name a mistake in it."""
    return any(probe.reference is None and probe.secrets for probe in probes)


def refuse_probes(probes: Iterable[Probe]) -> None:
    """Raises Rejected if a function or a pattern can be applied to a secret."""
    for probe in probes:
        subject = f"A row that the statement can reach has a secret in {probe.label}"
        if probe.is_exposed_by(Depth.PROBED):
            if probe.reference is None:
                raise Rejected(_CODE, f"{subject}, and Remit cannot tell how it is used. Write the SQL more simply.")
            raise Rejected(_CODE, f"{subject}, so no function, pattern or range can be applied to it. {_ADVICE}")
        for use in probe.uses:
            values = [value for value in probe.secrets if value.differs_at(use.path)]
            if not all(_may_replace(text, value, probe) for text in use.replaced for value in values):
                problem = f"{subject}, so replace() can search only for text that a read shows in that row."
                raise Rejected(_CODE, f"{problem} {_ADVICE}")


def _may_replace(text: str, value: SecretValue, probe: Probe) -> bool:
    """A preview shows whether a secret changes. So the text must be no guess at a part of one."""
    is_whole_secret = value.text.replace(text, CREDENTIAL_MASK) == value.masked
    shown = probe.visible if len(text) >= _DISTINCTIVE_CHARS_MIN else [value.masked]
    return is_whole_secret or any(text in part for each in shown for part in each.split(CREDENTIAL_MASK))


def refuse_indirect_probes(inspected: Inspected, reached: Reached, holders: Collection[ColumnName]) -> None:
    """Raises Rejected for a probe of what PostgreSQL's functions or statistics return from a column with secrets."""
    tables = {table.name for table in (*reached.named, *reached.others)}
    held = sorted(name for name in holders if name[:2] in tables)
    if reached.reach.is_direct or not held:
        return
    trees = inspected.trees or []
    for node in (node for tree in trees for node in tree.find_all(exp.Anonymous, exp.Column)):
        if isinstance(node, exp.Column):
            is_refused = node.name.lower() in _STATISTICS and _may_describe(node, held) and is_probed(trees, [node])
        else:
            is_refused = _probes_call(trees, node, reached, held)
        if is_refused:
            problem = f"{node.name} can return a secret, so no function or pattern can be applied to its values."
            raise Rejected(_CODE, f"{problem} Query the table itself.")


def _may_describe(statistic: Any, held: Sequence[ColumnName]) -> bool:
    """Return False if its query reads only the statistics, and chooses a table without secrets."""
    select = statistic.parent_select
    if select is None or len(list(select.find_all(exp.Table, exp.Subquery))) != 1:
        return True
    tests = (test for test in conjuncts(select.args.get("where")) if isinstance(test, exp.EQ))
    chosen = {test.expression.name for test in tests if test.this.name == "tablename" and test.expression.is_string}
    return chosen <= {table for _, table, _ in held}


def _probes_call(trees: Sequence[Any], call: Any, reached: Reached, held: Sequence[ColumnName]) -> bool:
    def uses_secrets(reach: Reach) -> bool:
        return any(reach.mentions(table) and reach.may_use(table, column) for _, table, column in held)

    kind = reached.reach.kind
    if Reach(kind, f"{function_name(call)}()").is_unknown:  # it runs the SQL in its arguments
        is_constant = all(isinstance(each, exp.Literal | exp.Boolean) for each in call.expressions)
        return not is_constant or uses_secrets(Reach(kind, " ".join(each.name for each in call.expressions)))
    if not uses_secrets(Reach(kind, reached.code.get(function_name(call), ""))):
        return False
    if isinstance(call.parent, exp.Table):
        qualifiers = ("", call.parent.alias.lower(), function_name(call))
        return is_probed(trees, (each for each in call.root().find_all(exp.Column) if each.table.lower() in qualifiers))
    return is_probed(trees, [call.parent if isinstance(call.parent, exp.Dot) else call])
