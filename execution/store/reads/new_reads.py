"""Tells whether a call follows its refusal for a stale read in the way that the refusal asked for."""

from collections.abc import Sequence
from typing import Final

from sqlalchemy import Connection

from execution.core.calls.refusals import BASED_ON_UNUSABLE, based_on, needs_new_read
from execution.core.command import Command
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.root_kinds import Kind
from execution.store.commands import registry
from execution.store.reads.agent_reads import Reader, has_read

_REFUSALS_MAX: Final = 20
"""A call that was refused more often counts as an ordinary repeat."""
_END_OF_TIME_MS: Final = 2**62


def has_read_again(conn: Connection, refused: Command, named_reads: Sequence[str]) -> bool:
    """Whether the command was refused in this way, and its agent has read since, or has corrected `based_on`."""
    if not _was_refused(conn, refused):
        return False
    if named_reads:
        return set(named_reads) != set(based_on(refused))
    if refused.error_code == BASED_ON_UNUSABLE:
        return True
    reader = Reader(refused.tenant, refused.principal, refused.created_at_ms, _END_OF_TIME_MS)
    return has_read(conn, reader, None if refused.saga_kind is Kind.PLAN else refused.object_kind)


def is_new_after_read(conn: Connection, refused: Command | None, principal: str, named_reads: Sequence[str]) -> bool:
    """Whether a repeat of this command is a new proposal, which needs no right to repeat.

    The refused command may itself repeat one that succeeded, or that a person stopped.
    """
    if refused is None or refused.principal != principal or not has_read_again(conn, refused, named_reads):
        return False
    for _ in range(_REFUSALS_MAX):
        if refused.repeat_of is None:
            return True
        refused = registry.find(conn, refused.repeat_of)
        if refused is None or not _was_refused(conn, refused):
            return False
    return False


def _was_refused(conn: Connection, root: Command) -> bool:
    return needs_new_read(root) and outcome_of(registry.load_saga(conn, root.command_id)) is Outcome.FAILED
