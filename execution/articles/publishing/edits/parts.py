"""The checks, the approval and the pivot of an edit of a site's part, such as a synced pattern or the footer.

A part has no draft, so nothing is written before the approval. The pivot writes only while the part still has the
values that the agent read.
"""

from collections.abc import Mapping
from dataclasses import replace
from html import unescape
from typing import Any

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.site_parts import ALTERED, SiteParts, part_kind, writable_fields
from execution.articles.ports.sites import wordpress_sites
from execution.articles.publishing.edits.alt_text import alt_text_subject
from execution.articles.publishing.edits.undone_posts import restored_fields
from execution.articles.publishing.gates.checks import article_findings
from execution.articles.publishing.gates.edit_checks import changed_finding, findings_caused_by_edit
from execution.articles.publishing.gates.fields import FIELD_REFUSED
from execution.articles.publishing.gates.gates import subject_from_plan
from execution.articles.publishing.gates.pictures import pictures_to_approve
from execution.articles.publishing.params import PublishParams, article_of, artifact_ref, base_content, content_of
from execution.articles.publishing.site.links import gate_warnings
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.site.verification import with_stored_differences
from execution.articles.text.escaping import escape_text
from execution.core.command import StepContext
from execution.core.definition import CheckFinding, ThreeWayComparison
from execution.core.outcomes import BASE_CHANGED, Absent, CannotTell, Foreign, LookupResult, Present, require_value
from execution.core.request import Prepared
from execution.ports import Ports


def is_part_edit(params: Mapping[str, Any]) -> bool:
    """Return whether these frozen parameters edit a part of the site instead of a post."""
    return bool(params.get("edit") and part_kind(params["post_id"]))


async def part_findings(
    ports: Ports, params: PublishParams, base: str, content: str
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that the part is as it was read, with the content `base`, and that the site will store the edit."""
    parts, live = parts_of(ports, params), await _read(ports, params)
    if isinstance(live, CannotTell):
        return live
    if live is not None:
        live = replace(live, **restored_fields(params.site, params.post_id))
    if live is None or not _is_as_read(parts, params, live, base):
        return (changed_finding(params),)
    values = _written(params, content)
    obstacle = live.cannot_edit or await parts.obstacle(live, values)
    if isinstance(obstacle, CannotTell):
        return obstacle
    return (CheckFinding(code=FIELD_REFUSED, where=params.named[0], detail=obstacle),) if obstacle else ()


async def check_part(ports: Ports, context: StepContext) -> tuple[CheckFinding, ...] | CannotTell:
    """The gate that stands for FIND_EXISTING_POST."""
    params = PublishParams.of(context.params)
    return await part_findings(
        ports, params, await base_content(ports, params), await content_of(ports.artifacts, params)
    )


async def validate_part(ports: Ports, context: StepContext) -> tuple[CheckFinding, ...]:
    """Report the problems that the edit adds to the text."""
    params = PublishParams.of(context.params)
    found = list(article_findings(params, await content_of(ports.artifacts, params)))
    caused = findings_caused_by_edit(found, params, await base_content(ports, params))
    return tuple(each for each in caused if each.code != ErrorCode.CONTENT_EMPTY)


async def part_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    """Return what the approver sees and signs."""
    params, pictures = PublishParams.of(context.params), await pictures_to_approve(ports, context)
    if isinstance(pictures, CannotTell):
        return pictures
    before = {name: unescape(value) for name, value in _as_read(params, "", params.named).items() if name != "content"}
    target = {"site": params.site, "slug": params.slug, "url": params.url, "mode": params.mode.value}
    return {
        **{name: value for name, value in subject_from_plan(context.params).items() if "." not in name},
        **pictures,
        **await alt_text_subject(ports, params, context.accepted_at_ms),
        **gate_warnings(context),
        "image": None,
        "baseline": {"post_id": params.post_id, "raw_hash": params.base_version, "version": params.base_version},
        "target": {**target, "post_id": params.post_id, "expected_version": params.base_version},
        "difference": [],
        "replaces": {**before, "content_ref": artifact_ref(params.base["content_sha256"])},
    }


async def prepare_part_write(ports: Ports, context: StepContext) -> Prepared:
    """Prepare the write of the named fields."""
    params, article = PublishParams.of(context.params), await article_of(ports, context)
    return await parts_of(ports, params).write(params.post_id or "", _written(params, article.content))


async def find_part_write(ports: Ports, context: StepContext) -> LookupResult:
    """Present: the part has the approved values. Absent: it is as it was read."""
    params, article = PublishParams.of(context.params), await article_of(ports, context)
    parts, live, landed = parts_of(ports, params), await _read(ports, params), context.receipts.get(PUBLISH)
    if not isinstance(live, LivePost):
        return live or Foreign(code=ErrorCode.GONE if landed else BASE_CHANGED)
    receipt, stored = parts.receipt(live), parts.stamps({name: getattr(live, name) for name in params.named})
    wanted = parts.stamps(_written(params, article.content))
    different = tuple(name for name in params.named if stored[name] != wanted[name])
    base = await base_content(ports, params)
    if _is_as_read(parts, params, live, base) and (different or not (landed or context.attempt_digests)):
        if landed:
            return Absent(receipt=receipt)
        # A person may have added markup to another field since the approval, and the save would filter that too.
        obstacle = live.cannot_edit or await parts.obstacle(live, _written(params, article.content))
        if isinstance(obstacle, CannotTell):
            return obstacle
        return Foreign(code=BASE_CHANGED, receipt=receipt) if obstacle else Absent(receipt=receipt)
    if not different or (landed and landed.version == receipt.version):  # the site may have filtered the text
        altered = _altered_fields(parts, context, live, base)
        receipt = replace(receipt, data={**receipt.data, ALTERED: ",".join(altered)})
        seen = Present(receipt=receipt, complete=not (different or altered), difference=(*different, *altered))
        if seen.complete:
            return seen
        return with_stored_differences(seen, {name: getattr(live, name) for name in seen.difference})
    return Foreign(code=ErrorCode.CHANGED if landed else BASE_CHANGED, receipt=receipt, difference=different)


def _altered_fields(parts: SiteParts, context: StepContext, live: LivePost, base: str) -> tuple[str, ...]:
    """Name the fields that the write changed without naming them. If its response was lost, compare with the read."""
    params = PublishParams.of(context.params)
    landed = context.receipts.get(PUBLISH)
    if landed:
        names = tuple(filter(None, str(landed.data.get(ALTERED, "")).split(",")))
    else:
        names = tuple(n for n in writable_fields(live.post_type) if n not in params.named and context.attempt_digests)
    before = parts.stamps(_as_read(params, base, names))
    now = parts.stamps({name: getattr(live, name) for name in names})
    return tuple(name for name in names if now[name] != before[name])


async def compare_part(ports: Ports, context: StepContext) -> ThreeWayComparison | CannotTell:
    """Return the named and the altered fields as they were read, as they are, and as the edit should leave them."""
    params, article = PublishParams.of(context.params), await article_of(ports, context)
    live = await _read(ports, params)
    if isinstance(live, CannotTell):
        return live
    base = await base_content(ports, params)
    altered = _altered_fields(parts_of(ports, params), context, live, base) if live else ()
    names = (*params.named, *altered)
    return ThreeWayComparison(
        baseline=_as_read(params, base, names),
        live={name: getattr(live, name) for name in names} if live else {},
        ours=_as_read(params, base, altered) | _written(params, article.content),
    )


def parts_of(ports: Ports, params: PublishParams) -> SiteParts:
    """Return the port for the parts of the command's site. Raises Unprepared."""
    return require_value(
        require_value(wordpress_sites(ports).get(params.site), "site_not_configured").parts, "no_site_parts"
    )


async def _read(ports: Ports, params: PublishParams) -> LivePost | CannotTell | None:
    return await parts_of(ports, params).read(params.post_id or "")


def _is_as_read(parts: SiteParts, params: PublishParams, live: LivePost, base: str) -> bool:
    expected = parts.stamps(_as_read(params, base, params.named)) | (params.edit or {}).get("part_stamps", {})
    now = parts.stamps({name: getattr(live, name) for name in writable_fields(live.post_type)})
    return all(now[name] == expected[name] for name in params.named)


def _as_read(params: PublishParams, content: str, names: tuple[str, ...]) -> dict[str, str]:
    edit = params.edit or {}
    values = {"title": edit["title"], "slug": edit["slug"], "content": content}
    return {name: values[name] for name in names}


def _written(params: PublishParams, content: str) -> dict[str, str]:
    title = (params.edit or {}).get("raw", {}).get("title", escape_text(params.title))
    values = {"title": title, "slug": params.slug, "content": content}
    return {name: values[name] for name in params.named}
