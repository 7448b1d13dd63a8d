"""The functions that a declaration gives the public API: preparing a write, looking it up, and testing a check."""

import json
import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.excerpts import explanation_in
from execution.core.calls.check_fields import PREFIX
from execution.core.calls.read_back import ACCEPTED_FIELD
from execution.core.outcomes import (
    Absent,
    CannotTell,
    Failed,
    FailureClass,
    Foreign,
    Pending,
    Unprepared,
    explanation_fields,
)
from execution.core.quiescence import SEND_BUDGET_S, Bounds
from execution.core.request import Prepared, WrappedRequest
from execution.core.retry import RetryPolicy
from execution.intents.calls import LAG_S
from execution.intents.model import KEY_LIFETIME_S, Context, Result
from execution.intents.redaction import secrets_of
from execution.intents.watch import UndoContext
from server.intents.declared.expressions import (
    UNORDERED,
    BadValue,
    Scope,
    as_text,
    condition_holds,
    evaluate,
    reads_any_name,
    render_templates,
    root_names,
    template_references,
)
from server.intents.declared.field_names import check_field_names
from server.intents.declared.long_numbers import (
    DIGITS_FIELD,
    refuse_long_numbers,
    with_digits,
)
from server.intents.declared.models import arguments_scope, settings_scope
from server.intents.declared.outcomes import UnusableLookup, classify_write_response, is_found, result_of
from server.intents.declared.paging import candidate_scopes
from server.intents.declared.requests.bodies import ASCII_JSON
from server.intents.declared.requests.undo_nulls import KEPT_NULLS, restored_fields, with_earlier_nulls
from server.intents.declared.responses.jobs import JobProgress, JobRules, starts_job
from server.intents.declared.schema import CheckTable, Declaration, LookupTable, StepTable, ToolStepTable, WriteTable
from server.intents.declared.schemas.json_schema import JsonSchema
from server.intents.declared.systems import SystemConnections

TIMEOUT_S: Final = 20.0
_HARMLESS_ATTEMPTS: Final = 10
DeclaredContext = Context[Any, SystemConnections]


def _expression_scope(declaration: Declaration, ctx: DeclaredContext) -> Scope:
    return {
        **arguments_scope(ctx.args),
        **settings_scope(declaration, ctx.settings),
        "key": ctx.key,
        "keys": {step.name: ctx.key_of(step.name) for step in declaration.steps},
        **_results_scope(declaration, ctx),
        "command_id": ctx.command_id,
        "place": ctx.place,
        **({"before": declaration.state_value(ctx.before)} if isinstance(ctx, UndoContext) else {}),
        "accepted_at": f"{datetime.fromtimestamp(ctx.accepted_at_ms // 1000, UTC):%Y-%m-%dT%H:%M:%SZ}",
    }


def _results_scope(declaration: Declaration, ctx: DeclaredContext) -> Scope:
    results = {name: dict(result.data) for name, result in ctx.results.items()}
    if not any(step.for_each for step in declaration.steps):
        return {"results": results}
    from server.intents.declared.flow import loop_scope  # only intents with a loop load this

    return loop_scope(declaration, ctx, results)


def _with_stored_digits(scope: Scope, ctx: DeclaredContext) -> Scope:
    """Give each number that came from the system all of its digits again. Raises Unprepared."""
    notes = {name: result.data.get(DIGITS_FIELD, "") for name, result in ctx.results.items()}
    saved = [each.digits for each in ctx.before.values()] if isinstance(ctx, UndoContext) else []
    if not any([*notes.values(), *saved]):
        return scope
    previewed = notes.get(ErrorCode.CURRENT_VALUE_CHANGED, "")
    exact = {
        "results": {name: _result_with_digits(result) for name, result in scope["results"].items()},
        "args": with_digits(scope["args"], [previewed, *saved]),
    }
    if "before" in scope:
        exact["before"] = with_digits(scope["before"], saved)
    return {**scope, **exact}


def _result_with_digits(result: Any) -> Any:
    if isinstance(result, list):  # those of a loop
        return list(map(_result_with_digits, result))
    fields = {name: value for name, value in result.items() if not name.startswith(PREFIX)}
    return result | with_digits(fields, [result.get(DIGITS_FIELD, "")])


@dataclass(frozen=True)
class DeclaredOperation:
    """A write: `step` itself, or its compensation."""

    declaration: Declaration
    step: StepTable
    write: WriteTable

    def options(self) -> dict[str, Any]:
        """Return the arguments for `remit.Step` or `remit.Compensation`."""
        write = self.write
        needs_no_key = (write.request or "").startswith(("PUT", "DELETE")) and not write.sends_key
        return {
            "prepare": self.prepare,
            "lookup": self.lookup if write.lookup else None,
            "idempotent": write.is_idempotent,
            "key_lifetime_s": self._limit_or_default("key_lifetime_s", math.inf if needs_no_key else KEY_LIFETIME_S),
            "probe": None if self._finds_lost_write() or write.is_idempotent else self.probe,
            "lag_s": self._limit_or_default("lag_s", LAG_S),
            "timeout_s": self._limit_or_default("timeout_s", TIMEOUT_S),
            "retry": RetryPolicy(attempts_max=self._attempts()),
            "expects_version": bool(write.expected_version),
        }

    async def prepare(self, ctx: DeclaredContext) -> Prepared:
        write = self.write
        scope = _with_stored_digits(self._template_variables(ctx), ctx)
        if write.request and isinstance(self.step, ToolStepTable) and self.step.reviewed_schema:
            schema = JsonSchema("input_schema", json.dumps(self.step.reviewed_schema))
            scope = {**scope, "args": schema.with_long_integers(scope["args"])}
        if self.declaration.arguments_of_type("picture"):
            from server.intents.declared.requests.media import with_files  # only such intents load this

            scope = await with_files(self.declaration, write, ctx, scope)
        if any(step.each_picture for step in self.declaration.steps):
            from server.intents.declared.requests.media import with_inline_pictures

            scope = await with_inline_pictures(self.declaration, self.step, ctx, scope)
        connection = ctx.client[self.declaration.system_of(write, self.step)]
        headers = dict(write.headers)
        if write.idempotency_header:
            headers[write.idempotency_header] = "${key}"
        if write.expected_version and "expected_version" not in root_names(write.templates()):
            headers["If-Match"] = "${expected_version}"
        call = with_earlier_nulls(write, self.step, scope).model_copy(update={"headers": headers})
        if call.tool:
            refuse_long_numbers(render_templates(call.arguments, scope))
        classify = partial(
            classify_write_response,
            write,
            connection.system,
            scope,
            secrets=secrets_of(ctx.settings),
            is_resend=ctx.is_resend,
        )
        prepared = await connection.prepare(call, scope, classify)
        if write.request and write.sends_key and ctx.sent_digests and prepared.request_digest not in ctx.sent_digests:
            # A system may refuse a known key with other bytes, so a request that 0.8.0 sent keeps its escapes.
            escaped = await connection.prepare(call, {**scope, ASCII_JSON: True}, classify)
            if escaped.request_digest in ctx.sent_digests:
                prepared = escaped
        request = WrappedRequest(prepared)
        request.bounds = Bounds(
            max_run_s=self._limit_or_default("max_run_s", None),
            max_run_source="declared by the intent",
            stale_s=self._limit_or_default("lag_s", LAG_S),
            transit_s=connection.system.transit_s,
            # The MCP SDK can send at any time before the timeout.
            budget_s=SEND_BUDGET_S + (self._limit_or_default("timeout_s", TIMEOUT_S) if write.tool else 0),
        )
        return request

    async def probe(self, ctx: DeclaredContext) -> bool:
        from server.intents.declared.probes import is_up  # only workers get here

        return await is_up(
            ctx.client[self.declaration.system_of(self.write, self.step)], self.write, self._template_variables(ctx)
        )

    async def lookup(self, ctx: DeclaredContext) -> object:
        assert self.write.lookup is not None
        try:
            return await self._run_lookup(ctx, self.write.lookup, self._template_variables(ctx))
        except Unprepared as error:
            if error.failure is not FailureClass.TRANSIENT:
                raise
            hopeless = isinstance(error, UnusableLookup)
            return CannotTell(
                code=error.code, hopeless=hopeless, retry_after_s=error.retry_after_s, **explanation_fields(error)
            )

    async def _run_lookup(self, ctx: DeclaredContext, lookup: LookupTable, scope: Scope) -> object:
        if self.declaration.current and self.declaration.current.unordered:
            scope = {**scope, UNORDERED: (("item",), ("body",))}
        owner = self.write if lookup.is_remote else self.step
        known_id = ctx.results[ctx.step].id if ctx.step in ctx.results else ctx.key
        result = partial(result_of, owner.recoverable_fields, fallback_id=known_id, secrets=secrets_of(ctx.settings))
        if self.write is self.step and self.step.results_in_lookup:
            result = partial(_with_followed_fields, result, ctx.results[ctx.step], self.step.results_in_lookup)
        items, examined, matches = await self._search_listed_items(ctx, lookup, owner, scope)
        for item in examined:
            if lookup.conflict and condition_holds(lookup.conflict, item):
                return Foreign(code=ErrorCode.CONFLICT, receipt=result(item).receipt())
        if lookup.gone and not matches:
            return True
        if found := self._result_from_items(ctx, lookup, items, result):
            return found
        if not examined or scope["expected_version"] is None:
            return Absent()
        current = result(examined[0])
        if current.version and current.version != as_text(scope["expected_version"], "expected_version"):
            return Foreign(code="version_differs", receipt=current.receipt())
        return Absent(receipt=current.receipt() if current.version else None)

    def _result_from_items(
        self, ctx: DeclaredContext, lookup: LookupTable, items: list[Scope], result: Callable[[Scope], Result]
    ) -> list[Result] | CannotTell | Failed | None:
        """Return the effects among the items, or else the state of the work that should produce one."""
        known = ctx.results.get(ctx.step)
        own_name = self.step.name if self.write is self.step else ctx.step  # an item's step has a name of its own
        by_others = template_references([step.templates() for step in self.declaration.steps])
        rules = JobRules(
            lookup,
            is_job=not lookup.gone and starts_job(self.write, known and known.data.get(ACCEPTED_FIELD)),
            owns_key=not lookup.gone and self.write.sends_key and ("keys", own_name) not in by_others,
        )
        by_progress: dict[JobProgress, list[Scope]] = {progress: [] for progress in JobProgress}
        for item in items:
            by_progress[rules.progress(item)].append(item)
        if pending := by_progress[JobProgress.PENDING]:
            return Pending(receipt=result(pending[0]).receipt(), message=explanation_in(pending[0]["item"]))
        if by_progress[JobProgress.DONE] and not lookup.gone:  # an item can be on two pages if the list grows meanwhile
            results = enumerate(map(result, by_progress[JobProgress.DONE]))
            return list({found.id if "id" in found.data else index: found for index, found in results}.values())
        if by_progress[JobProgress.UNCLEAR] and ctx.is_resend and known is None:
            return CannotTell(code=ErrorCode.LOOKUP_PARTIAL_MATCH)
        failed = by_progress[JobProgress.FAILED]
        return Failed(message=_failure_reason(lookup, failed[0])) if failed else None

    async def _search_listed_items(
        self, ctx: DeclaredContext, lookup: LookupTable, owner: WriteTable, scope: Scope
    ) -> tuple[list[Scope], list[Scope], list[Scope]]:
        """Return the items to test, the objects that the write concerns, and those that meet the lookup's condition."""
        source = owner.lookup
        assert source is not None
        connection = ctx.client[self.declaration.system_of(source, owner, self.step)]
        inherited = source is not lookup
        created = scope["results"].get(self.step.name, {}).get("id") if inherited else None
        id_field = owner.recoverable_fields.get("id") if created is not None else None
        examined, matches = [], []
        key = ctx.key_of(self.step.name) if inherited else ctx.key
        items = [item async for item in candidate_scopes(source, connection, {**scope, "key": key})]
        for item in items:
            matched = source.match is None or condition_holds(source.match, item)
            if matched or not source.items or (id_field and evaluate(id_field, item) == created):
                examined.append(item)
                if condition_holds(lookup.match, {**item, "key": ctx.key}) if inherited and lookup.match else matched:
                    matches.append(item)
        if inherited:
            items = [{**item, "key": ctx.key} for item in examined]
        if lookup.match and not matches:
            check_field_names(lookup.match, items)
        return items, examined, matches

    def _template_variables(self, ctx: DeclaredContext) -> Scope:
        """The declared version applies until an operator rebases the write on another."""
        scope = _expression_scope(self.declaration, ctx)
        expected, rebased = render_templates(self.write.expected_version, scope), ctx.expected_version
        left = ctx.results.get(self.step.name) if self.write is not self.step else None
        if self.write.expected_version and rebased and not (left and left.version == rebased):
            expected = int(rebased) if isinstance(expected, int) and rebased.isdecimal() else rebased
        return {**scope, "expected_version": expected, KEPT_NULLS: restored_fields(self.declaration, self.step.name)}

    def _finds_lost_write(self) -> bool:
        follows_result = self.write is self.step and bool(self.step.results_in_lookup)
        return self.write.lookup is not None and not follows_result

    def _attempts(self) -> int:
        is_harmless = self.write is self.step and self.step.harmless
        if is_harmless and "attempts" not in self.write.model_fields_set:
            return _HARMLESS_ATTEMPTS
        return self.write.attempts

    def _limit_or_default(self, name: str, default: float | None) -> Any:
        system = self.declaration.systems[self.declaration.system_of(self.write, self.step)]
        return next((value for table in (self.write, system) if (value := getattr(table, name)) is not None), default)


def _with_followed_fields(read: Callable[[Scope], Result], written: Result, names: set[str], item: Scope) -> Result:
    """Add what the lookup has read to the write's result. It stays the same job, so later lookups find it again."""
    found = read(item)
    followed = {name: written.data[name] for name in {"id", *names} if name in written.data}
    data = {**written.data, **found.data, **followed}
    return Result(written.id, url=found.url or written.url, version=found.version or written.version, data=data)


def _failure_reason(lookup: LookupTable, item: Scope) -> str:
    reason = evaluate(lookup.failure_reason, item) if lookup.failure_reason else None
    return str(reason) if reason else explanation_in(item["item"])


async def run_check(declaration: Declaration, check: CheckTable, ctx: DeclaredContext) -> bool | Result:
    """Test a precondition. Raises Unprepared if the system gives no usable response."""
    scope = _expression_scope(declaration, ctx)
    if check.is_remote:
        connection = ctx.client[declaration.system_of(check)]
        response = await connection.read(check, scope)
        scope = response.add_to_template_scope(scope)
        found = is_found(check, connection.system, scope, response, one_object=True)
        if not found and not reads_any_name(check.require, "status", "is_error"):
            return False
        scope = {**scope, "item": evaluate(check.item, scope)}
    value = evaluate(check.require, scope)
    if value and value is not True:  # a value such as "unpaid" must not pass
        raise BadValue("check_not_boolean", f'"{check.require}" must be true or false; compare the value with == or !=')
    if not (value and (check.result or check.html)):
        return bool(value)
    result = result_of(check.result, scope, check.name, secrets_of(ctx.settings))
    result = replace(result, data={**result.data, **_empty_fields(declaration, check, ctx, scope)})
    if check.html is None:
        return result
    from server.intents.declared.requests.media import stored_article  # only such intents load this

    return replace(result, data={**result.data, **await stored_article(check, ctx, scope)})


def _empty_fields(declaration: Declaration, check: CheckTable, ctx: DeclaredContext, scope: Scope) -> dict[str, None]:
    """Return a null for each value that will be put back, and that the object lacks. Many servers omit empty fields."""
    names = restored_fields(declaration, check.name) & check.result.keys()
    signed = ctx.results.get(check.name)
    if signed is not None:  # the check must find what an earlier release signed
        names &= signed.data.keys()
    return {name: None for name in names if evaluate(check.result[name], scope) is None}


async def check_tools_unchanged(declaration: Declaration, ctx: DeclaredContext) -> bool:
    """Compare all tools before the first write, so that a saga does not start if it could not finish or compensate."""
    scope = arguments_scope(ctx.args)
    needed = [
        (call, system)
        for call, system, step in declaration.calls()
        if call.tool and (step is None or not step.is_left_out(scope))
    ]
    if isinstance(ctx, UndoContext):  # an undo does not make the original calls
        needed = [(call, system) for call, system in needed if not isinstance(call, StepTable)]
    for name in dict.fromkeys(system for _, system in needed):
        connection = ctx.client[name]
        try:
            calls = [call for call, system in needed if system == name]
            await connection.check_tools(calls, ctx.place, scope["args"])
        except BadValue:
            return False
    return True
