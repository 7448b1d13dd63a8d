"""The state of each article across all its commands, derived from the journal and never stored.

The newest successful pivot determines the state (see `execution.admission.history`). An article that was never
published takes its state from its newest unfinished command.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from execution.admission.history import ObjectState, load_object_state
from execution.articles.status.presenter import CACHE_UNKNOWN, step_caveats
from execution.catalog import Catalog
from execution.core.command import Command, SagaState
from execution.core.identity import ARTICLE, workflow_id
from execution.core.states import ApprovalState, Blocker, Phase
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.objects import objects
from execution.views.outages import waiting_for_system
from execution.views.summary import summarize_saga


class ArticleState(StrEnum):
    """The state of an article. STALE: the live post differs from the approved one, or a cache may hold an old copy."""

    DRAFTED = "DRAFTED"
    AWAITING_APPROVAL = "AWAITING_APPROVAL"
    SCHEDULED = "SCHEDULED"
    LIVE = "PUBLISHED (live)"
    STALE = "PUBLISHED (stale)"
    WITHDRAWN = "WITHDRAWN"


@dataclass(frozen=True, slots=True, kw_only=True)
class UnfinishedCommand:
    """An unfinished command on the article. `waiting_for` names an unavailable system."""

    command_id: str
    version: int
    state: str
    approved: bool = False
    waiting_for: str | None = None
    scheduled_ms: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ArticleView:
    """One article. `version`, `command_id` and `since_ms` describe its latest publication or withdrawal.

    `content` is None if it was never published and has no unfinished command.
    """

    site: str
    object_id: str
    content: ArticleState | None
    version: int | None
    command_id: str | None
    since_ms: int | None
    reference: str | None
    under_way: tuple[UnfinishedCommand, ...]


def recent_articles(
    conn: Connection, catalog: Catalog, tenant: str, *, site: str | None, limit: int
) -> tuple[ArticleView, ...]:
    """Return the most recently changed articles, newest first."""
    return tuple(
        _article_view(conn, catalog, tenant, found.site, found.object_id)
        for found in objects.recent_objects(conn, tenant, ARTICLE, site=site, limit=limit)
    )


def article_state_of(conn: Connection, known: SagaState, standing: ObjectState | None) -> ArticleState | None:
    """The state of the article that this saga is about; None where it is about something else."""
    if not known.kind.writes_article:
        return None
    if standing is None:
        return _unpublished_state(object_history.unfinished_roots(conn, known.root.tenant, known.root.workflow_id))
    same = standing.root_id == known.root.command_id
    return _published_state(standing, known if same else registry.load_saga(conn, standing.root_id))


def _article_view(conn: Connection, catalog: Catalog, tenant: str, site: str, object_id: str) -> ArticleView:
    workflow = workflow_id(tenant, ARTICLE, site, object_id)
    roots = sorted(object_history.unfinished_roots(conn, tenant, workflow), key=lambda root: root.command_id)
    standing = load_object_state(conn, tenant, workflow)
    saga = None if standing is None else registry.load_saga(conn, standing.root_id)
    pivot = None if saga is None else summarize_saga(saga, None, standing).pivot
    return ArticleView(
        site=site,
        object_id=object_id,
        content=_unpublished_state(roots) if standing is None or saga is None else _published_state(standing, saga),
        version=standing.version if standing else None,
        command_id=standing.root_id if standing else None,
        since_ms=standing.since_ms if standing else None,
        reference=pivot.result_reference if pivot is not None and standing is not None and standing.live else None,
        under_way=tuple(_unfinished_command(conn, catalog, root) for root in roots),
    )


def _unfinished_command(conn: Connection, catalog: Catalog, root: Command) -> UnfinishedCommand:
    saga = registry.load_saga(conn, root.command_id)
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    outage = waiting_for_system(saga, definition)
    return UnfinishedCommand(
        command_id=root.command_id,
        version=root.object_version,
        state=summarize_saga(saga, definition, None).word,
        approved=any(each.state in (ApprovalState.APPROVED, ApprovalState.CONSUMED) for each in saga.approvals[-1:]),
        waiting_for=outage.system if outage else None,
        scheduled_ms=root.not_before_ms if root.phase is Phase.PRE_PIVOT and root.ending is None else None,
    )


def _published_state(standing: ObjectState, saga: SagaState) -> ArticleState:
    if not standing.live:
        return {"": ArticleState.WITHDRAWN, "future": ArticleState.SCHEDULED}.get(
            standing.saved_as, ArticleState.DRAFTED
        )
    seen = summarize_saga(saga, None, standing).proven and CACHE_UNKNOWN not in step_caveats(saga)
    return ArticleState.LIVE if seen else ArticleState.STALE


def _unpublished_state(under_way: Sequence[Command]) -> ArticleState | None:
    """Return the state of an unpublished article, from its highest unfinished version."""
    if not under_way:
        return None
    blockers = max(under_way, key=lambda root: root.object_version).blocked_by
    if Blocker.AWAITING_APPROVAL in blockers:
        return ArticleState.AWAITING_APPROVAL
    return ArticleState.SCHEDULED if Blocker.SCHEDULED in blockers else ArticleState.DRAFTED
