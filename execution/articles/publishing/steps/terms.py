"""Check an article's categories and tags, and create the tags that the site does not have yet.

CHECK_TERMS runs before anything is written and records which tags are new, for the approval to show. The draft and the
pivot omit those tags. After the pivot, one step per tag makes sure that it exists, and ATTACH_NEW_TAGS adds the new
ones to the post. Steps with nothing to do write nothing.

Tags are created this late because they are public and shared between posts. No unapproved name becomes visible, a
rejected proposal leaves nothing to delete, and the approved request contains no ID that is unknown at approval.

CHECK_TERMS also records which categories are new. The pivot itself creates those, because its URL can contain one.
"""

import html
from dataclasses import asdict, replace
from difflib import SequenceMatcher
from itertools import accumulate
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.categories import PRIMARY_CATEGORY, NewCategory
from execution.articles.ports.site_extras import TranslatesTags
from execution.articles.ports.terms import SiteTerms, TermMatch, tag_receipt
from execution.articles.ports.wordpress import Article
from execution.articles.publishing.params import (
    ATTACH_TAGS,
    CHECK_FIELDS,
    DRAFT,
    NEW_CATEGORIES,
    TERMS,
    PublishParams,
    article_of,
    new_tags,
)
from execution.articles.publishing.planning.plan import COUNTS
from execution.articles.publishing.site.new_categories import NAME_CHARS_MAX, CategoryRefused, categories_to_create
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.articles.publishing.steps.finishing import finishing_step
from execution.articles.publishing.steps.wordpress import BY_ID, SYSTEM, publication_receipt
from execution.core.command import StepContext
from execution.core.definition import Action, CheckFinding, CheckGate, LookupContract, StepDefinition
from execution.core.events import canonical
from execution.core.kinds import STAMPS
from execution.core.outcomes import (
    REPLACES_VERSION,
    VERSION_SET_BY,
    Absent,
    CannotTell,
    Foreign,
    LookupResult,
    Present,
    Receipt,
)
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import ResendPolicy
from execution.ports import Ports
from execution.text.phrases import with_remedy

CANDIDATES_SHOWN_MAX: Final = 5
EXISTING_CHARS_MAX: Final = 240
_NOT_NEEDED: Final = Present(receipt=Receipt(resource_id="none", data={"status": "not_needed"}), skipped=True)
_BY_NAME: Final = LookupContract(
    strength="strong",
    covers="every tag on the site, by name, whoever created it",
    authority="none is needed, because tags are public",
    cache_bypass="authenticated, with a unique query parameter",
)


async def _check_terms(ports: Ports, context: StepContext) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
    params = PublishParams.of(context.params)
    categories = await check_categories(site_of(ports, context).terms, params)
    if isinstance(categories, CannotTell):
        return categories
    created, findings = categories
    tags = await check_tags(site_of(ports, context).terms, params)
    if isinstance(tags, CannotTell):
        return tags
    new, tag_findings = tags
    findings += tag_findings
    data = {"new_tags": ",".join(map(str, new)), VERSION_SET_BY: ATTACH_TAGS if new else None}
    if created:
        data[NEW_CATEGORIES] = canonical(list(map(asdict, created)))
    return tuple(findings) or Receipt(resource_id="terms", data=data)


async def check_tags(terms: SiteTerms, params: PublishParams) -> tuple[list[int], list[CheckFinding]] | CannotTell:
    """Return the positions of the tags that the site lacks, and why any of them cannot be created."""
    tags = await terms.find("tags", params.tags)
    if isinstance(tags, CannotTell):
        return tags
    new = [position for position, tag in enumerate(tags) if tag.term_id is None]
    return new, list(filter(None, (_tag_finding(params.tags[position], params) for position in new)))


async def check_categories(
    terms: SiteTerms, params: PublishParams
) -> tuple[list[NewCategory], list[CheckFinding]] | CannotTell:
    """Return the categories to create, and the problems with any. Raises Unprepared."""
    matches = await terms.find("categories", params.categories)
    if isinstance(matches, CannotTell):
        return matches
    unmatched = [match for match in matches if match.term_id is None]
    if refused := [match for match in unmatched if match.candidates or not params.create_categories]:
        return [], [_category_finding(match, params.site) for match in refused]
    try:
        return await categories_to_create(terms, params, [match.name for match in unmatched]), []
    except CategoryRefused as error:
        return [], [error.finding]


def _category_finding(match: TermMatch, site: str) -> CheckFinding:
    if match.candidates:
        paths = " or ".join(f'"{path}"' for path in match.candidates[:CANDIDATES_SHOWN_MAX])
        detail = f'Site "{site}" has several categories named "{match.name}". Use {paths}.'
        return CheckFinding(code="ambiguous_category", where="categories", detail=detail)
    remedy = "An editor can create the category in WordPress, or an administrator can set the site's create_categories."
    problem = f'Category "{match.name}" does not exist on site "{site}".'
    detail = with_remedy(problem, remedy, "Or remove it from categories." + _list_existing_categories(match))
    return CheckFinding(code="unknown_category", where="categories", detail=detail)


def _list_existing_categories(match: TermMatch) -> str:
    """List as many of the site's categories as fit in a message, the most similar first."""

    def name_similarity(path: str) -> float:
        wanted, name = (each.rpartition(">")[2].strip().lower() for each in (match.name, path))
        return SequenceMatcher(None, wanted, name).ratio()

    names = [f'"{path}"' for path in sorted(match.existing, key=name_similarity, reverse=True)]
    fitting = sum(end <= EXISTING_CHARS_MAX for end in accumulate(len(name) + 2 for name in names))
    rest = ' and more (query read="categories")' * (fitting < len(names))
    return f" Existing categories: {', '.join(names[:fitting])}{rest}." if fitting else ""


def _tag_finding(name: str, params: PublishParams) -> CheckFinding | None:
    """Return why a missing tag cannot be created, or None if it can."""
    if not params.create_tags:
        fix = "Create it in WordPress or remove it from tags."
    elif not 0 < len(html.escape(html.unescape(name).strip(), quote=False)) <= NAME_CHARS_MAX:
        fix = "Its name is blank or too long for WordPress. Change it or remove it from tags."
    else:
        return None
    return CheckFinding(
        code="unknown_tag", where="tags", detail=f'Tag "{name}" does not exist on site "{params.site}". {fix}'
    )


def _may_be_new(context: StepContext) -> tuple[str, ...]:
    """A journal restored from before CHECK_TERMS does not know which tags were new."""
    return new_tags(context) if TERMS in context.receipts else tuple(context.params["tags"])


def _has_language(context: StepContext) -> bool:
    checked = context.receipts.get(CHECK_FIELDS)
    return checked is not None and bool(checked.data["language"])


def _create_tag_step(number: int) -> StepDefinition[Ports]:
    name = f"ENSURE_TAG_{number}"

    async def prepare_tag_creation(ports: Ports, context: StepContext) -> Prepared:
        terms = site_of(ports, context).terms
        tag = context.params["tags"][number - 1]
        if _has_language(context) and tag in _may_be_new(context) and isinstance(terms, TranslatesTags):
            return await terms.create_tag_in_language(tag)
        return terms.create_tag(tag)

    async def find_created_tag(ports: Ports, context: StepContext) -> LookupResult:
        tag = context.params["tags"][number - 1]
        if tag not in _may_be_new(context):
            return _NOT_NEEDED
        if name in context.receipts and ATTACH_TAGS in context.receipts:
            return Present(receipt=context.receipts[name])  # audits check the post's tags through the pivot
        is_first_try = not context.attempt_digests and name not in context.receipts
        if is_first_try and TERMS in context.receipts and not _has_language(context):
            # CHECK_TERMS did not find the tag. If someone has created it since, the site refuses a second one.
            return Absent()
        found = await site_of(ports, context).terms.find("tags", (tag,))
        if isinstance(found, CannotTell):
            return found
        return Absent() if found[0].term_id is None else Present(receipt=tag_receipt(found[0].term_id))

    return finishing_step(
        name=name,
        action=Action(
            system=SYSTEM,
            per_site=True,
            operation=f"tag_{number}",
            forward=prepare_tag_creation,
            observe=find_created_tag,
            repeat=ResendPolicy.BY_KEY,
            retry=RetryPolicy(attempts_max=5),
            lookup=_BY_NAME,
        ),
        requires=(PUBLISH,),
        when=lambda params: bool(params.get("create_tags")) and len(params["tags"]) >= number,
        receipt_columns=("status",),
        summary="create an approved tag if the site does not have it",
        manual="create the tag in WordPress under Posts > Tags",
    )


async def _with_all_tags(ports: Ports, context: StepContext) -> Article:
    tags = context.revision.get("tags", context.params["tags"])
    return replace(await article_of(ports, context), tags=tuple(tags), pending_tags=())


async def _find_post(ports: Ports, context: StepContext) -> LookupResult:
    published = publication_receipt(context)
    return await site_of(ports, context).observe_publication(
        post_id=published.resource_id,
        expected_version=published.version,
        article=await _with_all_tags(ports, context),
        baseline_hash=str(published.data.get("raw_hash") or ""),
    )


async def _prepare_attach_tags(ports: Ports, context: StepContext) -> Prepared:
    """Write the terms but not the text or status, so this request can never publish anything."""
    post, article = publication_receipt(context), await _with_all_tags(ports, context)
    site = site_of(ports, context)
    if article.new_categories:  # the pivot has written them, and this request would lack the new ones
        fields = {name: value for name, value in article.fields.items() if name not in (PRIMARY_CATEGORY, "categories")}
        article = replace(article, categories=(), fields=fields)
    if not _may_be_new(context):
        article = replace(article, categories=(), tags=())  # never sent, so preparing it must not need the site
    elif site.key_strategy == "plugin":  # only the plugin takes the version as a precondition
        seen = await _find_post(ports, context)
        if isinstance(seen, Present) and seen.mendable:
            post = seen.receipt  # saved again without changes, for example by another plugin
    return await site.complete_draft(post_id=post.resource_id, expected_version=post.version, article=article)


async def _find_attached(ports: Ports, context: StepContext) -> LookupResult:
    known = context.receipts.get(ATTACH_TAGS)
    if not _may_be_new(context):
        return _NOT_NEEDED
    if known is not None and REPLACES_VERSION in known.data:
        return Present(receipt=known)  # audits check the post's tags through the pivot
    if PUBLISH not in context.receipts:
        return Absent()
    seen = await _find_post(ports, context)
    if not isinstance(seen, Present):
        return seen
    if not seen.complete:
        return (
            Absent()
            if seen.mendable
            else Foreign(code=ErrorCode.CHANGED, receipt=seen.receipt, difference=seen.difference)
        )
    data = {"status": "attached", REPLACES_VERSION: publication_receipt(context).version}
    data |= {STAMPS: str(seen.receipt.data[STAMPS])} if STAMPS in seen.receipt.data else {}
    return Present(
        receipt=Receipt(resource_id=f"tags/{seen.receipt.resource_id}", version=seen.receipt.version, data=data)
    )


CHECK_TERMS: Final[CheckGate[Ports]] = CheckGate(
    name=TERMS,
    check=_check_terms,
    reads=DRAFT,
    when=lambda params: bool(params["tags"] or params["categories"]),
    ends=frozenset({"unknown_category", "ambiguous_category", "unknown_tag"}),
    summary="check that the categories exist, and find out which tags are new",
)
_ENSURE_STEPS: Final = tuple(_create_tag_step(number) for number in range(1, COUNTS["tags"] + 1))
ATTACH_NEW_TAGS: Final[StepDefinition[Ports]] = finishing_step(
    name=ATTACH_TAGS,
    action=Action(
        system=SYSTEM,
        per_site=True,
        operation="attach_tags",
        forward=_prepare_attach_tags,
        observe=_find_attached,
        repeat=ResendPolicy.NEVER,
        retry=RetryPolicy(attempts_max=5),
        lookup=BY_ID,
    ),
    requires=(PUBLISH, *(step.name for step in _ENSURE_STEPS)),
    when=_ENSURE_STEPS[0].when,
    receipt_columns=("status",),
    summary="add the new tags to the published post",
    manual="add the missing tags to the post in the WordPress editor",
)
TAG_STEPS: Final = (*_ENSURE_STEPS, ATTACH_NEW_TAGS)
