"""Closes the DRIFT reviews of earlier commands once a later command has overwritten the object that had drifted."""

from execution.core.command import Command, Review, SagaState
from execution.core.next_action import close_reviews
from execution.core.states import EffectClass, ReviewKind, State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history


async def closing_obsolete_reviews(env: WorkerContext, saga: SagaState) -> list[UnitOfWork]:
    """Return the changes to the sagas that precede this one. If one is not committed, its review just stays open."""
    root = saga.root
    if root.state is not State.SUCCESS or (root.object_version <= 1 and not root.generation):
        return []

    def in_review(conn: Connection) -> list[SagaState]:
        ended = object_history.ended_in_review(conn, root.tenant, root.workflow_id)
        return [registry.load_saga(conn, root_id) for root_id in ended]

    drafts = []
    for earlier in await env.store.hot(in_review):
        waiting = [review for review in earlier.reviews if review.closed_at_ms is None]
        needed = {r.command_id for r in waiting if not _is_review_obsolete(r, earlier.member(r.command_id), saga)}
        if obsolete := {review.command_id for review in waiting} - needed:
            drafts.append(UnitOfWork(earlier, actor=env.owner, now_ms=env.clock.now_ms()))
            for command_id in sorted(obsolete):
                close_reviews(drafts[-1], command_id, "superseded")
    return drafts


def _is_review_obsolete(review: Review, drifted: Command, later: SagaState) -> bool:
    if review.kind is not ReviewKind.DRIFT or review.verdict is not None or review.root_id == later.root.command_id:
        return False
    return any(
        (row.verified_at_ms or 0) >= review.opened_at_ms and _replaces_drifted_object(row, drifted)
        for row in later.members
    )


def _replaces_drifted_object(row: Command, drifted: Command) -> bool:
    """A later version of a deleted object has a new external ID."""
    if row.effect_class is drifted.effect_class is EffectClass.PIVOT and row.object_version > drifted.object_version:
        return True
    return (row.target_system, row.external_resource_id) == (drifted.target_system, drifted.external_resource_id)
