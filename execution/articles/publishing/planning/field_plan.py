"""Freeze the proposed author, date, parent, comment status, custom fields and language. No I/O."""

import re
from collections.abc import Collection, Mapping
from typing import Any, Final

from execution.articles.ports.search import DEFAULTS, seo_object
from execution.proposal import IntakeRefused
from execution.text.timestamps import InvalidTimestamp, format_in_zone, parse_instant, zone_named

NAMES: Final = ("author", "date", "parent", "comment_status", "custom_fields", "language", "primary_category")
_DAY: Final = re.compile(r"\d{4}-\d\d-\d\d")
_LOCAL_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d)?")


def proposed_fields(
    arguments: Mapping[str, Any], custom_fields: Collection[str], timezone: str
) -> dict[str, Any] | None:
    """Return the fields that the proposal names, or None. Raises IntakeRefused."""
    fields = {name: arguments[name] for name in NAMES if arguments.get(name)}
    if refused := [key for key in fields.get("custom_fields", ()) if key not in custom_fields]:
        allowed = ", ".join(custom_fields) or "none"
        detail = (
            f'The custom field "{refused[0]}" is not allowed on this site. Allowed: {allowed}. '
            "The user can add it to the site's custom_fields in remit.toml, also for ACF or a taxonomy."
        )
        raise IntakeRefused("invalid_argument", field="custom_fields", detail=detail)
    if "date" in fields:
        fields["date"] = _parse_post_date(fields["date"].strip(), timezone or "UTC")
    cleared = {name: DEFAULTS[name] for name in arguments.get("clear", ()) if name in DEFAULTS}
    if seo := seo_object(cleared) | (arguments.get("seo") or {}):
        fields["seo"] = seo
    return fields or None


def _parse_post_date(given: str, timezone: str) -> str:
    """A day without a time means noon, which is still that day if WordPress uses a nearby time zone."""
    if _DAY.fullmatch(given):
        given += "T12:00:00"
    if _LOCAL_TIME.fullmatch(given):
        given = f"{given.replace(' ', 'T')}:00"[:19] + f"[{timezone}]"
    try:
        return format_in_zone(parse_instant(given).replace(microsecond=0), zone_named(timezone))
    except InvalidTimestamp:
        detail = "`date` is not a valid date. Send a day such as 2024-05-03, or 2024-05-03T09:00:00+02:00."
        raise IntakeRefused("invalid_argument", field="date", detail=detail) from None
