"""Measures the calls of a plan, so that the engine can tell whether it needs two approvers."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from execution.core.command import Command, parse_params
from execution.core.plans.groups import (
    Reversibility,
    calls_of_steps,
    listed_calls,
    progress_of,
)
from execution.engine.approval.two_approvers import unmeasured
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.plans.preview import Preview
from execution.policy.people import is_built_in, system_of
from execution.policy.size_limits import CallSize, measure_call
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection


async def measure_proposed_plan(leased: LeasedSaga, subject: Mapping[str, Any]) -> list[CallSize]:
    """Return the sizes of the calls whose previews the subject lists."""
    return await leased.env.store.hot(partial(_measure_plan, leased.saga.root, subject))


async def measure_running_plan(env: WorkerContext, group_id: str) -> list[CallSize]:
    """Return the sizes of the calls under the approval that the plan runs with."""
    return await env.store.read_for_fence(partial(_measure_running_plan, group_id))


def _measure_running_plan(group_id: str, conn: Connection) -> list[CallSize]:
    group = registry.load_saga(conn, group_id)
    signed = (each for each in group.approvals if each.approval_id == progress_of(group).approval_id)
    return _measure_plan(group.root, next((parse_params(each.subject) for each in signed), {}), conn)


def _measure_plan(group: Command, subject: Mapping[str, Any], conn: Connection) -> list[CallSize]:
    digests = [step["preview"] for step in subject.get("steps", ())]
    documents, sizes = load_documents(conn, digests), []
    for index, call in enumerate(calls_of_steps(listed_calls(group), subject.get("steps", ()))):
        if is_built_in(call["definition"]):
            continue
        system = system_of(call["definition"], call["site"])
        if (document := documents.get(digests[index]) if index < len(digests) else None) is None:
            sizes.append(unmeasured(system))
            continue
        preview, is_undo = Preview.of(document), call["tool"] == "propose_undo"
        sizes.append(
            measure_call(system, preview.results, is_final=preview.undo == Reversibility.FINAL, is_undo=is_undo)
        )
    return sizes
