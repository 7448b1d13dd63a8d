"""Remember which search fields have no effect on a site.

A theme or an unknown plugin can ignore what Remit stores, and only a public page shows that. So the receipt of each
write records which of its fields the page printed, and the latest record of a field speaks for the site.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from execution.articles.ports.search import CANONICAL, DESCRIPTION, INDEX, TITLE
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.search.support import planned_values
from execution.store.connection import Connection
from execution.store.objects.site_receipts import latest_receipt_values

_CONSEQUENCES: Final = {
    TITLE: "Search engines will probably get another title.",
    DESCRIPTION: "Search engines will probably not get this description.",
    CANONICAL: "Search engines will probably not get this canonical URL.",
    INDEX: "It will probably not change whether search engines list this page.",
}


def effect_keys(values: Mapping[str, Any]) -> dict[str, str]:
    """Return the receipt's key for each field whose value a page should print."""
    keys = {name: f"printed:{name}" for name in (TITLE, DESCRIPTION, CANONICAL) if values.get(name)}
    if values.get(INDEX) is not None:
        # A site that never prints noindex agrees with every `true`, which says nothing about `false`.
        keys[INDEX] = "printed:index" if values[INDEX] else "printed:noindex"
    return keys


def ignored_field_warnings(conn: Connection, tenant: str, site: str, keys: Mapping[str, str]) -> dict[str, str]:
    """Return a warning for each field that the site did not print the last time. `keys` come from `effect_keys`."""
    if not keys:
        return {}
    was_printed = latest_receipt_values(conn, tenant, site, keys.values())
    return {name: _warning(name) for name, key in keys.items() if was_printed.get(key) is False}


def warnings_for_plans(conn: Connection, tenant: str, plans: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return those warnings for the fields that the frozen plans write. Each field is looked up once."""
    fields: set[tuple[str, str, str]] = set()
    for params in map(PublishParams.of, plans):
        for name, key in effect_keys(planned_values(params)).items():
            fields.add((params.site, name, key))
    warnings: list[str] = []
    for site, name, key in sorted(fields):
        warnings.extend(ignored_field_warnings(conn, tenant, site, {name: key}).values())
    return warnings


def _warning(name: str) -> str:
    return (
        f"{name} had no effect on the public page when Remit last checked it on this site. {_CONSEQUENCES[name]} "
        "Set it in WordPress, in the plugin or theme that prints the page's tags."
    )
