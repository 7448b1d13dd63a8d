"""Tells an agent which custom fields it may set, and what a post has in those of ACF and of custom taxonomies."""

from collections.abc import Collection, Mapping
from typing import Any

from adapters.wordpress.custom_fields import added_values, describe_acf_field
from adapters.wordpress.rest import PER_PAGE, WordPressReader
from adapters.wordpress.structure import WordPressStructure
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.text_fields import plain_text
from execution.articles.ports.custom_fields import TERMS, added_field_name
from execution.core.outcomes import CannotTell


async def fields_of_post(
    read: WordPressReader, row: Mapping[str, Any], allowed: Collection[str]
) -> dict[str, Any] | CannotTell:
    """Return the `custom_fields` and `added_fields` of a `LivePost`."""
    stored = added_values(row)
    meta = row.get("meta") or {}
    names = {key: name for key in allowed if key not in meta and (name := added_field_name(key, stored))}
    shown = {key: stored[name] for key, name in names.items()}
    for key in (key for key, name in names.items() if name.startswith(TERMS)):
        terms = await TermLookup(read.list_objects, key).term_names_by_id(shown[key])
        if isinstance(terms, CannotTell):
            return terms
        shown[key] = list(terms.values())
    return {"custom_fields": shown, "added_fields": {name: stored[name] for name in names.values()}}


async def fields_of_type(
    structure: WordPressStructure, allowed: Collection[str], search: str
) -> dict[str, Any] | CannotTell | None:
    """Describe a type's allowed fields. The others are only named, as they are in the site's public schema."""
    schema = await structure.schema()
    if schema is None or isinstance(schema, CannotTell):
        return schema
    described: dict[str, Any] = {}
    others = set(schema.added_fields)
    for key in allowed:
        name = added_field_name(key, schema.added_fields) or ""
        others.discard(name)
        if key in schema.custom_fields:
            described[key] = {"type": schema.custom_fields[key]}
        elif name.startswith(TERMS):
            taxonomy = await _describe_taxonomy(structure.read, key, search)
            if isinstance(taxonomy, CannotTell):
                return taxonomy
            described[key] = taxonomy
        elif name:
            described[key] = describe_acf_field(schema.added_fields[name])
    not_allowed = sorted(_key_of(name, schema.added_fields) for name in others)
    return {"post_type": schema.post_type, "custom_fields": described, "not_allowed": not_allowed}


def _key_of(name: str, names: Collection[str]) -> str:
    key = name.partition(".")[2]
    return key if added_field_name(key, names) == name else name


async def _describe_taxonomy(read: WordPressReader, taxonomy: str, search: str) -> dict[str, Any] | CannotTell:
    rows = await read.list_objects(taxonomy, {"context": "view", "_fields": "name", "search": search})
    if isinstance(rows, CannotTell):
        return rows
    terms = [plain_text(str(row.get("name"))) for row in rows if isinstance(row, dict)]
    more = {"more_terms": "Find them with `search`."} if len(rows) >= PER_PAGE else {}
    return {"type": "list of term names", "terms": terms, **more}
