"""Follows the label of a result's column back through the aliases in a query and in its views.

A small number names a row only under the label of its key, and a view may give the key any label.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from sqlglot import exp

from adapters.database.statement.syntax import Node


class Origin(NamedTuple):
    """A column that a label is computed from. Names are in lower case.

    Attributes:
        column: Its name.
        table: Its table, or nothing if the text does not say.
        is_summary: Several of its rows may go into one cell.
    """

    column: str
    table: str = ""
    is_summary: bool = False


class Origins:
    """The aliases of all parts are taken together, so a label may get more origins than it has.

    Attributes:
        is_unclear: Some code cannot be read, or a list of names gives columns other labels.
    """

    def __init__(self, trees: Sequence[Node | None], views: Collection[str]) -> None:
        parsed = [each for each in trees if each is not None]
        self._derived = {*views, *(cte.alias.lower() for tree in parsed for cte in tree.find_all(exp.CTE))}
        self._sources: dict[str, set[Origin]] = defaultdict(set)
        self.is_unclear = not all(each is not None and each.find(exp.Query) for each in trees)
        for tree in parsed:
            self.is_unclear |= tree.find(exp.Schema) is not None
            self.is_unclear |= any(each.columns for each in tree.find_all(exp.TableAlias))
            for select in tree.find_all(exp.Select):
                self._add(select)

    def of(self, label: str) -> set[Origin]:
        """Return the columns of a label. A count has none."""
        found = set()
        seen = set()
        pending = [Origin(label.lower())]
        while pending:
            origin = pending.pop()
            if origin.table or origin.column not in self._sources:
                found.add(origin)
            elif origin not in seen:
                seen.add(origin)
                sources = self._sources[origin.column]
                pending += (each._replace(is_summary=each.is_summary or origin.is_summary) for each in sources)
                # As in `round(price) AS price`, where the text does not give the table.
                found |= {each for each in sources if each.column == origin.column}
        return found

    def _add(self, select: Node) -> None:
        """The first query of a UNION gives the others its labels."""
        whole = select
        while isinstance(whole.parent, exp.SetOperation):
            whole = whole.parent
        for labelled, item in zip(whole.selects, select.selects, strict=False):
            label = labelled.alias_or_name.lower()
            origins = set(self._origins_in(item))
            if origins != {Origin(label)}:
                self._sources[label] |= origins

    def _origins_in(self, item: Node) -> Iterator[Origin]:
        is_summary = item.find(exp.AggFunc, exp.Window) is not None
        for column in item.find_all(exp.Column):
            if not column.find_ancestor(exp.Count):
                yield Origin(column.name.lower(), self._table_of(column), is_summary)

    def _table_of(self, column: Node) -> str:
        select = column.parent_select
        clauses = (each for each in select.iter_expressions() if isinstance(each, exp.From | exp.Join))
        sources = [each.this for each in clauses]
        if column.table:  # servers print the joins of a view in parentheses
            tables = select.find_all(exp.Table)
            sources = [each for each in tables if each.alias_or_name.lower() == column.table.lower()]
        if len(sources) != 1 or not isinstance(sources[0], exp.Table):
            return ""
        name: str = sources[0].name.lower()
        return "" if name in self._derived else name
