"""Checks the links and tags of an edit for a plan's page, because its own gates run only after the approval."""

from dataclasses import dataclass, replace

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.links import link_warning
from execution.articles.publishing.steps.terms import check_tags
from execution.core.definition import CheckFinding
from execution.core.plans.projection import active_projection


@dataclass(frozen=True, slots=True, kw_only=True)
class SiteNotices:
    """`findings` stop the plan."""

    warnings: tuple[str, ...] = ()
    findings: tuple[CheckFinding, ...] = ()


async def preview_links_and_tags(site: WordPress, params: PublishParams, base: LivePost) -> SiteNotices:
    """Find the new links that lead nowhere, and the tags that the edit would create. Raises Unprepared."""
    projection = active_projection()
    if projection is not None and projection.stage != "proposal":
        return SiteNotices()  # nobody reads the warnings of a preview that is only compared
    warnings = []
    added = tuple(tag for tag in params.tags if tag not in base.tags)
    if added and "tags" in params.named and not params.undoes:  # an undo restores tags by their IDs
        new, findings = require_read_result(await check_tags(site.terms, replace(params, tags=added)))
        if findings:
            return SiteNotices(findings=tuple(findings))
        warnings += [f'Creates the tag "{added[position]}", which stays after an undo.' for position in new]
    if warning := await link_warning(site, params.site_links):
        warnings.append(warning)
    return SiteNotices(warnings=tuple(warnings))
