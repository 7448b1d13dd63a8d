"""The categories of an edit in a plan. Its own gates run only after the approval, so the plan's page checks them."""

from dataclasses import dataclass

from execution.articles.ports.categories import PRIMARY_CATEGORY, ManagesCategories
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.gates.fields import FIELD_REFUSED
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import FieldRefused, require_read_result
from execution.articles.publishing.site.primary_category import choose_primary
from execution.articles.publishing.steps.terms import check_categories
from execution.core.definition import CheckFinding


@dataclass(frozen=True, slots=True, kw_only=True)
class CategoryPreview:
    """`findings` stop the plan."""

    warnings: tuple[str, ...] = ()
    findings: tuple[CheckFinding, ...] = ()


async def preview_categories(site: WordPress, params: PublishParams) -> CategoryPreview:
    """Check the categories that an edit would create, and its primary one. Raises Unprepared."""
    sets_primary = PRIMARY_CATEGORY in (params.fields or {})
    if not (params.create_categories or sets_primary):
        return CategoryPreview()
    created, findings = require_read_result(await check_categories(site.terms, params))
    if findings:
        return CategoryPreview(findings=tuple(findings))
    warnings = [f'Creates the category "{each.label}", which stays after an undo.' for each in created]
    if not sets_primary:
        return CategoryPreview(warnings=tuple(warnings))

    post = require_read_result(await site.field_values(post_id=params.post_id or ""))
    try:
        await choose_primary(site.terms, params, post)
    except FieldRefused as refused:
        return CategoryPreview(
            findings=(CheckFinding(code=FIELD_REFUSED, where=refused.field, detail=refused.message),)
        )
    if isinstance(site.terms, ManagesCategories):
        slugs = require_read_result(await site.terms.category_slugs(post["categories"]))
        if any(f"/{slug}/" in post["url"] for slug in slugs.values()):
            warnings.append("The post's URL contains its category, and will follow the primary one.")
    return CategoryPreview(warnings=tuple(warnings))
