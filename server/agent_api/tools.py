"""The agent's tools: their descriptions and handlers, independent of the MCP transport.

    arguments -> Proposal -> Gateway.authorize -> Intake.propose -> saga

Each call is first scanned for leaked tokens. Admission runs in its own task, so a client timeout cannot cancel it.
Waiting for the result afterwards can be cancelled at any time without effect.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, Protocol

from capabilities.details import Intent
from execution.ports import Clock, Ids
from execution.proposal import Accepted, CommandView, Proposal
from execution.store.errors import StoreError
from server.agent_api.arguments import (
    A,
    ProposeProvisioning,
    ProposePublish,
    QueryCommandStatus,
    input_schema,
    normalize,
    parse,
)
from server.agent_api.callers import Caller
from server.agent_api.errors import RETRY_AFTER_S, GatewayRefused, refusal, refused
from server.agent_api.gateway import AuthorizedProposal, Gateway
from server.agent_api.request import provision_proposal, publish_proposal
from server.agent_api.results import (
    CommandList,
    CommandStatus,
    Preview,
    Result,
    listing,
    output_schema,
    problem,
    status,
)
from server.agent_api.truncation import fit
from server.rate_limit import Places

ACCEPTING_MAX: Final = 64
"""Concurrent admissions per agent. Each holds its content in memory and continues if the caller disconnects."""
POLL_FIRST_S: Final = 0.05
POLL_MAX_S: Final = 0.5
PEOPLE_END: Final = frozenset({"tell_user", "stop", "fix_input"})

INSTRUCTIONS: Final = """\
Remit publishes articles that you propose and a person approves. You cannot publish or approve yourself.
1. Call propose_publish with the whole article. Retrying with the same values is safe: nothing happens twice.
2. Tell the user `say_to_user` and any `warnings`. Never say that something is published unless `live` is true.
3. Follow `next_action`: wait = call query_command_status after `next_poll_after_s` seconds; tell_user = tell the user \
and end your turn; stop = do nothing more; fix_input = correct the `problems` and propose `next_version`.
Approval happens outside this chat. If a response is lost or late, query the status instead of guessing. Never put \
tokens or passwords in arguments."""

SERVICES_TOO: Final = """
Use propose_provisioning to provision a service that a customer applied for. The same rules apply."""

log = logging.getLogger("remit.tools")


class Previewer(Protocol):
    """Previews an authorized proposal. Raises GatewayRefused."""

    async def preview(self, admitted: AuthorizedProposal) -> Preview: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """A tool's result, and whether it is a refusal."""

    result: Result
    refused: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Call:
    """One tool call. `envelope` is the whole request, including the arguments; it is scanned for tokens."""

    name: str
    arguments: Mapping[str, Any]
    caller: Caller
    envelope: Mapping[str, Any]
    trace_id: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolText:
    """A tool's entry in `tools/list`."""

    name: str
    title: str
    description: str
    input_schema: Mapping[str, Any]
    output_schema: Mapping[str, Any]
    read_only: bool
    idempotent: bool


PROPOSE: Final = ToolText(
    name="propose_publish",
    title="Propose to publish an article",
    description=(
        "Propose one version of an article (a post or page) for publication. Remit saves the proposal before it "
        "responds, and publishes after a person approves. The same values return the same command, so retry after a "
        "timeout. Any change needs the next version. Each version replaces the whole article: omitted tags, "
        "categories, image, excerpt and description are removed.\n"
        'Example: {"article_id": "article-0028", "version": 1, "site": "blog", "title": "How to brew coffee", '
        '"content": "Use fresh water.\\n\\n## Temperature\\n\\nNot too hot."}\n'
        "preview=true is a dry run."
    ),
    input_schema=input_schema(ProposePublish),
    output_schema=output_schema(CommandStatus, Preview),
    read_only=False,
    idempotent=True,
)
PROVISION: Final = ToolText(
    name=Intent.PROVISION.action,
    title="Propose to provision a customer's service",
    description=(
        "Propose to provision the service that a customer applied for. Give the application and its signed version; "
        "Remit reads the customer and product from the company's records. Remit saves the proposal before it "
        "responds, and acts after a person approves. The same values return the same command, so retry after a "
        "timeout.\n"
        'Example: {"application_id": "a-1042", "version": 1, "service": "broadband"}\n'
        "preview=true is a dry run."
    ),
    input_schema=input_schema(ProposeProvisioning),
    output_schema=output_schema(CommandStatus, Preview),
    read_only=False,
    idempotent=True,
)
QUERY: Final = ToolText(
    name="query_command_status",
    title="Get the status of a proposal",
    description=(
        "Get the status of a command: finished and remaining steps, unknown outcomes, warnings, and what to tell the "
        "user. Read-only. Without an ID, lists your ten most recent commands; add detail=detailed for the site and "
        "notify names you can use.\n"
        'Example: {"command_id": "cmd_01kb9zq3m4n5p6q7r8s9t0v1w2", "wait_seconds": 10}'
    ),
    input_schema=input_schema(QueryCommandStatus),
    output_schema=output_schema(CommandStatus, CommandList),
    read_only=True,
    idempotent=True,
)


_UNAVAILABLE: Final = Answer(result=problem(refusal("unavailable", retry_after_s=RETRY_AFTER_S)), refused=True)
"""The result when the journal cannot be read or written."""


class Tools:
    """The tools of one gateway. Setting `stop` makes waiting calls return the current status immediately."""

    def __init__(
        self, *, gateway: Gateway, previewer: Previewer, clock: Clock, ids: Ids, stop: asyncio.Event | None = None
    ) -> None:
        self.gateway = gateway
        self.deduplicated = 0
        self._previewer = previewer
        self._clock = clock
        self._ids = ids
        self._stop = stop or asyncio.Event()
        self._accepting: set[asyncio.Task[Accepted]] = set()
        self._places = Places(ACCEPTING_MAX)
        self._provisions = gateway.offers(Intent.PROVISION)
        self._handlers: dict[str, Callable[[Call], Awaitable[Result]]] = {
            PROPOSE.name: self._publish,
            **({PROVISION.name: self._provision} if self._provisions else {}),
            QUERY.name: self._query,
        }

    @property
    def texts(self) -> tuple[ToolText, ...]:
        """The tools that are offered."""
        return (PROPOSE, PROVISION, QUERY) if self._provisions else (PROPOSE, QUERY)

    @property
    def instructions(self) -> str:
        """The server instructions sent to the model."""
        return INSTRUCTIONS + SERVICES_TOO if self._provisions else INSTRUCTIONS

    async def call(self, call: Call) -> Answer:
        """Run a tool. Refusals are returned, not raised."""
        try:
            handler = self._handlers.get(call.name)
            await self.gateway.refuse_leaked_tokens("unknown" if handler is None else call.name, call.envelope)
            if handler is None:
                raise refused("unknown_tool")
            return Answer(result=await handler(call))
        except GatewayRefused as error:
            return Answer(result=problem(error.refusal), refused=True)
        except StoreError as error:
            log.error("tool %s failed with a store error: %s %s", call.name, error.code, error.what)
            return _UNAVAILABLE
        except json.JSONDecodeError as error:  # from stored data; the arguments were parsed earlier
            log.error("tool %s read a damaged journal", call.name, exc_info=error)
            return _UNAVAILABLE

    async def drained(self) -> None:
        """Wait for running admissions to finish, before shutdown."""
        if self._accepting:
            await asyncio.wait(self._accepting)

    async def _parse(self, model: type[A], call: Call) -> A:
        """Values decoded from JSON strings are scanned again, because escapes could have hidden a token."""
        arguments = normalize(model, call.arguments)
        decoded = {name: value for name, value in arguments.items() if value is not call.arguments[name]}
        await self.gateway.refuse_leaked_tokens(call.name, decoded)
        return parse(model, arguments)

    async def _publish(self, call: Call) -> Result:
        arguments = await self._parse(ProposePublish, call)
        return await self._propose(call, publish_proposal(arguments), arguments.wait_seconds, preview=arguments.preview)

    async def _provision(self, call: Call) -> Result:
        arguments = await self._parse(ProposeProvisioning, call)
        return await self._propose(
            call, provision_proposal(arguments), arguments.wait_seconds, preview=arguments.preview
        )

    async def _propose(self, call: Call, proposal: Proposal, wait_s: int, *, preview: bool) -> Result:
        proposal = replace(proposal, correlation_id=self._ids.new("req"), trace_id=call.trace_id)
        admitted = await self.gateway.authorize(proposal, call.caller)
        if preview:
            return await self._previewer.preview(admitted)
        accepted = await self._accept(admitted)
        self.deduplicated += accepted.deduplicated
        view = await self._wait(await self.gateway.status_of(accepted), wait_s)
        answer = status(view, deduplicated=accepted.deduplicated, original_ms=accepted.original_at_ms)
        return fit(await self._with_token_advice(answer, call), detailed=False)

    async def _query(self, call: Call) -> Result:
        arguments = await self._parse(QueryCommandStatus, call)
        if arguments.command_id is not None and arguments.idempotency_key is not None:
            fix = "Send either `command_id` or `idempotency_key`, or neither to list recent commands."
            raise GatewayRefused(refusal("invalid_argument", field="idempotency_key", fix=fix))
        detailed = arguments.detail == "detailed"
        if arguments.command_id is None and arguments.idempotency_key is None:
            recent = listing(await self.gateway.latest(call.caller))
            allowed = await self.gateway.allowed_names(call.caller) if detailed else None
            return recent.model_copy(update={"allowed": allowed})
        view = await self._wait(await self.gateway.command(arguments, call.caller), arguments.wait_seconds)
        answer = status(view, detailed=detailed, page=int(arguments.cursor or "0"))
        return fit(await self._with_token_advice(answer, call), detailed=detailed)

    async def _with_token_advice(self, answer: CommandStatus, call: Call) -> CommandStatus:
        """A correction counts as a use of the token, so say when the caller needs a new one first."""
        if answer.fix is None or await self.gateway.can_publish_again(call.caller):
            return answer
        first = "Your token has no proposals left: first ask the user for a new one (`remit token issue`)."
        return answer.model_copy(update={"fix": f"{first} {answer.fix}"})

    async def _accept(self, admitted: AuthorizedProposal) -> Accepted:
        agent = admitted.capability.claims.sub
        if not self._places.take(agent):
            raise GatewayRefused(refusal("busy", retry_after_s=1))
        task = asyncio.create_task(self.gateway.accept(admitted), name="acceptance")
        self._accepting.add(task)
        task.add_done_callback(partial(self._accepted, agent))
        return await asyncio.shield(task)

    def _accepted(self, agent: str, task: asyncio.Task[Accepted]) -> None:
        self._places.give(agent)
        self._accepting.discard(task)
        if not task.cancelled() and task.exception() is not None:
            log.debug("acceptance ended with %s", type(task.exception()).__name__)

    async def _wait(self, view: CommandView, wait_s: int) -> CommandView:
        """Poll until the command ends, needs a person, or `wait_s` has passed."""
        deadline_s, pause_s = self._clock.awake_s() + wait_s, POLL_FIRST_S
        while not settled(view) and (left_s := deadline_s - self._clock.awake_s()) > 0 and not self._stop.is_set():
            await self._pause(min(pause_s, left_s))
            pause_s = min(pause_s * 1.5, POLL_MAX_S)
            view = await self.gateway.refreshed(view)
        return view

    async def _pause(self, seconds: float) -> None:
        try:
            async with asyncio.timeout(seconds):
                await self._stop.wait()
        except TimeoutError:
            return


def settled(view: CommandView) -> bool:
    """Whether the command has ended or needs a person, so that polling is pointless."""
    return view.done or view.next_action in PEOPLE_END
