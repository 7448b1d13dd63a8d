"""A worker's side of `execution.store.reads.write_checks`: reads whether finished writes are still in place."""

from functools import partial

from execution.audit.losses import record_presence
from execution.core.calls.attachments import is_erased
from execution.core.calls.batches import runs_in_batches
from execution.core.command import Command, SagaState, parse_params
from execution.core.decisions.apply import throttle_name
from execution.core.outcomes import Absent, CannotTell
from execution.core.states import CommandKind
from execution.engine.leased_saga import WorkerContext
from execution.engine.observer import Observer, step_context
from execution.engine.scheduling.throttle import SystemPaused
from execution.policy.fence import restriction_scopes
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import undos_in_effect
from execution.store.reads.reads import ReadRecord
from execution.store.reads.write_checks import asks_only_for_losses, commands_to_check, write_check_result


async def run_write_check(env: WorkerContext, request: ReadRecord) -> dict[str, str]:
    """Read the objects of each command, and return the request's outcome."""
    shown = {each: await _shows_write(env, request, each) for each in commands_to_check(request)}
    return {"result": write_check_result(shown)}


async def _shows_write(env: WorkerContext, request: ReadRecord, command_id: str) -> bool | None:
    saga = await env.store.read(partial(registry.load_saga, root_id=command_id))
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is None or is_erased(saga):
        return None
    intent = env.catalog.intents[definition.intent]
    support = intent.repeats
    step = _write_step(saga)
    system = throttle_name(definition, saga, step)
    site_freezes = env.catalog.site_freezes(saga.root.object_kind)
    if system is None or await env.store.read(partial(_is_restricted, request, step, site_freezes)):
        return None
    if intent.is_recorded_by_system and await _is_lost(env, saga):
        return None if runs_in_batches(saga) else False  # its earlier batches may have survived
    if support is None or support.shows_write is None or asks_only_for_losses(request):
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


def _write_step(saga: SagaState) -> Command:
    return next(row for row in saga.members if row.kind is CommandKind.STEP)


async def _is_lost(env: WorkerContext, saga: SagaState) -> bool:
    """Look up the system's own records of the write and its undos, and journal a loss as an audit does."""
    for undo_id in await env.store.read(partial(undos_in_effect, root=saga.root)):
        await _look_up_record(env, await env.store.read(partial(registry.load_saga, root_id=undo_id)))
    return await _look_up_record(env, saga)


async def _look_up_record(env: WorkerContext, saga: SagaState) -> bool:
    """Return whether the record is missing."""
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is None or is_erased(saga):
        return False
    observer = Observer(performer=env.performer, clock=env.clock, pace=env.pace, installation=env.installation)
    plan = parse_params(saga.root.params)["plan"]
    lookup = await observer.look(saga, definition, _write_step(saga).command_id, plan)
    if lookup is None:
        return False
    await record_presence(env.store, env.clock, saga, lookup)
    return isinstance(lookup.sighting, Absent)


def _is_restricted(request: ReadRecord, step: Command, site_freezes: tuple[str, ...], conn: Connection) -> bool:
    """A freeze or a revocation stops this like any other read for an agent."""
    scopes = restriction_scopes(
        tenant=request.tenant,
        site=step.site,
        system=step.target_system,
        authority={name: getattr(request, name) for name in ("issuer", "token_id", "client_id", "key_id")},
        principal=request.principal,
        decision_id=request.decision_id,
    )
    return bool(authority.restricted_scopes(conn, (*scopes, *site_freezes)))
