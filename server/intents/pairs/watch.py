"""Makes a pair's read."""

import asyncio
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from _remit.progress import report_progress
from adapters.upstream.responses import CallResponse
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import CURRENT, TOO_LARGE_TO_READ, Reading, Readings
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.stale_reads.replacements import AgentRead
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.titles import shorten_title
from server.intents.declared.expressions import BadValue, split_template
from server.intents.declared.long_numbers import (
    digits_of,
)
from server.intents.declared.models import settings_scope
from server.intents.declared.objects.partial_lists import PartialList, partial_inner_list, partial_list
from server.intents.declared.objects.watch import CHANGED
from server.intents.declared.operations import DeclaredContext
from server.intents.pairs.call import PairedCall, as_declared_type, paired_call
from server.intents.pairs.late_writes import shows_only_write
from server.intents.pairs.raw_responses import whole_response
from server.intents.pairs.read_back import ReadBack
from server.intents.pairs.responses import NotShown, ReadFailed, find_object
from server.intents.pairs.state import NAME_CHARS_MAX, ObjectState
from server.intents.pairs.table import Tool
from server.intents.pairs.terms import Terms

NOT_READABLE: Final = ErrorCode.OBJECT_NOT_READABLE
PLANNED: Final = "planned"
"""At a call's turn in a plan, the name of the result that the plan's page showed."""
READ_PAUSES_S: Final = (0.5, 1.0, 2.0, 4.0, 8.0, 8.0, 8.0, 8.0, 8.0, 8.0)
"""The pauses between the reads of an approved call. A tool's error does not say whether it will pass."""
_RESERVED_PATHS: Final = re.compile(r"(?:encode|with)_slashes\(([^,()]+)(?:, '[^']*')*\)")


@dataclass(frozen=True)
class PairWatch:
    """Implements `Watch`. `reads` has the tools that are now in the mode `read`, also for an older write.

    has_left_context: whether the server's reads now show another context than the one in which the call ran.
    """

    tool: Tool
    reads: Mapping[str, Tool]
    has_left_context: Callable[[DeclaredContext], bool]
    guard = CHANGED
    recovers = True
    is_exact = True

    def call_of(self, ctx: DeclaredContext) -> PairedCall | None:
        """Return the call with the terms of its page, or None if no pair applies."""
        signed = ctx.results.get(CHANGED) or ctx.results.get(PLANNED)
        terms = Terms(accepted_at_ms=ctx.accepted_at_ms) if signed is None else Terms.signed_in(signed.data)
        call = paired_call(self.tool, ctx.args.arguments, terms)
        if call is None or call.pair.read not in self.reads:
            return call
        return replace(call, is_read_private=self.reads[call.pair.read].is_for_previews_only)

    async def fetch(self, call: PairedCall, ctx: DeclaredContext) -> tuple[ObjectState, PartialList | None]:
        """Read the object. Raises NotShown, or Unprepared while the system is down."""
        read = self.reads.get(call.pair.read)
        allowed = ctx.settings.tools
        if read is None or (allowed is not None and read.is_offered and read.name not in allowed):
            raise NotShown(f"the tool {call.pair.read} is not turned on as a read")
        if read.is_for_previews_only and not call.pair.raw:  # any other pair puts values into titles and statuses
            raise NotShown(f"the tool {read.name} serves only pairs with raw = true")
        try:
            response = await self._query(read, _valid_arguments(read, call), ctx)
            found = whole_response(call, response) if call.pair.raw else find_object(call, response)
        except BadValue, RecursionError:
            raise NotShown(f"the pair does not fit the tool {read.name}") from None
        page = None
        if not call.pair.find:  # a member of a list is complete, however long the list is
            page = partial_list(read.declaration.checks[0], response, found.item)
            if page is None and (call.pair.part or call.pair.raw):
                page = partial_inner_list(read.declaration.checks[0], response, found.item)
        # Masking comes first, because a secret that was cut in two would no longer be recognized.
        name = shorten_title(mask_secrets(found.name, secrets_of(ctx.settings)), NAME_CHARS_MAX)
        is_partial = page is not None and page.is_certain
        state = ObjectState(call, found.item, name, is_partial, found.ids, found.list_length, found.beside)
        return replace(state, digits=digits_of(found.item, response.text)), page

    async def fetch_patiently(self, call: PairedCall, ctx: DeclaredContext) -> tuple[ObjectState, PartialList | None]:
        """Like `fetch`, but repeat a read that returns an error for about a minute."""
        for pause_s in READ_PAUSES_S:
            try:
                return await self.fetch(call, ctx)
            except ReadFailed:
                report_progress("The server's read returned an error. Reading again")
                await asyncio.sleep(pause_s)
        return await self.fetch(call, ctx)

    async def repeat(self, ctx: DeclaredContext, earlier: AgentRead) -> dict[str, Any] | None:
        """Make an agent's read again. Return None if it fails, or has been turned off since."""
        read = self.reads[earlier.tool]
        allowed = ctx.settings.tools
        if read.is_for_previews_only or (allowed is not None and read.name not in allowed):
            return None
        try:
            response = await self._query(read, read.input_schema.validated(earlier.arguments), ctx)
        except NotShown, Unprepared, ValueError:
            return None
        return None if response.is_error else response.for_agent()

    async def _query(self, read: Tool, arguments: Mapping[str, Any], ctx: DeclaredContext) -> CallResponse:
        request = read.declaration.checks[0]
        scope = {"args": arguments, "place": ctx.place, **settings_scope(read.declaration, ctx.settings)}
        connection = ctx.client[read.declaration.system_of(request)]
        try:
            response = await connection.query(
                request, scope, read_only=read.read_only_hint, reviewed_schema=read.input_schema.document
            )
        except Unprepared as error:
            if error.code == ErrorCode.ANSWER_TOO_LARGE:
                raise NotShown(TOO_LARGE_TO_READ) from None
            raise
        if response.is_rate_limited or response.status in (401, 408) or (response.status or 0) >= 500:
            raise Unprepared(FailureClass.TRANSIENT, response.retry_code, response.retry_after_s)
        return response

    async def read(self, ctx: DeclaredContext) -> Readings:
        """A call whose page showed no values is not read again. For any other, a failed read raises Unprepared."""
        return readings_of(await self.read_state(ctx))

    async def read_state(self, ctx: DeclaredContext, *, is_patient: bool = False) -> ObjectState | None:
        """Like `read`. Return None for an object that is not read."""
        call = self.call_of(ctx)
        signed = ctx.results.get(CHANGED)
        if call is None or not call.pair.is_guarded:
            return None
        if signed is not None and PreviewData.of(signed.data).state_digest is None:
            return None
        fetch = self.fetch_patiently if is_patient else self.fetch
        try:
            state, _ = await fetch(call, ctx)
        except NotShown as error:
            if signed is None:
                return None
            raise not_readable(error) from None
        return state

    def reads_own_url(self, call: PairedCall) -> bool:
        """Whether the read is the GET of the URL that is written. HTTP defines those to be one resource."""
        read = self.reads.get(call.pair.read)
        path = (self.tool.declaration.steps[0].request or "").partition(" ")[2]
        is_update = call.method in ("PUT", "PATCH", "DELETE")
        if not is_update or read is None:
            return False
        return _address(read.declaration.checks[0].request or "") == _address(f"GET {path}")

    def state(self, ctx: DeclaredContext, readings: Readings) -> ObjectState | None:
        call = self.call_of(ctx)
        return ObjectState.of(call, readings[CURRENT]) if call else None

    def written_fields(self, ctx: DeclaredContext, before: Readings) -> tuple[str, tuple[str, ...]]:
        """Return the object's key and the fields that its reading covers. No fields stand for the whole object."""
        call = self.call_of(ctx)
        if call is None:
            return "", ()
        state = self.state(ctx, before) if CURRENT in before else None
        if state is None or state.is_deletion or state.call.terms.is_whole:
            return call.object_key, ()
        return call.object_key, tuple(each.label for each in state.match.fields)

    def sides(self, ctx: DeclaredContext, current: Reading) -> tuple[Any, Any]:
        state = self.state(ctx, {CURRENT: current})
        return (state.before, state.after) if state else (None, None)

    def read_back(self, ctx: DeclaredContext, before: Readings, after: Readings) -> ReadBack | None:
        call = self.call_of(ctx)
        if call is None:
            return None
        return ReadBack(call, before, after, is_exact=call.pair.confirmed or self.reads_own_url(call))

    def shows_write(self, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        read_back = self.read_back(ctx, before, after)
        return read_back is not None and read_back.shows_write

    def shows_only_write(self, ctx: DeclaredContext, before: Readings, now: Readings) -> bool:
        read_back = self.read_back(ctx, before, now)
        return read_back is not None and shows_only_write(read_back)

    def differences(self, ctx: DeclaredContext, before: Readings, after: Readings) -> Mapping[str, str]:
        read_back = self.read_back(ctx, before, after)
        return read_back.differences(ctx) if read_back else {}


def readings_of(state: ObjectState | None) -> Readings:
    """Return the readings of an object that may not have been read."""
    return {CURRENT: Reading.unreadable()} if state is None else state.readings()


def not_readable(error: NotShown) -> Unprepared:
    """Return the error that ends a write whose diff was shown. As an outage, it would pause the whole server."""
    return Unprepared(FailureClass.PERMANENT, NOT_READABLE, message=f"Remit could not read it, because {error}.")


def _address(request: str) -> list[Any]:
    """Each method refuses other values with slashes, so two templates of one URL can differ in those lists."""
    return [
        part if isinstance(part, str) else _RESERVED_PATHS.sub(r"\1", part.source) for part in split_template(request)
    ]


def _valid_arguments(read: Tool, call: PairedCall) -> dict[str, Any]:
    """Raises NotShown or BadValue."""
    properties = read.input_schema.document.get("properties", {})
    arguments = {}
    for name, value in call.read_arguments.items():
        described = properties.get(name)
        kind = described.get("type") if isinstance(described, dict) else None
        arguments[name] = as_declared_type(value, [kind])
    try:
        return dict(read.input_schema.validated(arguments))
    except ValueError:
        raise NotShown(f"the call lacks valid arguments for the tool {read.name}") from None
