"""Recognizes by its name a new column that may have the data of one that is hidden or masked."""

from typing import Final

from adapters.database.privacy.identifiers import kind_by_name
from adapters.database.privacy.nouns import is_same_noun
from adapters.database.privacy.outline import name_digest, parse_outline
from adapters.database.privacy.secret_names import words
from adapters.database.settings import Settings

_PERSONS_REASONS: Final = ("chosen ", "may be ")


def chosen_names(settings: Settings) -> list[str]:
    """Return the left-out names that a person chose, and their possible successors. An edit by hand has no reason."""
    reasons = dict(entry.rpartition(": ")[::2] for entry in settings.reasons)
    return [name for name in settings.leave_out if name not in reasons or reasons[name].startswith(_PERSONS_REASONS)]


def protected_columns(settings: Settings) -> dict[str, str]:
    """Return the names of the columns that a person hid or that are masked, each with one as messages show it."""
    entries = (entry for entry in (*chosen_names(settings), *settings.mask) if entry.count(".") > 1)
    return {words(entry.rpartition(".")[2]): settings.location.label(entry) for entry in entries}


def contains_name(name: str, part: str) -> bool:
    """Whether a name has all words of another, in the singular or the plural."""
    own = words(name).split("_")
    return all(any(is_same_noun(word, each) for each in own) for word in words(part).split("_"))


def is_unseen_namesake(settings: Settings, name: tuple[str, str, str], type_name: str) -> bool:
    """Return whether a column is so new that no worker has seen it, and one will have it wait for a person."""
    schema, table, column = name
    if not settings.is_following or table.startswith("sqlite_"):
        return False
    if name_digest(column) in parse_outline(settings.schema_outline).get(name_digest(f"{schema}.{table}"), ()):
        return False
    if settings.hides(*name) or ".".join(name) in settings.include:
        return False
    is_identifier = settings.mask_identifiers is not False and bool(kind_by_name(table, column, type_name))
    return is_identifier or words(column) in protected_columns(settings)
