"""Lets an agent ask again for a proposal that expired without a decision, or that an upgrade kept from running."""

from collections.abc import Mapping

from execution.admission.groups import has_unreproducible_call
from execution.catalog import CatalogEntry
from execution.core.command import Command
from execution.core.plans.groups import Outcome, listed_calls, outcome_of, progress_of
from execution.core.root_kinds import Kind
from execution.store.commands import registry
from execution.store.connection import Connection


def has_expired(conn: Connection, root: Command) -> bool:
    """Whether nobody approved the proposal in time, and nothing is left of it."""
    if root.ending != "approval_expired":
        return False
    return outcome_of(registry.load_saga(conn, root.command_id)) is Outcome.FAILED


def is_unrunnable_plan(conn: Connection, intents: Mapping[str, CatalogEntry], root: Command) -> bool:
    """Whether the command is a plan of an earlier release that has no effect, and that this release cannot run."""
    if root.saga_kind is not Kind.PLAN or root.ending == "rejected":
        return False
    if not has_unreproducible_call(conn, intents, listed_calls(root)):
        return False
    saga = registry.load_saga(conn, root.command_id)
    if root.is_terminal:
        return outcome_of(saga) is Outcome.FAILED
    return not progress_of(saga).calls


def expired_to_repeat(
    conn: Connection, newest: Command, repeat_of: str | None, intents: Mapping[str, CatalogEntry] | None = None
) -> str | None:
    """Return the expired command that a call with this `repeat_of` asks for again, or None.

    Every generation since the one that the call names must have expired, so it never gets past a rejection or a write.
    A plan that has ended, and that these `intents` could not have run, counts as expired.
    """

    def has_lapsed(root: Command) -> bool:
        return has_expired(conn, root) or (root.is_terminal and is_unrunnable_plan(conn, intents or {}, root))

    latest: Command | None = newest
    if repeat_of is not None and not has_lapsed(newest):
        latest = _repeated_by(conn, newest)  # the call may be a retry of the one that asked again
    generation = latest
    while latest is not None and generation is not None and has_lapsed(generation):
        if generation.repeat_of == repeat_of:
            return latest.command_id
        generation = _repeated_by(conn, generation)
    return None


def _repeated_by(conn: Connection, root: Command) -> Command | None:
    return registry.find(conn, root.repeat_of) if root.repeat_of else None
