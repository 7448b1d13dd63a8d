"""Decides which schemas, tables and columns agents must not see."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

from adapters._database.settings import Settings
from adapters._database.setup_survey import Relation
from adapters._database.setup_url import SetupError

_SECRET_NAME: Final = re.compile(
    r"(^|_)(pass(words?|wd|phrase|code|hash)?|password(hash|salt|digest)|pwd?|secrets?|token|salt|credentials?|otp|totp"
    r"|(api|access|secret|private|signing|encryption|session|auth|activation)_?key|(recovery|backup)_codes?|cvv|cvc)"
    r"\d*($|_)"
)
_HARMLESS_NAME: Final = re.compile(
    r"^(is|has|must|needs?|requires?)_|_(at|on|id|date|time|count|type|rate|enabled|required|expires|expiry|changed)$"
)
_Name = tuple[str, ...]


def looks_secret(column: str) -> bool:
    """Return whether a column is named like a password, a token or a key."""
    words = re.sub(r"[\W_]+", "_", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", column)).lower()
    return bool(_SECRET_NAME.search(words)) and not _HARMLESS_NAME.search(words)


def with_leave_out(
    settings: Settings, relations: Sequence[Relation], leave_out: Sequence[str], include: Sequence[str]
) -> Settings:
    """Add the operator's choices, the columns that look secret, and whatever would reveal either of them."""
    tables = [each for each in relations if each.is_offered]
    names = all_names(tables)
    to_hide = {".".join(name) for word in leave_out for name in _resolve(word, names, "--leave-out")}
    to_show = [name for word in include for name in _resolve(word, names, "--include")]
    included = (set(settings.include) | set(map(".".join, to_show))) - to_hide
    hidden = (set(settings.leave_out) | to_hide) - included
    while True:
        settings = settings.model_copy(update={"leave_out": tuple(sorted(hidden)), "include": tuple(sorted(included))})
        implied = {
            ".".join(name) for table in tables for name in _implied(settings, table) if not settings.hides(*name)
        }
        if implied <= included:
            break
        hidden |= implied - included
    if blocked := next((name for name in to_show if settings.hides(*name)), None):
        problem = f"{'.'.join(blocked)} is left out by --leave-out, or as part of its table or schema."
        raise SetupError("usage", problem, "Include that too, or remove --include.")
    return settings


def all_names(relations: Sequence[Relation]) -> list[_Name]:
    """List the schemas, tables and columns that can be left out."""
    names: list[_Name] = []
    for table in relations:
        if table.is_offered:
            names += [(table.schema,), (table.schema, table.name)]
            names += [(table.schema, table.name, column) for column in table.columns]
    return list(dict.fromkeys(names))


def _resolve(word: str, names: Sequence[_Name], option: str) -> list[_Name]:
    """Match a whole name or one without its schema, and failing those, a column of any table. `*` is a wildcard."""
    pattern = word.lower().replace('"', "").replace("[", "[[]")
    for starts in ((0, 1), (2,)):
        spellings = ((name, ".".join(name[start:]).lower()) for name in names for start in starts if start < len(name))
        if found := {name for name, spelling in spellings if fnmatchcase(spelling, pattern)}:
            return [name for name in found if name[:-1] not in found and name[:-2] not in found]
    close = get_close_matches(word, [".".join(name[1:] or name) for name in names], n=1)
    fix = f'Did you mean "{close[0]}"?' if close else "Use SCHEMA, TABLE or TABLE.COLUMN."
    raise SetupError("usage", f'{option} "{word}" matches no schema, table or column.', fix)


def _implied(settings: Settings, table: Relation) -> Iterator[_Name]:
    """A partition holds its parent's columns, and a view reads its tables with its owner's rights."""
    if any(settings.hides(*source) for source in (*table.parents, *table.sources)):
        yield (table.schema, table.name)
        if table.label not in settings.include:
            return
    for column in table.columns:
        name = (table.schema, table.name, column)
        inherited = [(*parent, column) for parent in table.parents]
        is_included = any(".".join(each) in settings.include for each in inherited)
        if any(settings.hides(*each) for each in inherited) or (looks_secret(column) and not is_included):
            yield name
