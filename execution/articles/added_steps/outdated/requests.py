"""Takes a step's approval request out of the inbox once it no longer describes the article.

The step then cancels itself or asks again. This only spares a person a useless decision, because the fence would
refuse that approval. The article's command does it whenever it polls its steps.
"""

from contextlib import suppress
from functools import partial

from _remit.error_codes import ErrorCode
from execution.articles.added_steps.outdated.article_state import load_notice
from execution.core.command import Command, DueSaga, SagaState
from execution.core.decisions.apply import void_approvals
from execution.core.plans.added_steps import StepProgress
from execution.core.plans.step_notices import StepNotice
from execution.core.states import ApprovalState, Blocker
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.store.commands import registry
from execution.store.commands.added_steps import versions_with_open_steps
from execution.store.connection import Connection
from execution.store.errors import Stale


async def wake_earlier_versions(env: WorkerContext, root: Command) -> None:
    """Let the article's other commands look at their steps now that this one has changed it."""
    versions = await env.store.hot(lambda conn: versions_with_open_steps(conn, root.tenant, root.site, root.object_id))
    for command_id in versions:
        if command_id != root.command_id:
            env.wake(DueSaga(command_id, root.tenant))


async def void_outdated_requests(env: WorkerContext, article: SagaState) -> None:
    """Void them without their leases, as an operator's action would."""
    for command in await env.store.hot(partial(_load_outdated, env, article)):
        root = command.root
        draft = UnitOfWork(command, actor=env.owner, now_ms=env.clock.now_ms())
        void_approvals(draft, ErrorCode.ARTICLE_CHANGED)
        draft.unblock(Blocker.AWAITING_APPROVAL)
        if root.lease_owner is None:
            draft.set(root.command_id, next_check_at_ms=draft.now_ms)
        with suppress(Stale):  # the step has moved on, and wakes the article when it next waits
            await env.store.commit(draft.unit())
        env.wake(DueSaga(root.command_id, root.tenant))


def _load_outdated(env: WorkerContext, article: SagaState, conn: Connection) -> list[SagaState]:
    outdated = []
    for command_id in StepProgress.of(article.root).commands.values():
        command = registry.load_saga_if(conn, command_id, lambda root: Blocker.AWAITING_APPROVAL in root.blocked_by)
        request = command.approval_pending_or_given() if command else None
        if command is None or request is None or request.state is not ApprovalState.PENDING:
            continue
        shown = StepNotice.of(request)
        notice = load_notice(conn, env, command)
        if not notice.has_same_history(shown) or (notice.is_restored and not shown.is_restored):
            outdated.append(command)
    return outdated
