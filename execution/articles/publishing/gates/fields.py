"""CHECK_POST_FIELDS: resolve the author, date, parent, custom fields and language before anything is written.

The receipt holds the values to send (`SITE_FIELDS`), the language, and a description of each for the approver.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.custom_fields import added_field_label
from execution.articles.ports.post_fields import FOOTNOTES, META, SITE_FIELDS
from execution.articles.ports.site_structure import SiteEntry, SiteStructure
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import (
    CHECK_FIELDS,
    DRAFT,
    PublishMode,
    PublishParams,
    proposed_seo,
    resolved_site_fields,
    status_of,
)
from execution.articles.publishing.site.custom_fields import CustomFields
from execution.articles.publishing.site.field_lookup import (
    FieldRefused,
    find_author,
    find_parent,
    require_read_result,
)
from execution.articles.publishing.site.languages import choose_language, has_language
from execution.articles.publishing.site.primary_category import choose_primary, replaces_categories
from execution.articles.publishing.site.search.guard import concerns_search, record_target
from execution.articles.publishing.site.search.support import check_search_fields
from execution.articles.publishing.site.target import resolved_params, site_of
from execution.core.command import StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.editor_changes import fields_changed_by_people
from execution.core.events import canonical
from execution.core.outcomes import CannotTell, Receipt
from execution.ports import Ports
from execution.text.phrases import with_agent_advice, with_remedy
from execution.text.timestamps import parse_instant

FIELD_REFUSED: Final = "field_refused"
_TOP_LEVEL: Final = ("0", "/", "none")
_PREVIOUS_CHARS_MAX: Final = 200
_LABELS: Final = {"date_gmt": "date", "comment_status": "comments", PRIMARY_CATEGORY: "primary category"}
_SCHEMA_NAMES: Final = {"featured_image": "featured_media"}
_OPTIONAL: Final = ("author", "parent", "comment_status", "excerpt", "categories", "tags", "featured_image")


@dataclass(slots=True)
class _FieldResolver:
    """`post` holds the fields of the post that will be overwritten, and is empty for a new one."""

    site: WordPress
    structure: SiteStructure
    params: PublishParams
    proposed: Mapping[str, Any]
    post: Mapping[str, Any]
    values: dict[str, Any] = field(default_factory=dict)
    shown: dict[str, str] = field(default_factory=dict)

    def put(self, name: str, value: Any, text: str, previous: object) -> None:
        self.values[name] = value
        changes = self.post and self.post.get(name) != value
        self.shown[name] = f"{text} (was: {str(previous)[:_PREVIOUS_CHARS_MAX]})" if changes else text

    async def check_schema(self) -> None:
        """WordPress silently ignores a field that the post type does not have."""
        schema, post_type = require_read_result(await self.structure.schema()), self.params.post_type
        if schema is None or schema.post_type != post_type or not {"title", "content"} <= schema.fields:
            fix = "An administrator can check its show_in_rest option, and its REST base in the site's post_types."
            problem = f'The REST API has no type "{post_type}" with a title and content.'
            raise FieldRefused("post_type", with_remedy(problem, fix))
        for name in _OPTIONAL:
            given = self.proposed.get(name) or getattr(self.params, name, None)
            if given and _SCHEMA_NAMES.get(name, name) not in schema.fields:
                raise FieldRefused(name, f'The post type "{post_type}" does not support {name}. Remove it.')
        custom = CustomFields(self.structure, schema, self.post, (self.params.edit or {}).get("stamps", ()))
        for each in await custom.resolve(self.proposed.get("custom_fields", {})):
            self.put(each.name, each.value, each.text, each.previous)

    async def resolve_author(self) -> None:
        author = await find_author(self.structure, self.proposed["author"].strip())
        before = require_read_result(await self.structure.authors(str(self.post["author"]))) if self.post else ()
        self.put("author", author.entry_id, author.name, before[0].name if before else "another user")

    async def resolve_parent(self) -> SiteEntry | None:
        if self.params.post_type == "post":
            raise FieldRefused(
                "parent", with_agent_advice("Posts have no parent.", 'Remove parent, or use post_type "page".')
            )
        reference, before = self.proposed["parent"].strip(), self.post.get("parent")
        page = None if reference.lower() in _TOP_LEVEL else await find_parent(self.structure, reference)
        if page is not None and self.post:
            below = self.post["url"].rstrip("/") + "/"
            if str(page.entry_id) == self.params.post_id or (
                page.url.startswith(below) and below.endswith(f"/{self.post['slug']}/")
            ):
                raise FieldRefused("parent", "A page cannot be moved below itself. Choose another parent.")
        listed = require_read_result(await self.structure.published({"include": str(before)})) if before else ()
        previous = listed[0].name if listed else before or "none"
        self.put("parent", page.entry_id if page else 0, f"{page.name}, {page.url}" if page else "none", previous)
        return page

    def resolve_date(self, context: StepContext) -> None:
        """WordPress schedules a post with a future date, and publishes a scheduled one that gets a past date."""
        text = self.proposed["date"]
        local = datetime.fromisoformat(text.partition("[")[0])
        now = datetime.fromtimestamp(context.accepted_at_ms // 1000, UTC)
        latest = max(now, parse_instant(self.params.publish_at)) if self.params.publish_at else now
        if status_of(context) == "future":
            if local <= now:
                raise FieldRefused(
                    "date", 'The post is scheduled. To publish it with a past date, add status "publish".'
                )
        elif local > latest:
            same_day = latest.astimezone(local.tzinfo).replace(microsecond=0)
            if same_day.date() != local.date() or "T12:00:00" not in text:
                raise FieldRefused(
                    "date",
                    with_agent_advice("The date is in the future.", "To schedule the post, use publish_at instead."),
                )
            local, text = same_day, same_day.isoformat()  # today's date, proposed before noon
        value = local.astimezone(UTC).replace(tzinfo=None).isoformat()
        self.put("date_gmt", value, text, f"{self.post.get('date_gmt')}Z")

    async def resolve_primary(self, site: WordPress) -> None:
        primary = await choose_primary(site.terms, self.params, self.post)
        if primary is None:
            return
        self.values[PRIMARY_CATEGORY] = primary.term_id
        is_kept = not self.post or (primary.term_id and primary.term_id == self.post.get(PRIMARY_CATEGORY))
        self.shown[PRIMARY_CATEGORY] = primary.name if is_kept else f"{primary.name} (was: {primary.previous})"
        if not replaces_categories(self.params):  # the draft needs them to show the URL, and the choice depends on them
            self.values["categories"] = self.post["categories"]

    async def receipt(self, context: StepContext) -> Receipt:
        proposed = self.proposed
        if self.params.rest_base or "custom_fields" in proposed:
            await self.check_schema()
        if "author" in proposed:
            await self.resolve_author()
        if "date" in proposed:
            self.resolve_date(context)
        if comments := proposed.get("comment_status"):
            self.put("comment_status", comments, comments, self.post.get("comment_status"))
        parent = await self.resolve_parent() if "parent" in proposed else None
        language = await choose_language(self.site, self.structure, self.params, self.post, parent)
        if language is not None or "language" in proposed:
            self.shown["language"] = language.name if language else "not set, because the site reports no languages"
        await self.resolve_primary(self.site.in_language(language.code) if language else self.site)
        data = {SITE_FIELDS: canonical(self.values), "shown": canonical(self.shown)}
        return Receipt(resource_id="fields", data={**data, "language": language.code if language else ""})


async def _check_fields(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    site, params = site_of(ports, context), resolved_params(context)
    if site.structure is None:
        return ()
    post = require_read_result(await site.field_values(post_id=params.post_id)) if params.post_id else {}
    try:
        return await _FieldResolver(site, site.structure, params, params.fields or {}, post).receipt(context)
    except FieldRefused as refused:
        return (CheckFinding(code=FIELD_REFUSED, where=refused.field, detail=refused.message),)


async def _check_all_fields(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    resolved = await _check_fields(ports, context) if _needs_field_resolution(context.params) else ()
    if isinstance(resolved, CannotTell) or (isinstance(resolved, tuple) and resolved):
        return resolved
    site = site_of(ports, context)
    params = resolved_params(context)
    if params.post_id is None and not (params.meta_description or proposed_seo(params.fields)):
        return resolved
    try:
        search = await record_target(site, params, await check_search_fields(site, params))
    except FieldRefused as refused:
        return (CheckFinding(code=FIELD_REFUSED, where=refused.field, detail=refused.message),)
    data = resolved.data if isinstance(resolved, Receipt) else {"language": ""}
    return Receipt(resource_id="fields", data={**data, **search}) if search else resolved


async def custom_field_findings(site: WordPress, params: PublishParams) -> tuple[CheckFinding, ...]:
    """Check the custom fields of an edit in a plan, whose own gate runs only after the approval."""
    proposed = params.fields or {}
    if site.structure is None or "custom_fields" not in proposed:
        return ()
    post = require_read_result(await site.field_values(post_id=params.post_id or ""))
    try:
        await _FieldResolver(site, site.structure, params, proposed, post).check_schema()
    except FieldRefused as refused:
        return (CheckFinding(code=FIELD_REFUSED, where=refused.field, detail=refused.message),)
    return ()


async def check_draft_language(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that the draft got its language. Polylang ignores it for a post type that it does not translate."""
    checked, structure = context.receipts.get(CHECK_FIELDS), site_of(ports, context).structure
    code = str(checked.data["language"]) if checked else ""
    if not code or structure is None or await has_language(structure, context.receipts[DRAFT].reference, code):
        return ()
    detail = with_remedy(
        f'The site did not give the draft the language "{code}".',
        f'An administrator can enable translations for the type "{params.post_type}" in Polylang.',
        "Or remove language.",
    )
    return (CheckFinding(code=FIELD_REFUSED, where="language", detail=detail),)


async def shown_settings(ports: Ports, context: StepContext) -> dict[str, Any]:
    """Return the resolved fields for the approval's subject. A new post that names none has the default language."""
    checked, structure = context.receipts.get(CHECK_FIELDS), site_of(ports, context).structure
    if checked is not None and "shown" not in checked.data:  # the gate checked only search fields
        checked = None
    shown = {} if checked is None else json.loads(str(checked.data["shown"]))
    if checked is None and structure is not None and resolved_params(context).post_id is None:
        languages = await structure.languages()
        for each in () if isinstance(languages, CannotTell) else languages:
            shown |= {"language": f"{each.name} (the site's default)"} if each.is_default else {}
    edited = context.revision.get("changed", ())  # an editor's value in the draft replaces the proposed one
    is_chosen = "categories" in fields_changed_by_people(context.revision)
    if is_chosen and not resolved_site_fields(context).get(PRIMARY_CATEGORY):
        shown.pop(PRIMARY_CATEGORY, None)  # it was to be one of the new categories
    labelled = {
        _LABELS.get(name, added_field_label(name) or name.replace(META, "custom field ", 1)): text
        for name, text in shown.items()
        if name not in edited
    }
    for label, text in (context.params.get("edit") or {}).get("shown", {}).items():
        if FOOTNOTES not in edited or not label.startswith("footnote "):
            labelled[label] = text
    return {"settings": labelled} if labelled else {}


def _needs_field_resolution(params: Mapping[str, Any]) -> bool:
    """Terms belong to a language. So does the default category, which replaces those that an update omits."""
    replaces_terms = "categories" in params["named"] if params.get("edit") else params["mode"] != PublishMode.FIRST
    return replaces_terms or any(params.get(name) for name in ("fields", "rest_base", "categories", "tags"))


CHECK_POST_FIELDS: Final[CheckGate[Ports]] = CheckGate(
    name=CHECK_FIELDS,
    check=_check_all_fields,
    reads=DRAFT,
    when=lambda params: _needs_field_resolution(params) or concerns_search(params),
    ends=frozenset({FIELD_REFUSED}),
    summary="look up the author, parent and language, and check the custom fields",
)
