"""Reads the post before a step is sent, because people can edit or hide it on the site without Remit."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.history import load_object_state
from execution.articles.added_steps.outdated.article_state import load_origin, support_of, version_of
from execution.catalog import AddedStepSupport, Catalog
from execution.core.command import SagaState, StepContext
from execution.core.decisions.outage import outage_s
from execution.core.outcomes import CannotTell
from execution.core.plans.added_steps import Occasion
from execution.core.plans.step_runs import article_workflow
from execution.core.read_scope import forget_read_objects
from execution.engine.leased_saga import LeasedSaga
from execution.store.commands import registry
from execution.store.connection import Connection

_POLL_SHARE: Final = 0.1
"""A step reads the post again after this share of the time that it has waited, up to `held_poll_s`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Source:
    """`newest` is the command that last wrote the article, which knows its present post."""

    support: AddedStepSupport
    newest: StepContext
    follows_withdrawal: bool


async def read_live_post(leased: LeasedSaga, row_id: str) -> Mapping[str, Any] | CannotTell | None:
    """Return the post's fields, or why the step must wait. Return None if its fields do not matter to the step."""
    env = leased.env
    source = await env.store.hot(partial(_load_source, env.catalog, leased.saga))
    if source is None:
        return None
    forget_read_objects()
    reading = source.support.read_public_post(env.performer.ports, source.newest)
    post = await leased.with_heartbeat(env.performer.read(reading))

    waited_s = outage_s(leased.saga.member(row_id), env.clock.now_ms())
    poll_s = min(waited_s * _POLL_SHARE, env.settings.held_poll_s)
    if isinstance(post, CannotTell):
        message = f"Remit could not read the post to check that it is unchanged ({post.code})."
        delay_s = max(poll_s, post.retry_after_s or 0.0)
        return CannotTell(code=ErrorCode.ARTICLE_UNREADABLE, message=message, retry_after_s=delay_s, outage=True)
    if source.follows_withdrawal:
        return None if post is None else CannotTell(code=ErrorCode.ARTICLE_PUBLIC, retry_after_s=poll_s, outage=True)
    if post is None:
        return CannotTell(code=ErrorCode.ARTICLE_HIDDEN, retry_after_s=poll_s, outage=True)
    return post


def _load_source(catalog: Catalog, command: SagaState, conn: Connection) -> _Source | None:
    origin = load_origin(conn, command)
    if origin is None:
        return None
    article, listed, step = origin
    support = support_of(catalog, article.root)
    state = load_object_state(conn, article.root.tenant, article_workflow(article.root))
    if step.is_harmless or support is None or state is None:
        return None
    return _Source(
        support=support,
        newest=version_of(registry.load_saga(conn, state.root_id)),
        follows_withdrawal=listed.preview.occasion == Occasion.WITHDRAWAL,
    )
