"""Quoting, and the names of what setup creates.

The marker table is in the application's database, because a dump or a replica must hold the markers together with the
rows that they vouch for. The procedure and the views are in another database if the owner may create one.
"""

import hashlib
import re
from typing import Final

from adapters.database.mysql.address import parse_address
from adapters.database.settings import Settings

_OWN_SUFFIX: Final = re.compile(r"_(writes|masked_[0-9a-f]+)$")
_GENERATED_PREFIX: Final = re.compile(r"remit_[\w-]+_[a-z0-9]{6}")


def quoted(*name: str) -> str:
    """Return a qualified identifier that works in every `sql_mode`."""
    return ".".join("`" + part.replace("`", "``") + "`" for part in name)


def literal(text: str) -> str:
    """Return a string literal for a session in which backslashes escape, as in all of Remit's."""
    escaped = text.replace("\\", "\\\\").replace("'", "''").replace("\0", "\\0")
    return f"'{escaped}'"


def database_name(settings: Settings) -> str:
    """Return the name of the application's database."""
    return parse_address(settings.url).database


def remit_database(settings: Settings) -> str:
    """Return the name of the database with the catalog procedure and the masking views."""
    return parse_address(settings.url).remit_database or database_name(settings)


def companion_database(settings: Settings, suffix: str) -> str:
    """Return a database name that a replica's pattern for all of the application's tables matches too."""
    return f"{database_name(settings)}.{suffix}"


def has_own_database(settings: Settings) -> bool:
    """Return whether setup generated the name of Remit's database, so that nothing else uses it."""
    prefix = settings.marker_schema
    is_named_after_prefix = remit_database(settings) in (prefix, companion_database(settings, prefix))
    return is_named_after_prefix and bool(_GENERATED_PREFIX.fullmatch(prefix))


def own_name(settings: Settings, suffix: str) -> str:
    """Return the plain name of one of Remit's objects."""
    return f"{settings.marker_schema}_{suffix}"


def own_object(settings: Settings, suffix: str) -> str:
    """Return the qualified and quoted name of one of Remit's objects in the application's database."""
    return quoted(database_name(settings), own_name(settings, suffix))


def grant_procedure_name(settings: Settings) -> str:
    """Return the qualified and quoted name of the procedure that follows migrations."""
    return quoted(remit_database(settings), own_name(settings, "grant"))


def is_own_name(marker_prefix: str, table: str) -> bool:
    """Return whether a table or view is Remit's. That includes those of other homes which use the same database."""
    prefix, count = _OWN_SUFFIX.subn("", table.lower())
    return count > 0 and (prefix == marker_prefix.lower() or bool(_GENERATED_PREFIX.fullmatch(prefix)))


def masking_view(settings: Settings, table: str) -> str:
    """Return the plain name of the view with a table's pseudonyms. A name has at most 64 characters."""
    return own_name(settings, f"masked_{hashlib.sha256(table.encode()).hexdigest()[:12]}")


def is_masking_view(settings: Settings, name: str) -> bool:
    """Return whether `masking_view` gives this name to some table."""
    return name.startswith(own_name(settings, "masked_"))


def masked_tables(settings: Settings) -> list[str]:
    """Return the tables that have a masked column."""
    names = (entry.removeprefix(f"{database_name(settings)}.") for entry in settings.mask)
    return sorted({name.rpartition(".")[0] for name in names})
