"""Builds what admission writes: the saga with all its steps, its grant and its first events."""

import hashlib
from dataclasses import asdict, dataclass
from typing import Any, Final

from capabilities.issuer import EFFECT_S_DEFAULT
from capabilities.token import EFFECT_S_MAX
from execution.catalog import CatalogEntry, Plan, PreviousVersion
from execution.core.calls.attachments import AGENT_REASON, REQUEST_ID, document_digest, split_off_erasable_params
from execution.core.calls.objects import OBJECTS
from execution.core.calls.refusals import BASED_ON
from execution.core.calls.requests import CORRECTS, FOLLOWS, NORMAL_KEYS, SAME_REQUEST, SAME_VALUES_AS, VALUES_KEYS
from execution.core.command import Command, SagaState, parse_params
from execution.core.decisions.schedules import PARAMETER, LongSchedule
from execution.core.definition import StepDefinition
from execution.core.events import FactType, canonical
from execution.core.follow_up import StepLink
from execution.core.frozen import fast_replace
from execution.core.identity import BusinessKey, resource_name, workflow_id
from execution.core.person import PERSON_PARAMETER, SIGNERS_PARAMETER
from execution.core.plans.groups import GroupLink
from execution.core.root_kinds import LINK, STEP_LINK
from execution.core.stale_reads.sessions import SESSION
from execution.core.states import Blocker, CommandKind, EffectClass, Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.core.windows import NONE, ActiveFreeze, FreezeWindows
from execution.policy.write_limits import TABLES_PARAMETER, token_tables
from execution.ports import IdGenerator
from execution.proposal import Proposal, Proposer
from execution.store.access import authority
from execution.store.access.usage import QuotaUsage
from execution.store.errors import LocksHeld

GRANT_S_DEFAULT: Final = EFFECT_S_DEFAULT
ARTIFACT: Final = "artifact://sha256/"


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedProposal:
    """A proposal with its frozen plan. `windows` are the freeze windows that apply to its pivot.

    The admission checks fill in the remaining fields:

        existing: the command that it duplicates. Nothing is written if there is one.
        superseded: the unfinished commands that it replaces.
        decision, usage: the decision and the tenant quotas that it counts against.
        freeze_window: the window that it would have to wait for.
        request_number: its place among the commands of its request. `corrects` is the one before, if that differs.
        same_values_as: a command of another request that has the same values, in any spelling.
        same_request, follows: see `SAME_REQUEST` and `FOLLOWS`.

    A plan has its planned `calls`. A call of a plan has a `link`, and its `command_id` is chosen in advance. It
    `repeats` an earlier command only if that one's effect may stand. An added step has a `step_link` instead.
    """

    proposal: Proposal
    proposer: Proposer
    intent: CatalogEntry
    key: BusinessKey
    fingerprint: str
    content_sha256: str
    previous: PreviousVersion
    plan: Plan
    windows: FreezeWindows = NONE
    existing: Command | None = None
    superseded: tuple[Command, ...] = ()
    decision: authority.StoredDecision | None = None
    usage: QuotaUsage | None = None
    freeze_window: ActiveFreeze | None = None
    calls: tuple[PlannedProposal, ...] = ()
    link: GroupLink | None = None
    command_id: str = ""
    repeats: str | None = None
    request_number: int = 0
    corrects: str | None = None
    same_values_as: str | None = None
    step_link: StepLink | None = None
    same_request: tuple[str, ...] = ()
    follows: str | None = None

    @property
    def normal_keys(self) -> list[str]:
        """The `Plan.normal_key` of the call, or of each call of a plan whose values are all known."""
        if not self.calls:
            return [self.plan.normal_key] if self.plan.normal_key else []
        pairs = zip(self.proposal.calls, self.calls, strict=True)
        return sorted({planned.plan.normal_key for call, planned in pairs if not call.uses} - {""})

    @property
    def content_bytes(self) -> int:
        """The number of bytes to store, including the rendered content."""
        own = len(self.proposal.content or b"") + sum(map(len, self.plan.artifacts.values()))
        return own + sum(call.content_bytes for call in self.calls)


def new_saga(incoming: PlannedProposal, key: BusinessKey, policy: str, now: int, ids: IdGenerator) -> SagaState:
    """The rows of a new saga: the root in RECEIVED, every part that this plan has in AUTHORIZED."""
    root = _root_command(incoming, key, policy, now, ids)
    definition = incoming.intent.definition
    wanted = [part for part in definition.parts if part.when(incoming.plan.params)]
    members = tuple(
        _member_command(root, incoming, part.name, position, key, ids) for position, part in enumerate(wanted, start=1)
    )
    return SagaState(root=root, members=members)


def sealed_saga(saga: SagaState, salt: str) -> SagaState:
    """Move a new saga's title and arguments into an erasable document, which also becomes its payload."""
    params, text = split_off_erasable_params(parse_params(saga.root.params), salt)
    payload = {"payload_ref": ARTIFACT + document_digest(text)}
    return SagaState(
        root=fast_replace(saga.root, {**payload, "params": canonical(params)}),
        members=tuple(fast_replace(row, payload) for row in saga.members),
        sealed={document_digest(text): text},
    )


def _root_command(incoming: PlannedProposal, key: BusinessKey, policy: str, now: int, ids: IdGenerator) -> Command:
    proposal, proposer, intent, plan = incoming.proposal, incoming.proposer, incoming.intent, incoming.plan
    command_id = incoming.command_id or ids.new("cmd")
    params = {
        "plan": dict(plan.params),
        "arguments": dict(proposal.arguments),
        "resources": list(plan.resources),
        "authority": accepted_authority(proposer),
        "chain": list(proposer.chain),
        "approvals_required": proposer.approvals_required,
        "policy_hash": policy,
        "of_generation": proposal.generation,
        "four_eyes": proposer.four_eyes,
    }
    if (schedule := long_schedule(incoming, now)) is not None:
        params[PARAMETER] = asdict(schedule)
    if proposal.agent_reason:
        params[AGENT_REASON] = proposal.agent_reason
    if proposal.based_on:
        params[BASED_ON] = list(proposal.based_on)
    if proposal.session:
        params[SESSION] = proposal.session
    params |= _request_params(incoming)
    if proposer.person:
        params[PERSON_PARAMETER] = proposer.person
    if proposer.access_signers:
        params[SIGNERS_PARAMETER] = list(proposer.access_signers)
    if tables := token_tables(proposer.details):
        params[TABLES_PARAMETER] = tables
    if plan.objects:
        params[OBJECTS] = list(plan.objects)
    if incoming.link is not None:
        params[LINK] = incoming.link.stored()
    if incoming.step_link is not None:
        params[STEP_LINK] = asdict(incoming.step_link)
    return Command(
        command_id=command_id,
        root_id=command_id,
        parent_id=None,
        position=0,
        kind=CommandKind.SAGA,
        object_kind=intent.object_kind,
        object_id=proposal.object_id,
        object_version=proposal.version,
        workflow_id=workflow_id(key.tenant, intent.object_kind, key.site, key.object_id),
        saga_id="saga_" + command_id.removeprefix("cmd_"),
        tenant=proposer.tenant,
        site=proposal.site,
        decision_id=proposer.decision_id,
        capability_id=proposer.token_id,
        principal=proposer.principal,
        command_type=intent.definition.name,
        definition_version=intent.definition.version,
        effect_class=EffectClass.NONE,
        target_system=intent.system,
        target_resource=resource_name(intent.object_kind, proposal.site, proposal.object_id),
        expected_version=plan.base_version,
        external_resource_id=plan.target,
        idempotency_key=key.shown(),
        request_fingerprint=incoming.fingerprint,
        payload_ref=ARTIFACT + incoming.content_sha256,
        params=canonical(params),
        state=State.RECEIVED,
        phase=Phase.PRE_PIVOT,
        created_at_ms=now,
        deadline_at_ms=incoming.windows.add_unfrozen_time(
            max(now, plan.not_before_ms or 0), intent.definition.deadline_s
        ),
        not_before_ms=plan.not_before_ms,
        next_check_at_ms=now,
        repeat_of=proposal.repeat_of,
        generation=key.generation,
        correlation_id=proposal.correlation_id or command_id,
        trace_id=proposal.trace_id,
    )


def _request_params(incoming: PlannedProposal) -> dict[str, Any]:
    request = incoming.proposal.request
    if request is None and incoming.same_values_as is None:
        return {}
    values_keys = {call.proposal.values_key for call in incoming.calls or (incoming,)}
    params = {
        REQUEST_ID: request.request_id if request else None,
        CORRECTS: incoming.corrects,
        SAME_VALUES_AS: incoming.same_values_as,
        VALUES_KEYS: sorted(values_keys - {""}),
        NORMAL_KEYS: incoming.normal_keys,
        SAME_REQUEST: list(incoming.same_request),
        FOLLOWS: incoming.follows,
    }
    return {name: value for name, value in params.items() if value}


def _member_command(
    root: Command, incoming: PlannedProposal, name: str, position: int, key: BusinessKey, ids: IdGenerator
) -> Command:
    part, plan = incoming.intent.definition.part(name), incoming.plan
    step = part if isinstance(part, StepDefinition) else None
    system = step.action.system if step else "remit"
    operation = step.action.operation if step else name.lower()
    pivot = step is not None and step.effect is EffectClass.PIVOT
    own = {
        "command_id": ids.new("cmd"),
        "parent_id": root.command_id,
        "position": position,
        "kind": CommandKind.STEP if step else CommandKind.GATE,
        "command_type": name,
        "effect_class": step.effect if step else EffectClass.NONE,
        "target_system": system,
        "target_resource": step.resource(plan.params) if step else root.target_resource,
        "expected_version": plan.base_version if pivot else None,
        "idempotency_key": key.of(system, operation).shown(),
        "params": "",
        "external_resource_id": None,
        "state": State.AUTHORIZED,
        "phase": None,
        "deadline_at_ms": None,
        "not_before_ms": None,
        "next_check_at_ms": None,
    }
    return fast_replace(root, own)


def grant_until_ms(incoming: PlannedProposal, now: int) -> int:
    """Return the deadline for starting effects. The default deadline is extended by freeze windows."""
    if incoming.proposer.grant_until_s:
        return incoming.proposer.grant_until_s * 1000
    return min(incoming.windows.add_unfrozen_time(now, GRANT_S_DEFAULT), now + EFFECT_S_MAX * 1000)


def long_schedule(incoming: PlannedProposal, now: int) -> LongSchedule | None:
    """Return the terms on which the approval authorizes a schedule, if the proposer may use them.

    The steps get as long after the scheduled time as the grant gives them after the proposal.
    """
    scheduled, grant_ms = incoming.plan.not_before_ms or 0, grant_until_ms(incoming, now)
    if not now < scheduled <= (incoming.proposer.schedule_until_s or 0) * 1000:
        return None
    return LongSchedule(
        approve_by_ms=grant_ms, until_ms=incoming.windows.add_unfrozen_time(scheduled, (grant_ms - now) // 1000)
    )


def build_grant(root: Command, incoming: PlannedProposal, policy: str, now: int) -> authority.Grant:
    """Build the grant, which authorizes the command after its token has expired."""
    proposer = incoming.proposer
    details = canonical([dict(detail) for detail in proposer.details])
    return authority.Grant(
        root_id=root.command_id,
        iss=proposer.issuer,
        jti=proposer.token_id,
        kid=proposer.key_id,
        sub=proposer.principal,
        client_id=proposer.client_id,
        decision_id=proposer.decision_id,
        tenant=proposer.tenant,
        details=details,
        details_hash=hashlib.sha256(details.encode()).hexdigest(),
        policy_hash=policy,
        grant_until_ms=grant_until_ms(incoming, now),
        operator=bool(proposer.operator),
        created_at_ms=now,
    )


def admission_unit(saga: SagaState, incoming: PlannedProposal, now: int, held: LocksHeld | None = None) -> CommitUnit:
    """Build the unit of work that takes a new saga from RECEIVED to QUEUED. `held` is a lock conflict, if any."""
    draft = UnitOfWork(saga, actor=incoming.proposer.actor, now_ms=now, opening=True)
    root = saga.root
    body: dict[str, Any] = {
        "intent": incoming.intent.name,
        "key": root.idempotency_key,
        "fingerprint": root.request_fingerprint,
        "params_sha256": hashlib.sha256(root.params.encode()).hexdigest(),
        "content_sha256": incoming.content_sha256,
        "token": incoming.proposer.token_id,
        "decision": root.decision_id,
        "repeat_of": root.repeat_of,
    }
    body |= {"key_set": incoming.proposer.key_set} if incoming.proposer.key_set else {}
    body |= {"plan": incoming.link.group_id, "call": incoming.link.position} if incoming.link else {}
    body |= {STEP_LINK: incoming.step_link.command_id} if incoming.step_link else {}
    body |= {"reason": incoming.proposal.reason} if incoming.proposal.reason else {}
    draft.note(root.command_id, FactType.COMMAND_RECEIVED, body)
    for text in saga.sealed.values():
        draft.attach_sealed(root.command_id, text)
    for text in incoming.plan.documents:
        draft.attach_call(root.command_id, text)
    draft.move(root.command_id, Trigger.VALIDATION_STARTED)
    draft.move(root.command_id, Trigger.COMMAND_AUTHORIZED, {"policy_hash": parse_params(root.params)["policy_hash"]})
    draft.move(root.command_id, Trigger.ENQUEUED)
    for row in saga.members:
        draft.note(row.command_id, FactType.PLANNED, {"key": row.idempotency_key, "effect": row.effect_class})
    if held is None:
        draft.take_locks(incoming.plan.resources)
    else:
        draft.block(Blocker.LOCKED, {"resource": held.resource, "owner": held.owner})
    draft.add_wakeup()
    return draft.unit()


def accepted_authority(proposer: Proposer) -> dict[str, Any]:
    """Which token, key and client a command was accepted under."""
    return {
        "issuer": proposer.issuer,
        "token_id": proposer.token_id,
        "key_id": proposer.key_id,
        "client_id": proposer.client_id,
    }
