"""Finds the writes that added steps have sent to a system."""

from collections.abc import Sequence
from typing import Final

from sqlalchemy import Connection, select

from execution.core.command import Command
from execution.core.follow_up import frozen_step_names
from execution.core.plans.added_steps import StepProgress
from execution.core.plans.step_runs import article_workflow
from execution.core.root_kinds import STEP_LINK, Role
from execution.core.stale_reads.own_writes import OwnWrite
from execution.store.commands import registry
from execution.store.commands.registry import ROOTS, C
from execution.store.objects.own_writes import load_own_write

_SEARCHED_MAX: Final = 5_000
"""How many of the newest commands are searched."""
_STEPS_MAX: Final = 256


def latest_steps(conn: Connection, article: Command, system: str, place: str) -> list[str]:
    """Return the latest steps on that system, the last to end first, and then this article's older ones."""
    newest = (
        select(C.command_id, C.object_kind, C.site, C.params, C.completed_at_ms)
        .where(ROOTS, C.tenant == article.tenant)
        .order_by(C.created_at_ms.desc())
        .limit(_SEARCHED_MAX)
        .subquery()
        .c
    )
    query = (
        select(newest.command_id)
        .where(newest.object_kind == system, newest.site == place, newest.params.contains(f'"{STEP_LINK}"'))
        .order_by(newest.completed_at_ms.desc().nulls_first(), newest.command_id.desc())
        .limit(_STEPS_MAX)
    )
    command_ids = list(conn.scalars(query))
    versions = registry.workflow_roots(conn, article.tenant, article_workflow(article))
    for version in sorted(versions, key=lambda each: each.created_at_ms, reverse=True):
        if frozen_step_names(version):
            command_ids += reversed(list(StepProgress.of(version).commands.values()))
    return list(dict.fromkeys(command_ids))


def load_step_writes(conn: Connection, command_ids: Sequence[str], system: str, place: str) -> list[OwnWrite]:
    """Return the writes of those commands that are steps on that system, in the same order."""
    writes = []
    for command_id in command_ids:
        root = registry.find(conn, command_id)
        if root is None or root.role is not Role.ADDED_STEP or (root.object_kind, root.site) != (system, place):
            continue
        write = load_own_write(conn, command_id)
        if write is not None:
            writes.append(write)
    return writes
