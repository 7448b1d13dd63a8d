"""The steps of a withdrawal: unpublish the post, purge the cache, and update monitoring and the business tables.

The pivot changes only the status, and only if the post has the expected version, so a concurrent edit causes a conflict
and is never lost. Later steps can be retried until they succeed.

An agent's proposal is about the post rather than one version of it. People may edit the post while it waits for
approval, and their edits stay in the draft. The undo of a publication stops at such an edit.
"""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_extras import RedirectsPosts
from execution.articles.publishing.params import article_resource, effect_key
from execution.articles.publishing.site.target import site_of
from execution.articles.publishing.steps.cache_purge import purge_step
from execution.articles.publishing.steps.finishing import finishing_step, keyed_write
from execution.articles.publishing.steps.monitoring import BY_KEY, check_key, monitoring_of, uses_shared_check
from execution.articles.publishing.steps.monitoring import SYSTEM as MONITORING
from execution.articles.publishing.steps.records import BY_ROW, publications_table
from execution.articles.publishing.steps.records import SYSTEM as PUBLICATIONS
from execution.articles.publishing.steps.wordpress import BY_ID, DRAFT_OPERATION
from execution.articles.publishing.steps.wordpress import SYSTEM as WORDPRESS
from execution.articles.purge_urls import BATCHES_MAX, urls_in_batch
from execution.articles.withdrawal.params import WithdrawParams
from execution.articles.withdrawal.preview import changed_since_publication
from execution.articles.withdrawal.public_page import with_page_check
from execution.articles.withdrawal.redirect import NEEDS_PLUGIN, NEVER_PUBLIC, redirect_obstacle
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import StepContext
from execution.core.definition import Action, CheckFinding, CheckGate, OnRefused, StepDefinition
from execution.core.identity import marker
from execution.core.outcomes import (
    BASE_CHANGED,
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    LookupResult,
    Present,
    Receipt,
    Unprepared,
)
from execution.core.request import Prepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Incident, MonitoringCheck, Ports

UNPUBLISH: Final = "UNPUBLISH_WORDPRESS_POST"
_CHECK: Final = "CHECK_POST_IS_PUBLISHED"
INCIDENT: Final = "OPEN_INCIDENT"
MARK: Final = "MARK_PUBLICATION_WITHDRAWN"
INDEX: Final = "INDEX_MONITORING"


def expected_version(context: StepContext) -> str:
    """Return the version that the post should have before the pivot."""
    checked = context.receipts.get(_CHECK)
    return context.expected_version or (checked.version if checked else str(context.params["base_version"]))


async def _check_published(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    seen = await site_of(ports, context).read(post_id=context.params["post_id"])
    if isinstance(seen, CannotTell):
        return seen
    if not isinstance(seen, Present) or seen.receipt.data.get("status") not in ("publish", "future"):
        return (CheckFinding(code="already_unpublished", where="unpublish"),)
    obstacle = await _obstacle(ports, context, seen.receipt)
    if isinstance(obstacle, str):
        return (CheckFinding(code=obstacle, where="unpublish", is_final=True),)
    return obstacle or seen.receipt


async def _obstacle(ports: Ports, context: StepContext, post: Receipt) -> str | CannotTell | None:
    params = WithdrawParams.of(context.params)
    if not params.redirect_to:
        return await _later_change(ports, context)
    if post.data.get("status") == "future":
        return NEVER_PUBLIC
    return await redirect_obstacle(site_of(ports, context), params.post_id, params.redirect_to)


async def _later_change(ports: Ports, context: StepContext) -> str | CannotTell | None:
    """For an undo, return CHANGED_SINCE unless the post is as the publication left it."""
    left = context.params.get("left")
    if left is None:
        return None
    post = await site_of(ports, context).field_values(post_id=left["post_id"])
    if isinstance(post, CannotTell):
        return post
    return CHANGED_SINCE if changed_since_publication(post, left) else None


async def _prepare_redirect(ports: Ports, context: StepContext, params: WithdrawParams) -> Prepared:
    """The target or the plugin may have gone while the proposal waited."""
    site = site_of(ports, context)
    obstacle = None if context.unproven else await redirect_obstacle(site, params.post_id, params.redirect_to)
    if isinstance(obstacle, CannotTell):
        raise Unprepared(FailureClass.TRANSIENT, obstacle.code, obstacle.retry_after_s)
    if obstacle or not isinstance(site, RedirectsPosts):
        raise Unprepared(FailureClass.BUSINESS, obstacle or NEEDS_PLUGIN)
    return site.unpublish_and_redirect(post_id=params.post_id, target=params.redirect_to)


async def _prepare_unpublish(ports: Ports, context: StepContext) -> Prepared:
    params = WithdrawParams.of(context.params)
    if params.redirect_to:
        return await _prepare_redirect(ports, context, params)
    expected = "" if params.by_agent else expected_version(context)
    return site_of(ports, context).unpublish(post_id=params.post_id, expected_version=expected)


async def _find_unpublished(ports: Ports, context: StepContext) -> LookupResult:
    """Once a request may have landed, a changed public post is a conflict: someone may have published it again."""
    params, site = WithdrawParams.of(context.params), site_of(ports, context)
    seen = await site.observe_unpublished(post_id=params.post_id, expected_version=expected_version(context))
    if isinstance(seen, Present):
        return await with_page_check(site, params, seen)
    unsent = not context.unproven and UNPUBLISH not in context.receipts
    if unsent and isinstance(seen, Absent | Foreign) and (change := await _later_change(ports, context)):
        return change if isinstance(change, CannotTell) else Foreign(code=BASE_CHANGED, receipt=seen.receipt)
    if (
        params.by_agent
        and unsent
        and isinstance(seen, Foreign)
        and seen.code in (ErrorCode.CHANGED, ErrorCode.SCHEDULED)
    ):
        return Absent(receipt=seen.receipt)
    if params.by_agent and isinstance(seen, Foreign) and seen.receipt and seen.code == ErrorCode.SCHEDULED:
        return Absent(receipt=seen.receipt) if seen.receipt.version == expected_version(context) else seen
    return seen


def _publication_key(context: StepContext) -> str:
    """The row of a publication has the marker of its draft as its key."""
    params = WithdrawParams.of(context.params)
    published = effect_key(context, params.article_id, params.version, params.publication_generation)
    return marker(context.installation, published.of(WORDPRESS, DRAFT_OPERATION))


def incident_record(context: StepContext) -> Incident:
    """Build the incident row. Its key derives from the withdrawal's, so each withdrawal has one incident."""
    params = WithdrawParams.of(context.params)
    return Incident(
        key=context.marker,
        publication_key=_publication_key(context),
        site=params.site,
        article_id=params.article_id,
        version=params.version,
        post_id=params.post_id,
        url=params.url,
        reason=params.reason,
        command_id=context.root_id,
    )


async def _open_incident(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).open_incident(incident_record(context))


async def _find_incident(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe_incident(incident_record(context))


async def _prepare_mark_withdrawn(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).withdraw(key=_publication_key(context))


async def _find_withdrawn_record(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe(key=_publication_key(context), status="withdrawn")


def withdrawn_page_check(context: StepContext) -> MonitoringCheck:
    """Build the article's check, now expecting the page to be gone. A later version reuses the check."""
    params = WithdrawParams.of(context.params)
    return MonitoringCheck(
        key=check_key(context, params.site, params.article_id),
        name=f"Withdrawn: {params.title}",
        url=params.url,
        tags=("remit", "withdrawn", f"site:{params.site}", *params.monitoring_tags),
        site=params.site,
        article_id=params.article_id,
        version=params.version,
        shared=uses_shared_check(context),
    )


async def _prepare_monitoring_update(ports: Ports, context: StepContext) -> Prepared:
    return monitoring_of(ports).register(withdrawn_page_check(context))


async def _find_monitoring_check(ports: Ports, context: StepContext) -> LookupResult:
    return await monitoring_of(ports).observe(withdrawn_page_check(context))


CHECK_POST_IS_PUBLISHED: Final[CheckGate[Ports]] = CheckGate(
    name=_CHECK,
    check=_check_published,
    reads=UNPUBLISH,
    when=lambda params: bool(params.get("by_agent")),
    ends=frozenset({"already_unpublished"}),
    summary="check that the post is still published",
)

UNPUBLISH_WORDPRESS_POST: Final[StepDefinition[Ports]] = StepDefinition(
    name=UNPUBLISH,
    effect=EffectClass.PIVOT,
    action=Action(
        system=WORDPRESS,
        operation="unpublish",
        forward=_prepare_unpublish,
        observe=_find_unpublished,
        repeat=ResendPolicy.NEVER,
        lookup=BY_ID,
        per_site=True,
        expects=True,
    ),
    resource=article_resource,
    on_refused=OnRefused.UNWIND,
    on_exhausted=OnRefused.REVIEW,
    receipt_columns=("status", "slug", "raw_hash", "modified_gmt"),
    summary="set the post to draft without changing its content",
    manual="check that the public page is gone and the post is listed under Drafts",
)

OPEN_INCIDENT: Final[StepDefinition[Ports]] = finishing_step(
    name=INCIDENT,
    action=keyed_write(PUBLICATIONS, "incident", _open_incident, _find_incident, BY_ROW),
    requires=(UNPUBLISH,),
    when=lambda params: bool(params["incidents"]),
    receipt_columns=("status",),
    summary="record the withdrawal and its reason in the incidents table",
    manual="insert the row of the incident by hand, with the reason from this command",
)

MARK_PUBLICATION_WITHDRAWN: Final[StepDefinition[Ports]] = finishing_step(
    name=MARK,
    action=keyed_write(PUBLICATIONS, "withdraw", _prepare_mark_withdrawn, _find_withdrawn_record, BY_ROW),
    requires=(UNPUBLISH,),
    when=lambda params: bool(params["recorded"]),
    receipt_columns=("status",),
    summary="mark the row as withdrawn in the publications table",
    manual="set the row of the publication to withdrawn by hand",
)


def _urls_to_purge(context: StepContext, number: int) -> tuple[str, ...]:
    params = WithdrawParams.of(context.params)
    return urls_in_batch(params.purge, number, params.purge_batch)


PURGE_WITHDRAWN: Final[tuple[StepDefinition[Ports], ...]] = tuple(
    purge_step(number, after=UNPUBLISH, operation="purge_withdrawn", addresses=_urls_to_purge)
    for number in range(1, BATCHES_MAX + 1)
)

INDEX_MONITORING: Final[StepDefinition[Ports]] = finishing_step(
    name=INDEX,
    action=keyed_write(MONITORING, "index", _prepare_monitoring_update, _find_monitoring_check, BY_KEY, shared=True),
    requires=(UNPUBLISH,),
    when=lambda params: bool(params["monitored"]),
    receipt_columns=("slug",),
    summary="update the monitoring check to expect that the page is gone",
    manual="find the check with the key remit-… and mark it withdrawn or delete it",
)
