"""Ends the commands that wait for a wrapped server when a tool switches its connection, context or project.

They were proposed for the system that the server used until then. Their pages do not name that system, so asking for
the same approval again would not tell a person what has changed.
"""

from functools import partial
from typing import Final

from execution.catalog import Catalog
from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.refusals import CONTEXT_SWITCHED
from execution.core.calls.tools import required_token_action, wrapped_tool_name
from execution.core.command import Command, DueSaga, SagaState, parse_receipt
from execution.core.events import FactType
from execution.core.plans.groups import calls_to_run, progress_of
from execution.core.root_kinds import Kind
from execution.core.states import Phase
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.store.commands.registry import load_saga
from execution.store.commands.turns import unfinished_calls_and_plans
from execution.store.errors import Stale

_TRIES: Final = 8


async def end_waiting_for_write(env: WorkerContext, root: Command) -> bool:
    """Like `end_waiting_if_switch`, for a command or its undo. Its own plan goes on, whose page showed the switch."""
    tool = wrapped_tool_name(root.command_type).partition(".")[0]
    if not tool:
        return True
    return await end_waiting_if_switch(env, root.object_kind, root.site, tool, root.job_id)


async def end_waiting_if_switch(env: WorkerContext, server: str, place: str, tool: str, own_id: str) -> bool:
    """Return whether the tool may be called now. This precedes the call, so that a crash cannot skip it."""
    tools = env.catalog.servers[server].tools if server in env.catalog.servers else {}
    if tool not in tools or not tools[tool].switches_context:
        return True
    for root_id in await env.store.read(partial(unfinished_calls_and_plans, server=server, place=place)):
        if root_id != own_id and not await _end_if_waiting(env, root_id, server, place, own_id):
            return False
    return True


def has_lost_planned_switch(catalog: Catalog, group: SagaState, position: int, call: SagaState) -> bool:
    """Whether an earlier call of the plan has switched the MCP session, and this call's checks found no switch.

    The server has then restarted, or this worker has a session of its own.
    """
    root = call.root
    server = catalog.servers.get(root.object_kind)
    own = server.tools.get(wrapped_tool_name(root.command_type)) if server else None
    if server is None or own is None or own.switches_context or not own.is_mcp:
        return False
    switches = {
        (f"propose_{root.object_kind}.{name}", root.site)
        for name, tool in server.tools.items()
        if tool.switches_context and tool.is_mcp
    }
    earlier = calls_to_run(group)[: position - 1]
    if not any((each["intent"], each["site"]) in switches for each in earlier):
        return False
    results = (full_receipt(call, parse_receipt(row.receipt)) for row in call.members if row.receipt)
    return all(PreviewData.of(result.data).context_switch_id is None for result in results)


async def _end_if_waiting(env: WorkerContext, root_id: str, server: str, place: str, switch_id: str) -> bool:
    for _ in range(_TRIES):
        saga = await env.store.read(partial(load_saga, root_id=root_id))
        if not _waits_for(saga, server, place):
            return True
        try:
            await env.store.commit(_ending(env, saga, switch_id))
        except Stale:
            continue
        env.wake(DueSaga(root_id, saga.root.tenant))
        return True
    return False


def _waits_for(saga: SagaState, server: str, place: str) -> bool:
    root = saga.root
    if root.is_terminal or root.ending is not None:
        return False
    if root.saga_kind is not Kind.PLAN:
        return root.phase is Phase.PRE_PIVOT and not root.role.is_in_plan  # a plan's call ends with its plan
    finished = max(len(progress_of(saga).calls) - 1, 0)
    remaining = calls_to_run(saga)[finished:]
    return (f"propose_{server}", place) in {(required_token_action(call["intent"]), call["site"]) for call in remaining}


def _ending(env: WorkerContext, saga: SagaState, switch_id: str) -> CommitUnit:
    """No fence passes once a command has an ending. Its worker then voids the approval."""
    root_id = saga.root.command_id
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    draft.note(root_id, FactType.CANCEL_REQUESTED, {"code": CONTEXT_SWITCHED, "by": switch_id})
    draft.set(root_id, ending="failed", error_code=CONTEXT_SWITCHED)
    if saga.root.lease_owner is None:
        draft.set(root_id, next_check_at_ms=draft.now_ms)
    draft.add_wakeup()
    return draft.unit()
