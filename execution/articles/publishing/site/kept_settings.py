"""Describes the settings that an editor has saved in the draft of a new article, and that no proposal has named.

That draft becomes the post, so they are published although Remit does not write them.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from execution.articles.ports.custom_fields import added_field_label
from execution.articles.ports.post_fields import FURTHER_FIELDS, META


def kept_settings(changed: Sequence[str], values: Mapping[str, Any], *, sets_date: bool) -> dict[str, str]:
    """Return the changed fields that are WordPress's own, with their values in words.

    Plugins fill theirs at any save, which is no correction. With `sets_date`, Remit writes the date itself.
    """
    settings = {}
    for name in changed:
        is_custom = name.startswith(META) or bool(added_field_label(name))
        if not is_custom and not (name == "date" and sets_date):
            settings[name] = _in_words(name, values[FURTHER_FIELDS][name])
    return settings


def _in_words(name: str, value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if name == "date" and value:
        return f"{str(value).replace('T', ' ')}, in the site's time zone"
    return str(value or "default")
