"""A worker's side of `execution.store.reads.write_checks`: reads whether finished writes are still in place."""

from __future__ import annotations

from functools import partial

from execution.core.calls.attachments import is_erased
from execution.core.command import Command, parse_params
from execution.core.decisions.apply import throttle_name
from execution.core.outcomes import CannotTell
from execution.core.states import CommandKind
from execution.engine.leased_saga import WorkerContext
from execution.engine.observer import step_context
from execution.engine.scheduling.throttle import SystemPaused
from execution.policy.fence import restriction_scopes
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.reads.reads import ReadRecord
from execution.store.reads.write_checks import commands_to_check, write_check_result


async def run_write_check(env: WorkerContext, request: ReadRecord) -> dict[str, str]:
    """Read the objects of each command, and return the request's outcome."""
    shown = {each: await _shows_write(env, request, each) for each in commands_to_check(request)}
    return {"result": write_check_result(shown)}


async def _shows_write(env: WorkerContext, request: ReadRecord, command_id: str) -> bool | None:
    saga = await env.store.read(partial(registry.load_saga, root_id=command_id))
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is None or is_erased(saga):
        return None
    support = env.catalog.intents[definition.intent].repeats
    step = next(row for row in saga.members if row.kind is CommandKind.STEP)
    system = throttle_name(definition, saga, step)
    if support is None or support.shows_write is None or system is None:
        return None
    if await env.store.read(partial(_is_restricted, request, step)):
        return None
    plan = parse_params(saga.root.params)["plan"]
    context = step_context(saga, definition, step.command_id, installation=env.installation, plan=plan)
    try:
        await env.pace.wait(system, tenant=f"reads of {step.tenant}", urgent=False)
    except SystemPaused:
        return None
    try:
        found = await env.performer.read(support.shows_write(env.performer.ports, context), context)
    finally:
        env.pace.release(system)
    return None if isinstance(found, CannotTell) else found


def _is_restricted(request: ReadRecord, step: Command, conn: Connection) -> bool:
    """A freeze or a revocation stops this like any other read for an agent."""
    scopes = restriction_scopes(
        tenant=request.tenant,
        site=step.site,
        system=step.target_system,
        authority={name: getattr(request, name) for name in ("issuer", "token_id", "client_id", "key_id")},
        principal=request.principal,
        decision_id=request.decision_id,
    )
    return bool(authority.restricted_scopes(conn, scopes))
