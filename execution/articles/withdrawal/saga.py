"""The withdrawal saga, ARTICLE_WITHDRAW: unpublish an article without deleting it.

An operator or an agent proposes it, and a person confirms exactly what will be unpublished. No approval rule applies.
Nothing is written before the pivot, and after it recovery only goes forward. A later version can publish the same post
again.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from capabilities.scope import WITHDRAW_ACTION
from execution.articles.publishing.planning.plan import publishing_policy_hash, risk_minimum
from execution.articles.publishing.site.take_over import check_take_over
from execution.articles.publishing.site.target import site_of
from execution.articles.settings import PublishSettings
from execution.articles.withdrawal.correction import SEND_CORRECTION, SEND_CORRECTION_WEBHOOK
from execution.articles.withdrawal.params import WithdrawParams, plan_withdrawal
from execution.articles.withdrawal.preview import WITHDRAWALS_IN_GROUPS, consequences_for_post
from execution.articles.withdrawal.steps import (
    CHECK_POST_IS_PUBLISHED,
    INDEX_MONITORING,
    MARK_PUBLICATION_WITHDRAWN,
    OPEN_INCIDENT,
    PURGE_WITHDRAWN,
    UNPUBLISH,
    UNPUBLISH_WORDPRESS_POST,
    expected_version,
)
from execution.catalog import CatalogEntry
from execution.core.command import SagaState, StepContext
from execution.core.definition import ApprovalGate, SagaDefinition
from execution.core.follow_up import FollowUp, SagaEnding
from execution.core.outcomes import Absent, CannotTell, Present
from execution.core.root_kinds import WITHDRAWAL
from execution.intents.manual_tasks import FINISH_BY_HAND
from execution.policy.risk import NOTHING
from execution.ports import Ports
from execution.proposal import Proposal

WITHDRAW: Final = WITHDRAW_ACTION


async def approval_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    """Build the approval subject: the post in its current state, the reason, and who will be notified."""
    params = WithdrawParams.of(context.params)
    seen = await site_of(ports, context).read(post_id=params.post_id)
    if isinstance(seen, CannotTell):
        return seen
    found = seen.receipt if isinstance(seen, Present | Absent) else None
    expected = expected_version(context)
    notes: list[str] | CannotTell = []
    if found:
        scheduled_at = found.data.get("scheduled_at") if found.data.get("status") == "future" else None
        notes = await consequences_for_post(site_of(ports, context), params, found.reference, scheduled_at)
    if isinstance(notes, CannotTell):
        return notes
    if params.redirect_to:
        notes.append(f"{params.url} will redirect permanently to {params.redirect_to} while the post is down.")
    if params.undoes:
        notes.append("This changes the post from public to a draft.")
    return {
        **subject_from_plan(context.params),
        **({"visibility_change": notes} if notes else {}),
        "baseline": {
            "post_id": params.post_id,
            "status": found.data.get("status") if found else "gone",
            "raw_hash": found.data.get("raw_hash") if found else None,
            "version": found.version if found else None,
        },
        "target": {
            "site": params.site,
            "slug": params.slug,
            "url": params.url,
            "mode": "withdraw",
            "post_id": params.post_id,
            "expected_version": expected,
        },
        "difference": []
        if params.undoes or (found and found.version == (params.base_version if params.by_agent else expected))
        else ["changed since it was published"],
    }


def subject_from_plan(plan: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the parts of the subject that derive from the frozen plan."""
    params = WithdrawParams.of(plan)
    return {
        "title": params.title,
        "site": params.site,
        "article_id": params.article_id,
        "version": params.version,
        "proposal_hash": params.proposal_hash,
        "publication": params.publication,
        "reason": params.reason,
        "recipients": list(params.recipients),
        "webhooks": [params.webhook] if params.webhook else [],
        "purge": list(params.purge),
        "policy_version": params.policy_version,
        **({"redirect_to": params.redirect_to} if params.redirect_to else {}),
        **({"stays": list(params.stays)} if params.stays else {}),
    }


WITHDRAWAL_APPROVAL: Final[ApprovalGate[Ports]] = ApprovalGate(
    name="WITHDRAWAL_APPROVAL",
    guards=UNPUBLISH,
    subject=approval_subject,
    planned=subject_from_plan,
    summary="wait for approval to unpublish this article",
)

ASK_SEARCH_ENGINES: Final = FollowUp(
    name="ASK_SEARCH_ENGINES",
    owner="the site owner",
    what="ask search engines and web archives to remove the URL; Remit cannot delete their copies",
    after=frozenset({SagaEnding.DONE, SagaEnding.GAPS}),
)

ARTICLE_WITHDRAW_V1: Final[SagaDefinition[Ports]] = SagaDefinition(
    name=WITHDRAWAL,
    version=1,
    intent=WITHDRAW,
    operation="withdraw",
    past="withdrawn",
    summary="unpublish an article, record the reason, and notify the publication's recipients",
    target="site/{site}/{article_id}",
    follow_ups=(ASK_SEARCH_ENGINES, FINISH_BY_HAND),
    takes_down=True,
    parts=(
        WITHDRAWAL_APPROVAL,
        UNPUBLISH_WORDPRESS_POST,
        OPEN_INCIDENT,
        *PURGE_WITHDRAWN,
        MARK_PUBLICATION_WITHDRAWN,
        INDEX_MONITORING,
        SEND_CORRECTION,
        SEND_CORRECTION_WEBHOOK,
    ),
)

ARTICLE_WITHDRAW_V2: Final[SagaDefinition[Ports]] = replace(ARTICLE_WITHDRAW_V1, version=2)
"""The same steps, for pages too. A worker that has only version 1 would look for a page among the posts, not find it,
and report it withdrawn."""

ARTICLE_WITHDRAW_V3: Final[SagaDefinition[Ports]] = replace(
    ARTICLE_WITHDRAW_V1, version=3, parts=(CHECK_POST_IS_PUBLISHED, *ARTICLE_WITHDRAW_V1.parts)
)
"""Adds proposals by agents, and custom post types."""

ARTICLE_WITHDRAW_V4: Final[SagaDefinition[Ports]] = replace(ARTICLE_WITHDRAW_V3, version=4)
"""Adds redirects and undos. A worker that has only version 3 would ignore their parameters."""


def withdrawal_proposal(publication: SagaState, *, reason: str) -> Proposal:
    """The proposal that takes down what that command published. The reason is its payload."""
    root = publication.root
    return Proposal(
        intent=WITHDRAW,
        site=root.site,
        object_id=root.object_id,
        version=root.object_version,
        generation=root.generation,
        arguments={"publication": root.command_id, "reason": reason},
        content=reason.encode(),
        content_media_type="text/plain",
        reason=reason,
    )


def withdrawal_intent(settings: PublishSettings) -> CatalogEntry:
    """The intent `withdraw_article`. The site's minimum risk applies to an agent's proposals."""
    *older, current = (
        replace(definition, deadline_s=settings.deadline_s, approval_ttl_s=settings.approval_ttl_s)
        for definition in (ARTICLE_WITHDRAW_V1, ARTICLE_WITHDRAW_V2, ARTICLE_WITHDRAW_V3, ARTICLE_WITHDRAW_V4)
    )
    return CatalogEntry(
        name=ARTICLE_WITHDRAW_V1.intent,
        operation=ARTICLE_WITHDRAW_V1.operation,
        system="remit",
        object_kind="article",
        definition=current,
        older=tuple(older),
        revised_by="version",
        least=lambda params: risk_minimum(settings, params) if params.get("by_agent") else NOTHING,
        in_group=WITHDRAWALS_IN_GROUPS,
        admit=check_take_over,
        plan=partial(plan_withdrawal, settings),
        policy=partial(publishing_policy_hash, settings),
    )
