"""Tells from readings whether a write happened in the part of the history that a restored journal lacks.

The reading that preceded such a write is lost with it. The objects are therefore compared with their state when the
approval was requested, or else with the digest in the preview. Whatever these do not prove is left to an operator.
"""

from functools import partial

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import Readings, is_same_state, to_document
from execution.core.command import StepContext
from execution.core.decisions.restored_steps import STATE_CHANGED, STATE_NOT_RECORDED
from execution.core.outcomes import Absent, CannotTell, LookupResult, Present, Receipt, Unprepared
from execution.intents.calls import AnyContext, BoundIntent, _failed_lookup
from execution.intents.objects.saved_secrets import decrypted, protected_readings
from execution.intents.watch import Watch
from execution.ports import Ports
from execution.store.commands.saved_values import writes_while_waiting
from execution.store.connection import Connection


async def read_for_restore(
    binding: BoundIntent, watch: Watch, name: str, ports: Ports, context: StepContext
) -> Readings:
    """Read a step's objects in the form in which they may be stored. Raises Unprepared."""
    ctx = await binding.context(name, ports, context)
    return protected_readings(binding.intent, await watch.read(ctx), ctx, ports)


def has_only_placeholders(context: StepContext) -> bool:
    """Whether all of the step's attempts were added by a restore. Those have no request digest."""
    return bool(context.attempt_digests) and not any(context.attempt_digests)


async def find_restored_write(
    binding: BoundIntent, watch: Watch, ctx: AnyContext, ports: Ports, context: StepContext
) -> LookupResult:
    """Look up a write of which the journal has no attempt."""
    earlier = await ports.journal.read(partial(_earlier_states, context.root_id)) if ports.journal else []
    try:
        earlier = [decrypted(ports, context.root_id, state) for state in earlier]
        now = await watch.read(ctx)
    except Unprepared as error:
        return _failed_lookup(error)
    if not _is_readable(now):
        return CannotTell(code=STATE_NOT_RECORDED, hopeless=True)
    # A write that would change nothing also "shows". It is reported as absent, so that it still needs its approval.
    if any(is_same_state(state, now) for state in earlier):
        return Absent()
    if earlier and is_same_state(earlier[0], earlier[-1]) and watch.shows_write(ctx, earlier[0], now):
        return _adopted(watch, ctx, now)
    is_as_previewed = await _is_as_previewed(binding, watch, ports, context)
    if isinstance(is_as_previewed, CannotTell):
        return is_as_previewed
    if is_as_previewed:
        return Absent()
    if is_as_previewed is None and not earlier:
        return CannotTell(code=STATE_NOT_RECORDED, hopeless=True)
    if is_as_previewed is False and watch.shows_write(ctx, now, now):  # the previewed change is complete
        return _adopted(watch, ctx, now)
    return CannotTell(code=STATE_CHANGED, hopeless=True)


def _earlier_states(root_id: str, conn: Connection) -> list[Readings]:
    """Return the state at the approval request, and what the agent's earlier calls made of it since."""
    from execution.store.commands.proposed_state import after_writes, load_proposed_state  # only after a restore

    proposed = load_proposed_state(conn, root_id)
    if proposed is None or not _is_readable(proposed):
        return []
    return [proposed, after_writes(proposed, writes_while_waiting(conn, root_id))]


def _is_readable(readings: Readings) -> bool:
    return all(each.digest for each in readings.values())


async def _is_as_previewed(
    binding: BoundIntent, watch: Watch, ports: Ports, context: StepContext
) -> bool | CannotTell | None:
    """Whether the preview would still show the same change. None if the command has no diff to compare."""
    check = next((each for each in binding.intent.checks if each.name == watch.guard), None)
    signed = context.receipts.get(binding.gate_name(check.name)) if check else None
    if check is None or signed is None:
        return None
    earlier = PreviewData.of(signed.data)
    if earlier.state_digest is None and earlier.diff is None:
        return None
    found = await binding._run_check(check, ports, context)
    if isinstance(found, CannotTell):
        return found
    if not isinstance(found, Receipt):
        return False
    latest = PreviewData.of(found.data)
    if earlier.edit_digest and earlier.edit_digest == latest.edit_digest:
        return True  # the lines of an edit are untouched, whatever has happened to the rest
    if earlier.state_digest:
        return earlier.state_digest == latest.state_digest
    if earlier.state_digest is None and earlier.diff:  # release 0.3.0 signed only the diff of an edit
        return earlier.diff == latest.diff
    return None


def _adopted(watch: Watch, ctx: AnyContext, now: Readings) -> Present:
    after = to_document({name: each.without_value("") for name, each in now.items()})
    return Present(receipt=Receipt(resource_id=ctx.key, after=after if watch.is_exact else None))
