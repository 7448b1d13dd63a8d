"""Tries an intent's reads on one real object, for `remit intent check --arguments`.

The proposal runs on the real engine with a temporary journal. Nobody approves it, so it stops at its page.
"""

import json
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, Final

from pydantic import ValidationError

from adapters.upstream.responses import CallResponse
from execution.core.calls.attachments import full_subject
from execution.core.command import SagaState
from execution.core.outcomes import Absent, CannotTell, FailureClass, Foreign, Pending, Unprepared
from execution.core.request import Prepared
from execution.intents.calls import AnyContext, Hooks
from execution.intents.model import Check, Intent
from execution.intents.redaction import mask_secrets, secrets_of, with_credential_masking
from execution.intents.watch import UndoContext, WatchedIntent
from execution.proposal import IntakeRefused
from server.configuration.loader import Config
from server.exits import CommandFailed, ExitCode
from server.intents.declared.expressions import Scope, render_templates, render_text, root_names
from server.intents.declared.inverse import DeclaredInverse
from server.intents.declared.operations import DeclaredOperation
from server.intents.declared.schema import CallTable
from server.intents.declared.systems import SystemConnection, SystemConnections
from server.intents.loading import load_server
from server.intents.places import places_of, secret_sources
from server.intents.wrapped.refusals import check_call
from server.operations.approvals.approvals import CustomApprovalScreen
from server.setup.authoring.harness import Harness
from server.setup.authoring.workspace import enabled_intent, usage_error

_RESPONSE_CHARS_MAX: Final = 20_000
OnResponse = Callable[[CallTable, Scope, CallResponse], None]


@dataclass
class TrialReport:
    """What a trial found, without secrets. `reads` has the response to each call. `page` is None if there is none."""

    title: str = ""
    page: CustomApprovalScreen | None = None
    reads: dict[str, str] = field(default_factory=dict)
    lookup: str = ""
    undo_calls: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


async def try_intent(config: Config, target: str, place: str | None, arguments: Mapping[str, Any]) -> TrialReport:
    """`target` is an intent, or SERVER.TOOL. Raises CommandFailed or ConfigError."""
    name, _, tool_name = target.partition(".")
    intent = enabled_intent(config, name, tool_name)
    places = places_of(config, intent)
    if place is None and len(places) == 1:
        place = next(iter(places))
    if place is None or place not in places:
        raise usage_error(f'Choose a place of "{name}".', f"Pass --place with one of: {', '.join(places)}.")
    settings = places[place].settings
    for source in secret_sources(config, name):
        if source.section in (f"intent.{name}", f"intent.{name}.{place}"):
            source.read()  # inside the engine, its error would lose the cause
    if (server := load_server(config, name)) is None:
        return await _Trial(intent, settings).run(place, arguments, arguments)
    tool = next(each for each in server.file.tools if each.name == tool_name)
    with _explain_arguments():
        tool.input_schema.validated(arguments)
        check_call(server.file, tool, settings, arguments)
    settings = with_credential_masking(settings) if tool.masks_credentials else settings
    return await _Trial(intent, settings).run(place, {"arguments": arguments}, arguments)


@contextmanager
def _explain_arguments() -> Iterator[None]:
    try:
        yield
    except ValidationError as error:
        problem = "; ".join(": ".join((*map(str, each["loc"]), each["msg"])) for each in error.errors())
    except IntakeRefused as error:
        problem = error.detail or error.code
    except ValueError as error:
        problem = str(error)
    else:
        return
    raise CommandFailed("invalid_arguments", f"Invalid arguments: {problem}", "Correct --arguments.", ExitCode.USAGE)


class _Trial:
    def __init__(self, intent: Intent, settings: Any) -> None:
        self._intent = intent
        self._settings = settings
        self._report = TrialReport()
        self._context: AnyContext | None = None

    async def run(self, place: str, proposed: Mapping[str, Any], shown: Mapping[str, Any]) -> TrialReport:
        checks = [Check("intent_trial", self._keep_context), *self._intent.checks]
        observed = replace(self._intent, checks=checks, connect=self._intent.connect and self._connect, older=())
        async with Harness(observed, self._settings, hooks=_NoWrites(), place=place, print_tracebacks=False) as harness:
            with _explain_arguments():
                command_id = await harness.propose(**proposed)
            with self._warnings_as_problems():
                await harness.settle(command_id, within_s=0)
                self._add_page(await harness.saga(command_id), shown)
                await self._try_later_reads()
            status = await harness.status(command_id)
        self._report.title = status.short_title
        if self._report.page is None:
            self._report.problems += [self._masked(str(message)) for message in status.messages]
        return self._report

    async def _keep_context(self, ctx: AnyContext) -> bool:
        self._context = ctx
        return True

    def _connect(self, settings: Any) -> object:
        assert self._intent.connect is not None, "it replaces only an existing function"
        client = self._intent.connect(settings)
        return _ObservedSystems(client, self._add_read) if isinstance(client, SystemConnections) else client

    def _add_read(self, call: CallTable, scope: Scope, response: CallResponse) -> None:
        values = render_templates(call.arguments or call.query, scope)
        line = f"{call.tool or render_text(call.request or '', scope)} {_as_json(values) if values else ''}".strip()
        kind, text = ("text", response.text) if response.body is None else ("body", _as_json(response.body))
        outcome = f"status {response.status}" if response.status else f"is_error {_as_json(response.is_error)}"
        self._report.reads[self._masked(line)] = self._masked(f"{outcome}, {kind} {text}")[:_RESPONSE_CHARS_MAX]

    def _add_page(self, saga: SagaState, arguments: Mapping[str, Any]) -> None:
        if saga.approvals and (subject := full_subject(saga, saga.approvals[-1])):
            subject = {**subject, "arguments": arguments}
            approval = saga.approvals[-1]
            self._report.page = CustomApprovalScreen(
                approval=approval, subject=subject, proposed="", live=None, saga=saga
            )
            return
        code = next((row.error_code for row in (saga.root, *saga.members) if row.error_code), "no response")
        self._add_problem("The proposal would not reach an approver", code)

    async def _try_later_reads(self) -> None:
        """A command uses its lookup and its undo only after the approval."""
        if self._context is None or self._report.page is None:
            return
        ctx = replace(self._context, step=self._intent.all_steps[0].name)
        for what, attempt in (("lookup", self._try_lookup), ("undo", self._describe_undo)):
            try:
                await attempt(ctx)
            except Unprepared as error:
                self._add_problem(f"The {what} does not work", error.code, error.whole_message)

    async def _try_lookup(self, ctx: AnyContext) -> None:
        operation = getattr(self._intent.all_steps[0].prepare, "__self__", None)
        lookup = operation.write.lookup if isinstance(operation, DeclaredOperation) else None
        if not (operation and lookup and lookup.is_remote) or "results" in root_names(lookup.templates()):
            return
        found = await operation.lookup(ctx)
        if isinstance(found, CannotTell | Foreign) and not isinstance(found, Pending):
            self._add_problem("The lookup would stop the write", found.code, getattr(found, "message", ""))
        elif isinstance(found, Absent):
            self._report.lookup = "The lookup does not find the effect, as expected before a write."
        else:
            self._report.lookup = "The lookup already finds a matching object, so Remit may not write."

    async def _describe_undo(self, ctx: AnyContext) -> None:
        intent = self._intent
        if not (isinstance(intent, WatchedIntent) and intent.watch and intent.inverse):
            return
        tables = intent.inverse.declaration.undo if isinstance(intent.inverse, DeclaredInverse) else None
        if any("results" in root_names(each.templates()) for each in tables or ()):  # only the write can give them
            return
        before = await intent.watch.read(ctx)
        plan = intent.inverse.plan(ctx.args, before)
        calls = () if plan.refusal else plan.calls
        for index in calls:
            undo = UndoContext(**vars(ctx), before=before, after={}, calls=calls)
            name, values = intent.inverse.describe(index, undo)
            self._report.undo_calls.append(self._masked(f"{name} {_as_json(values)}"))

    def _add_problem(self, what: str, code: str, detail: str = "") -> None:
        messages = {**self._intent.messages, **{check.name: check.message for check in self._intent.checks}}
        self._report.problems.append(self._masked(f"{what} ({code}). {detail or messages.get(code, '')}".strip()))

    @contextmanager
    def _warnings_as_problems(self) -> Iterator[None]:
        """A worker names a failed expression only in its log."""

        def collect(record: logging.LogRecord) -> bool:
            if record.levelno >= logging.WARNING:
                self._report.problems.append(self._masked(record.getMessage()))
            return False

        logger = logging.getLogger("remit.intents")
        logger.addFilter(collect)
        try:
            yield
        finally:
            logger.removeFilter(collect)

    def _masked(self, text: str) -> str:
        return mask_secrets(text, secrets_of(self._settings))


def _as_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


class _NoWrites(Hooks):
    """No step runs without an approval. This holds even if that changes, because the system may be production."""

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        raise Unprepared(FailureClass.PERMANENT, "not_approved")


@dataclass(frozen=True)
class _ObservedSystems:
    inner: SystemConnections
    on_response: OnResponse

    def __getitem__(self, name: str) -> _ObservedSystem:
        return _ObservedSystem(self.inner[name], self.on_response)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)


@dataclass(frozen=True)
class _ObservedSystem:
    inner: SystemConnection
    on_response: OnResponse

    async def read(self, call: CallTable, scope: Scope, target: str | None = None) -> CallResponse:
        return await self._observe(call, scope, self.inner.read(call, scope, target))

    async def query(self, call: CallTable, scope: Scope, **options: Any) -> CallResponse:
        return await self._observe(call, scope, self.inner.query(call, scope, **options))

    async def _observe(self, call: CallTable, scope: Scope, pending: Awaitable[CallResponse]) -> CallResponse:
        response = await pending
        self.on_response(call, scope, response)
        return response

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)
