"""Extends what a person left out to the new tables and columns that may hold the same data.

Nobody reviews these decisions before they apply, so a name in doubt is left out.
"""

from collections.abc import Collection, Iterator, Sequence

from adapters.database.privacy.namesakes import chosen_names, contains_name
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import NEW_SCHEMA
from adapters.database.setup.leave_out import all_names, matching_names
from adapters.database.setup.renames import Outline
from adapters.database.setup.survey import Relation

_Reasons = Iterator[tuple[str, str]]


def with_left_out(settings: Settings, reasons: dict[str, str]) -> Settings:
    """Leave out more names. Those that are already decided keep their decision and its reason."""
    added = sorted(reasons.keys() - {*settings.leave_out, *settings.include})
    changes = {
        "leave_out": tuple(sorted({*settings.leave_out, *added})),
        "reasons": (*settings.reasons, *(f"{name}: {reasons[name]}" for name in added)),
    }
    return settings.model_copy(update=changes)


def with_inherited_choices(settings: Settings, configured: Settings, tables: Sequence[Relation]) -> Settings:
    """`settings` has followed the renames, but still has the earlier outline."""
    outline = Outline(settings.schema_outline)
    names = all_names(tables)
    existing = {".".join(name) for name in names}
    new_names = [name for name in names if len(name) > 1 and not outline.has(*name)]
    chosen = chosen_names(settings)
    reasons = dict(_new_schemas(configured, tables, existing))
    for entry in chosen:
        if entry not in existing:
            reasons.update(_successors(settings, entry, tables, outline))
    reasons.update(_copies(settings, set(chosen), tables, outline))
    for pattern in configured.leave_out_patterns:
        for name in matching_names(pattern, new_names):
            reasons[".".join(name)] = "chosen with --leave-out or --mask"
    # A name can return after a rename or a drop, as when a migration is rolled back.
    for entry in existing.intersection(configured.leave_out):
        reasons[entry] = configured.reason_for(entry) or "chosen with --leave-out"
    return with_left_out(settings, reasons)


def _new_schemas(configured: Settings, tables: Sequence[Relation], existing: Collection[str]) -> _Reasons:
    if not configured.location.has_schemas:
        return
    gone = [entry for entry in configured.leave_out if "." not in entry and entry not in existing]
    for schema in {table.schema for table in tables}.difference(configured.followed_schemas):
        yield schema, f"may be {gone[0]} under a new name" if gone else NEW_SCHEMA


def _successors(settings: Settings, entry: str, tables: Sequence[Relation], outline: Outline) -> _Reasons:
    """Yield what a name may have become if it has just vanished and no rename explains that."""
    reason = f"may be {settings.location.label(entry)} under a new name"
    label, _, column = entry.rpartition(".")
    was_column = outline.has_column(label, column)
    is_table_gone = outline.has_table(entry) or (was_column and all(table.label != label for table in tables))
    for table in tables:
        added = outline.new_columns(table)
        similar = [name for name in added if was_column and contains_name(name, column)]
        yield from ((f"{table.label}.{name}", reason) for name in similar)
        if is_table_gone and not similar and not outline.has_table(table.label):
            yield table.label, reason


def _copies(settings: Settings, chosen: set[str], tables: Sequence[Relation], outline: Outline) -> _Reasons:
    """A migration in steps, or a tool that rebuilds a table, makes a copy while the original still exists."""
    changed = [(table, added) for table in tables if (added := outline.new_columns(table))]
    for original in tables:
        is_hidden = not chosen.isdisjoint((original.label, original.schema))
        columns = [name for name in original.columns if f"{original.label}.{name}" in chosen]
        if not (is_hidden or columns):
            continue
        reason = f"may be a copy from {settings.location.label(original.label)}"
        for table, added in changed:
            if not _resembles(table, original):
                continue
            if is_hidden and not outline.has_table(table.label):
                yield table.label, reason
            for name in added:
                if any(contains_name(name, column) for column in columns):
                    yield f"{table.label}.{name}", reason


def _resembles(table: Relation, original: Relation) -> bool:
    shared = set(table.columns).intersection(original.columns)
    has_most_columns = 2 * len(shared) > max(len(table.columns), len(original.columns))
    return has_most_columns or contains_name(table.name, original.name)
