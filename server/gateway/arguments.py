"""Tool arguments: their schemas, normalization and validation errors.

One pydantic model per tool provides the published schema, the validation and the documentation. Unknown arguments are
refused. Validation runs before the caller is authorized, so errors name the argument and never echo its value. Schemas
are flat (no references, no unions), because some hosts support neither.
"""

import difflib
import json
import re
import unicodedata
from collections.abc import Mapping, Sized
from functools import cache
from typing import Annotated, Any, Final, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    ValidationError,
    ValidationInfo,
    WithJsonSchema,
)
from pydantic_core import PydanticCustomError

from _remit.error_codes import ErrorCode
from capabilities import strict_json
from execution.core.calls.tools import BASE_PREFIX
from execution.text.invisible_chars import has_misleading_chars
from execution.text.picture_advice import HOW_TO_UPLOAD
from execution.text.timestamps import TEXT_CHARS_MAX, InvalidTimestamp, parse_instant
from server.gateway.errors import GatewayRefused, Refusal, standard_refusal

QUERY_TOOL: Final = "query_command_status"
CONTENT_BYTES_MAX: Final = 1_048_576
TITLE_CHARS_MAX: Final = 200
WAIT_S_MAX: Final = 20
REASON: Final = "reason"
REQUEST_ID: Final = "request_id"
REQUEST_ID_CHARS_MAX: Final = 200
REQUEST_ID_META_KEYS: Final = (f"remit/{REQUEST_ID}", REQUEST_ID)
UNTIL_DONE_S: Final = 30
"""How long `until="done"` holds a call. Every release of `remit connect` waits at least 35 seconds for it."""
STRUCTURED_BYTES_MAX: Final = 65_536
NESTING_MAX: Final = 32

_ARGUMENT_NAME: Final = re.compile(r"[A-Za-z_]{1,32}")
_JSON_TYPES: Final[Mapping[str, type]] = {
    "array": list,
    "object": dict,
    "integer": int,
    "number": float,
    "boolean": bool,
}
_EDITS_ONLY: Final = ("replacements", "prepend", "append", "clear", "unpublish")
_AS_JSON: Final = "_json"
"""OpenAI's strict mode allows only declared keys. A model then sends the others as JSON text in this one."""
_FREE_OBJECT_ARGUMENTS: Final = ("structured_data", "custom_fields", "more_edits")
_PAGE_URL: Final = re.compile(r"(https?://[a-z0-9.-]+(?::[0-9]{1,5})?)([/?][^\s<>\"#\\]*)?", re.IGNORECASE)
_SEGMENT: Final = r"^[a-z0-9][a-z0-9._-]{0,63}$"
_ULID: Final = r"_[0-7][0-9a-hjkmnp-tv-z]{25}$"


class StrictArguments(BaseModel):
    """Base class: no unknown arguments, no implicit conversion, no input values in errors."""

    model_config = ConfigDict(extra="forbid", strict=True, hide_input_in_errors=True, frozen=True)


def _validate_single_line(text: str) -> str:
    """Normalize to NFC, and refuse characters that could make an approver misread the text."""
    if has_misleading_chars(text):
        raise PydanticCustomError("hidden_character", "Remove line breaks and control, direction and tag characters")
    return unicodedata.normalize("NFC", text)


def _validate_slug(text: str, info: ValidationInfo) -> str:
    """An existing post may have any slug that WordPress allows; the planner validates those."""
    existing = info.data.get("take_over") or info.data.get("base_version") or info.data.get("version", 1) > 1
    if not existing and not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", text):
        raise PydanticCustomError("invalid_slug", "Correct or remove it")
    return _validate_single_line(text)


def _validate_excerpt(text: str, info: ValidationInfo) -> str:
    """An excerpt that was read may have several lines."""
    if not (info.data.get("base_version") or "").startswith(BASE_PREFIX):
        return _validate_single_line(text)
    return "".join(
        part if part.isspace() and part.isascii() else _validate_single_line(part)
        for part in re.split(r"([\r\n\t]+)", text)
    )


def _required_title(title: str | None, info: ValidationInfo) -> str | None:
    """Only a whole article needs a title. `info.data` holds the valid arguments that are declared before it."""
    was_read = (info.data.get("base_version") or "").startswith(BASE_PREFIX)
    if title is None and not was_read and not any(map(info.data.get, _EDITS_ONLY)):
        raise PydanticCustomError("missing", "Field required")
    return title


def _validate_image_source(value: Any) -> Any:
    """Accept a media ID as a number, and bound the text before it is decoded."""
    if not isinstance(value, str):
        value = decode_as_schema_type(value, "integer")
        return str(value) if type(value) is int else value
    if len(value) > (2 * CONTENT_BYTES_MAX if value.startswith("data:") else 2_048):
        raise PydanticCustomError(ErrorCode.TOO_LARGE, "It is too large. {advice}", {"advice": HOW_TO_UPLOAD})
    return value if value.startswith("data:") else _validate_single_line(value)


def _id_as_text(value: Any) -> Any:
    """Reads return IDs as numbers, and models send them back that way."""
    return str(value) if type(value) is int else value


def _require_stored_image(source: str) -> str:
    if source.startswith("artifact://sha256/") and not re.fullmatch(r"artifact://sha256/[0-9a-f]{64}", source):
        raise PydanticCustomError("invalid_reference", "Write a stored image as artifact://sha256/<64 hex digits>")
    return source


def _reject_nul(text: str) -> str:
    if "\x00" in text:
        raise PydanticCustomError("hidden_character", "Remove the NUL character")
    return text


def _normalize_timestamp(text: str) -> str:
    """Normalize a time to RFC 3339 in UTC, so that equal instants have equal fingerprints."""
    try:
        return parse_instant(text).isoformat().replace("+00:00", "Z")
    except InvalidTimestamp as error:
        raise PydanticCustomError("not_a_moment", "{why}", {"code": error.code, "why": str(error)}) from None


def _require_plain_json(value: dict[str, Any]) -> dict[str, Any]:
    try:
        size = len(json.dumps(value, ensure_ascii=False, allow_nan=False).encode())
    except ValueError, UnicodeEncodeError:
        raise PydanticCustomError(ErrorCode.NOT_JSON, "Numbers must be finite and strings valid Unicode") from None
    if size > STRUCTURED_BYTES_MAX:
        raise PydanticCustomError(ErrorCode.TOO_LARGE, f"Send at most {STRUCTURED_BYTES_MAX} bytes of JSON")
    return value


Segment = Annotated[str, Field(pattern=_SEGMENT)]
_SINGLE_LINE: Final = AfterValidator(_validate_single_line)
"""It must follow the limit on the length. Normalizing a long run of accents takes quadratic time."""
Title = Annotated[str, Field(min_length=1, max_length=TITLE_CHARS_MAX), _SINGLE_LINE]
Term = Annotated[str, Field(min_length=1, max_length=100), _SINGLE_LINE]
Link = Annotated[str, Field(min_length=1, max_length=2_048), _SINGLE_LINE]
Reference = Annotated[str, Field(max_length=500), BeforeValidator(_id_as_text), _SINGLE_LINE]
Terms = Annotated[tuple[Term, ...], Field(strict=False, max_length=30)]
Links = Annotated[tuple[Link, ...], Field(strict=False, max_length=50)]
Lists = Annotated[tuple[Segment, ...], Field(strict=False, max_length=10)]
CommandId = Annotated[str, Field(pattern=r"^cmd" + _ULID)]
Preview = Annotated[bool, Field(description="Only describe what would happen, and propose nothing.")]
RepeatOf = Annotated[
    CommandId | None, Field(description="ID of a finished command to run a second time. Omit it when you retry.")
]
WaitSeconds = Annotated[
    int,
    Field(ge=0, le=WAIT_S_MAX, description="Seconds to wait for a result before the call returns."),
]


Clearable = Literal[
    "excerpt",
    "meta_description",
    "featured_image",
    "tags",
    "categories",
    "seo.title",
    "seo.keyphrase",
    "seo.canonical",
    "seo.index",
    "seo.social",
    "structured_data",
    "sources",
]


class Replacement(StrictArguments):
    """One replacement in the content of a post."""

    old: str = Field(min_length=1)
    new: Annotated[str, AfterValidator(_reject_nul)] = Field(max_length=CONTENT_BYTES_MAX)
    all: bool | None = None

    @classmethod
    def inline_schema(cls) -> dict[str, Any]:
        """Return its schema without references. Strict clients send null for an optional value."""
        return {
            "type": "object",
            "properties": {"old": {"type": "string"}, "new": {"type": "string"}, "all": {"type": ["boolean", "null"]}},
            "required": ["old", "new"],
            "additionalProperties": False,
        }


Replacements = Annotated[
    tuple[Annotated[Replacement, WithJsonSchema(Replacement.inline_schema())], ...], Field(strict=False, max_length=50)
]


def _list_as_graph(value: Any) -> Any:
    """JSON-LD can also be a list of objects, which means the same as a graph of them."""
    items = decode_as_schema_type(value, "array")
    if not isinstance(items, list) or not items or not all(isinstance(item, dict) for item in items):
        return value
    return {"@context": items[0].get("@context"), "@graph": items}


def _validate_canonical(url: str) -> str:
    found = _PAGE_URL.fullmatch(url.strip())
    if found is None:
        raise PydanticCustomError(
            ErrorCode.INVALID_URL, "Send a full URL such as https://example.com/page/, without a #"
        )
    return found[1].lower() + (found[2] or "/")


class _Seo(StrictArguments):
    """How a post appears in search engines."""

    title: Title | None = None
    keyphrase: Title | None = None
    canonical: Annotated[Link, AfterValidator(_validate_canonical)] | None = None
    index: bool | None = None


def _given_seo(value: Any) -> Any:
    """Drop blank members, as for other arguments. Only `clear` empties a field."""
    if not isinstance(value, dict):
        return value
    if "description" in value:
        raise PydanticCustomError("misplaced", "Send the description as `meta_description`")
    return normalize_arguments(_Seo, value) or None


_SEO_SCHEMA: Final = WithJsonSchema(
    {
        "type": "object",
        "properties": {
            name: {"type": ["boolean" if name == "index" else "string", "null"]} for name in _Seo.model_fields
        },
        "additionalProperties": False,
    }
)
_AS_JSON_SCHEMA: Final = {"type": "string", "description": "This object as JSON text, if you cannot add other keys."}
_FREE_OBJECT: Final = WithJsonSchema({"type": "object", "properties": {_AS_JSON: _AS_JSON_SCHEMA}})
_PlainObject = Annotated[dict[str, Any], AfterValidator(_require_plain_json), _FREE_OBJECT]
_JsonLd = Annotated[_PlainObject, BeforeValidator(_list_as_graph)]
MoreEdits = Annotated[
    Annotated[tuple[Annotated[dict[str, Any], _FREE_OBJECT], ...], Field(strict=False, max_length=50)] | None,
    Field(
        description=(
            "Edits of other posts, under the same approval. Each item has that post's `edit.arguments` and its changes."
        )
    ),
]
PlanTitle = Annotated[Title | None, Field(description="With `more_edits`: what the whole job does, in one line.")]
Undo = Annotated[
    CommandId | None,
    Field(description="ID of a finished command to reverse, or of a waiting one to cancel. Send it alone."),
]


class PublishOptions(StrictArguments):
    """The arguments of propose_publish that are about the whole call, and not about one post."""

    more_edits: MoreEdits = None
    plan_title: PlanTitle = None
    undo: Undo = None
    preview: Preview = False
    repeat_of: RepeatOf = None
    wait_seconds: WaitSeconds = 3


class ProposePublish(StrictArguments):
    """Arguments of propose_publish."""

    article_id: Segment = Field(
        description="Your name for the article, the same in all its versions. Use a-z, 0-9, . _ -"
    )
    version: int = Field(
        ge=1,
        le=1_000_000,
        description="1 for a new article. For a change, the version in `edit.arguments` or a status's `next_version`.",
    )
    site: Segment = Field(description="The site's name. query_command_status with detail=detailed lists the names.")
    base_version: Annotated[str, Field(min_length=1, max_length=200)] | None = Field(
        default=None,
        description="The state of the post that an edit starts from. Copy it from `edit.arguments` of a read.",
    )
    replacements: Replacements | None = Field(
        default=None,
        description=(
            "In an edit, passages of the content to replace. `old` must occur exactly once, unless `all` is true."
        ),
    )
    prepend: Annotated[str, AfterValidator(_reject_nul)] | None = Field(
        default=None, min_length=1, description="In an edit, text to add before the content."
    )
    append: Annotated[str, AfterValidator(_reject_nul)] | None = Field(
        default=None, min_length=1, description="In an edit, text to add after the content."
    )
    clear: Annotated[tuple[Clearable, ...], Field(strict=False, max_length=12)] | None = Field(
        default=None, description="In an edit, the fields to empty. An empty value does not clear a field."
    )
    unpublish: bool = Field(
        default=False,
        description="Turn a published or scheduled post into a draft. Do not combine it with changes or `more_edits`.",
    )
    redirect_to: Annotated[str, Field(max_length=1_000), _SINGLE_LINE] | None = Field(
        default=None,
        description="With `unpublish`, the URL on the same site to send the post's readers to.",
    )
    more_edits: MoreEdits = None
    plan_title: PlanTitle = None
    undo: Undo = None
    title: Annotated[Title | None, AfterValidator(_required_title)] = Field(
        default=None,
        validate_default=True,
        description="The post's title, as plain text. Required, except in an edit.",
    )
    content: Annotated[str, AfterValidator(_reject_nul)] | None = Field(
        default=None,
        min_length=1,
        description=(
            "The post's whole text without its title, by default up to 256 KiB. "
            "Write a picture as ![alt](media:ID) or ![alt](URL)."
        ),
    )
    payload_ref: Annotated[str, Field(max_length=200, pattern=r"^artifact://[a-z0-9][a-z0-9./_-]*$")] | None = Field(
        default=None, description="A stored text to use instead of `content`, as artifact://sha256/HASH."
    )
    content_format: Literal["markdown", "html", "blocks", "text"] = Field(
        default="markdown",
        description="The format of the text that you send. `blocks` is WordPress block markup.",
    )
    post_type: Annotated[str, Field(max_length=20)] | None = Field(
        default=None, description="What to publish: post (the default), page, or a custom post type's name."
    )
    take_over: bool = Field(
        default=False,
        description="Replace the post at `slug` although someone else created it. Set it only if the user asks.",
    )
    slug: Annotated[str, Field(max_length=200), AfterValidator(_validate_slug)] | None = Field(
        default=None,
        description="The last part of the post's URL, such as plum-jam-2. The default comes from the title.",
    )
    excerpt: Annotated[str, Field(max_length=1_000), AfterValidator(_validate_excerpt)] | None = Field(
        default=None, description="The summary shown in lists of posts, as plain text."
    )
    meta_description: Annotated[str, Field(max_length=320), _SINGLE_LINE] | None = Field(
        default=None, description="The description that search engines show for the post."
    )
    seo: Annotated[Annotated[_Seo, _SEO_SCHEMA] | None, BeforeValidator(_given_seo)] = Field(
        default=None,
        description=(
            "Settings for search engines: the SEO title, the focus keyphrase, the canonical URL, and whether to index"
            " the post."
        ),
    )
    categories: Terms | None = Field(
        default=None, description='Names of all the post\'s categories. Write a subcategory as "Tea > Green".'
    )
    primary_category: Reference | None = Field(
        default=None, description="Which of the post's categories is its main one, as used in its URL."
    )
    tags: Terms | None = Field(default=None, description="Names of all the post's tags, which may include new ones.")
    featured_image: (
        Annotated[str, BeforeValidator(_validate_image_source), AfterValidator(_require_stored_image)] | None
    ) = Field(
        default=None,
        description=(
            "The post's main picture: a media ID, a URL, a data: URL, or the reference that a POST to /uploads returns."
        ),
    )
    featured_image_alt: Annotated[str, Field(max_length=200), _SINGLE_LINE] | None = Field(
        default=None,
        description="Alt text for a `featured_image` that is not in the media library yet.",
    )
    structured_data: _JsonLd | None = Field(
        default=None,
        description="The post's complete JSON-LD. To change it, send all of it: `replacements` do not reach it.",
    )
    sources: Links | None = Field(
        default=None,
        description="URLs of the article's sources. Only the approver sees them, unless `show_sources` is true.",
    )
    show_sources: bool = Field(default=False, description="Also list `sources` in the article for its readers.")
    publish_at: Annotated[str, Field(max_length=TEXT_CHARS_MAX), AfterValidator(_normalize_timestamp)] | None = Field(
        default=None,
        description=(
            "A future time to publish at, such as 2026-12-01T09:00:00+01:00 or 2026-12-01T09:00:00[Europe/Berlin]."
        ),
    )
    replace_scheduled: bool = Field(
        default=False, description="Cancel an earlier version of this article that is approved and waits for its time."
    )
    notify: Lists | None = Field(
        default=None, description="Names of configured mailing lists to notify after publishing, not email addresses."
    )
    skip_steps: Annotated[tuple[Segment, ...], Field(strict=False, max_length=20)] | None = Field(
        default=None,
        description="Steps that normally follow a publication, to leave out this time. Set it only if the user asks.",
    )
    author: Reference | None = Field(default=None, description="The post's author, as a WordPress user's name or ID.")
    date: Reference | None = Field(
        default=None,
        description="A past date to show on the post, such as 2024-05-03. To schedule it, use `publish_at`.",
    )
    parent: Reference | None = Field(
        default=None, description='The parent of a page, by URL, title or ID. "none" moves the page to the top level.'
    )
    comment_status: Literal["open", "closed"] | None = Field(
        default=None, description="Whether readers may comment on the post."
    )
    custom_fields: _PlainObject | None = Field(
        default=None,
        description=(
            "Values of post meta, ACF fields and custom taxonomies, by name. "
            "query_command_status with read=fields lists them."
        ),
    )
    language: Reference | None = Field(
        default=None, description="The post's language code on a multilingual site, such as de."
    )
    status: Literal["draft", "publish"] | None = Field(
        default=None,
        description=(
            "Whether to save a draft or publish. "
            "By default, a new article is published and an edit keeps the post's status."
        ),
    )
    preview: Preview = False
    repeat_of: RepeatOf = None
    wait_seconds: WaitSeconds = 3


class ProposeProvisioning(StrictArguments):
    """Arguments of propose_provisioning."""

    application_id: Segment = Field(description="ID of the customer's application, e.g. a-1042.")
    version: int = Field(ge=1, le=1_000_000, description="The version of the application that the customer signed.")
    service: Segment = Field(description="Configured name of the service, e.g. broadband.")
    preview: Preview = False
    repeat_of: RepeatOf = None
    wait_seconds: WaitSeconds = 3


ALL_CHANGES: Final = "*"


class QueryCommandStatus(StrictArguments):
    """Arguments of query_command_status."""

    command_id: CommandId | None = Field(
        default=None, description="ID of the command whose status you want. A proposal returns it."
    )
    idempotency_key: Annotated[str, Field(min_length=1, max_length=400)] | None = Field(
        default=None, description="Find a command by the `idempotency_key` in its status."
    )
    request_id: str | None = Field(default=None, description="Find your latest command with this ticket or job ID.")
    detail: Literal["concise", "detailed"] = Field(
        default="concise",
        description=(
            "`detailed` adds every step to a status. Without an ID, it adds the names and limits that you may use."
        ),
    )
    cursor: Annotated[str, Field(max_length=36, pattern=r"^([0-9]+|cmd_[0-9a-z]{26}(\.[0-9]+)?)$")] | None = Field(
        default=None, description="The `cursor` of a result, to get its next page. Repeat the other arguments."
    )
    wait_seconds: int = Field(
        default=0, ge=0, le=WAIT_S_MAX, description="Seconds to wait for the command to end or to need a person."
    )
    until: Literal["done"] | None = Field(
        default=None,
        description="Wait up to 30 seconds for the command to end. A new approval link is returned at once.",
    )
    attempt: int | None = Field(
        default=None, ge=0, description="With `until`, the number of this wait: 1, then 2, and so on."
    )
    article_id: Segment | None = Field(
        default=None, description="Get the status of this article's latest command, and its `next_version`."
    )
    object_id: Link | None = Field(
        default=None, description="Get the status of the latest command on this object, such as an order."
    )
    site: Segment | None = Field(
        default=None, description="Limit the query to the site, service or place with this name."
    )
    for_edit: bool = Field(
        default=False,
        description="Add `edit` to a command's status, with the arguments for proposing its next version.",
    )
    unfinished: bool = Field(default=False, description="List only the commands that are waiting or running.")
    search: Link | None = Field(
        default=None,
        description="Words or a URL to find on the whole site and in your proposals. It also narrows a `read`.",
    )
    changes: Annotated[Link, BeforeValidator(lambda given: ALL_CHANGES if given is True else given)] | None = Field(
        default=None,
        description=(
            "Who changed a row, from what to what, and who approved. `item 41`, a SKU or table; `*` with command_id."
        ),
    )
    post: Annotated[Link, BeforeValidator(lambda given: str(given) if type(given) is int else given)] | None = Field(
        default=None,
        description="URL, ID or title of a post or page to read. The result has the `edit.arguments` for changing it.",
    )
    read: (
        Literal["posts", "pages", "parts", "categories", "tags", "authors", "media", "missing_alt", "fields", "seo"]
        | None
    ) = Field(
        default=None,
        description=(
            "What to list from the site. `parts` are footers, patterns and menus, `missing_alt` pictures without alt "
            "text, `fields` custom fields, and `seo` the posts' search settings."
        ),
    )
    category: Reference | None = Field(default=None, description="List the posts in the category with this name or ID.")
    tag: Reference | None = Field(default=None, description="List the posts that have the tag with this name or ID.")


def parse_arguments[A: StrictArguments](model: type[A], given: Mapping[str, Any], *, is_proposal: bool = False) -> A:
    """Normalize and validate the arguments of a call. Raises GatewayRefused."""
    arguments = normalize_arguments(model, given)
    check_nesting(arguments)
    try:
        return model.model_validate(arguments)
    except ValidationError as error:
        properties = input_schema(model)["properties"]
        if is_proposal:
            properties = with_proposal_options(properties)
        raise GatewayRefused(explain_validation_error(error, properties)) from None


def with_proposal_options(properties: Mapping[str, Any]) -> dict[str, Any]:
    """Add the names that every proposal takes. They are removed before validation, but a refusal must list them."""
    return {**properties, **{name: {} for name in (REQUEST_ID, REASON) if name not in properties}}


def check_nesting(arguments: Mapping[str, Any]) -> None:
    """Raise GatewayRefused if the values are nested too deeply."""
    if nested_too_deep(arguments, NESTING_MAX):
        raise GatewayRefused(
            standard_refusal("invalid_argument", fix=f"Nest values at most {NESTING_MAX} levels deep.")
        )


def normalize_arguments(model: type[StrictArguments], given: Mapping[str, Any]) -> dict[str, Any]:
    """Undo what MCP hosts do to arguments: decode JSON strings, and drop nulls and empty optional strings.

    An argument whose schema type is string is never decoded, so a title such as `[1]` or `null` stays text.
    """
    types, arguments = _schema_types(model), {}
    for name, value in given.items():
        if name not in types:
            arguments[name] = value
        elif model.model_fields[name].is_required() or not _is_blank_argument(name, value):
            arguments[name] = decode_as_schema_type(value, types[name])
            if name in _FREE_OBJECT_ARGUMENTS:
                arguments[name] = _expand_free_objects(arguments[name])
    return {name: value for name, value in arguments.items() if value is not None}


def _expand_free_objects(value: Any) -> Any:
    if isinstance(value, list):
        return [_expand_json_key(item) for item in value]
    return _expand_json_key(value)


def _expand_json_key(value: Any) -> Any:
    """Text that is no JSON object is returned as it is, and fails validation."""
    if not isinstance(value, dict) or _AS_JSON not in value:
        return value
    others = {key: member for key, member in value.items() if key != _AS_JSON}
    decoded = decode_as_schema_type(value[_AS_JSON] or {}, "object")
    if not isinstance(decoded, dict):
        return value[_AS_JSON]
    return (decoded | others) or None


def _is_blank_argument(name: str, value: Any) -> bool:
    """Content is identified by its hash, so its whitespace is significant."""
    return isinstance(value, str) and not (value if name == "content" else value.strip())


@cache
def _schema_types(model: type[StrictArguments]) -> Mapping[str, str]:
    return {name: schema["type"] for name, schema in input_schema(model)["properties"].items()}


def decode_as_schema_type(value: Any, schema_type: str) -> Any:
    """Return the value in its schema type if it has exactly one such reading, otherwise unchanged."""
    wanted, decoded = _JSON_TYPES.get(schema_type), value
    if wanted is None:
        return value
    if isinstance(value, str):
        text = value.lower() if wanted is bool else value
        try:
            decoded = strict_json.loads(
                text.encode(), bytes_max=CONTENT_BYTES_MAX, values_max=STRUCTURED_BYTES_MAX, allow_floats=True
            )
        except strict_json.StrictJsonError, UnicodeEncodeError:
            return value
        if type(decoded) is wanted:
            refuse_rounded_numbers(text)
    if wanted is int and isinstance(decoded, float) and decoded.is_integer():
        return int(decoded)  # JSON Schema counts 1.0 as an integer, and some hosts have only floats
    fits = type(decoded) is wanted or (wanted is float and type(decoded) is int)
    return decoded if decoded is None or fits else value


def refuse_rounded_numbers(json_text: str) -> None:
    """Raise GatewayRefused if decoding this valid JSON loses digits, as `parse_message` does for a whole request."""
    try:
        json.loads(json_text, parse_float=strict_json.exact_float)
    except strict_json.StrictJsonError:
        fix = "A number has more digits than a 64-bit float holds. Round it, or send it to a field that takes a string."
        raise GatewayRefused(standard_refusal("invalid_argument", field="arguments", fix=fix)) from None


def input_schema(model: type[StrictArguments]) -> dict[str, Any]:
    """The model's JSON schema, flat: an optional value is simply not required."""
    schema = model.model_json_schema()
    properties = {name: _flatten_schema(found) for name, found in schema["properties"].items()}
    return {
        "type": "object",
        "properties": properties,
        "required": schema.get("required", []),
        "additionalProperties": False,
    }


def nested_too_deep(value: Any, levels: int) -> bool:
    """Whether containers are nested more than `levels` deep. Iterative, so it cannot exhaust the stack."""
    waiting = [(value, levels)]
    while waiting:
        item, left = waiting.pop()
        if isinstance(item, dict | list):
            if left == 0:
                return True
            children = item.values() if isinstance(item, dict) else item
            waiting += [(child, left - 1) for child in children if isinstance(child, dict | list)]
    return False


def _flatten_schema(found: dict[str, Any]) -> dict[str, Any]:
    flat = {key: value for key, value in found.items() if key not in ("title", "anyOf")}
    if flat.get("default", 0) is None:
        del flat["default"]
    for variant in found.get("anyOf", ()):
        if variant.get("type") != "null":
            flat = variant | flat
    return flat


def explain_validation_error(error: ValidationError, properties: Mapping[str, Any]) -> Refusal:
    """Describe the first error. `properties` are those of the tool's schema."""
    every = error.errors(include_input=True, include_url=False, include_context=True)
    # a misspelled name explains the other errors
    first = next((found for found in every if found["type"] == "extra_forbidden"), every[0])
    location, kind, context = first["loc"], first["type"], first.get("ctx", {})
    message = first["msg"].removeprefix("Value error, ").rstrip(".")
    if kind == "string_too_short" and context["min_length"] == 1:
        message = "It must not be empty"
    if not location:
        return standard_refusal("invalid_argument", fix=f"The arguments are invalid: {message}.")
    if kind == "extra_forbidden" and len(location) == 1:
        return _unknown_argument_refusal(str(location[0]), list(properties))
    field = ".".join(str(part)[:64] for part in location)
    description = properties.get(str(location[0]), {}).get("description", "")
    if kind == "not_a_moment":  # the message has its own examples
        description = ""
    others = dict.fromkeys(f"`{each['loc'][0]}`" for each in every if each["loc"][0] != location[0])
    if others:
        description += f" Also missing or invalid: {', '.join(others)}."
    if kind == "missing":
        return standard_refusal(
            "missing_argument", field=field, fix=f"Add the required argument `{field}`. {description}".strip()
        )
    limit = context.get("max_length", context.get("le", context.get("ge", context.get("min_length"))))
    return standard_refusal(
        _CODES.get(context.get("code", kind), "invalid_argument"),
        field=field,
        limit=limit if isinstance(limit, int) else None,
        actual=_measured_size(first["input"], kind),
        fix=f"`{field}` is invalid. {_PLAIN.get(kind, message)}. {description}".strip(),
    )


_CODES: Final = {
    "string_too_long": "too_long",
    "too_long": "too_long",
    "time_does_not_exist": "time_does_not_exist",
    "time_is_ambiguous": "time_is_ambiguous",
}
_PLAIN: Final = {
    "string_pattern_mismatch": "The value has the wrong format",
    "string_type": "Send a string",
    "string_too_long": "Shorten it to `limit` characters",
    "too_long": "Shorten the list to `limit` items",
    "int_type": "Send a whole number",
    "int_from_float": "Send a whole number",
    "bool_type": "Send true or false",
    "tuple_type": "Send a JSON list, also for a single item",
    "dict_type": "Send a JSON object",
    "string_unicode": "The string is not valid Unicode",
}


def _measured_size(given: Any, kind: str) -> int | None:
    """Return the length or number that broke a limit."""
    if kind in ("string_too_long", "string_too_short", "too_long", "too_short"):
        return len(given) if isinstance(given, Sized) else None
    return (
        given
        if kind in ("greater_than_equal", "less_than_equal") and type(given) is int and abs(given) < 2**53
        else None
    )


def _unknown_argument_refusal(name: str, known: list[str]) -> Refusal:
    """The name is quoted only if it looks like an argument name, so that arbitrary text is never echoed."""
    problem = f"Unknown argument `{name}`." if _ARGUMENT_NAME.fullmatch(name) else "Unknown argument."
    near = next(iter(difflib.get_close_matches(name[:64], known, n=1, cutoff=0.6)), None)
    advice = f"Did you mean `{near}`?" if near else "Remove it."
    return standard_refusal(
        "unknown_argument", field=near, fix=f"{problem} {advice} Valid arguments: {', '.join(known)}."
    )
