"""Handles the agent's tool calls, independent of the MCP transport.

    arguments -> one call, a plan or an undo -> Gateway.authorize -> Intake.propose -> saga

Each call is first scanned for leaked tokens. Admission runs in its own task, so a client timeout cannot cancel it.
Waiting for the result afterwards can be cancelled at any time without effect.
"""

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, Protocol, assert_never

from _remit.error_codes import ErrorCode
from capabilities.details import GrantAction
from capabilities.errors import CredentialError, KeyFileError
from capabilities.token import Capability
from execution.bus.signals import Signals
from execution.core.calls.refusals import BASED_ON
from execution.core.calls.requests import NamedRequest
from execution.core.calls.tools import PAST_CHANGES
from execution.core.command import Command
from execution.core.principals import BOT_INFIX
from execution.core.states import ApprovalState, Blocker
from execution.ports import Clock, IdGenerator
from execution.proposal import AcceptedProposal, CommandView, IntakeRefused, Proposal, Proposer
from execution.store.batches.outage_log import OutageLog
from execution.store.errors import StoreError
from execution.views.stops.change_requests import NO_REASON
from server.configuration.settings import Settings
from server.gateway.advice.access_notes import AccessNotes
from server.gateway.arguments import (
    REASON,
    REQUEST_ID,
    UNTIL_DONE_S,
    QueryCommandStatus,
    normalize_arguments,
    parse_arguments,
)
from server.gateway.brief_tools import brief_texts
from server.gateway.callers import Caller
from server.gateway.discovery import CommandDiscovery
from server.gateway.errors import RETRY_AFTER_S, CallTooLarge, GatewayRefused, Refusal, refusal_error, standard_refusal
from server.gateway.gateway import AuthorizedProposal, Gateway, check_content_size, may_see_command, with_choices
from server.gateway.offers import BUILT_IN, ProposeTool, instructions_for
from server.gateway.proposals.based_on import parse_based_on, with_based_on
from server.gateway.proposals.plans import PlanTool, authorize_plan
from server.gateway.proposals.publish_call import publish_call
from server.gateway.proposals.reason import has_own_reason, parse_reason, with_reason
from server.gateway.proposals.request_ids import (
    chosen_request_id,
    has_own_request_id,
    parse_request_id,
    with_request_id,
)
from server.gateway.proposals.undo import UndoAuthorizer, Withdrawn, withdrawal_note, withdrawal_preview
from server.gateway.queries.own_results import later_page, with_results
from server.gateway.queries.read_arguments import normalize_read
from server.gateway.queries.reads import ReadService
from server.gateway.queries.site_queries import SiteQueries
from server.gateway.repeats.duplicates import as_duplicate
from server.gateway.repeats.recurring_calls import RecurringCalls, is_plan_that_runs_each_time
from server.gateway.repeats.repeated_calls import Duplicate, RepeatedCalls
from server.gateway.requests import PlanCall, ProposalCall, ToolRequest, UndoCall
from server.gateway.results import (
    CommandList,
    CommandStatus,
    Preview,
    ReadResult,
    ResultModel,
    problem_result,
    status_result,
)
from server.gateway.sessions import session_in
from server.gateway.texts.instructions import GENERAL_INSTRUCTIONS, INSTRUCTIONS, SERVICES_TOO, WRAPPED_TOO
from server.gateway.texts.server_instructions import instructions_left_out, joined_instructions
from server.gateway.texts.tool_texts import PROPOSE, PROVISION, QUERY, QUERY_WITHOUT_SITES, ToolText, with_changes
from server.gateway.texts.waiting import (
    UNATTENDED_WAIT_S,
    ContinueAsTask,
    DeliveredLinks,
    is_before_approval,
    next_step,
)
from server.gateway.truncation import fit_to_size_limit
from server.gateway.wrapped import WrappedProposeTool, WrappedQueryTool, server_instructions
from server.rate_limit import ConcurrencyLimiter

__all__ = [
    "INSTRUCTIONS",
    "PROPOSE",
    "PROVISION",
    "QUERY",
    "SERVICES_TOO",
    "GatewayTools",
    "IncomingToolCall",
    "ToolResponse",
    "ToolText",
]

ACCEPTING_MAX: Final = 64
"""Concurrent admissions per agent. Each holds its content in memory and continues if the caller disconnects."""
_SEVERAL_COMMANDS: Final = (
    "This is the status of the newest command with this `request_id`. `commands` has the others too."
)
_URL_NEEDS_APPROVAL: Final = "This read needs approval, because an argument is a URL."
_WITHOUT_URL: Final = "Use an ID or a name instead, or tell the user to ask Remit's operator."
_QUOTED_REASON_CHARS_MAX: Final = 200
"""A longer reason for a final rejection would bury the outcome, and appears only in `approval.rejection`."""
_QUICK_WAIT_S: Final = 0.5
"""A shorter wait relies on the token check at the start of its call, which saves a read of the journal."""
IDS: Final = ("command_id", "idempotency_key", "article_id", "object_id", REQUEST_ID)
"""The arguments of the status tool that identify one command."""
PEOPLE_END: Final = frozenset({"tell_user", "stop", "fix_input"})
"""The values of `next_action` for which nothing changes until a person or the agent acts."""

log = logging.getLogger("remit.tools")


class Previewer(Protocol):
    """Previews an authorized proposal. Raises GatewayRefused."""

    async def preview(self, admitted: AuthorizedProposal) -> Preview: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolResponse:
    """A tool's result, and whether it is a refusal."""

    result: ResultModel
    refused: bool = False

    @property
    def is_error(self) -> bool:
        """Whether the call was refused, or was a read that the external system answered with an error."""
        return self.refused or (isinstance(self.result, ReadResult) and self.result.untrusted.get("is_error") is True)


@dataclass(frozen=True, slots=True, kw_only=True)
class IncomingToolCall:
    """One tool call. `envelope` is the whole request, including the arguments; it is scanned for tokens."""

    name: str
    arguments: Mapping[str, Any]
    caller: Caller
    envelope: Mapping[str, Any]
    trace_id: str | None = None
    accepts_task: bool = False
    """Whether a wait may raise `ContinueAsTask` instead of holding the call."""
    process_session: str = ""
    """The session of a gateway that serves one client over stdio."""

    @property
    def session(self) -> str:
        """The ID of the caller's session, or an empty string. Raises GatewayRefused."""
        return session_in(self.envelope) or self.process_session


_WITHDRAWAL_WAIT_S: Final = 10.0
_UNAVAILABLE: Final = ToolResponse(
    result=problem_result(standard_refusal(ErrorCode.UNAVAILABLE, retry_after_s=RETRY_AFTER_S)), refused=True
)
"""The result when the journal cannot be read or written."""


class GatewayTools:
    """The tools of one gateway. Setting `stop` makes waiting calls return the current status immediately."""

    def __init__(
        self,
        *,
        gateway: Gateway,
        previewer: Previewer,
        clock: Clock,
        ids: IdGenerator,
        stop: asyncio.Event | None = None,
        offers: Sequence[ProposeTool] = (),
        settings: Settings | None = None,
        is_running: Callable[[str], Awaitable[bool]] | None = None,
        reads: ReadService | None = None,
        queries: Sequence[WrappedQueryTool] | None = None,
        signals: Signals | None = None,
        undos: UndoAuthorizer | None = None,
        outage: OutageLog | None = None,
    ) -> None:
        self.gateway = gateway
        self._outage = outage or OutageLog()
        self.reads = reads
        self._sites = SiteQueries(reads, settings) if reads else None
        self._recurring = RecurringCalls(reads.store, reads.catalog, clock) if reads else None
        self._repeated = RepeatedCalls(reads) if reads else None
        self._access_notes = AccessNotes(reads.store if reads else None, clock)
        self._is_running = is_running
        self._signals = signals or Signals()
        self.deduplicated = 0
        self._previewer = previewer
        self._undos = undos
        self._clock = clock
        self._ids = ids
        self._stop = stop or asyncio.Event()
        self._admissions: set[asyncio.Task[AcceptedProposal]] = set()
        self._admission_slots = ConcurrencyLimiter(ACCEPTING_MAX)
        built_in_actions = [GrantAction.PUBLISH]
        if gateway.offers(GrantAction.PROVISION):
            built_in_actions.append(GrantAction.PROVISION)
        if not offers and queries is None:
            offers = [BUILT_IN[action] for action in built_in_actions]
        self._offers: Sequence[ProposeTool] = offers
        self._queries = queries or ()
        self._has_past_changes = reads is not None and any(name == PAST_CHANGES for _, name in reads.catalog.reads)
        self._links = DeliveredLinks()
        self._discovery = CommandDiscovery(gateway, self._offers, settings)
        self._handlers: dict[str, Callable[[IncomingToolCall], Awaitable[ResultModel]]] = {
            **{offer.text.name: partial(self._handle_proposal_call, offer) for offer in self._offers},
            **{query.text.name: partial(self._handle_read_call, query) for query in self._queries},
            QUERY.name: self._handle_status_query,
        }

    @property
    def texts(self) -> tuple[ToolText, ...]:
        """The tools that are offered."""
        status_tool = QUERY if self.gateway.offers(GrantAction.PUBLISH) else QUERY_WITHOUT_SITES
        if self._has_past_changes:
            status_tool = with_changes(status_tool)
        return (
            *(with_request_id(with_reason(with_based_on(offer))) for offer in self._offers),
            *(query.text for query in self._queries),
            status_tool,
        )

    def texts_for(self, caller: Caller) -> tuple[ToolText, ...]:
        """Return the status tool and the tools that the caller's token allows.

        Only a local stdio process gets here without a valid token. It lists every tool, because clients keep the list
        after the token file is corrected.
        """
        try:
            capability = caller()
        except CredentialError, KeyFileError, GatewayRefused:
            return self.texts
        details = capability.claims.details
        is_readable = {query.text.name: self._may_read(capability, query) for query in self._queries}
        granted_actions = {QUERY.name, *(detail.intent.action for detail in details)}

        def is_listed(text: ToolText) -> bool:
            if text.name in is_readable:
                return is_readable[text.name]
            if text.granted_by:
                return text.granted_by(details)
            return text.name in granted_actions

        return tuple(text for text in self.texts if is_listed(text))

    def _may_read(self, capability: Capability, query: WrappedQueryTool) -> bool:
        """Whether the token allows this read at one or more of the tool's places."""
        if self.reads is None:
            return False
        allowed_places = self.reads.allowed_places(capability, query.grant, query.operation)
        return not set(query.tool.places).isdisjoint(allowed_places)

    def brief_texts_for(self, caller: Caller) -> list[ToolText]:
        """Return the same tools as `texts_for`, with shorter definitions."""
        return brief_texts(self.texts_for(caller), self._offers, self._queries)

    @property
    def instructions(self) -> str:
        """The server instructions sent to the model."""
        return self._instructions_about({offer.text.name for offer in self._offers})

    def instructions_for(self, caller: Caller) -> str:
        """Return the instructions about the caller's tools, followed by those of their wrapped servers."""
        names = {text.name for text in self.texts_for(caller)}
        return joined_instructions(self._instructions_about(names), self._wrapped_server_instructions(caller))

    def _wrapped_server_instructions(self, caller: Caller) -> dict[str, str]:
        names = {text.name for text in self.texts_for(caller)}
        return server_instructions(self.reads.catalog, names) if self.reads else {}

    def _instructions_about(self, tool_names: set[str]) -> str:
        instructions = instructions_for(self._offers) if self._offers else GENERAL_INSTRUCTIONS
        for offer in self._offers:
            if isinstance(offer, PlanTool) and offer.text.name in tool_names:
                instructions += offer.instructions
        if self._queries or any(isinstance(offer, WrappedProposeTool) for offer in self._offers):
            instructions += WRAPPED_TOO
        return instructions

    async def call(self, call: IncomingToolCall) -> ToolResponse:
        """Run a tool. Refusals are returned, not raised."""
        try:
            handler = self._handlers.get(call.name)
            # The name of an unknown tool is the agent's own text, which must stay out of the refusal's record.
            recorded_name = "unknown" if handler is None else call.name
            # The scan comes first, so that a leaked token is revoked even if the call is invalid.
            await self.gateway.refuse_leaked_tokens(recorded_name, call.envelope)
            if handler is None:
                raise refusal_error("unknown_tool")
            return ToolResponse(result=await handler(call))
        except CallTooLarge as error:
            refusal = await self._oversized_field(call) or error.refusal
            return ToolResponse(result=problem_result(refusal), refused=True)
        except GatewayRefused as error:
            return ToolResponse(result=problem_result(error.refusal), refused=True)
        except StoreError as error:
            if not self._outage.explains(error):
                log.error("tool %s failed with a store error: %s %s", call.name, error.code, error.what)
            return _UNAVAILABLE
        except json.JSONDecodeError as error:  # from stored data; the arguments were parsed earlier
            log.error("tool %s read a damaged journal", call.name, exc_info=error)
            return _UNAVAILABLE

    async def _oversized_field(self, call: IncomingToolCall) -> Refusal | None:
        """Return the refusal that names an article's field and its own limit, if one is too long."""
        if call.name != PROPOSE.name or call.name not in self._handlers:
            return None
        given = {name: value for name, value in call.arguments.items() if name not in (REASON, REQUEST_ID)}
        try:
            request = publish_call(given)
            if isinstance(request, ProposalCall):
                check_content_size(len(request.proposal.content or b""))
        except GatewayRefused as error:
            return error.refusal if error.refusal.actual else None
        return None

    async def poll_task(self, command_id: str, caller: Caller) -> tuple[CommandView, CommandStatus]:
        """Return a command and its concise status for a client that waits on it. Raises GatewayRefused."""
        call = IncomingToolCall(name=QUERY.name, arguments={}, caller=caller, envelope={})
        try:
            capability, view = await self.gateway.polled_command(command_id, caller)
            is_own = view.principal == capability.claims.sub
            status = await self._finalize_result(status_result(view), view, call, is_own=is_own)
            return view, status
        except StoreError:
            raise GatewayRefused(standard_refusal(ErrorCode.UNAVAILABLE, retry_after_s=RETRY_AFTER_S)) from None

    async def wait_for_admissions(self) -> None:
        """Wait for running admissions to finish, before shutdown."""
        if self._admissions:
            await asyncio.wait(self._admissions)

    async def _refuse_decoded_tokens(self, arguments: Mapping[str, Any], call: IncomingToolCall) -> None:
        """Scan the values that were decoded from JSON strings, because escapes could have hidden a token."""
        decoded = {name: value for name, value in arguments.items() if value is not call.arguments.get(name)}
        await self.gateway.refuse_leaked_tokens(call.name, decoded)

    async def _validate_call(self, offer: ProposeTool, call: IncomingToolCall) -> ToolRequest:
        """Validate the arguments. If a configured name is missing or malformed, list those that the token allows."""
        parse_request = publish_call if offer.text.name == PROPOSE.name else offer.request
        try:
            arguments = offer.normalize(call.arguments)
            await self._refuse_decoded_tokens(arguments, call)
            return parse_request(arguments)
        except GatewayRefused as error:
            field = (error.refusal.field or "").partition(".")[0]
            fields_with_choices = ("site", "service", "notify") if offer in BUILT_IN.values() else ("place",)
            if field not in fields_with_choices:
                raise
            try:
                capability = await self.gateway.identify_caller(call.caller, call.name, "")
                allowed_names = self.gateway.allowed_names(capability)
            except GatewayRefused:
                # Configured names are revealed only to a caller with a valid token.
                raise error from None
            action = f"propose_{offer.grant}" if isinstance(offer, WrappedProposeTool) else call.name
            choices = allowed_names.get(field) or allowed_names.get(f"{action}.{field}", [])
            raise with_choices(error.refusal, choices) from None

    async def _handle_proposal_call(self, offer: ProposeTool, call: IncomingToolCall) -> ResultModel:
        """Validate and authorize a proposal, and then preview it or submit it to admission."""
        arguments = dict(call.arguments)
        reason = ""
        if not has_own_reason(offer.text):
            # The reason is kept apart from the arguments, so that a retry in other words is still a duplicate.
            reason = parse_reason(arguments.pop(REASON, None))
        given_id = None if has_own_request_id(offer.text) else arguments.pop(REQUEST_ID, None)
        request_id = chosen_request_id(call.envelope, given_id)
        based_on: tuple[str, ...] = ()
        if isinstance(offer, WrappedProposeTool | PlanTool):
            based_on = parse_based_on(offer, arguments.pop(BASED_ON, None))
        request = await self._validate_call(offer, replace(call, arguments=arguments))
        if isinstance(request, ProposalCall) and not request_id:
            request = request._replace(proposal=await self._as_current_run(request.proposal, call))

        authorized = await self._authorize(request, call)
        if isinstance(authorized, Withdrawn):
            return await self._report_withdrawal(authorized, request, call)

        proposal = replace(authorized.proposal, correlation_id=self._ids.new("req"), trace_id=call.trace_id)
        proposal = replace(proposal, based_on=based_on, session=call.session)
        if request_id:
            # `propose_publish` can undo too, and the undo of a request's edit is no retry of that edit.
            tool = "undo" if isinstance(request, UndoCall) else offer.text.name
            proposal = replace(proposal, request=NamedRequest.of(authorized.proposer.tenant, tool, request_id))
        duplicate = None
        if self._repeated and not isinstance(request, UndoCall):
            if proposal.calls and not request.preview:
                await self._withdraw_unrunnable_plan(proposal, authorized.proposer)
            proposal, duplicate = await self._repeated.review(proposal, authorized.proposer)
        proposal = replace(proposal, agent_reason=reason)
        authorized = replace(authorized, proposal=proposal)

        if request.preview:
            return await self._preview(authorized, call)
        status = await self._propose(authorized, request.wait_s, call, duplicate)
        return await self._access_notes.add_to(status, authorized.capability.claims)

    async def _withdraw_unrunnable_plan(self, plan: Proposal, proposer: Proposer) -> None:
        """End the same plan of an earlier release if it can never run, so that this one is not its duplicate."""
        if self._repeated is None or self._undos is None or self._undos.withdrawals is None:
            return
        find = partial(self._repeated.waiting_unrunnable_plan, plan, proposer)
        command_id = await self._repeated.reads.store.read(find)
        if command_id is None:
            return
        with suppress(IntakeRefused):  # someone else is already stopping it
            await self._undos.withdrawals.withdraw(command_id, proposer.principal)
        mark = self._signals.mark()
        view = await self.gateway.statuses.view(command_id)
        if view is not None:
            deadline_s = self._clock.awake_s() + _WITHDRAWAL_WAIT_S
            await self._wait_for_command(view, mark, deadline_s, until=lambda latest: latest.done)

    async def _preview(self, authorized: AuthorizedProposal, call: IncomingToolCall) -> Preview:
        from server.gateway.proposals.dry_runs import checked_preview, read_for_agent

        preview = await self._previewer.preview(authorized)
        if self.reads is None:
            return preview
        identify = partial(self.gateway.identify_caller, call.caller, call.name, "")
        read = partial(read_for_agent, self.reads, identify)
        return await checked_preview(self.reads.catalog, authorized.proposal, preview, read)

    async def _authorize(self, request: ToolRequest, call: IncomingToolCall) -> AuthorizedProposal | Withdrawn:
        match request:
            case ProposalCall(proposal=proposal):
                return await self.gateway.authorize(proposal, call.caller)
            case PlanCall():
                return await authorize_plan(self.gateway, request, call.caller)
            case UndoCall():
                if self._undos is None:
                    raise refusal_error("intent_not_granted")
                return await self._authorize_undo(self._undos, request, call)
            case _:
                assert_never(request)

    async def _authorize_undo(
        self, undos: UndoAuthorizer, request: UndoCall, call: IncomingToolCall
    ) -> AuthorizedProposal | Withdrawn:
        """An earlier undo makes this one a duplicate only while its system still has it."""
        authorize = partial(undos.withdraw_or_authorize, request, call.caller, self._clock.now_ms())
        authorized = await authorize()
        if isinstance(authorized, Withdrawn) or self._repeated is None:
            return authorized
        if await self._repeated.finds_lost_undo(request.command_id, authorized.proposer):
            return await authorize()
        return authorized

    async def _report_withdrawal(
        self, withdrawn: Withdrawn, request: ToolRequest, call: IncomingToolCall
    ) -> ResultModel:
        """Return the status of a command that an undo withdraws instead of reversing."""
        mark = self._signals.mark()
        view = await self.gateway.statuses.view_for_agent(withdrawn.command_id)
        if view is None:
            raise refusal_error(ErrorCode.UNAVAILABLE)
        if request.preview:
            return withdrawal_preview(view)
        began_s = self._clock.awake_s()
        view = await self._wait_for_command(view, mark, began_s + request.wait_s, until=lambda latest: latest.done)
        await self._check_token_after_wait(withdrawn.capability, view, began_s)
        status = await self._finalize_result(status_result(view), view, call, is_own=True)
        note = withdrawal_note(view)
        if note:
            return status.model_copy(update={"note": note})
        return status

    async def _propose(
        self, authorized: AuthorizedProposal, wait_s: int, call: IncomingToolCall, duplicate: Duplicate | None
    ) -> CommandStatus:
        """Journal the proposal, wait up to `wait_s` for its command, and return the status."""
        # The mark precedes the commit, so that the signal of a fast worker is not missed.
        mark = self._signals.mark()
        accepted = await self._submit_to_admission(authorized)
        if accepted.deduplicated:
            self.deduplicated += 1

        # The command is now in the journal. If the client gives up during the wait, the agent's retry has the same
        # business key and gets this command back.
        began_s = self._clock.awake_s()
        if wait_s and not accepted.deduplicated:
            # A new command has no result until a worker has run it, so an immediate read would be wasted.
            await self._wait_for_signal_or_poll(accepted.command_id, mark, waited_s=0.0, left_s=wait_s)
            mark = self._signals.mark()
        view = await self.gateway.status_of(accepted)
        view = await self._wait_for_command(view, mark, began_s + wait_s)
        if wait_s:
            await self._check_token_after_wait(authorized.capability, view, began_s)

        status = status_result(view, deduplicated=accepted.deduplicated, original_ms=accepted.original_at_ms)
        # Admission never returns another agent's command.
        status = await self._finalize_result(status, view, call, is_own=True)
        self._links.add(authorized.capability.claims.sub, status.console_url)
        runs_each_time = self._recurring is not None and (
            self._recurring.includes(view.intent)
            or is_plan_that_runs_each_time(self._recurring.catalog, authorized.proposal)
        )
        if accepted.repeat_advice and runs_each_time and authorized.proposal.request is None:
            accepted = replace(accepted, repeat_advice="This result had not been delivered. Call again for a new one.")
        if not accepted.deduplicated:
            return status
        if view.done and duplicate:
            status = _with_warnings(status, await self.gateway.statuses.same_object_warnings(view.command_id))
        return as_duplicate(status, view, accepted, self._clock.now_ms(), duplicate)

    async def _as_current_run(self, proposal: Proposal, call: IncomingToolCall) -> Proposal:
        """Give the call of a tool with `run_each_time` the business key of its current run."""
        if self._recurring is None or not self._recurring.includes(proposal.intent):
            return proposal
        capability = await self.gateway.identify_caller(call.caller, proposal.intent, "")
        return await self._recurring.as_current_run(proposal, capability.claims)

    async def _handle_read_call(self, query: WrappedQueryTool, call: IncomingToolCall) -> ResultModel:
        assert self.reads is not None, "queries are offered together with reads"
        capability = await self.gateway.identify_caller(call.caller, call.name, "")
        normalized = normalize_read(query, call.arguments)
        await self._refuse_decoded_tokens(normalized, call)
        place, arguments = query.request(normalized)
        is_granted = place in self.reads.allowed_places(capability, query.grant, query.operation)
        if is_granted and query.as_proposal and query.tool.needs_approval(arguments):
            return await self._propose_read(query.as_proposal, replace(call, arguments=normalized))
        result = await self.reads.answer(capability, query.grant, place, query.operation, arguments, call.session)
        return await self._access_notes.add_to(result, capability.claims)

    async def _propose_read(self, offer: ProposeTool, call: IncomingToolCall) -> ResultModel:
        """Propose a read that was given a URL, and say why it did not just run."""
        try:
            status = await self._handle_proposal_call(offer, call)
        except GatewayRefused as error:
            fix = f"{_URL_NEEDS_APPROVAL} {error.refusal.fix}"
            if error.refusal.code in ("intent_not_granted", "resource_not_granted"):
                fix = f"{_URL_NEEDS_APPROVAL} This token cannot ask for that. {_WITHOUT_URL}"
            raise GatewayRefused(replace(error.refusal, fix=fix)) from None
        if not isinstance(status, CommandStatus) or status.done:
            return status
        return status.model_copy(update={"note": f"{_URL_NEEDS_APPROVAL} {status.note or ''}".strip()})

    async def _handle_status_query(self, call: IncomingToolCall) -> ResultModel:
        """Answer `query_command_status` with a further page of a result, a read, a list or one command's status."""
        normalized = normalize_arguments(QueryCommandStatus, call.arguments)
        await self._refuse_decoded_tokens(normalized, call)
        request_id = parse_request_id(normalized.get(REQUEST_ID))
        arguments = parse_arguments(QueryCommandStatus, {**normalized, REQUEST_ID: request_id})
        id_fields = [name for name in IDS if getattr(arguments, name) is not None]
        has_target = id_fields or arguments.post or arguments.search
        if len(id_fields) > 1 or (arguments.for_edit and not has_target):
            field = id_fields[-1] if id_fields else "for_edit"
            fix = f"Send one of `{'`, `'.join(IDS)}`. To list commands, send none of them and no `for_edit`."
            raise GatewayRefused(standard_refusal("invalid_argument", field=field, fix=fix))
        capability = await self.gateway.authorize_query(call.caller)

        if arguments.changes is not None:
            return await self._query_changes(arguments, capability, call, has_id=bool(id_fields))
        page = await later_page(self.gateway, arguments.cursor or "", capability)
        if page:
            return page
        mark = self._signals.mark()
        row = await self.gateway.statuses.row(arguments.command_id) if arguments.command_id else None
        if self._sites:
            read_result = await self._sites.answer(arguments, capability, is_command=row is not None)
            if read_result:
                return read_result
        if not id_fields:
            return await self._list_commands(arguments, capability)
        began_s = self._clock.awake_s()
        is_plain_wait = arguments.wait_seconds > 0 and arguments.until is None
        if is_plain_wait and row and _is_in_work(row, self._clock.now_ms()) and may_see_command(capability, row):
            # As for a new command, a status from before the worker's next signal would only be thrown away.
            await self._wait_for_signal_or_poll(row.command_id, mark, waited_s=0.0, left_s=arguments.wait_seconds)
        return await self._query_one_command(arguments, capability, call, began_s)

    async def _query_changes(
        self, arguments: QueryCommandStatus, capability: Capability, call: IncomingToolCall, *, has_id: bool
    ) -> CommandStatus | CommandList:
        """Return the old and new values of one command, or those of all commands that changed a row."""
        from server.gateway.queries.past_changes import PastChanges  # most gateways never need it

        if self.reads is None or not self._has_past_changes:
            fix = "No system of this installation has old and new values. Remove `changes`."
            raise GatewayRefused(standard_refusal("invalid_argument", field="changes", fix=fix))
        changes = PastChanges(self.reads, self._discovery, capability, arguments)
        if not has_id:
            return await changes.of_object()
        plain = arguments.model_copy(update={"cursor": None})
        status = await self._query_one_command(plain, capability, call, self._clock.awake_s())
        view = await self.gateway.statuses.view(status.command_id) if isinstance(status, CommandStatus) else None
        if view is None or not isinstance(status, CommandStatus):
            return status
        return await changes.added_to(status, view)

    async def _query_one_command(
        self, arguments: QueryCommandStatus, capability: Capability, call: IncomingToolCall, began_s: float
    ) -> CommandStatus | CommandList:
        """Return the status of the command that the query names, or the candidates if an object's ID is ambiguous."""
        mark = self._signals.mark()
        object_id = arguments.article_id or arguments.object_id
        others: list[CommandView] = []
        if object_id:
            newest_commands = await self._discovery.newest_of_objects(arguments, capability)
            view, *others = await self._discovery.load_status_views(newest_commands)
            if others:
                lines = [self._discovery.summarize_command(candidate, capability) for candidate in (view, *others)]
                return CommandList(commands=lines, truncated="several objects have this ID; add site or use command_id")
        elif arguments.request_id:
            view, *others = await self._discovery.of_request(arguments.request_id, capability)
        else:
            view = await self.gateway.visible_command(arguments, capability)
        agent = capability.claims.sub
        view = await self._wait_as_requested(view, mark, arguments, capability, call, began_s)

        detailed = arguments.detail == "detailed"
        cursor = arguments.cursor or ""
        page_number = int(cursor) if cursor.isdecimal() else 0
        status = status_result(view, detailed=detailed, page=page_number)
        waits = (arguments.attempt or 1) if arguments.until else 0
        status = await self._finalize_result(
            status, view, call, is_own=view.principal == agent, detailed=detailed, waits=waits
        )
        self._links.add(agent, status.console_url)
        if others:
            lines = [self._discovery.summarize_command(each, capability) for each in (view, *others)]
            note = f"{_SEVERAL_COMMANDS} {status.note or ''}".strip()
            status = status.model_copy(update={"commands": lines, "note": note})
        if object_id or arguments.for_edit:
            revision_fields = await self._discovery.fields_for_revising(view, arguments, capability)
            status = status.model_copy(update=revision_fields)
        if self._sites:
            status = await self._sites.with_changes(status, view, capability)
            if arguments.for_edit:
                status = await self._sites.with_post(status, view, capability)
        return status

    async def _wait_as_requested(
        self,
        view: CommandView,
        mark: int,
        arguments: QueryCommandStatus,
        capability: Capability,
        call: IncomingToolCall,
        began_s: float,
    ) -> CommandView:
        """Wait as `until` and `wait_seconds` say. Raises ContinueAsTask if the client can do the waiting."""
        if arguments.until is None:
            view = await self._wait_for_command(view, mark, began_s + arguments.wait_seconds)
            await self._check_token_after_wait(capability, view, began_s)
            return view
        ends_wait = partial(self._ends_wait, capability.claims.sub)
        if ends_wait(view):
            return view
        if call.accepts_task and not is_before_approval(view):
            raise ContinueAsTask(view.command_id)
        default_wait_s = UNATTENDED_WAIT_S if BOT_INFIX in capability.claims.sub else UNTIL_DONE_S
        deadline_s = self._clock.awake_s() + (arguments.wait_seconds or default_wait_s)
        view = await self._wait_for_command(view, mark, deadline_s, ends_wait)
        # This wait can be long, and a token that was revoked during it must not receive the result.
        await self.gateway.identify_caller(call.caller, call.name, "command")
        return view

    async def _check_token_after_wait(self, capability: Capability, view: CommandView, began_s: float) -> None:
        """Refuse a token that was revoked during a wait. Call this before the result is noted as delivered."""
        if self._clock.awake_s() - began_s >= _QUICK_WAIT_S:
            await self.gateway.refuse_if_revoked_since(capability, view.command_id)

    async def _list_commands(self, arguments: QueryCommandStatus, capability: Capability) -> CommandList:
        """List the commands that the caller may see, and the posts that match a search."""
        listing = await self._discovery.commands(arguments, capability)
        if arguments.detail == "detailed" and not arguments.cursor:
            # Clients limit the length of a server's instructions, so the agent gets the rest here.
            instructions = self._wrapped_server_instructions(lambda: capability)
            listing = listing.model_copy(update={"note": instructions_left_out(instructions)})
        listing = await self._access_notes.add_to(listing, capability.claims)
        if self._sites:
            listing = await self._sites.with_matches(listing, arguments, capability)
        return listing

    def _ends_wait(self, agent: str, view: CommandView) -> bool:
        # A new console link ends the wait too, because the user needs it from the agent in order to approve.
        return has_outcome(view) or self._links.is_new(agent, self._discovery.console_url(view))

    async def _finalize_result(
        self,
        status: CommandStatus,
        view: CommandView,
        call: IncomingToolCall,
        *,
        is_own: bool,
        detailed: bool = False,
        waits: int = 0,
    ) -> CommandStatus:
        """Complete a status for its recipient. Only the agent that proposed the command (`is_own`) gets its results."""
        status = await self._with_token_advice(status, view, call)
        # The limit is applied first, so that it never cuts the results, the requested changes or the link.
        status = _fit_with_next_step(status, view, waits, is_own=is_own, detailed=detailed)
        if is_own:
            status = with_results(status, view, detailed=detailed)
            status = _with_warnings(status, view.same_object_warnings)
            if self._recurring:
                await self._recurring.note_delivery(view)
        rejection = None if view.approval.rejection == NO_REASON else view.approval.rejection
        if rejection and (view.revision_advice or len(rejection) <= _QUOTED_REASON_CHARS_MAX):
            status = status.model_copy(update={"say_to_user": f'{status.say_to_user} Reason given: "{rejection}"'})
        url = self._discovery.console_url(view)
        if url is None:
            return status
        return status.model_copy(update={"console_url": url, "say_to_user": f"{status.say_to_user} Console: {url}"})

    async def _with_token_advice(
        self, status: CommandStatus, view: CommandView, call: IncomingToolCall
    ) -> CommandStatus:
        """Say so if the caller needs a new token before it can propose a correction, which counts as a use."""
        if status.fix is None or await self.gateway.can_propose_again(call.caller, view.object_kind):
            return status
        advice = (
            "Your token has no proposals left: first ask the user for a new one (`remit token issue`), or wait for "
            "the automatic renewal if they use `remit up`."
        )
        return status.model_copy(update={"fix": f"{advice} {status.fix}"})

    async def _submit_to_admission(self, authorized: AuthorizedProposal) -> AcceptedProposal:
        agent = authorized.capability.claims.sub
        if not self._admission_slots.take(agent):
            raise GatewayRefused(standard_refusal(ErrorCode.BUSY, retry_after_s=1))
        task = asyncio.create_task(self.gateway.accept(authorized), name="acceptance")
        self._admissions.add(task)
        task.add_done_callback(partial(self._on_admission_done, agent))
        # A client that disconnects cancels only this wait. The admission still finishes, and a retry finds its command.
        return await asyncio.shield(task)

    def _on_admission_done(self, agent: str, task: asyncio.Task[AcceptedProposal]) -> None:
        self._admission_slots.release(agent)
        self._admissions.discard(task)
        # The caller may be gone, and asyncio logs an error for an exception that nobody has retrieved.
        if not task.cancelled() and task.exception() is not None:
            log.debug("acceptance ended with %s", type(task.exception()).__name__)

    async def _wait_for_command(
        self, view: CommandView, mark: int, deadline_s: float, until: Callable[[CommandView], bool] | None = None
    ) -> CommandView:
        """Wait for `until`, which defaults to `is_settled`, or for the deadline. Return the latest status.

        Take `mark` before reading `view`, so that a change between the two ends the first pause at once.
        """
        began_s = self._clock.awake_s()
        ends_wait = until or is_settled
        skipped_reload = False
        while not ends_wait(view):
            now_s = self._clock.awake_s()
            if now_s >= deadline_s or self._stop.is_set():
                break
            signalled = await self._wait_for_signal_or_poll(
                view.command_id, mark, waited_s=now_s - began_s, left_s=deadline_s - now_s
            )
            mark = self._signals.mark()
            # A full status takes many queries, so a poll skips it while a worker is running the command.
            skipped_reload = False
            if not signalled and self._is_running is not None:
                skipped_reload = await self._is_running(view.command_id)
            if not skipped_reload:
                view = await self.gateway.reload_status(view)
        if skipped_reload:
            view = await self.gateway.reload_status(view)
        return view

    async def _wait_for_signal_or_poll(self, root_id: str, mark: int, waited_s: float, left_s: float) -> bool:
        """Wait for a worker's signal or the next poll. Return whether there was a signal."""
        timeout_s = min(self._signals.pause_s(waited_s), left_s)
        return await self._signals.wait(root_id, mark, timeout_s, self._stop)


def _with_warnings(status: CommandStatus, warnings: Sequence[str]) -> CommandStatus:
    return status.model_copy(update={"warnings": [*(status.warnings or ()), *warnings]}) if warnings else status


def _is_in_work(row: Command, now_ms: int) -> bool:
    """Whether a worker holds this root or is about to claim it, so that its status is about to change."""
    if row.parent_id is not None or row.is_terminal or row.human_review_required:
        return False
    return row.lease_owner is not None or (row.next_check_at_ms is not None and row.next_check_at_ms <= now_ms)


def _fit_with_next_step(
    status: CommandStatus, view: CommandView, waits: int, *, is_own: bool, detailed: bool
) -> CommandStatus:
    if has_outcome(view) or not (is_own or waits):
        return fit_to_size_limit(status, detailed=detailed)
    is_unattended = is_own and BOT_INFIX in view.principal
    note = {"note": next_step(view, waits, is_unattended=is_unattended)}
    if waits or is_unattended:  # this advice ends a loop of waits, so the limit must not drop it
        return fit_to_size_limit(status, detailed=detailed).model_copy(update=note)
    return fit_to_size_limit(status.model_copy(update=note), detailed=detailed)


def is_settled(view: CommandView) -> bool:
    """Whether the command has ended or needs a person, so that polling is pointless."""
    return view.done or view.next_action in PEOPLE_END


def has_outcome(view: CommandView) -> bool:
    """Whether `until="done"` stops waiting: the command has ended, needs a correction, or waits only for its date."""
    is_scheduled = view.state == Blocker.SCHEDULED and view.approval.state != ApprovalState.PENDING
    return view.done or bool(view.problems) or (is_scheduled and view.publish_at_ms is not None)
