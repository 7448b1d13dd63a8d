"""The saga of a step run (`execution.core.plans.step_runs`). It reads the post, and writes nothing to the site."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from html import unescape
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.sites import site_browsers
from execution.articles.publishing.params import artifact_ref
from execution.articles.publishing.planning.plan import risk_minimum
from execution.articles.publishing.steps.edited_values import description_of
from execution.articles.settings import PublishSettings
from execution.catalog import CatalogEntry, Plan, PreviousVersion, StatusWording
from execution.core.calls.attachments import document_digest
from execution.core.command import StepContext
from execution.core.definition import ApprovalGate, CheckFinding, CheckGate, SagaDefinition
from execution.core.events import canonical
from execution.core.follow_up import STEP_RUN_INTENT
from execution.core.kinds import ARTICLE_LIVE
from execution.core.outcomes import CannotTell, Receipt, require_value
from execution.core.plans.step_runs import RUN_KIND
from execution.core.root_kinds import STEP_RUN
from execution.ports import Ports
from execution.proposal import IntakeRefused, Proposal

_READ: Final = "READ_ARTICLE"
_CONFIRM: Final = "CONFIRM_ARTICLE"
_MESSAGES: Final[Mapping[str, str]] = {
    "not_live": "The article is not public.",
    ErrorCode.ARTICLE_CHANGED: "The article was edited after this run was requested. Ask for a new run.",
}


async def _read_public_post(ports: Ports, context: StepContext) -> dict[str, Any] | None:
    """Return the post as fields of the approval's subject, or None if it is not public. Raises Unprepared."""
    site = require_value(site_browsers(ports).get(context.site), "site_not_configured")
    found = await site.post(context.params["post_id"], unpublished=False)
    if found.get("post_id") != context.params["post_id"]:
        return None
    post = LivePost.from_json(found)
    if post.status != ARTICLE_LIVE or post.protected:
        return None
    return {
        "title": unescape(post.title),
        "description": description_of(post.meta_description, unescape(post.excerpt)),
        "featured_media": str(post.featured_media or ""),
        "content_ref": artifact_ref(document_digest(post.content)),
        "attached": [post.content],
        "target": {"mode": "run_steps", "slug": post.slug, "url": post.url},
    }


async def _check_post(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...]:
    """Require a public post that is as the first check found it."""
    post = await _read_public_post(ports, context)
    if post is None:
        return (CheckFinding(code="not_live", where="post", is_final=True),)
    digest = document_digest(canonical(post))
    first = context.receipts.get(_READ)
    if first is not None and first.version != digest:
        return (CheckFinding(code=ErrorCode.ARTICLE_CHANGED, where="post", is_final=True),)
    return Receipt(resource_id=context.params["post_id"], version=digest)


async def _approval_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    post = await _read_public_post(ports, context)
    if post is None:
        return CannotTell(code="not_live")
    return {**_subject_from_plan(context.params), **post}


def _subject_from_plan(plan: Mapping[str, Any]) -> Mapping[str, Any]:
    return {name: plan[name] for name in ("site", "article_id", "version", "earlier_copies")}


_DEFINITION: Final[SagaDefinition[Ports]] = SagaDefinition(
    name=STEP_RUN,
    version=1,
    intent=STEP_RUN_INTENT,
    operation=RUN_KIND,
    past="started",
    summary="send added steps for an article as it is now",
    target="the target of each step",
    parts=(
        CheckGate(name=_READ, check=_check_post, mandatory=True, summary="read the public article"),
        ApprovalGate(
            name="STEPS_APPROVAL",
            guards=_CONFIRM,
            covers=(_CONFIRM,),
            subject=_approval_subject,
            planned=_subject_from_plan,
            summary="approve what each step sends",
        ),
        CheckGate(name=_CONFIRM, check=_check_post, mandatory=True, summary="check that the article has not changed"),
    ),
)


def _plan_run(proposal: Proposal, sha256: str, previous: PreviousVersion) -> Plan:
    """The arguments are a `RunParams`, which describes the journal at one moment and so cannot be used again."""
    if proposal.repeat_of:
        raise IntakeRefused("invalid_arguments", detail="Ask for a new run with `remit repeat ARTICLE --step NAME`.")
    return Plan(params=proposal.arguments, resources=())


def step_run_intent(settings: PublishSettings) -> CatalogEntry:
    """No token grants it. It needs as many approvers as an article of its site."""
    return CatalogEntry(
        name=STEP_RUN_INTENT,
        operation=RUN_KIND,
        system="remit",
        object_kind=RUN_KIND,
        definition=replace(_DEFINITION, deadline_s=settings.deadline_s, approval_ttl_s=settings.approval_ttl_s),
        plan=_plan_run,
        least=partial(risk_minimum, settings),
        wording=StatusWording(noun="run of the steps of", past="started", messages=_MESSAGES),
    )
