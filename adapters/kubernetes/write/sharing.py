"""Decides what a call in a plan takes from earlier reads, and what it reads again. A single call shares nothing."""

from collections.abc import Hashable
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.kubernetes.connection.api import INVENTORY, Api
from adapters.kubernetes.connection.inventory import Freshness
from adapters.kubernetes.connection.response_cache import now_s
from adapters.kubernetes.connection.shared_reads import PlanReads, Reads, Survey
from adapters.kubernetes.drafting.drafts import Draft, KubeCall

CHECKED_S: Final = 5.0
_SURVEY: Final = "survey"


@dataclass(frozen=True, slots=True)
class CheckedWrite:
    """The last preview before a write. Its draft can be sent as it is, because the request has preconditions."""

    command_id: str
    client: Api
    draft: Draft
    checked_s: float = field(default_factory=now_s)


async def for_preview(call: KubeCall) -> KubeCall:
    """Return the call with a client that shares its reads with the plan's other calls."""
    if not call.plan_id:
        return call
    if _SURVEY not in call.planned:
        call.planned[_SURVEY] = _begin_survey(call)
        await _repeat_reads(call, call.planned[_SURVEY])
    survey: Survey = call.planned[_SURVEY]
    reads = survey.plan.last_reads.setdefault(_key_of(call), {})
    return replace(call, client=call.client.during(survey, reads))


def keep_for_write(call: KubeCall, draft: Draft) -> None:
    """A draft that sends nothing has no precondition, and one that waits for a deletion is soon out of date."""
    if call.plan_id and call.stage == "write" and not (draft.changes_nothing or draft.waits):
        _plan_of(call).checked_write = CheckedWrite(call.command_id, call.client, draft)


def checked_write(call: KubeCall) -> CheckedWrite | None:
    if not call.plan_id or call.is_resend:
        return None
    checked: CheckedWrite | None = _plan_of(call).checked_write
    if checked is None or checked.command_id != call.command_id or now_s() - checked.checked_s > CHECKED_S:
        return None
    return checked


def discard_checked_write(call: KubeCall) -> bool:
    """Make the next try read the object again. Return whether this one may have used the preview's draft."""
    if not call.plan_id:
        return False
    plan = _plan_of(call)
    had_one = plan.checked_write is not None
    plan.checked_write = None
    return had_one


def note_write(call: KubeCall, draft: Draft) -> None:
    if call.plan_id:
        _plan_of(call).note_write(draft.address, is_deletion=draft.after is None)


def _begin_survey(call: KubeCall) -> Survey:
    plan = _plan_of(call)
    plan.checked_write = None
    if call.stage in ("proposal", "start"):  # rights and policies may have changed while the plan waited
        plan.rules.clear()
    # The preview before the write lists everything, and stops the call if its turn has missed something.
    freshness = Freshness(is_advisory=call.stage in ("review", "turn"))
    survey = Survey(plan=plan, freshness=freshness)
    if call.stage == "turn":  # the preview before the write looks for new kinds
        survey.discovered = plan.discovered
    return survey


async def _repeat_reads(call: KubeCall, survey: Survey) -> None:
    """Ask again, all at once, what the previous preview asked one request after another."""
    last_reads = survey.plan.last_reads
    earlier: Reads = {}
    for each in [_key_of(call)] if call.stage in ("turn", "write") else list(last_reads):
        earlier |= last_reads.pop(each, {})  # so that a read which is no longer needed cannot fail a second try
    client = call.client.during(survey, {})
    reads = []
    for key, read in earlier.items():
        reads.append(read)
        if call.stage == "write" and key[0] == INVENTORY:  # it takes long, and the later checks must not age with it
            await client.read_ahead(reads)
            reads = []
    if call.stage == "write":
        reads.append(lambda api: api.http.connect_for_write())
    await client.read_ahead(reads)


def _key_of(call: KubeCall) -> Hashable:
    """A call has no ID before its turn."""
    return call.args.model_dump_json(), call.original is None


def _plan_of(call: KubeCall) -> PlanReads:
    return call.client.plans.get(call.plan_id, call.client.http)
