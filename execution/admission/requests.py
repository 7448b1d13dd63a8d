"""Lets the caller's request ID decide what is a retry.

    The ID   The values             Result
    known    the same               That command.
    known    different              Refused, unless that command had no effect. Then this is its correction.
                                    If it did only a part of its job, a person can approve this as the rest.
    new      an earlier command's   A new command, which needs the right to repeat.
    none     an earlier command's   Handled like a second call of that command, even if it has an ID.

A tool without a declared key has a hash of its arguments as its object ID. The request ID is mixed into that hash, so
each request has its own key, markers and lock, and gets the same ones again after a restore has lost its command. The
workflow ID that the call would have without a request ID is its *values key*, which relates those commands. Its
*normal key* also relates its other spellings, but never makes one a duplicate.

A declared key or an article's version stays as it is, so there a new ID never makes a second command.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.admission.continuations import has_left_work, undoes_more_of_job
from execution.admission.new_saga import PlannedProposal
from execution.catalog import Catalog
from execution.core.calls.attachments import REQUEST_ID
from execution.core.calls.requests import NamedRequest, request_id_of
from execution.core.command import Command
from execution.core.events import length_prefixed
from execution.core.identity import fingerprint, workflow_id
from execution.core.plans.groups import Outcome, listed_calls, outcome_of
from execution.core.root_kinds import Kind
from execution.core.states import Phase, State
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.commands import normal_forms, registry, requests
from execution.store.connection import Connection
from execution.store.objects.same_values import recent_with_values

_HASH_CHARS: Final = 24
"""The length of the hash that ends the object ID of such a call or plan."""
_NAMED_MAX: Final = 10
"""How many earlier commands of the same request a page names."""


def is_keyed_by_values(catalog: Catalog, proposal: Proposal) -> bool:
    """Whether the call, or a call of the plan, is one of a connector or wrapped tool that declares no key."""
    if proposal.calls:
        return any(is_keyed_by_values(catalog, call.proposal) for call in proposal.calls)
    intent = catalog.intents.get(proposal.intent)
    if intent is None or intent.tool is None:
        return False
    return intent.is_harmless or (intent.tool.input_schema is not None and not intent.revised_by)


def resolve_object(conn: Connection, catalog: Catalog, proposal: Proposal, proposer: Proposer) -> Proposal:
    """Return the proposal under the object ID of the request that it belongs to."""
    proposal = with_own_object(catalog, proposal, proposer)
    if proposal.request is not None:
        return _without_needless_repeat(conn, proposal)
    if proposal.repeat_of is not None:
        return _as_repeat_of_request(conn, proposal, proposer)
    if not (proposal.values_key and requests.commands_with_values(conn, proposal.values_key)):
        return proposal
    candidates = recent_with_values(conn, proposer.tenant, proposal.values_key)
    own_first = sorted(candidates, key=lambda root: root.principal != proposer.principal)
    return replace(proposal, object_id=_first_with_effect(conn, own_first).object_id, other_id="")


def with_own_object(catalog: Catalog, proposal: Proposal, proposer: Proposer) -> Proposal:
    """Set the values key, and mix the request ID into the object ID. Doing so again changes nothing."""
    if proposal.values_key or not is_keyed_by_values(catalog, proposal):
        return proposal
    kind = catalog.intents[proposal.intent].object_kind
    proposal = replace(proposal, values_key=workflow_id(proposer.tenant, kind, proposal.site, proposal.object_id))
    if proposal.request is None:
        return proposal
    digest = hashlib.sha256(length_prefixed(proposal.object_id, proposer.principal, proposal.request.key)).hexdigest()
    return replace(proposal, object_id=proposal.object_id[:-_HASH_CHARS] + digest[:_HASH_CHARS], other_id="")


def _without_needless_repeat(conn: Connection, proposal: Proposal) -> Proposal:
    """A new ID already asks to run the values of another request again, so `repeat_of` adds nothing."""
    repeated = registry.find(conn, proposal.repeat_of) if proposal.repeat_of and proposal.values_key else None
    if repeated is None or repeated.object_id == proposal.object_id:
        return proposal
    row = requests.row_of_command(conn, repeated.command_id)
    values_key = row.values_key if row else repeated.workflow_id
    return replace(proposal, repeat_of=None) if values_key == proposal.values_key else proposal


def _as_repeat_of_request(conn: Connection, proposal: Proposal, proposer: Proposer) -> Proposal:
    """Handle a `repeat_of` without an ID that names a command with one."""
    row = requests.row_of_command(conn, proposal.repeat_of or "")
    if row is None:
        return proposal
    saga = registry.load_saga(conn, row.root_id)
    if row.values_key != proposal.values_key and saga.root.object_id != proposal.object_id:
        return proposal
    proposal = replace(proposal, object_id=saga.root.object_id, other_id="", values_key=row.values_key or "")
    if row.tool is None or row.principal != proposer.principal or outcome_of(saga) is not Outcome.FAILED:
        return proposal
    # The repeat does the work of that request. Otherwise a correction could later do it a second time.
    request = NamedRequest(key=row.request_key, request_id=request_id_of(saga) or "", tool=row.tool)
    return replace(proposal, request=request)


def newest_of_request(conn: Connection, proposal: Proposal, proposer: Proposer) -> requests.RequestRow | None:
    """Return the latest command of the proposal's request."""
    request = proposal.request
    if request is None or request.tool is None:
        return None
    return requests.newest_row(conn, request.key, proposer.principal, request.tool)


def retried_command(conn: Connection, proposal: Proposal, proposer: Proposer) -> Command | None:
    """Return the command that the proposal retries, or None if its request may have a new one. Raises IntakeRefused."""
    row = newest_of_request(conn, proposal, proposer)
    known = registry.find(conn, row.root_id) if row else None
    if known is None:
        return None
    if _is_same_proposal(known, proposal):
        return None if _runs_again(conn, known, proposal) else known
    # A pipeline that starts over sends the first part of a request again, after the rest has been proposed.
    for earlier in _commands_of_request(conn, proposal, proposer):
        is_same = not earlier.role.is_in_plan and _is_same_proposal(earlier, proposal)
        if is_same and may_have_effect(conn, earlier) and not _runs_again(conn, earlier, proposal):
            return earlier
    if is_final(conn, known) and not (_is_replaced_by(known, proposal) or undoes_more_of_job(conn, known, proposal)):
        raise _conflict_error(known)
    return None


def with_related_commands(conn: Connection, incoming: PlannedProposal) -> PlannedProposal:
    """Add what the approver of a new command must be told about. Raises IntakeRefused."""
    proposal = incoming.proposal
    other = _other_request(conn, incoming)
    incoming = replace(incoming, same_values_as=other.command_id if other else None)
    if proposal.request is None:
        return incoming
    if other is not None:
        for each in incoming.calls or (incoming,):
            check_may_repeat(each.proposer, other)
    row = newest_of_request(conn, proposal, incoming.proposer)
    known = registry.find(conn, row.root_id) if row else None
    corrects = known.command_id if known is not None and _is_corrected_by(conn, known, proposal) else None
    earlier = _commands_of_request(conn, proposal, incoming.proposer)
    return replace(
        incoming,
        request_number=row.number + 1 if row else 1,
        corrects=corrects,
        same_request=_commands_to_name(conn, [root for root in earlier if root.command_id != corrects]),
        follows=_followed_command(conn, earlier, incoming),
    )


def with_commands_outside_plan(conn: Connection, call: PlannedProposal, plan_id: str) -> PlannedProposal:
    """Relate a plan's call to other commands as if it were proposed alone, because rules depend on that."""
    other = _other_request(conn, call)
    outside = [root for root in _commands_of_request(conn, call.proposal, call.proposer) if root.job_id != plan_id]
    follows = _followed_command(conn, outside, call)
    return replace(call, same_values_as=other.command_id if other else None, follows=follows)


def _other_request(conn: Connection, incoming: PlannedProposal) -> Command | None:
    """Return the command of another request whose values the proposal has."""
    if incoming.proposal.request is None:
        return _respelled_request(conn, incoming)
    other = other_with_same_values(conn, incoming.proposal, incoming.proposer, incoming.plan.normal_key)
    return None if incoming.intent.is_harmless else other


def other_with_same_values(
    conn: Connection, proposal: Proposal, proposer: Proposer, normal_key: str = ""
) -> Command | None:
    """Return the command of another request that the proposal would most likely repeat.

    With `normal_key`, it may have another spelling.
    """
    if not proposal.values_key:
        return None
    candidates = recent_with_values(conn, proposer.tenant, proposal.values_key, normal_key)
    others = [root for root in candidates if root.object_id != proposal.object_id]
    if others and normal_key:
        # A correction may differ only in spelling from the proposal that it replaces.
        own = {root.command_id for root in _commands_of_request(conn, proposal, proposer)}
        others = [root for root in others if root.command_id not in own or _is_call_with_effect(conn, root)]
    return _first_with_effect(conn, others) if others else None


def _respelled_request(conn: Connection, incoming: PlannedProposal) -> Command | None:
    """For a call without an ID, find a command with one that it would duplicate if it were spelled alike."""
    if not incoming.plan.normal_key or incoming.proposal.repeat_of is not None:
        return None
    for root in normal_forms.commands_with_key(conn, incoming.proposer.tenant, incoming.plan.normal_key):
        if requests.row_of_command(conn, root.command_id) is not None and may_have_effect(conn, root):
            return root
    return None


def _commands_of_request(conn: Connection, proposal: Proposal, proposer: Proposer) -> list[Command]:
    """Return the agent's commands with the proposal's ID, whichever tool they used."""
    if proposal.request is None:
        return []
    return requests.commands_of_agent(conn, proposal.request.key, proposer.principal)


def _commands_to_name(conn: Connection, earlier: Sequence[Command]) -> tuple[str, ...]:
    """A plan stands for its calls. Attempts without an effect never push out one that had an effect."""
    roots = [root for root in earlier if not root.role.is_in_plan]
    if len(roots) > _NAMED_MAX:
        roots.sort(key=lambda root: not may_have_effect(conn, root))
    return tuple(root.command_id for root in roots[:_NAMED_MAX])


def _followed_command(conn: Connection, earlier: Sequence[Command], incoming: PlannedProposal) -> str | None:
    """Return a command of the request that may have used the same tool with an effect, by itself or in a plan."""
    if incoming.intent.is_harmless:
        return None
    command_type = incoming.intent.definition.name
    for root in earlier:
        if _is_unfinished_plan_with(root, command_type):
            return root.command_id
        is_same_tool = root.command_type == command_type and not _is_replaced_by(root, incoming.proposal)
        if is_same_tool and may_have_effect(conn, root):
            return root.command_id
    return None


def _is_unfinished_plan_with(root: Command, command_type: str) -> bool:
    if root.is_terminal or root.saga_kind is not Kind.PLAN:
        return False
    return any(call["definition"] == command_type for call in listed_calls(root))


def is_taken_by_request(conn: Connection, proposal: Proposal) -> bool:
    """Whether a proposal without an ID has the values of a command with one."""
    if proposal.request is not None or not proposal.values_key:
        return False
    return bool(requests.commands_with_values(conn, proposal.values_key))


def is_of_request(conn: Connection, root: Command, request: NamedRequest) -> bool:
    """Whether the command, or its plan, was proposed with that request ID."""
    row = requests.row_of_command(conn, root.command_id)
    return row is not None and row.request_key == request.key


def check_may_repeat(proposer: Proposer, other: Command) -> None:
    """Refuse the values of another request, unless the proposer could also repeat them with `repeat_of`."""
    if proposer.may_repeat or proposer.operator:
        return
    detail = (
        "Nothing was proposed: another request has the same values, and this token may not repeat a call. "
        "If this is a separate job, ask the user for a token that may (`remit token issue --repeat`)."
    )
    raise IntakeRefused("repeat_not_granted", field=REQUEST_ID, command_id=other.command_id, detail=detail)


def may_have_effect(conn: Connection, root: Command) -> bool:
    """Whether the command has had an effect or still can. One that was undone later has had its effect."""
    if root.state is State.SUCCESS or not root.is_terminal:
        return True
    return outcome_of(registry.load_saga(conn, root.command_id)) is not Outcome.FAILED


def is_final(conn: Connection, root: Command) -> bool:
    """Whether the command has done its whole job or still can, so that its request must not get another."""
    return may_have_effect(conn, root) and not has_left_work(conn, root)


def _runs_again(conn: Connection, known: Command, proposal: Proposal) -> bool:
    asks_again = proposal.repeat_of not in (None, known.repeat_of)
    return asks_again and not is_final(conn, known)


def _is_corrected_by(conn: Connection, known: Command, proposal: Proposal) -> bool:
    if _has_same_values(known, proposal):
        return False
    return _is_replaced_by(known, proposal) or not may_have_effect(conn, known)


def _is_call_with_effect(conn: Connection, root: Command) -> bool:
    return root.saga_kind is not Kind.PLAN and may_have_effect(conn, root)


def _first_with_effect(conn: Connection, roots: Sequence[Command]) -> Command:
    return next((root for root in roots if may_have_effect(conn, root)), roots[0])


def _has_same_object(known: Command, proposal: Proposal) -> bool:
    return (known.site, known.object_id) == (proposal.site, proposal.object_id)


def _has_same_values(known: Command, proposal: Proposal) -> bool:
    return _has_same_object(known, proposal) and known.request_fingerprint == fingerprint(proposal.arguments)


def _is_same_proposal(known: Command, proposal: Proposal) -> bool:
    return _has_same_values(known, proposal) and known.object_version == proposal.version


def _is_replaced_by(known: Command, proposal: Proposal) -> bool:
    """A higher version cancels one that has not reached its pivot, so only one of the two can take effect."""
    is_next_version = _has_same_object(known, proposal) and proposal.version > known.object_version
    return is_next_version and known.phase in (Phase.PRE_PIVOT, Phase.UNWOUND)


def _conflict_error(known: Command) -> IntakeRefused:
    if known.is_terminal:
        advice = (
            "That command has run. Query its status, and do not propose this request again. "
            "A further change is a separate job: ask the user for its ID."
        )
    else:
        advice = (
            "That command is unfinished. Query its status. If it has not begun, you can withdraw it by undoing it, "
            "and then correct it. Otherwise wait until it has ended, and follow its status."
        )
    detail = (
        f"Nothing was proposed: this `request_id` belongs to {known.command_id}, which has other values. {advice} "
        "Never invent another ID for a retry."
    )
    return IntakeRefused(ErrorCode.IDEMPOTENCY_CONFLICT, field=REQUEST_ID, command_id=known.command_id, detail=detail)
