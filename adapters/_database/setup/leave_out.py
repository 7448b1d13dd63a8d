"""Decides which schemas, tables and columns agents must not see."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

from adapters._database.privacy.column_types import Types
from adapters._database.privacy.secret_names import looks_secret as looks_secret
from adapters._database.privacy.settings_tables import with_settings_tables
from adapters._database.settings import Settings
from adapters._database.setup.copies import DataFlow
from adapters._database.setup.plan import SetupError
from adapters._database.setup.survey import Relation

_JOURNAL_TABLES: Final = frozenset({"store_meta", "commands", "approvals"})
_Name = tuple[str, ...]


def with_leave_out(
    settings: Settings,
    relations: Sequence[Relation],
    leave_out: Sequence[str],
    include: Sequence[str],
    mask: Sequence[str] = (),
    flow: DataFlow | None = None,
) -> Settings:
    """Add the operator's choices, the columns that look secret, and whatever would reveal either of them."""
    flow = flow or DataFlow()
    tables = [each for each in relations if each.is_offered]
    names = all_names(tables)
    to_hide = {".".join(name) for word in leave_out for name in _resolve(word, names, "--leave-out")}
    to_show = [name for word in include for name in _resolve(word, names, "--include")]
    to_mask = {".".join(name) for word in mask for name in _resolve_mask(word, tables)} - to_hide
    included = (set(settings.include) | set(map(".".join, to_show))) - to_hide - to_mask
    hidden = (set(settings.leave_out) | to_hide | to_mask) - included
    masked = (set(settings.mask) | to_mask) - included - to_hide
    offered = set(names)
    while True:
        settings = settings.model_copy(update={"leave_out": tuple(sorted(hidden)), "include": tuple(sorted(included))})
        found = [name for table in tables for name in _implied(settings, table, flow.types)]
        found += [name for name in flow.copies(settings) if name in offered]
        implied = {".".join(name) for name in found if not settings.hides(*name)}
        if implied <= included:
            break
        hidden |= implied - included
    if blocked := next((name for name in to_show if settings.hides(*name)), None):
        problem = f"{'.'.join(blocked)} is left out by --leave-out, or as part of its table or schema."
        raise SetupError("usage", problem, "Include that too, or remove --include.")
    usable = {".".join(name) for name in names if not settings.hides(*name[:2])}
    if to_mask and not to_mask & usable:
        raise SetupError("usage", f"The table of {min(to_mask)} is left out.", "Include it, or remove --mask.")
    settings = with_settings_tables(settings, {name: flow.types[name] for name in flow.types if name in offered})
    return settings.model_copy(update={"mask": tuple(sorted(masked & usable))})


def without_missing_names(settings: Settings, relations: Sequence[Relation]) -> Settings:
    """Forget the left-out names that no longer exist. Until then, reads may assume that they were renamed."""
    known = {".".join(name).lower() for name in all_names(relations)}
    return settings.model_copy(
        update={"leave_out": tuple(each for each in settings.leave_out if each.lower() in known)}
    )


def all_names(relations: Sequence[Relation]) -> list[_Name]:
    """List the schemas, tables and columns that can be left out."""
    names: list[_Name] = []
    for table in relations:
        if table.is_offered:
            names += [(table.schema,), (table.schema, table.name)]
            names += [(table.schema, table.name, column) for column in table.columns]
    return list(dict.fromkeys(names))


def shown_tables(settings: Settings, relations: Sequence[Relation]) -> list[Relation]:
    """Return the tables and views that are not left out."""
    return [each for each in relations if each.is_offered and not settings.hides(each.schema, each.name)]


def usable_tables(settings: Settings, relations: Sequence[Relation]) -> set[tuple[str, str]]:
    """Return the shown tables on which setup can grant rights."""
    return {(each.schema, each.name) for each in shown_tables(settings, relations) if each.is_grantable}


def refuse_journal(settings: Settings, relations: Sequence[Relation]) -> None:
    """Raise SetupError if agents could reach a Remit journal."""
    for schema in {each.schema for each in relations if not settings.hides(each.schema)}:
        if {each.name for each in relations if each.schema == schema} >= _JOURNAL_TABLES:
            other_way = f", or add --leave-out {schema}" if settings.location.has_schemas else ""
            problem = "This database holds a Remit journal, which agents must not reach."
            raise SetupError("own_journal", problem, f"Choose your application's database{other_way}.")


def _resolve(word: str, names: Sequence[_Name], option: str) -> list[_Name]:
    """Match a whole name or one without its schema, and failing those, a column of any table. `*` is a wildcard."""
    pattern = word.lower().replace('"', "").replace("`", "").replace("[", "[[]")
    for starts in ((0, 1), (2,)):
        spellings = ((name, ".".join(name[start:]).lower()) for name in names for start in starts if start < len(name))
        if found := {name for name, spelling in spellings if fnmatchcase(spelling, pattern)}:
            return [name for name in found if name[:-1] not in found and name[:-2] not in found]
    close = get_close_matches(word, [".".join(name[1:] or name) for name in names], n=1)
    kinds = "column of a table" if option == "--mask" else "schema, table or column"
    forms = "COLUMN or TABLE.COLUMN" if option == "--mask" else "SCHEMA, TABLE or TABLE.COLUMN"
    fix = f'Did you mean "{close[0]}"?' if close else f"Use {forms}."
    raise SetupError("usage", f'{option} "{word}" matches no {kinds}.', fix)


def _resolve_mask(word: str, tables: Sequence[Relation]) -> list[_Name]:
    """Match columns of tables. A view or a partition that shows a masked column is left out instead."""
    stored = [table for table in tables if not table.sources and not table.parents]
    names = [name for name in all_names(stored) if len(name) == 3]
    return _resolve(word, names, "--mask")


def _implied(settings: Settings, table: Relation, types: Types) -> Iterator[_Name]:
    """A partition holds its parent's columns, and a view reads its tables with its owner's rights."""
    if any(settings.hides(*source) for source in (*table.parents, *table.sources)):
        yield (table.schema, table.name)
        if table.label not in settings.include:
            return
    for column in table.columns:
        name = (table.schema, table.name, column)
        inherited = [(*parent, column) for parent in table.parents]
        is_included = any(".".join(each) in settings.include for each in inherited)
        is_secret = looks_secret(column, table.name, types.get((table.schema, table.name)))
        if any(settings.hides(*each) for each in inherited) or (is_secret and not is_included):
            yield name
