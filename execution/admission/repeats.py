"""What the journal says about a call that an agent has made before, for deciding whether it is a retry."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from execution.admission.expired import has_expired
from execution.admission.planner import business_key
from execution.admission.requests import resolve_object
from execution.catalog import Catalog, RepeatSupport
from execution.core.agent_withdrawal import is_withdrawn_by_agent
from execution.core.calls.batches import has_skipped_some, runs_in_batches, shortfall_of
from execution.core.calls.event_ids import failed_event_id
from execution.core.calls.losses import is_lost
from execution.core.calls.objects import is_title_hash, stored_objects
from execution.core.calls.refusals import needs_new_read
from execution.core.command import Command, SagaState
from execution.core.identity import fingerprint
from execution.core.plans.groups import Outcome, call_ids, outcome_of
from execution.core.states import ApprovalState
from execution.proposal import Proposal, Proposer
from execution.store.commands import deliveries, outcome_queue, registry
from execution.store.connection import Connection
from execution.store.objects.same_object import overwritten_among
from execution.store.objects.targets import replaced_by
from execution.store.objects.undone import undone_by, undos_in_effect, undos_of


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierWrite:
    """A call that succeeded.

    is_undone: an undo has removed it, its system has lost it, or it skipped everything.
    is_overwritten: Remit has changed its object since. is_intermediate: a later call of its own plan did that.
    is_recorded: its system keeps a record of it, which shows whether a restore has lost it.
    """

    command_id: str
    support: RepeatSupport
    is_undone: bool
    is_overwritten: bool
    is_intermediate: bool = False
    is_recorded: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierCommand:
    """The agent's finished command or plan with the same key and arguments.

    is_withdrawn: it was withdrawn or has expired, and had not run before. Or the agent knows of its refusal.
    writes: its calls, if they all succeeded and their servers repeat what no longer shows. Otherwise empty.
    is_delivered: the agent was sent its final status. has_moved_on: the agent has proposed something since it ended.
    """

    command_id: str
    is_withdrawn: bool = False
    writes: tuple[EarlierWrite, ...] = ()
    is_delivered: bool = False
    has_moved_on: bool = False


def newest_with_key(conn: Connection, catalog: Catalog, proposal: Proposal, proposer: Proposer) -> Command | None:
    """Return the newest command with the proposal's key, whoever proposed it."""
    intent = catalog.intents[proposal.intent]
    proposal = resolve_object(conn, catalog, proposal, proposer)
    for object_id in filter(None, (proposal.object_id, proposal.other_id)):
        key = business_key(intent, replace(proposal, object_id=object_id), proposer)
        if found := registry.newest_generation(conn, proposer.tenant, key.shown()):
            return found
    return None


def earlier_command(
    conn: Connection, catalog: Catalog, root: Command, proposal: Proposal, proposer: Proposer
) -> EarlierCommand | None:
    """Describe the command that has the proposal's key. Returns None if it is not the agent's, or is unfinished."""
    is_same = root.principal == proposer.principal and root.request_fingerprint == fingerprint(proposal.arguments)
    if not (is_same and root.is_terminal):
        return None
    if needs_new_read(root):  # only a new read makes the same call a new proposal
        return None
    if is_withdrawn_by_agent(root) or has_expired(conn, root):
        return _before_withdrawal(conn, catalog, root, proposal, proposer)
    if _is_known_refusal(conn, catalog, root):
        return EarlierCommand(command_id=root.command_id, is_withdrawn=True)
    plan = registry.find_plan(conn, root)
    has_run = root.ending == "completed" or has_skipped_some(root)
    if not has_run or (plan is not None and not plan.is_terminal):
        return None
    saga = registry.load_saga(conn, root.command_id)
    writes = _writes(conn, catalog, registry.load_calls(conn, saga))
    newest = registry.recent_roots(conn, root.tenant, principal=root.principal, limit=1)
    # A single call cannot be the retry of a plan that has been rolled back.
    is_rolled_back = plan is not None and any(each.is_undone for each in writes)
    return EarlierCommand(
        command_id=root.command_id,
        writes=writes,
        is_delivered=is_rolled_back
        or any(deliveries.is_delivered(conn, each.command_id) for each in filter(None, (root, plan))),
        has_moved_on=any(each.created_at_ms > (root.completed_at_ms or 0) for each in newest),
    )


def undone_recorded_calls(conn: Connection, catalog: Catalog, root_id: str) -> dict[str, list[str]]:
    """Return the undos in effect of the command, or of a plan's calls, if their system keeps a record of them."""
    command_ids = call_ids(registry.load_saga(conn, root_id))
    found = {}
    for call in filter(None, (registry.find(conn, each) for each in command_ids)):
        definition = catalog.find_or_newest(call.command_type, call.definition_version)
        if definition and catalog.intents[definition.intent].is_recorded_by_system:
            found[call.command_id] = undos_in_effect(conn, call)
    return {call_id: undo_ids for call_id, undo_ids in found.items() if undo_ids}


def has_lost_write(conn: Connection, command_ids: Iterable[str]) -> bool:
    """Whether the system is known to have lost one of these calls, or its latest undo."""
    calls = [registry.load_saga(conn, each) for each in command_ids]
    undos = [registry.load_saga(conn, each.command_id) for call in calls for each in undos_of(conn, call.root)[-1:]]
    return any(map(is_lost, (*calls, *undos)))


def _is_known_refusal(conn: Connection, catalog: Catalog, root: Command) -> bool:
    """Whether the system refused the call, and the agent was told. A person's rejection is not such a refusal."""
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    support = catalog.intents[definition.intent].repeats if definition else None
    if support is None or not support.after_refusal or root.ending != "failed":
        return False
    saga = registry.load_saga(conn, root.command_id)
    is_rejected = any(each.state is ApprovalState.REJECTED for each in saga.approvals)
    if is_rejected or outcome_of(saga) is not Outcome.FAILED:
        return False
    if deliveries.is_delivered(conn, root.command_id):
        return True
    # An event counts only here, where nothing was written. Its receiver may not be the program that is retrying.
    return outcome_queue.may_have_received(conn, root.principal, root.command_id, failed_event_id(saga))


def _before_withdrawal(
    conn: Connection, catalog: Catalog, withdrawn: Command, proposal: Proposal, proposer: Proposer
) -> EarlierCommand | None:
    """If the withdrawn command was a repeat, the call may be a late retry of the original, whose effect decides."""
    original: Command | None = withdrawn
    while original is not None and (is_withdrawn_by_agent(original) or has_expired(conn, original)):
        if original.repeat_of is None:
            return EarlierCommand(command_id=withdrawn.command_id, is_withdrawn=True)
        original = registry.find(conn, original.repeat_of)
    return earlier_command(conn, catalog, original, proposal, proposer) if original else None


def _writes(conn: Connection, catalog: Catalog, calls: list[SagaState]) -> tuple[EarlierWrite, ...]:
    overwritten = overwritten_among(conn, [call.root for call in calls])
    own = {call.root.command_id for call in calls}
    written_later: set[str] = set()
    writes = []
    for call in reversed(calls):
        root = call.root
        definition = catalog.find_or_newest(root.command_type, root.definition_version)
        if definition is None:
            return ()
        intent = catalog.intents[definition.intent]
        support = intent.repeats
        # Of a change in batches, the earlier ones may have survived.
        is_undone = undone_by(conn, root) is not None or (is_lost(call) and not runs_in_batches(call))
        if shortfall := shortfall_of(call):
            is_undone = is_undone or shortfall.is_total
        if support is None or outcome_of(call) is not Outcome.DONE or (support.has_key and not is_undone):
            return ()
        successor = replaced_by(conn, call)
        objects = {each for each in stored_objects(root) if not is_title_hash(each)}
        writes.append(
            EarlierWrite(
                command_id=root.command_id,
                support=support,
                is_undone=is_undone,
                is_overwritten=root.command_id in overwritten or successor not in (None, *own),
                is_intermediate=successor in own or not objects.isdisjoint(written_later),
                is_recorded=intent.is_recorded_by_system,
            )
        )
        written_later |= objects
    return tuple(reversed(writes))
