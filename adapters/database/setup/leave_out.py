"""Decides which schemas, tables and columns agents must not see."""

from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

from adapters.database.privacy.column_types import Types
from adapters.database.privacy.secret_names import looks_secret
from adapters.database.privacy.settings_tables import with_settings_tables
from adapters.database.settings import Settings
from adapters.database.setup.copies import ColumnName, DataFlow
from adapters.database.setup.plan import Request, SetupError
from adapters.database.setup.survey import Relation
from remit import ErrorCode

_JOURNAL_TABLES: Final = frozenset({"store_meta", "commands", "approvals"})
_Name = tuple[str, ...]


def with_choices(settings: Settings, relations: Sequence[Relation], request: Request) -> Settings:
    """Add the operator's choices to the saved ones."""
    tables = [each for each in relations if each.is_offered]
    names = all_names(tables)
    to_hide = {".".join(name) for word in request.leave_out for name in _resolve(word, names, "--leave-out")}
    to_show = {".".join(name) for word in request.include for name in _resolve(word, names, "--include")}
    to_mask = {".".join(name) for word in request.mask for name in _resolve_mask(word, tables)} - to_hide
    included = (set(settings.include) | to_show) - to_hide - to_mask
    chosen = {
        "leave_out": (set(settings.leave_out) | to_hide | to_mask) - included,
        "leave_out_patterns": {*settings.leave_out_patterns, *request.leave_out, *request.mask} - {*request.include},
        "include": included,
        "mask": (set(settings.mask) | to_mask) - included - to_hide,
        "only": _allowed(settings, tables, request) if settings.only or request.only else (),
    }
    reasons = (*settings.reasons, *(f"{name}: chosen with --leave-out" for name in to_hide))
    reasons += tuple(f"{name}: chosen with --mask" for name in to_mask)
    return settings.model_copy(update={key: tuple(sorted(chosen[key])) for key in chosen} | {"reasons": reasons})


def with_implied(
    settings: Settings,
    relations: Sequence[Relation],
    flow: DataFlow,
    sampled: Mapping[ColumnName, str],
    request: Request | None = None,
) -> Settings:
    """Leave out the columns that look secret or hold secrets, and whatever would reveal something that is left out."""
    tables = [each for each in relations if each.is_offered]
    names = all_names(tables)
    offered: set[_Name] = set(names)
    only = settings.only
    settings = settings.model_copy(update={"only": ()})
    reasons = dict(entry.rpartition(": ")[::2] for entry in settings.reasons)
    while True:
        found: dict[_Name, str] = dict.fromkeys(flow.copies(settings), "may hold a copy of something that is left out")
        found.update(each for table in tables for each in _implied(settings, table, flow.types))
        found.update(sampled.items())
        implied = {".".join(name): why for name, why in found.items() if name in offered}
        reasons = implied | reasons
        new = {".".join(name) for name in found if name in offered and not settings.hides(*name)} - {*settings.include}
        if not new:
            break
        settings = settings.model_copy(update={"leave_out": tuple(sorted({*settings.leave_out, *new}))})
    if request is not None:
        _require_effect(settings, tables, request)
    kept = tuple(f"{name}: {reasons[name].replace(': ', ', ')}" for name in settings.leave_out if name in reasons)
    settings = settings.model_copy(update={"only": only, "reasons": kept})
    settings = with_settings_tables(settings, {name: flow.types[name] for name in flow.types if name in offered})
    masked = {".".join(name) for name in names if ".".join(name) in settings.mask and _is_maskable(settings, name)}
    return settings.model_copy(update={"mask": tuple(sorted(masked))})


def _is_maskable(settings: Settings, name: _Name) -> bool:
    return settings.allows(*name) and not settings.hides(*name[:2])


def _require_effect(settings: Settings, tables: Sequence[Relation], request: Request) -> None:
    """Raise SetupError if something that is left out overrides --include or --mask."""
    names = all_names(tables) if request.include else []
    to_show = (name for word in request.include for name in _resolve(word, names, "--include"))
    if blocked := next((name for name in to_show if settings.hides(*name)), None):
        problem = f"{'.'.join(blocked)} is left out by --leave-out, or as part of its table or schema."
        raise SetupError(ErrorCode.USAGE, problem, "Include that too, or remove --include.")
    to_mask = [name for word in request.mask for name in _resolve_mask(word, tables) if ".".join(name) in settings.mask]
    if to_mask and all(settings.hides(*name[:2]) for name in to_mask):
        problem = f"The table of {'.'.join(min(to_mask))} is left out."
        raise SetupError(ErrorCode.USAGE, problem, "Include it, or remove --mask.")


def _names_to_allow(settings: Settings, tables: Sequence[Relation], request: Request) -> set[str]:
    """Skip an argument that matches something on the allow list, or repeating it would add what a migration added."""
    names = all_names(tables)
    hidden = {name for word in request.leave_out for name in _resolve(word, names, "--leave-out")}
    matches_by_argument = [
        *(_resolve(word, names, "--only") for word in request.only),
        *(_resolve(word, names, "--include") for word in request.include),
        *(set(_resolve_mask(word, tables)) - hidden for word in request.mask),
    ]
    named: set[str] = set()
    for matches in matches_by_argument:
        if not (settings.only and any(settings.allows(*name) for name in matches)):
            named.update(".".join(name) for name in matches)
    return named


def _allowed(settings: Settings, tables: Sequence[Relation], request: Request) -> set[str]:
    """List each column by itself, so that no later setup adds those of a migration. A partition follows its parent."""
    named = _names_to_allow(settings, tables, request)
    allowed = set(settings.only)
    for table in tables:
        is_named = not named.isdisjoint((table.schema, table.label))
        allowed |= {name for name in (f"{table.label}.{each}" for each in table.columns) if is_named or name in named}
    while True:
        inherited = {
            f"{table.label}.{column}"
            for table in tables
            for parent in table.parents
            for column in table.columns
            if ".".join((*parent, column)) in allowed
        }
        if inherited <= allowed:
            return allowed
        allowed |= inherited


def without_missing_names(settings: Settings, relations: Sequence[Relation]) -> Settings:
    """Forget the left-out names that no longer exist. Until then, reads may assume that they were renamed."""
    known = {".".join(name).lower() for name in all_names(relations)}
    leave_out = tuple(each for each in settings.leave_out if each.lower() in known)
    reasons = tuple(each for each in settings.reasons if each.rpartition(": ")[0].lower() in known)
    return settings.model_copy(update={"leave_out": leave_out, "reasons": reasons})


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


def matching_names(word: str, names: Sequence[_Name]) -> list[_Name]:
    """Match a whole name or one without its schema, and failing those, a column of any table. `*` is a wildcard."""
    pattern = word.lower().replace('"', "").replace("`", "").replace("[", "[[]")
    for starts in ((0, 1), (2,)):
        spellings = ((name, ".".join(name[start:]).lower()) for name in names for start in starts if start < len(name))
        if found := {name for name, spelling in spellings if fnmatchcase(spelling, pattern)}:
            return [name for name in found if name[:-1] not in found and name[:-2] not in found]
    return []


def _resolve(word: str, names: Sequence[_Name], option: str) -> list[_Name]:
    if matches := matching_names(word, names):
        return matches
    close = get_close_matches(word, [".".join(name[1:] or name) for name in names], n=1)
    kinds = "column of a table" if option == "--mask" else "schema, table or column"
    forms = "COLUMN or TABLE.COLUMN" if option == "--mask" else "SCHEMA, TABLE or TABLE.COLUMN"
    fix = f'Did you mean "{close[0]}"?' if close else f"Use {forms}."
    raise SetupError(ErrorCode.USAGE, f'{option} "{word}" matches no {kinds}.', fix)


def _resolve_mask(word: str, tables: Sequence[Relation]) -> list[_Name]:
    """Match columns of tables. A view or a partition that shows a masked column is left out instead."""
    stored = [table for table in tables if not table.sources and not table.parents]
    names = [name for name in all_names(stored) if len(name) == 3]
    return _resolve(word, names, "--mask")


def _implied(settings: Settings, table: Relation, types: Types) -> Iterator[tuple[_Name, str]]:
    """A partition holds its parent's columns, and a view reads its tables with its owner's rights."""
    if source := next((each for each in (*table.parents, *table.sources) if settings.hides(*each)), None):
        yield (table.schema, table.name), f"shows {settings.location.label('.'.join(filter(None, source)))}"
        if table.label not in settings.include:
            return
    for column in table.columns:
        name = (table.schema, table.name, column)
        inherited = [(*parent, column) for parent in table.parents]
        is_included = any(".".join(each) in settings.include for each in inherited)
        if any(settings.hides(*each) for each in inherited):
            yield name, "left out of its parent table"
        elif not is_included and looks_secret(column, table.name, types.get((table.schema, table.name))):
            yield name, "named like a secret"
