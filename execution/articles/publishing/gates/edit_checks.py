"""Validation of an edit. It is judged by what it changes, not by what the post already contained."""

from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import TEXTS, changed_fields
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.gates.checks import article_findings
from execution.articles.publishing.params import PublishParams, article_of, base_content
from execution.articles.publishing.planning.edit_summary import label_of
from execution.articles.publishing.site.target import site_of
from execution.articles.publishing.steps.wordpress import draft_receipt
from execution.articles.text.json_ld.documents import find_scripts
from execution.articles.text.lint import lint
from execution.articles.text.markup_loss import lost_markup
from execution.articles.text.replacements import keeps_spans
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import StepContext
from execution.core.definition import CheckFinding
from execution.core.outcomes import BASE_CHANGED, CannotTell
from execution.ports import Ports

MARKUP_STRIPPED: Final = ErrorCode.MARKUP_STRIPPED
NOTHING_TO_CHANGE: Final = "nothing_to_change"


def changed_finding(params: PublishParams) -> CheckFinding:
    """Return the finding for a post that someone changed after the agent's read, or after the edit to undo."""
    return CheckFinding(code=CHANGED_SINCE if params.undoes else BASE_CHANGED, where="base_version")


def findings_caused_by_edit(found: list[CheckFinding], params: PublishParams, base: str) -> list[CheckFinding]:
    """Return the findings that the edit causes. A content warning lists all its examples, so only its kind counts."""
    if params.undoes:  # the post gets back the problems that it had
        return []
    before = article_findings(
        replace(params, title=params.base["title"], sources=(), structured_data=None, require=()), base
    )
    insecure = [
        each for each in article_findings(replace(params, sources=()), base) if each.code == ErrorCode.LINK_NOT_HTTPS
    ]
    kinds = {notice.code for notice in lint(base, params.content_format) if notice.blocking}
    written = {name.replace("featured_media", "featured_image") for name in params.named}
    if find_scripts(base):  # it can be missing only because the edit removes it
        written.add("structured_data")
    return [
        each
        for each in found
        if each not in (*before, *insecure)
        and each.code not in kinds
        and (each.code != ErrorCode.REQUIRED_FIELD_MISSING or each.where in written)
    ]


async def unrestorable_references(site: WordPress, params: PublishParams) -> tuple[CheckFinding, ...] | CannotTell:
    """Find the terms and the image that an undo would assign again, and that someone has deleted since the edit."""
    if not params.undoes or site.structure is None:
        return ()
    deleted = await site.structure.deleted_references((params.edit or {}).get("writes", {}))
    if isinstance(deleted, CannotTell):
        return deleted
    detail = "The undo cannot restore the {}, because of a deletion on the site. Propose a new edit instead."
    return tuple(CheckFinding(code=CHANGED_SINCE, where=name, detail=detail.format(label_of(name))) for name in deleted)


async def check_base(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that the edit still applies, and that saving the post would not damage the rest of it.

    WordPress filters all three texts on every save, even those that a request omits. The staged draft shows the result.
    """
    if params.edit is None:
        return ()
    site, article = site_of(ports, context), await article_of(ports, context)
    live = await site.field_values(post_id=params.post_id or "")
    if isinstance(live, CannotTell):
        return live
    if changed_fields(live, article.expected):
        return (changed_finding(params),)
    unstored = str(draft_receipt(context).data.get("differs", "")).split(",")
    if params.named == ("meta_description",) and not params.fields and "meta_description" in unstored:
        detail = "This site does not let Remit store this meta description. That needs Remit's WordPress plugin."
        return (CheckFinding(code=NOTHING_TO_CHANGE, where="meta_description", detail=detail),)
    stored = await site.texts(post_id=draft_receipt(context).resource_id)
    if isinstance(stored, CannotTell) or not stored:
        return stored if isinstance(stored, CannotTell) else ()
    lost = [name for name in ("title", "excerpt") if name not in params.named and stored[name] != params.edit[name]]
    intact = stored["content"] == article.content  # Remit itself updates the markup around a replaced image source
    if not intact and not keeps_spans(await base_content(ports, params), params.edit["kept"], stored["content"]):
        lost.append("content")
    if params.undoes:  # an undo that restores only a part must not start
        lost += [name for name in TEXTS if name in params.named and lost_markup(getattr(article, name), stored[name])]
    return tuple(CheckFinding(code=MARKUP_STRIPPED, where=name) for name in dict.fromkeys(lost))
