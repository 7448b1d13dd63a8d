"""Adds articles and their added steps to the statuses. Importing this module registers their presenter."""

from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from execution.admission.history import ObjectState
from execution.core.command import SagaState
from execution.core.follow_up import frozen_step_names, step_link_of
from execution.core.identity import ARTICLE
from execution.core.plans.groups import has_steps_after_plan
from execution.proposal import (
    CommandView,
)
from execution.store.connection import Connection
from execution.views.presenter import Presenter, register_presenter
from execution.views.status import StatusReader

if TYPE_CHECKING:
    from execution.articles.status.objects import ArticleView


@cache
def _load_presenter() -> type[Presenter]:
    from execution.articles.status.presenter import ArticlePresenter  # many homes have no articles

    return ArticlePresenter


register_presenter(ARTICLE, _load_presenter)


class ArticleStatusReader(StatusReader):
    """Reads the statuses of a journal that may have articles."""

    async def articles(self, tenant: str, site: str | None = None, limit: int = 50) -> tuple[ArticleView, ...]:
        """Return the state of the most recently changed articles."""
        from execution.articles.status.objects import recent_articles

        return await self._store.read(lambda conn: recent_articles(conn, self._catalog, tenant, site=site, limit=limit))

    def _object_content(self, conn: Connection, saga: SagaState, standing: ObjectState | None) -> str | None:
        if not saga.kind.writes_article:
            return None
        from execution.articles.status.objects import article_state_of

        return article_state_of(conn, saga, standing)

    def _with_added_steps(self, conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
        """This comes last, because the article is finished for every other purpose while its steps still run."""
        root = saga.root
        if step_link := step_link_of(root):
            from execution.articles.status.added_steps import with_doubt_after_restore, with_post_finding
            from execution.views.step_titles import added_step_title  # most sites have no added steps

            view = with_doubt_after_restore(view, saga)
            view = with_post_finding(conn, view, saga)
            return replace(view, step_of=step_link.command_id, short_title=added_step_title(conn, saga))
        has_own_steps = bool(frozen_step_names(root))
        if not (has_own_steps or has_steps_after_plan(saga)):
            return view
        from execution.articles.status.added_steps import with_added_steps, with_steps_of_calls  # most sites have none

        add_steps = with_added_steps if has_own_steps else with_steps_of_calls
        return add_steps(conn, view, saga, partial(self._load_status_view, conn))
