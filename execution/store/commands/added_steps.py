"""Finds the approval that lists an article's added steps: its own, or that of the plan of which it is a call."""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, bindparam, select

from execution.core.command import Approval, Command, SagaState, parse_params, plan_hash
from execution.core.follow_up import ADDED_STEPS, frozen_step_names
from execution.core.identity import ARTICLE, workflow_id
from execution.core.plans.added_steps import StepsPreview
from execution.core.plans.groups import APPROVAL_SUFFIX, call_link_of, progress_of
from execution.core.plans.step_runs import RUN_KIND, RunParams, runs_workflow
from execution.core.root_kinds import Kind
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.commands.registry import ROOTS, C
from execution.store.errors import CommandNotFound
from execution.store.sql.statements import CompiledQuery

_WITH_OPEN_STEPS: Final = CompiledQuery(
    select(C.command_id)
    .where(ROOTS, C.tenant == bindparam("tenant_"), C.workflow_id == bindparam("workflow_"))
    .where(C.receipt.is_not(None) | C.next_retry_at_ms.is_not(None), C.next_check_at_ms.is_not(None))
    .order_by(C.object_version, C.created_at_ms),
    *("tenant_", "workflow_"),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedSteps:
    """The steps that `approval`, a request of the command `signed`, shows. Its signatures are not verified here."""

    preview: StepsPreview
    approval: Approval
    signed: SagaState


def load_listed_steps(conn: Connection, article: SagaState) -> ListedSteps | None:
    """Return what the article's latest approval request lists, or None if there is none or it cannot be read."""
    if not article.approvals:
        return None
    approval = article.approvals[-1]
    if article.kind is Kind.STEP_RUN and approval.request_digest != plan_hash(article.root):
        return None  # a run has no fence of its own that would notice an altered plan
    try:
        if approval.approval_id.endswith(APPROVAL_SUFFIX):
            return _listed_by_plan(conn, article)
        preview = StepsPreview.of(parse_params(approval.subject)[ADDED_STEPS])
    except CommandNotFound, StopIteration, LookupError, TypeError, ValueError:  # erased or altered
        return None
    return ListedSteps(preview=preview, approval=approval, signed=article)


def versions_with_open_steps(conn: Connection, tenant: str, site: str, article_id: str) -> list[str]:
    """Return an article's commands and runs that have turned to their steps and are still due, oldest first."""
    workflows = (workflow_id(tenant, kind, site, article_id) for kind in (ARTICLE, RUN_KIND))
    return [command_id for workflow in workflows for (command_id,) in _WITH_OPEN_STEPS.rows(conn, tenant, workflow)]


def load_runs(conn: Connection, root: Command) -> list[Command]:
    """Return the step runs of the root's article that are not archived, oldest first."""
    runs = registry.workflow_roots(conn, root.tenant, runs_workflow(root))
    return sorted(filter(frozen_step_names, runs), key=lambda run: run.object_version)


def replacing_runs(conn: Connection, root: Command) -> dict[str, str]:
    """Return the newest run that has replaced each of the command's steps, by the step's name."""
    runs = (run for run in load_runs(conn, root) if root.command_id in RunParams.of(run).replaces)
    return {name: run.command_id for run in runs for name in frozen_step_names(run)}


def _listed_by_plan(conn: Connection, article: SagaState) -> ListedSteps | None:
    """The call's own approval only repeats the plan's signatures, which do not cover its text."""
    link = call_link_of(article.root)
    if link is None:
        return None
    plan = registry.load_saga(conn, link.group_id)
    progress = progress_of(plan)
    index = link.position - 1
    approval = next(each for each in plan.approvals if each.approval_id == progress.approval_id)
    document = load_document(conn, parse_params(approval.subject)["steps"][index]["preview"])
    if document is None or plan.kind is not Kind.PLAN or progress.calls[index] != article.root.command_id:
        return None
    preview = StepsPreview.of(document["preview"][ADDED_STEPS])
    return ListedSteps(preview=preview, approval=approval.with_signatures(progress.signatures), signed=plan)
