"""Decides about the columns of card numbers, IBANs, and passport, tax and social security numbers."""

from collections.abc import Mapping, Sequence

from adapters.database.privacy.column_types import Types
from adapters.database.privacy.identifiers import kind_by_name
from adapters.database.privacy.nouns import is_same_noun
from adapters.database.privacy.secret_names import can_hold_text, looks_secret, words
from adapters.database.settings import Settings
from adapters.database.setup.copies import ColumnName
from adapters.database.setup.survey import Relation


def identifier_columns(
    settings: Settings, relations: Sequence[Relation], types: Types, sampled: Mapping[ColumnName, str]
) -> dict[str, str]:
    """Return the dotted names of those that nobody has decided about, each with the reason."""
    found = {}
    table_words = {word for table in relations for word in words(table.name).split("_")}
    for table in relations:
        if not table.is_offered or table.sources or table.parents:
            continue
        own_types = types.get((table.schema, table.name), {})
        for column in table.columns:
            name = (table.schema, table.name, column)
            type_name = own_types.get(column, "")
            kind = kind_by_name(table.name, column, type_name)
            if kind and not _is_reference(column, type_name, table_words):
                reason = f"named like {kind}"
            else:
                reason = f"filled with {sampled[name]}" if name in sampled else ""
            is_decided = not reason or settings.hides(*name) or ".".join(name) in settings.include
            if not (is_decided or looks_secret(column, table.name, own_types)):
                found[".".join(name)] = reason
    return found


def with_identifiers(settings: Settings, reasons: Mapping[str, str], *, can_mask: bool) -> Settings:
    """Mask these columns, or else leave them out. MySQL's masks cannot have a dot in a name."""
    masked = [name for name in reasons if can_mask and name.count(".") == 2]
    changes = {
        "leave_out": tuple(sorted({*settings.leave_out, *reasons})),
        "mask": tuple(sorted({*settings.mask, *masked})),
        "reasons": (*settings.reasons, *(f"{name}: {reason}" for name, reason in reasons.items())),
    }
    return settings.model_copy(update=changes)


def _is_reference(column: str, type_name: str, table_words: set[str]) -> bool:
    """In a shop, `tax_id` is often the key of a tax rate."""
    noun, _, ending = words(column).rpartition("_")
    if ending != "id" or noun.endswith("national"):
        return False
    return not can_hold_text(type_name) or any(is_same_noun(noun.rpartition("_")[2], word) for word in table_words)
