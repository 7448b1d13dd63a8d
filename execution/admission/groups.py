"""Turns a list of calls into the proposal of a group, and decides which generation of its key each call takes.

A group stores one erasable document for each call, and its frozen parameters name those documents by hash. A call
becomes a command only when its turn comes, because its key and its checks may depend on the calls before it.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from execution.admission.new_saga import PlannedProposal, grant_until_ms
from execution.catalog import NOTHING_DERIVED, CatalogEntry, Plan, PreviousVersion
from execution.core.calls.attachments import SALT, document_digest
from execution.core.calls.member_order import MEMBER_ORDER
from execution.core.calls.objects import object_hash
from execution.core.calls.requests import NamedRequest
from execution.core.calls.tools import SETS_STATE, wrapped_tool_name
from execution.core.command import Command, parse_params
from execution.core.events import canonical
from execution.core.identity import workflow_id
from execution.core.plans.groups import (
    BYTES_MAX,
    CALLS_MAX,
    GROUP_INTENT,
    GROUP_KIND,
    GroupLink,
    Outcome,
    Reversibility,
    link_of,
    outcome_of,
)
from execution.core.plans.readiness import CONTINUES
from execution.core.plans.references import VALUE_BYTES_MAX, Reference, is_usable, value_at
from execution.core.plans.selection import SELECTION, Selected
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection

SEVERAL_PLACES: Final = "several"
KEY_TAKEN: Final = "call_already_made"
_STORED_FIELDS: Final = ("intent", "site", "object_id", "version", "arguments", "content_media_type", "base")


def group_proposal(
    title: str, calls: Sequence[GroupCall], repeat_of: str | None = None, *, selected: Selected | None = None
) -> tuple[Proposal, Proposer]:
    """Return what to pass to `Intake.propose`. The title is not part of the key. Raises IntakeRefused."""
    if not 1 <= len(calls) <= CALLS_MAX:
        detail = f"A plan has 1 to {CALLS_MAX} calls. Split a longer job into several plans."
        raise IntakeRefused("limit_exceeded", field="calls", limit=CALLS_MAX, actual=len(calls), detail=detail)
    if (size := sum(len(call.proposal.content or b"") for call in calls)) > BYTES_MAX:
        detail = "The calls are too large for one plan. Split the job into several plans."
        raise IntakeRefused("limit_exceeded", field="calls", limit=BYTES_MAX, actual=size, detail=detail)
    identities = list(map(_identity, calls))
    # The period is no part of the key either, so asking again with the same age finds the plan.
    digest = hashlib.sha256(canonical({SELECTION: identities} if selected else identities).encode()).hexdigest()
    sites, proposers = {call.proposal.site for call in calls}, [call.proposer for call in calls]
    proposal = Proposal(
        intent=GROUP_INTENT,
        site=sites.pop() if len(sites) == 1 else SEVERAL_PLACES,
        object_id=f"plan-{digest[:24]}",
        version=1,
        arguments={"calls_sha256": digest},
        content=digest.encode(),
        content_media_type="text/plain",
        repeat_of=repeat_of,
        title=title,
        calls=tuple(calls),
        selected=selected,
    )
    strictest: dict[str, Any] = {
        name: min(filter(None, (getattr(each, name) for each in proposers)), default=None)
        for name in ("grant_until_s", "max_open_commands")
    }
    proposer = replace(
        proposers[0],
        **strictest,
        schedule_until_s=None,
        approvals_required=max(each.approvals_required for each in proposers),
        chain=tuple(dict.fromkeys(name for each in proposers for name in each.chain)),
        four_eyes=any(each.four_eyes for each in proposers),
        may_repeat=True,  # each call whose effect stands needs that right itself
    )
    return proposal, proposer


def _identity(call: GroupCall) -> list[Any]:
    proposal = call.proposal
    key = [proposal.intent, proposal.site, min(proposal.object_id, proposal.other_id or proposal.object_id)]
    return [*key, proposal.version, proposal.arguments, proposal.repeat_of, list(map(asdict, call.uses))]


def as_own_run(proposal: Proposal, group_id: str, position: int) -> Proposal:
    """Give a harmless call a key that only this plan has, so that no other command can make it fail at its turn."""
    digest = hashlib.sha256(canonical([proposal.object_id, group_id, position]).encode()).hexdigest()
    return replace(proposal, object_id=proposal.object_id[:-24] + digest[:24], other_id="", repeat_of=None)


@contextmanager
def about_call(position: int) -> Iterator[None]:
    """Add the call's position to a refusal."""
    try:
        yield
    except IntakeRefused as error:
        error.position = error.position or position
        raise


def has_no_effect(conn: Connection, intent: CatalogEntry, root: Command) -> bool:
    """Whether running the command's call again could not duplicate anything: it failed, was undone or is harmless."""
    if not root.is_terminal:
        return False
    outcome = outcome_of(registry.load_saga(conn, root.command_id))
    if outcome is Outcome.DONE and (intent.runs_each_time or parse_params(root.params)["plan"].get(SETS_STATE)):
        return True
    if outcome is not Outcome.DONE or intent.undo is None:
        return outcome is Outcome.FAILED
    is_harmless = intent.undo.outlook(parse_params(root.params)["plan"], {}).kind == Reversibility.STAYS
    return is_harmless or intent.undo.is_undone(conn, root)


def command_to_follow(
    conn: Connection, intent: CatalogEntry, proposal: Proposal, newest: Command | None, previous: PreviousVersion
) -> str | None:
    """Return the command that a call may repeat without `repeat_of`, because nothing is left of it."""
    succeeded = registry.find(conn, previous.command_id) if previous.command_id else None
    is_gone = succeeded is not None and has_no_effect(conn, intent, succeeded)
    if newest is None:
        return previous.command_id if is_gone and intent.tool is not None else None
    if not has_no_effect(conn, intent, newest):
        return None
    stands = succeeded is not None and not is_gone and previous.version == proposal.version
    return None if stands and proposal.repeat_of != newest.repeat_of else newest.command_id


def is_call_of(root: Command, group_id: str | None) -> bool:
    """Whether that group admitted the command."""
    return group_id is not None and root.plan_id == group_id


def already_made_error(made: Mapping[int, Command], proposer: Proposer) -> IntakeRefused:
    """List the calls that were made before. Skipping one could lose a write, and running it could repeat one."""

    def advice(position: int, root: Command) -> str:
        if root.principal != proposer.principal and not (proposer.may_repeat or proposer.operator):
            return f"call {position} was proposed by someone else"
        if not root.is_terminal:
            return f"call {position} is still unfinished as {root.command_id}"
        return f'call {position}: repeat_of="{root.command_id}"'

    detail = (
        "Nothing was proposed, because some of these calls were made before. Remove each, or add its `repeat_of` next "
        f"to its `tool` if it must run again: {'; '.join(advice(*each) for each in made.items())}."
    )
    return IntakeRefused(KEY_TAKEN, field="calls", detail=detail)


def check_call_fits(
    position: int, call: GroupCall, incoming: PlannedProposal, *, high_risk: bool, is_work_undo: bool
) -> None:
    """Refuse a call that one signature cannot cover."""
    intent, plan = incoming.intent, incoming.plan
    if intent.in_group is not None and (is_work_undo or not intent.definition.takes_down):
        obstacle = intent.in_group.obstacle(plan.params)
    else:
        obstacle = "" if intent.tool is not None or "arguments" in plan.params else "This tool cannot be in a plan."
    if not obstacle and (plan.not_before_ms or incoming.proposal.files or incoming.proposal.stored):
        obstacle = "A call in a plan cannot have a schedule or an upload."
    if obstacle:
        raise IntakeRefused("not_plannable", detail=f"{obstacle.rstrip('.')}. Propose it separately.")
    if call.uses and (high_risk or intent.tool is None):
        detail = "The approver must see every value of this call, so it cannot take one from an earlier result."
        raise IntakeRefused("invalid_argument", field="use", detail=detail)
    for use in call.uses:
        if not 1 <= use.call < position:
            detail = "`call` must be the number of an earlier call. The first call is 1."
            raise IntakeRefused("invalid_argument", field="use", detail=detail)
        if not is_usable(value_at(plan.params["arguments"], argument_pointer(intent.definition.name, use))):
            detail = (
                "`into` must point at a sample value in the call's `arguments`: a number, a boolean or a text of up "
                f"to {VALUE_BYTES_MAX} bytes."
            )
            raise IntakeRefused("invalid_argument", field="use", detail=detail)


def check_distinct_keys(calls: Sequence[GroupCall], planned: Sequence[PlannedProposal]) -> None:
    """Refuse two calls on one business key. Without such a key, an identical call repeats the first."""
    seen: dict[tuple[str, str, str], int] = {}
    for position, (call, each) in enumerate(zip(calls, planned, strict=True), start=1):
        if call.uses or each.plan.params.get("by_arguments"):
            continue
        first = seen.setdefault((each.intent.object_kind, each.key.site, each.key.object_id), position)
        if first != position:
            with about_call(position):
                raise IntakeRefused("duplicate_call", detail=f"Call {first} changes the same object. Combine the two.")


def argument_pointer(definition_name: str, use: Reference) -> str:
    """Return where the value goes in the frozen arguments. A wrapped tool's own are nested."""
    return f"/arguments{use.target}" if wrapped_tool_name(definition_name) else use.target


def frozen_group(proposal: Proposal, planned: Sequence[PlannedProposal], salts: Sequence[str], now_ms: int) -> Plan:
    """Freeze the group. Each call keeps the authority and the deadline that it has now."""
    documents, listed = [], []
    for call, each, salt in zip(proposal.calls, planned, salts, strict=True):
        proposer = replace(each.proposer, grant_until_s=grant_until_ms(each, now_ms) // 1000)
        documents.append(_call_document(call, replace(each, proposer=proposer), salt))
        listed.append(
            {
                "tool": call.tool or each.intent.name,
                "intent": each.intent.name,
                "definition": each.intent.definition.name,
                "site": each.proposal.site,
                "object_id": each.proposal.object_id,
                "sha256": document_digest(documents[-1]),
                **({CONTINUES: "yes"} if call.continues else {}),
            }
        )
    params = {
        "intent": GROUP_KIND,
        "place": proposal.site,
        "object_id": proposal.object_id,
        "version": proposal.version,
        "key_label": "",
        "title": _title_with_names(proposal, planned),
        "arguments": {},
        "calls": listed,
    }
    if proposal.selected is not None:
        documents.append(canonical({SALT: document_digest(salts[0]), **asdict(proposal.selected)}))
        params[SELECTION] = document_digest(documents[-1])
    named = (each for call, each in zip(proposal.calls, planned, strict=True) if not call.uses)
    objects = tuple(sorted({name for each in named for name in _objects_of_call(each)}))
    return Plan(params=params, resources=(), erasable=True, documents=tuple(documents), objects=objects)


def _title_with_names(proposal: Proposal, planned: Sequence[PlannedProposal]) -> str:
    """If the title ends with the IDs of the calls' objects, put their names there instead."""
    from execution.text.plurals import list_few

    ids = f" of {list_few([call.proposal.object_id for call in proposal.calls])}"
    if not proposal.title.endswith(ids):
        return proposal.title
    names = []
    for each in planned:
        support = each.intent.in_group
        if support is None or support.name_of is None:
            return proposal.title
        names.append(support.name_of(each.plan.params))
    return f"{proposal.title.removesuffix(ids)} of {list_few(names)}"


def _objects_of_call(call: PlannedProposal) -> tuple[str, ...]:
    """Return what `execution.core.calls.objects.objects_of` will return for the call's command."""
    workflow = workflow_id(call.key.tenant, call.intent.object_kind, call.key.site, call.key.object_id)
    return (*call.plan.objects, object_hash(workflow), *filter(None, [call.plan.target]))


def _call_document(call: GroupCall, incoming: PlannedProposal, salt: str) -> str:
    proposal, content = incoming.proposal, (incoming.proposal.content or b"").decode()
    proposer = asdict(incoming.proposer)
    for name in ("person", "access_signers"):
        if not proposer[name]:
            del proposer[name]  # the plan is signed with this text's digest, so its form stays
    return canonical(
        {
            SALT: salt,
            "proposal": {name: getattr(proposal, name) for name in (*_STORED_FIELDS, "repeat_of", "generation")},
            "content": None if content == canonical(proposal.arguments) else content,
            "proposer": proposer,
            "params": incoming.plan.params,
            "policy_hash": incoming.intent.policy(incoming.plan.params),
            "target": incoming.plan.target,
            "generation": incoming.key.generation,
            "uses": list(map(asdict, call.uses)),
            "strict": call.strict,
            "repeats": incoming.repeats,
            "request_key": proposal.request.key if proposal.request else None,
            "values_key": proposal.values_key,
            **({"derived": incoming.plan.derived} if incoming.plan.derived else {}),
        }
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredCall:
    """A call's document.

    params: its frozen plan, with sample values in place of references. policy_hash: of the configuration then.
    target: the hash of the object that it changes, if its intent names one. generation: the expected key suffix.
    repeats: the earlier command that made the same call, if its effect may stand.
    """

    proposal: Proposal
    proposer: Proposer
    params: Mapping[str, Any]
    policy_hash: str
    target: str | None
    generation: str
    uses: tuple[Reference, ...]
    strict: bool
    repeats: str | None

    @staticmethod
    def of(document: Mapping[str, Any]) -> StoredCall:
        """Parse a document."""
        content = document["content"]
        text = canonical(document["proposal"]["arguments"]) if content is None else content
        claims: dict[str, Any] = {
            name: tuple(value) if isinstance(value, list) else value for name, value in document["proposer"].items()
        }
        order = document["params"].get(MEMBER_ORDER, {})
        request_key = document.get("request_key")
        return StoredCall(
            proposal=Proposal(
                **document["proposal"],
                content=text.encode(),
                member_order=order,
                request=NamedRequest(key=request_key) if request_key else None,
                values_key=document.get("values_key", ""),
                derived=document.get("derived", NOTHING_DERIVED),
            ),
            proposer=Proposer(**claims),
            uses=tuple(Reference(**use) for use in document["uses"]),
            **{name: document[name] for name in ("params", "policy_hash", "target", "generation", "strict", "repeats")},
        )


def has_unreproducible_call(
    conn: Connection, intents: Mapping[str, CatalogEntry], listed: Sequence[Mapping[str, str]]
) -> bool:
    """Whether this release would refuse a plan, because it derives other values from one of these calls."""
    digests = []
    for each in listed:
        intent = intents.get(each["intent"])
        if intent is not None and intent.in_group is not None:
            digests.append(each["sha256"])
    if not digests:
        return False
    for document in load_documents(conn, digests).values():
        call = StoredCall.of(document)
        support = intents[call.proposal.intent].in_group
        if support and support.is_reproducible and not support.is_reproducible(call.proposal, call.params):
            return True
    return False


def repeat_at_turn(
    conn: Connection,
    intent: CatalogEntry,
    proposal: Proposal,
    link: GroupLink,
    newest: Command | None,
    previous: PreviousVersion,
) -> str | None:
    """Return the command that the call repeats now. Raises IntakeRefused if another command has taken its key."""
    if newest is None:
        return proposal.repeat_of or command_to_follow(conn, intent, proposal, newest, previous)
    earlier = link_of(newest)
    if earlier is not None and earlier.group_id == link.group_id:
        is_turn = earlier.position > link.position if link.rollback else earlier.position < link.position
        if is_turn and earlier.rollback == link.rollback:
            return newest.command_id
    elif newest.command_id == proposal.repeat_of or command_to_follow(conn, intent, proposal, newest, previous):
        return newest.command_id
    raise IntakeRefused(KEY_TAKEN)
