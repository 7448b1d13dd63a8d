"""Turn proposed field values into those that the site stores."""

import json
import math
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import parse_qs, unquote, urlsplit

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import META
from execution.articles.ports.site_structure import PostSchema, SiteEntry, SiteStructure
from execution.articles.text.advice import GIVE_EDITOR_ROLE
from execution.core.host_obstacles import USERS_BLOCKED
from execution.core.outcomes import CannotTell, FailureClass, Unprepared
from execution.text.phrases import with_agent_advice, with_remedy

CANDIDATES_SHOWN_MAX: Final = 5
_SCALARS: Final = {"integer": (int,), "number": (int, float), "boolean": (bool,)}


class FieldRefused(Exception):
    """The site cannot take this value. The message says why and how to correct it."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field
        self.message = message


def require_read_result[T](found: T | CannotTell) -> T:
    """Return the result of a read. Raises Unprepared if it failed, so that the engine runs the gate again."""
    if isinstance(found, CannotTell):
        raise Unprepared(FailureClass.TRANSIENT, found.code, retry_after_s=found.retry_after_s)
    return found


async def find_author(site: SiteStructure, reference: str) -> SiteEntry:
    """Match an ID, a full name, a user's slug, or one word of a name. Raises FieldRefused."""
    wanted, listed = reference.casefold(), await site.authors(reference)
    if isinstance(listed, CannotTell) and listed.code in (ErrorCode.HTTP_404, ErrorCode.HTTP_403, USERS_BLOCKED):
        raise FieldRefused("author", "The site hides its users from the REST API. Remove author.")
    found = [
        each for each in require_read_result(listed) if wanted in (str(each.entry_id), each.name.casefold(), each.slug)
    ]
    found = found or [each for each in require_read_result(listed) if wanted in each.name.casefold().split()]
    if len(found) != 1:
        problem = "Several authors match" if found else "No author is named"
        fix = 'List them with query_command_status (read "authors") and send a full name or an ID.'
        raise FieldRefused("author", with_agent_advice(f'{problem} "{reference}".', fix))
    if not require_read_result(await site.may_assign(found[0].entry_id)):
        problem = "Remit's WordPress account can publish only under its own name."
        raise FieldRefused("author", with_remedy(problem, GIVE_EDITOR_ROLE, "Or remove author."))
    return found[0]


async def find_parent(site: SiteStructure, reference: str) -> SiteEntry:
    """Match a published page by its ID, URL, path, slug or title. Raises FieldRefused."""
    try:
        url = urlsplit(reference)
    except ValueError:
        url = urlsplit("")
    page_id, path = parse_qs(url.query).get("page_id", [reference])[0], _normalized_path(url.path)
    found = (
        list(require_read_result(await site.published({"include": page_id})))
        if page_id.isascii() and page_id.isdecimal()
        else []
    )
    if not found and path != "/":
        pages = require_read_result(await site.published({"slug": path.rpartition("/")[2]}))
        paths = {each: _normalized_path(urlsplit(each.url).path) for each in pages}
        found = [each for each in pages if paths[each] == path]
        found = found or [each for each in pages if paths[each].endswith(path) or _normalized_path(each.slug) == path]
    if not found:
        pages = require_read_result(
            await site.published({"search": reference.replace("&", " "), "orderby": "relevance"})
        )
        found = [each for each in pages if each.name.casefold() == reference.casefold()]
    if len(found) > 1:
        urls = ", ".join(each.url for each in found[:CANDIDATES_SHOWN_MAX])
        raise FieldRefused("parent", f'Several pages match "{reference}". Set parent to one of: {urls}')
    if not found:
        raise FieldRefused("parent", f'No published page matches "{reference}". Set parent to its URL or ID.')
    return found[0]


def _normalized_path(text: str) -> str:
    return f"/{unquote(text).strip('/').lower()}"


def custom_values(schema: PostSchema, proposed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values in their registered types, as the site will report them back. Raises FieldRefused."""
    values = {}
    for key, value in proposed.items():
        if key not in schema.custom_fields:
            remedy = 'An administrator can register the field with show_in_rest ("Show in REST API" in ACF).'
            fix = 'Or remove it. query_command_status lists the fields (read "fields").'
            message = f'The REST API has no custom field "{key}" for the type "{schema.post_type}".'
            raise FieldRefused("custom_fields", with_remedy(message, remedy, fix))
        try:
            values[META + key] = convert_to_json_type(value, schema.custom_fields[key])
        except ValueError, OverflowError, RecursionError:
            message = f'The custom field "{key}" needs a value of the type {schema.custom_fields[key]}.'
            raise FieldRefused("custom_fields", message) from None
    return values


def convert_to_json_type(value: Any, json_type: str) -> Any:
    """Return the value in that type, also if it was sent as text. Raises ValueError."""
    if json_type == "string" and isinstance(value, str | int | float):
        return value if isinstance(value, str) else json.dumps(value)
    if json_type in _SCALARS:
        value = json.loads(value) if isinstance(value, str) else value
        value = int(value) if isinstance(value, float) and value.is_integer() else value  # as PHP writes 4.0
        if type(value) in _SCALARS[json_type] and math.isfinite(value):
            return value
    if (json_type, type(value)) in (("array", list), ("object", dict)):
        return value
    raise ValueError(json_type)
