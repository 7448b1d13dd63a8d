"""Turns SQLAlchemy's SELECT into a statement for the driver, and the driver's rows into a result."""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import Boolean, Connection, Result, SelectBase
from sqlalchemy.engine.result import IteratorResult, SimpleResultMetaData
from sqlalchemy.sql.compiler import SQLCompiler

from execution.store.connection import Statement
from execution.store.sql.statements import IN_SIZES, for_connection

_KEPT_MAX: Final = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class CompiledSelect:
    """A SELECT without its values. `booleans` are the places of the columns that SQLite returns as numbers."""

    compiler: SQLCompiler
    columns: SimpleResultMetaData
    booleans: tuple[int, ...]

    def result_of(self, rows: Sequence[Any]) -> Result[Any]:
        """Return the rows as `Connection.execute` would."""
        if self.booleans:
            rows = [self._with_booleans(row) for row in rows]
        return IteratorResult(self.columns, iter(rows))

    def _with_booleans(self, row: Sequence[Any]) -> tuple[Any, ...]:
        values = list(row)
        for place in self.booleans:
            if values[place] is not None:
                values[place] = bool(values[place])
        return tuple(values)


_COMPILED: Final[dict[Hashable, CompiledSelect]] = {}


def compile_select(conn: Connection, select: SelectBase) -> tuple[CompiledSelect, Statement]:
    """Return the compiled form, which is shared by SELECTs that differ only in their values, and the statement."""
    cache_key = select._generate_cache_key()
    assert cache_key is not None, "the journal's queries use only constructs that SQLAlchemy can cache"
    name = (conn.dialect.name, cache_key.key)
    compiled = _COMPILED.get(name)
    if compiled is None:
        compiled = CompiledSelect(
            compiler=select.compile(dialect=for_connection(conn).dialect, cache_key=cache_key),
            columns=SimpleResultMetaData(select.selected_columns.keys()),
            booleans=tuple(n for n, each in enumerate(select.selected_columns) if isinstance(each.type, Boolean)),
        )
        if len(_COMPILED) < _KEPT_MAX:
            _COMPILED[name] = compiled

    compiler = compiled.compiler
    values = compiler.construct_params(cache_key.params, extracted_parameters=cache_key.bindparams, escape_names=False)
    for parameter, value in values.items():
        if compiler.binds[parameter].expanding:
            values[parameter] = _padded(list(value))
    expanded = compiler.construct_expanded_state(values, escape_names=False)
    return compiled, (expanded.statement, tuple(expanded.positional_parameters))


def _padded(values: list[Any]) -> list[Any]:
    """Repeat the last value of an `IN` list, so that lists of different lengths give the same SQL."""
    size = next((size for size in IN_SIZES if size >= len(values)), len(values))
    return values + values[-1:] * (size - len(values))
