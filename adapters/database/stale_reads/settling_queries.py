"""Writes the one query that a refusal tells the agent to run."""

# ruff: noqa: S608 (the queries are only shown to the agent)

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.reads.results import RESULT_BYTES_MAX, VALUE_CHARS_MAX, json_size
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.written import CheckedValue, WrittenRow, WrittenTable

_LISTED_KEYS_MAX: Final = 50
_PLAIN_KEY: Final = re.compile(r"[\w@.:+-]{1,64}", re.ASCII)
"""Any other key could be a sentence that someone has stored for the agent to follow."""
_UNLISTED: Final = "<the rows that this call changes>"
_NULL_BYTES: Final = len("null, ")


@dataclass(frozen=True)
class QueryPart:
    """What the query must return from one table."""

    table: WrittenTable
    rows: Sequence[WrittenRow]
    columns: Sequence[str]

    @classmethod
    def of(cls, table: WrittenTable, values: Sequence[CheckedValue], conditions: Iterable[str]) -> QueryPart:
        """`conditions` are further columns. A setting's value can be read only together with its name."""
        columns = [*(each.column for each in values), *filter(table.is_readable, conditions)]
        names = [table.table.name_columns[each] for each in columns if each in table.table.name_columns]
        rows = list(dict.fromkeys(each.row for each in values))
        return cls(table, rows, list(dict.fromkeys([*table.keys[0], *names, *columns])))

    @property
    def result_bytes(self) -> int:
        """The size of its labels and values in a result."""
        present = self.table.present
        texts = ([str(present(each, name))[:VALUE_CHARS_MAX] for name in self.columns] for each in self.rows)
        return json_size(list(self.columns)) + sum(map(json_size, texts))

    @property
    def source(self) -> str:
        """The table's name in FROM."""
        table = self.table.table
        names = [table.name] if table.label == table.name else [table.schema, table.name]
        return ".".join(map(self._quoted, names))

    def select_list(self, qualifier: str = "", columns: Sequence[str] = ()) -> str:
        """Return these columns, or else all of its own."""
        return ", ".join(f"{qualifier}{self._quoted(name)}" for name in columns or self.columns)

    def condition(self, qualifier: str = "") -> str:
        """Return the condition that lists the rows' keys, or else repeats that of the agent's own statement."""
        key = self.table.keys[0]
        names = self.select_list(qualifier, key)
        names = names if len(key) == 1 else f"({names})"
        forms = [[str(self.table.present(written, each)) for each in key] for written in self.rows]
        if len(forms) <= _LISTED_KEYS_MAX and all(_PLAIN_KEY.fullmatch(text) for each in forms for text in each):
            literals = [", ".join(map(self._literal, key, each)) for each in forms]
            return f"{names} IN ({', '.join(each if len(key) == 1 else f'({each})' for each in literals)})"
        sources = dict.fromkeys(each.selection.source for each in self.rows)
        if not all(sources):
            return _UNLISTED
        queries = (f"SELECT {self.select_list(columns=key)} FROM {each}" for each in sources)
        return f"{names} IN ({' UNION '.join(queries)})"

    def _quoted(self, name: str) -> str:
        """An agent writes for MySQL's default mode, in which double quotes enclose a string."""
        mark = "`" if self.table.dialect.kind == "mysql" else '"'
        return f"{mark}{name.replace(mark, mark * 2)}{mark}"

    def _literal(self, name: str, text: str) -> str:
        is_number = spelling.is_number(self.table.table.columns[name]) and spelling.is_numeral(text)
        return text if is_number else f"'{text}'"


def settling_query(parts: Sequence[QueryPart], rows_max: int) -> str | None:
    """Return None if no result can hold the rows. Each row of the result is from one table, and NULL in the others."""
    if not all(each.table.has_readable_key(each.rows) for each in parts):
        return None
    width = sum(len(each.columns) for each in parts)
    size = sum(each.result_bytes + len(each.rows) * (width - len(each.columns)) * _NULL_BYTES for each in parts)
    if sum(len(each.rows) for each in parts) > rows_max or size > RESULT_BYTES_MAX:
        return None
    if len(parts) == 1:
        return f"SELECT {parts[0].select_list()} FROM {parts[0].source} WHERE {parts[0].condition()}"
    numbered = list(enumerate(parts, start=1))
    items = ", ".join(part.select_list(f"t{number}.") for number, part in numbered)
    numbers = " UNION ALL ".join(f"SELECT {number} AS remit_part" for number, _ in numbered)
    joins = " ".join(
        f"LEFT JOIN {part.source} t{number} ON remit_part = {number} AND {part.condition(f't{number}.')}"
        for number, part in numbered
    )
    return f"SELECT {items} FROM ({numbers}) parts {joins}"
