"""Which custom post types the account may edit. A plugin can give its type capabilities that an Editor lacks."""

from collections.abc import Collection, Mapping
from typing import Final

from adapters.http.system import HttpSystem
from adapters.wordpress.rest import API, WordPressReader
from capabilities.strict_json import JsonValue
from execution.ports import Severity, Symptom

TYPE_ROLE_ADVICE: Final = (
    "An Administrator can give the account a role that may, such as Shop Manager for WooCommerce's products."
)


async def editable_types(system: HttpSystem) -> Mapping[str, JsonValue] | None:
    """Return the description of each type that the account may edit, or None if the site does not say."""
    types = await WordPressReader(system).document(f"{API}/types", {"context": "edit"})
    return types if isinstance(types, dict) else None


async def check_post_types(system: HttpSystem, post_types: Collection[str]) -> list[Symptom]:
    """Report the configured types that the account cannot edit."""
    editable = await editable_types(system) if post_types else None
    if editable is None:
        return []
    return [
        Symptom(
            code="cannot_edit_type",
            severity=Severity.WARNING,
            detail=f'the account may not edit the post type "{name}", or the site does not have it',
            fix=f"Check post_types in remit.toml. {TYPE_ROLE_ADVICE}",
        )
        for name in post_types
        if name not in editable
    ]
