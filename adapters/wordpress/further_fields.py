"""The fields of a post that a person can set in its editor, and that Remit writes only if a proposal names them."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from adapters.wordpress.custom_fields import added_values
from adapters.wordpress.search_fields import SEO_META_KEYS
from execution.articles.ports.post_fields import META

_SETTINGS: Final = ("sticky", "format", "template", "ping_status", "menu_order")
_OWN_META: Final = "_remit_"
_SAME_SAVE: Final = timedelta(minutes=1)


def further_fields(row: Mapping[str, Any]) -> dict[str, Any]:
    """Read them from a row of context=edit. The fields of SEO plugins have names of their own."""
    fields = {name: row[name] for name in _SETTINGS if name in row}
    meta = row.get("meta")
    for key, value in meta.items() if isinstance(meta, dict) else ():
        if key not in SEO_META_KEYS and not key.startswith(_OWN_META):
            fields[META + key] = value
    return {**fields, **added_values(row), "date": _chosen_date(row)}


def _chosen_date(row: Mapping[str, Any]) -> str:
    """A draft's date moves with every save, unless someone has set it. Publishing sets it too."""
    try:
        distance = abs(datetime.fromisoformat(row["date"]) - datetime.fromisoformat(row["modified"]))
    except KeyError, TypeError, ValueError:
        return ""
    return str(row["date"]) if distance > _SAME_SAVE and row.get("status") != "publish" else ""
