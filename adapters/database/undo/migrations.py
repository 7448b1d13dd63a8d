"""Rewrites a write's saved rows for the columns and types that their tables have now, and says what that changes."""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Final

from adapters.database.connection.rounds import together, together_by_key
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.changes import Row, pick
from adapters.database.rows.source import RowSource
from adapters.database.undo.column_matching import Matching, is_same_table, match_columns
from adapters.database.undo.conversions import Retyping, SavedColumn
from adapters.database.undo.layouts import Layout, read_layout, read_sample
from remit import ErrorCode, Rejected

_STATE_PREFIX: Final = " columns "
_MAY_BE_RENAMED: Final = "If a missing column was only renamed, give it its old name and ask for the undo again."
_DISTINCTIVE_CHARS_MIN: Final = 6
"""A shorter value, such as a flag or a count, is often equal in unrelated columns."""


@dataclass
class Migration:
    """What has happened to the saved columns.

    Attributes:
        names: The name that each column has now, by table and saved name. A dropped column is omitted.
        renamed: Sentences about the columns that are known to have another name.
        assumed: Sentences about the columns that Remit could not identify for certain.
        lost: The columns whose earlier values have no place any more.
        converted: The saved values that a new type writes differently, by table and present name of their column.
    """

    names: dict[Name, dict[str, str]] = field(default_factory=dict)
    renamed: list[str] = field(default_factory=list)
    assumed: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    converted: dict[Name, dict[str, dict[str, str]]] = field(default_factory=dict)

    @property
    def loss(self) -> str:
        """A sentence for the undo's page and its result. It has no values."""
        if not self.lost:
            return ""
        return f"The undo cannot bring back these columns, which no longer exist: {'; '.join(self.lost)}."

    @property
    def warning(self) -> str:
        """What the approver must read first."""
        return " ".join(filter(None, [self.loss, *self.assumed]))

    @property
    def state_suffix(self) -> str:
        """What a preview adds to its state. It is empty if every value goes back unchanged under its own name."""
        moved = [(table, old, new) for table, names in self.names.items() for old, new in names.items() if old != new]
        moved += [(table, name, name) for table, columns in self.converted.items() for name in columns]
        if not (moved or self.lost):
            return ""
        return _STATE_PREFIX + hashlib.sha256(ascii((sorted(moved), sorted(self.lost))).encode()).hexdigest()

    def is_covered_by(self, state: str) -> bool:
        """Whether the preview with this state has shown the same migration."""
        return "".join(state.partition(_STATE_PREFIX)[1:]) == self.state_suffix

    def former_names(self, table: Table) -> dict[str, str]:
        """Return the saved name of each of a table's columns that has one."""
        return {new: old for old, new in self.names.get((table.schema, table.name), {}).items()}


async def record_layouts(source: RowSource, tables: Iterable[Table]) -> list[Any]:
    """Return the `layouts` of a marker's document."""
    layouts = await together_by_key(
        source.session, {table: read_layout(source, table) for table in dict.fromkeys(tables)}
    )
    return [[table.schema, table.name, asdict(layout)] for table, layout in layouts.items()]


async def migrate(source: RowSource, document: Mapping[str, Any]) -> tuple[dict[str, Any], Migration]:
    """Return the document with today's column names and types, and without the columns that were dropped.

    Raises Rejected if a value cannot be restored into its column's new type.
    """
    layouts = {(schema, name): Layout(**layout) for schema, name, layout in document.get("layouts", ())}
    changed = dict.fromkeys((schema, name) for step in document["steps"] for schema, name, _, _ in step)

    async def match(name: Name) -> tuple[Table, Matching, list[Any]] | None:
        try:
            table = await source.table(name)
        except Rejected as error:
            if name in changed or error.code != ErrorCode.INVALID_SQL:
                raise
            return None
        if "select" not in table.rights:
            return None
        rows = _rows_of(name, (group for step in document["steps"] for group in step))
        if name in layouts:
            matching = await _match(source, table, layouts[name])
        else:
            matching = await _match_without_layout(source, table, rows, _rows_of(name, document["left"]))
        return table, matching, rows

    migration = Migration()
    for table, matching, rows in filter(None, await together(source.session, map(match, {**changed, **layouts}))):
        migration.names[table.schema, table.name] = matching.names
        _describe(migration, table, matching, rows)
        old_types = layouts.get((table.schema, table.name), Layout({})).types
        for old, new in matching.names.items():
            if old_types.get(old, "") not in ("", table.columns[new].type):
                saved = _saved_column(document, table, old, is_key=new in table.key)
                await _convert(migration, Retyping(source, table, table.columns[new], old_types[old], saved))
    return _translated(document, migration), migration


def _saved_column(document: Mapping[str, Any], table: Table, column: str, *, is_key: bool) -> SavedColumn:
    name = (table.schema, table.name)
    saved = SavedColumn()

    def values(*rows: Any) -> set[str]:
        return {row[column] for row in rows if row and row.get(column) is not None}

    for before, after, _, _ in _rows_of(name, (group for step in document["steps"] for group in step)):
        saved.restored |= values(before, after if is_key else None)
        saved.others |= values(after)
    for before, after, _, _ in _rows_of(name, document["left"]):
        saved.left |= values(after) if before is not None else set()
        saved.others |= values(before, after)
    for effect in document.get("side_effects", ()):
        if tuple(effect["table"]) == name:
            saved.others.update(*(values(before, after) for before, after, _ in effect["rows"]))
    return saved


async def _convert(migration: Migration, retyping: Retyping) -> None:
    converted = {old: new for old, new in (await retyping.converted()).items() if old != new}
    if converted:
        table = retyping.table
        migration.converted.setdefault((table.schema, table.name), {})[retyping.column.name] = converted
    if retyping.warning:
        migration.assumed.append(retyping.warning)


def _rows_of(name: Name, groups: Iterable[Any]) -> list[Any]:
    return [row for schema, table, _, rows in groups if (schema, table) == name for row in rows]


async def _match(source: RowSource, table: Table, old: Layout) -> Matching:
    new = await read_layout(source, table)
    if new.identity and not is_same_table(old, new):
        new = replace(new, sample=await read_sample(source, table))
    return match_columns(table, old, new)


async def _match_without_layout(source: RowSource, table: Table, rows: Sequence[Any], left: Sequence[Any]) -> Matching:
    """Releases up to 0.5.0 saved no layout. A deleted or inserted row still has all the columns in their order."""
    whole = [before for before, after, _, _ in rows if after is None]
    whole += [after for before, after, _, _ in left if before is None]
    if whole:
        hidden = [name for name in whole[0] if source.session.settings.hides(table.schema, table.name, name)]
        return await _match(source, table, Layout(dict.fromkeys(whole[0], ""), hidden))
    saved = {name for before, after, _, _ in rows for name in before or after}
    found = Matching({name: name for name in saved if name in table.columns})
    for name in sorted(saved - table.columns.keys()) if saved.issuperset(table.key) else ():
        written = [after for _, after, _, _ in left if after and name in after]
        holding = [each for each in await _holding(source, table, name, written) if each not in found.names.values()]
        if len(holding) == 1:
            found.names[name] = holding[0]
            found.assumed.add(name)
    return found


async def _holding(source: RowSource, table: Table, name: str, written: Sequence[Row]) -> list[str]:
    """Return the columns that have the values which an UPDATE left in the column `name`."""
    if all(len(str(row[name])) < _DISTINCTIVE_CHARS_MIN for row in written):
        return []
    current = await source.by_key(table, written)
    pairs = [(row[name], current.get(pick(row, table.key))) for row in written]
    is_hidden = source.session.settings.hides(table.schema, table.name, name)
    columns = table.hidden if is_hidden else table.columns
    return [each for each in columns if all(row and row[each] == value for value, row in pairs)]


def _describe(migration: Migration, table: Table, matching: Matching, rows: Sequence[Any]) -> None:
    """Only the columns that the undo writes matter to the approver."""
    deleted = dict.fromkeys(name for before, after, _, _ in rows if after is None for name in before)
    updated = dict.fromkeys(name for before, after, written, _ in rows if before and after for name in written)
    for name in deleted | updated:
        label = f"{table.label}.{name}"
        now = matching.names.get(name)
        if now is None:
            is_reused = name in table.columns
            migration.lost.append(f"{label} (the column that now has its name is another one)" if is_reused else label)
            if not matching.is_exact and _MAY_BE_RENAMED not in migration.assumed:
                migration.assumed.append(_MAY_BE_RENAMED)
        elif now != name and name in matching.assumed:
            migration.assumed.append(
                f"Remit assumes that {label} was renamed to {now}, and restores its values there. "
                f"Reject this undo if {now} is another column."
            )
        elif now != name:
            migration.renamed.append(f"{label} was renamed to {now} after the command.")
        elif name in matching.assumed and name in deleted:
            migration.assumed.append(
                f"{label} may have been dropped and added again after the command. The undo puts the old values in it."
            )


def _translated(document: Mapping[str, Any], migration: Migration) -> dict[str, Any]:
    found = dict(document)
    found["steps"] = [[_group(group, migration) for group in step] for step in document["steps"]]
    found["left"] = [_group(group, migration) for group in document["left"]]
    if "side_effects" in document:
        found["side_effects"] = [
            each | {"rows": _rows(each["rows"], migration, tuple(each["table"]))} for each in document["side_effects"]
        ]
    return found


def _group(group: Sequence[Any], migration: Migration) -> list[Any]:
    """A dropped part of the key gets no name, so that the key differs from the table's."""
    schema, table, key, rows = group
    own = migration.names.get((schema, table))
    key = key if own is None else [own.get(name, "") for name in key]
    return [schema, table, key, _rows(rows, migration, (schema, table))]


def _rows(rows: Sequence[Any], migration: Migration, table: Name) -> Sequence[Any]:
    if table not in migration.names:
        return rows
    names = migration.names[table]
    converted = migration.converted.get(table, {})

    def translated(row: Row | None) -> Row | None:
        if not row:
            return row
        renamed: dict[str, Any] = {names[name]: value for name, value in row.items() if name in names}
        for name in converted.keys() & renamed.keys():
            renamed[name] = converted[name].get(renamed[name], renamed[name])
        return renamed

    return [
        [translated(before), translated(after), [names[name] for name in written if name in names], *rest]
        for before, after, written, *rest in rows
    ]
