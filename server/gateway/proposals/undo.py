"""The tool `propose_undo`. An agent may undo a command that it can see, if its token would allow that command now.

Its own proposal that has not begun is withdrawn instead, and its own running plan is stopped.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Any, Final

from pydantic import Field, ValidationError

from capabilities.details import GrantAction
from capabilities.token import Capability
from execution.admission.undo import undo_proposer
from execution.admission.withdrawals import Withdrawals
from execution.catalog import Catalog
from execution.core.calls.tools import required_token_action
from execution.core.calls.undo import ROW_CHARS_MAX, ROWS_MAX
from execution.core.command import Command
from execution.intents.undo.requests import undo_request as build_request
from execution.proposal import CommandView, IntakeRefused, Proposal
from execution.store.writer import Store
from server.gateway.arguments import (
    StrictArguments,
    WaitSeconds,
    explain_validation_error,
    normalize_arguments,
    with_proposal_options,
)
from server.gateway.callers import Caller
from server.gateway.errors import GatewayRefused, intake_refusal, standard_refusal
from server.gateway.gateway import AuthorizedProposal, Gateway, may_see_command
from server.gateway.offers import ProposeTool
from server.gateway.proposals.plans import _BUILT_IN_NAMES, _allows_any
from server.gateway.requests import UndoCall
from server.gateway.results import Approval, Preview
from server.gateway.texts.tool_texts import ToolText

NAME: Final = "propose_undo"
_DESCRIPTION: Final = """\
Undo, revert or put back an earlier change, also one from another conversation. Remit restores the values that it \
saved, after the user approves, and refuses if someone has changed the object since. Prefer this to writing old values \
back yourself. If your proposal has not begun, this withdraws it at once. It also stops your running plan, which \
is then rolled back where possible.
To find the command_id, call query_command_status with no arguments, or with {"search": "a file or name"}. Give a \
plan's ID to undo all its calls with one approval. Undo later changes to the same object first."""
_SCHEMA: Final[Mapping[str, Any]] = {
    "type": "object",
    "properties": {
        "command_id": {"type": "string", "description": "The command or plan to undo or withdraw."},
        "rows": {
            "type": "array",
            "items": {"type": "string"},
            "description": "Undo only these rows of a database change, each as table and primary key: orders 17.",
        },
        "wait_seconds": {"type": "integer", "description": "How long to wait for the result."},
    },
    "required": ["command_id"],
    "additionalProperties": False,
}


_RowName = Annotated[str, Field(min_length=1, max_length=ROW_CHARS_MAX)]


class _Options(StrictArguments):
    command_id: str = Field(min_length=1, max_length=64, pattern=r"^[\w-]+$")
    # An empty list is refused, because a filter that found nothing must not undo everything.
    rows: list[_RowName] = Field(default_factory=list, min_length=1, max_length=ROWS_MAX)
    wait_seconds: WaitSeconds = 3


def undo_offers(offers: Sequence[ProposeTool]) -> tuple[ProposeTool, ...]:
    """Return `propose_undo`, unless the home has only the built-in tools. An intent named `undo` keeps its name."""
    texts = [offer.text for offer in offers if offer.text.name not in _BUILT_IN_NAMES]
    text = ToolText(
        name="remit_" * any(each.name == NAME for each in texts) + NAME,
        title="Propose to undo a command or a plan",
        description=_DESCRIPTION,
        input_schema=_SCHEMA,
        output_schema={"type": "object"},
        read_only=False,
        idempotent=True,
        granted_by=partial(_allows_any, texts),
    )
    return (ProposeTool(text, partial(normalize_arguments, _Options), _parse_call),) if texts else ()


def _parse_call(given: Mapping[str, Any]) -> UndoCall:
    try:
        options = _Options.model_validate(given)
    except ValidationError as error:
        raise GatewayRefused(explain_validation_error(error, with_proposal_options(_SCHEMA["properties"]))) from None
    return UndoCall(command_id=options.command_id, wait_s=options.wait_seconds, rows=tuple(options.rows))


@dataclass(frozen=True, slots=True)
class Withdrawn:
    """The command was the agent's unfinished proposal or plan, and is being stopped. In a dry run, it goes on."""

    command_id: str
    capability: Capability


def withdrawal_preview(view: CommandView) -> Preview:
    """Describe a withdrawal that a dry run did not make."""
    outcome = "The proposal has not begun, so it would be withdrawn at once."
    if _has_started_calls(view):
        outcome = "The plan would start no further call, and the calls that ran would be undone where possible."
        if view.group is not None and view.group.is_under_rules:
            outcome = "The plan would start no further call. Approval rules started it, so the calls that ran stay."
    return Preview(
        accepted=False,
        say_to_user=f"This is only a preview. {outcome}",
        command_id=view.command_id,
        target=f"{view.site}: {view.object_id}, version {view.object_version}",
        approval=Approval(required=False, state="NOT_REQUESTED"),
        steps=[],
    )


def withdrawal_note(view: CommandView) -> str | None:
    """Tell the agent what its withdrawal has achieved, which the state alone does not show."""
    if view.ending == "completed":
        return "It was too late to stop the plan: its last call had been sent."
    if not _has_started_calls(view):
        worked = "The withdrawal worked. `state` and `error_code` only mean that the proposal will not run."
        return worked if view.done else None
    if view.done:
        return "The plan is stopped. `calls` says which calls were undone, which stay and which did not run."
    return "The plan starts no further call, but one that was sent still finishes. Query this command for the result."


def _has_started_calls(view: CommandView) -> bool:
    return view.group is not None and any(call.command_id for call in view.group.calls)


@dataclass(frozen=True, slots=True)
class UndoAuthorizer:
    """Resolves requests with the journal."""

    gateway: Gateway
    store: Store
    catalog: Catalog
    withdrawals: Withdrawals | None = None

    async def withdraw_or_authorize(
        self, request: UndoCall, caller: Caller, now_ms: int = 0
    ) -> Withdrawn | AuthorizedProposal:
        """Withdraw the command if it is unfinished, and otherwise return its undo. Raises GatewayRefused."""
        gateway = self.gateway
        capability = await gateway.identify_caller(caller, NAME, "")
        view = await gateway.statuses.view(request.command_id)
        if view is None or not may_see_command(capability, view):
            fix = "This token can see no such command. List your commands with query_command_status."
            unknown = standard_refusal("command_not_found", field="command_id", fix=fix)
            raise await gateway.refuse(unknown, capability, NAME, "command")
        if all(detail.intent is GrantAction.QUERY for detail in capability.claims.details):
            raise await gateway.refuse(standard_refusal("intent_not_granted"), capability, NAME, "command")
        try:
            agent = capability.claims.sub
            withdrawals = None if request.rows else self.withdrawals
            if withdrawals and await withdrawals.withdraw(view.command_id, agent, dry_run=request.preview):
                return Withdrawn(view.command_id, capability)
            found = await self.store.read(
                partial(build_request, catalog=self.catalog, root_id=view.command_id, now_ms=now_ms, rows=request.rows)
            )
            calls = [await self._authorize_call(root, undo, lambda: capability) for root, undo in found.calls]
            pairs = zip(found.calls, calls, strict=True)
            found = replace(found, calls=[(root, call.proposal) for (root, _), call in pairs])
            proposal, proposer = await self.store.read(
                partial(found.as_proposal, proposers=[call.proposer for call in calls])
            )
        except IntakeRefused as error:
            raise await gateway.refuse(intake_refusal(error), capability, NAME, "command") from None
        size = sum(call.content_bytes for call in calls)
        return replace(calls[0], proposal=proposal, proposer=proposer, content_bytes=size)

    async def _authorize_call(self, original: Command, undo: Proposal, caller: Caller) -> AuthorizedProposal:
        if required_token_action(undo.intent) == undo.intent:
            return await self.gateway.authorize(undo, caller)
        admitted = await self.gateway.authorize(replace(undo, object_id=original.object_id, content=b""), caller)
        return replace(admitted, proposal=undo, proposer=undo_proposer(admitted.proposer, undo))
