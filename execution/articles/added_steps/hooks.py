"""Implements the engine's protocols for added steps. `execution.engine.hooks` describes each method.

Most sites have no added steps, so the rest of this package is imported on first use.
"""

from collections.abc import Mapping
from typing import Any

from execution.catalog import CatalogEntry
from execution.core.command import Approval, Command, DueSaga, SagaState, StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.follow_up import step_link_of
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, Receipt, Refused
from execution.core.plans.groups import has_steps_after_plan, progress_of
from execution.core.root_kinds import Role
from execution.engine.hooks import ApprovalCheck, Guard, RecordRequest
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.ports import Ports
from execution.proposal import Proposal
from execution.store.errors import FenceRefused


class ArticleApproval:
    """The `ApprovalSource` of an article's added steps."""

    def claims(self, root: Command) -> bool:
        return root.role is Role.ADDED_STEP

    async def approve(self, leased: LeasedSaga, request: Approval, record: RecordRequest) -> Next | CannotTell:
        from execution.articles.added_steps.approval import approve_by_article

        return await approve_by_article(leased, request, record)

    async def prepare_check(self, leased: LeasedSaga, step_id: str) -> ApprovalCheck:
        """Read the post, so that the fence can refuse a step that an edit on the site has outdated."""
        from execution.articles.added_steps.approval import verify_article_approval
        from execution.articles.added_steps.outdated.fence import with_article_check

        post = await _read_post(leased, step_id)

        async def check() -> tuple[str | None, Guard]:
            approval_id, guard = await verify_article_approval(leased)
            return approval_id, with_article_check(leased, step_id, guard, post)

        return check

    async def handle_refusal(self, leased: LeasedSaga, step_id: str, refused: FenceRefused) -> Next | Refused | None:
        from execution.articles.added_steps.outdated.fence import handle_article_refusal

        return await handle_article_refusal(leased, step_id, refused)


async def _read_post(leased: LeasedSaga, step_id: str) -> Mapping[str, Any] | CannotTell | None:
    """A compensation runs whatever has become of the post."""
    from execution.articles.added_steps.outdated.live_post import read_live_post

    if leased.saga.member(step_id).compensates is not None:
        return None
    return await read_live_post(leased, step_id)


class AddedSteps:
    """The `FollowUps` of an article."""

    async def preview(
        self,
        env: WorkerContext,
        root: Command,
        intent: CatalogEntry,
        context: StepContext,
        source: Mapping[str, Any] | Proposal,
    ) -> dict[str, Any] | CannotTell:
        from execution.articles.added_steps.preview import preview_added_steps

        return await preview_added_steps(env, root, intent, context, source)

    async def check(
        self, leased: LeasedSaga, gate: CheckGate[Ports], context: StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        from execution.articles.added_steps.turn import check_at_turn

        return await check_at_turn(leased, gate, context)

    async def run(self, leased: LeasedSaga) -> Next:
        from execution.articles.added_steps.runner import run_added_steps

        return await run_added_steps(leased)

    async def is_signed(self, leased: LeasedSaga) -> bool:
        from execution.articles.added_steps.approval import is_signed_step

        return await is_signed_step(leased)

    def wake_related(self, env: WorkerContext, saga: SagaState) -> None:
        """Wake the article of a step, and the articles whose steps waited for their plan."""
        root = saga.root
        step_link = step_link_of(root)
        if step_link is not None:
            env.signals.send(step_link.command_id)
            env.wake(DueSaga(step_link.command_id, root.tenant))
        elif has_steps_after_plan(saga):
            for command_id in progress_of(saga).commands:
                env.wake(DueSaga(command_id, root.tenant))

    async def wake_outdated(self, env: WorkerContext, root: Command) -> None:
        if root.site not in env.catalog.added_steps.by_site:
            return
        from execution.articles.added_steps.outdated.requests import wake_earlier_versions

        await wake_earlier_versions(env, root)
