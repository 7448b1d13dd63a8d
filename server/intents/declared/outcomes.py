"""Decides what an HTTP response or tool result proves. Whatever no rule or default covers proves nothing."""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.upstream import graphql
from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import RETRY_CODES, CallResponse
from execution.core.calls.media import ToolOutput
from execution.core.calls.read_back import ACCEPTED_FIELD, REMARK
from execution.core.calls.tools import ELICITATION, REFUSED_REQUESTS, TOOL_ERROR
from execution.core.outcomes import IN_PROGRESS, FailureClass, Landed, Lost, Refused, Unprepared, WriteOutcome
from execution.intents.model import Result, ResultTooLarge
from execution.intents.redaction import contains_secret, safe_fields
from server.intents.declared.expressions import (
    BadValue,
    Scope,
    as_text,
    condition_holds,
    evaluate,
    reads_any_name,
    render_templates,
)
from server.intents.declared.long_numbers import (
    DIGITS_FIELD,
    digits_of,
)
from server.intents.declared.requests.undo_nulls import KEPT_NULLS, is_null_member
from server.intents.declared.responses import jobs
from server.intents.declared.responses.stored_values import dropped_by_response
from server.intents.declared.schema import OUTCOMES, ReadTable, Rule, StepTable, SystemTable, ToolStepTable, WriteTable

_DEFAULTS: Final[Mapping[int | None, str]] = {
    **dict.fromkeys(RETRY_CODES, "retry"),
    **dict.fromkeys((409, 412), "conflict"),
    **dict.fromkeys((307, 308, 400, 402, 404, 405, 406, 410, 411, 413, 414, 415, 422, 428), "rejected"),
}
_INTERNAL_ERRORS: Final = ("internal_error", "fatal_error")
"""Slack sends these with HTTP 200, also after a partial success."""
_READS_AS_ERROR: Final = "The server did not flag this result, but it reads as an error."
_LISTS_ERRORS: Final = "The response lists errors. The rest of the request may have taken effect."


class UnusableLookup(Unprepared):
    """The declaration does not fit the responses, so waiting for the system will not help."""


def classify_write_response(
    write: WriteTable,
    system: SystemTable,
    scope: Scope,
    response: CallResponse,
    secrets: Collection[str] = (),
    *,
    is_resend: bool = False,
) -> WriteOutcome:
    """Classify the response to a write. `is_resend` means that an earlier request may still be running."""
    scope = response.add_to_template_scope(scope)
    declared = _error_code(write.error_code or system.error_code, scope, secrets)
    try:
        outcome = _outcome_name(write, system, scope, response)
        if outcome == "success" and _hides_error(write, system, response):
            outcome, response = "unknown", replace(response, note=response.note or _READS_AS_ERROR)
        if outcome == "unknown" and _ends_command(write, system, scope, response):
            if isinstance(response.body, dict) and response.body.get("errors") and not response.is_error:
                response = replace(response, note=_LISTS_ERRORS)
            return Landed(receipt=Result(TOOL_ERROR, output=ToolOutput(response.for_agent())).receipt())
        if outcome == "success" or (outcome == "exists" and write.lookup is None):
            answer = _success_outcome(write, outcome, {**scope, "item": evaluate(write.item, scope)}, secrets)
        elif outcome == "conflict" and is_resend and _is_key_in_use(write, system, scope):
            answer = Lost(code=IN_PROGRESS)
        else:
            answer = _failure_outcome(outcome, response, declared)
    except BadValue as error:
        answer = Lost(code=error.code)
    if isinstance(answer, Landed):
        output = ToolOutput(response.for_agent()) if isinstance(write, ToolStepTable) else None
        data = {**answer.receipt.data, **_dropped_fields(write, scope, secrets)}
        if response.refused:
            data[REMARK] = REFUSED_REQUESTS[response.refused]
        return Landed(receipt=replace(answer.receipt, data=data, output=output))
    return replace(answer, message=response.failure_explanation, system_code=declared or "")


def _dropped_fields(write: WriteTable, scope: Scope, secrets: Collection[str]) -> Mapping[str, str]:
    """An API that returns the stored object shows which values it ignored. Accepted work has stored nothing yet."""
    if write.json_body is None or scope["status"] not in (200, 201):
        return {}
    return dropped_by_response(render_templates(write.json_body, scope), scope["body"], secrets)


def _success_outcome(
    write: WriteTable, outcome: str, scope: Scope, secrets: Collection[str]
) -> Landed | Refused | Lost:
    if outcome == "success" and not (write.lookup or write.success):  # the response is the only evidence
        if jobs.starts_job(write, scope["status"]) and jobs.has_failed(scope["item"]):
            return Refused(failure=FailureClass.BUSINESS, code="failed")
        if "id" in write.result and evaluate(write.result["id"], scope) in (None, ""):
            return Lost(code="result_id_missing")
    if any(evaluate(write.result_fields[name], scope) in (None, "") for name in _needed_by_lookup(write)):
        return Lost(code="result_id_missing")
    fields = write.result_fields if outcome == "success" else write.result
    if scope["status"] == 202:
        fields = {ACCEPTED_FIELD: "status", **fields}
    return Landed(receipt=result_of(fields, scope, scope["key"], secrets).receipt())


def _needed_by_lookup(write: WriteTable) -> set[str]:
    return write.results_in_lookup & write.result_fields.keys() if isinstance(write, StepTable) else set()


def _failure_outcome(outcome: str, response: CallResponse, declared_code: str | None) -> Refused | Lost:
    if outcome == "exists":  # the engine checks a refusal with the lookup, and adopts the object if it is ours
        return Refused(failure=FailureClass.BUSINESS, code=ErrorCode.ALREADY_EXISTS)
    if outcome == "retry":
        return Refused(failure=FailureClass.TRANSIENT, code=response.retry_code, retry_after_s=response.retry_after_s)
    problem = response.problem or ("user_errors" if graphql.has_user_errors(response.body) else None)
    if outcome == "unknown":
        return Lost(code=problem or "unexpected_response")
    failure = FailureClass.CONFLICT if outcome == "conflict" else FailureClass.BUSINESS
    return Refused(failure=failure, code=declared_code or problem or outcome)


def _is_key_in_use(write: WriteTable, system: SystemTable, scope: Scope) -> bool:
    """A 409 for a resent idempotency key means that its first request still runs, unless a rule says otherwise."""
    declared = _rule_applies(write.conflict, scope) or _rule_applies(system.conflict, scope)
    return scope["status"] == 409 and write.is_idempotent and write.sends_key and not declared


def is_found(read: ReadTable, system: SystemTable, scope: Scope, response: CallResponse, *, one_object: bool) -> bool:
    """Return True for a valid response to a read, and False for "not found". Raises Unprepared for any other."""
    absent = [404, 410] if read.absent is None and one_object else read.absent
    if _may_rule_decide_outcome("absent", absent, response) and _rule_applies(absent, scope):
        return False
    outcome = _outcome_name(read, system, scope, response)
    if outcome == "success":
        return True
    code = response.retry_code if outcome == "retry" else response.problem
    raise Unprepared(
        FailureClass.TRANSIENT,
        code or "unexpected_response",
        response.retry_after_s,
        message=response.failure_explanation if response.problem else "",  # anything else may be other people's data
        system_code=_error_code(system.error_code, scope, ()) or "",
    )


def result_of(fields: Mapping[str, str], scope: Scope, fallback_id: str, secrets: Collection[str] = ()) -> Result:
    """Evaluate result fields. `data` has them with their JSON types, and never has the fallback ID. Raises BadValue."""
    data = {name: value for name, source in fields.items() if (value := evaluate(source, scope)) is not None}
    for name in scope.get(KEPT_NULLS, ()):
        if name in fields and is_null_member(fields[name], scope):
            data[name] = None
    data = safe_fields(data, secrets)
    if digits := digits_of(data, scope.get("text", "")):
        data[DIGITS_FIELD] = digits
    found, url, version = (as_text(data.get(name, ""), f"result.{name}") for name in ("id", "url", "version"))
    result = Result(found or fallback_id, url=url, version=version, data=data)
    try:
        result.receipt()
    except ValueError as error:
        code = "result_too_large" if isinstance(error, ResultTooLarge) else "result_not_json"
        raise BadValue(code, f"the result fields {', '.join(fields)} cannot be stored") from None
    return result


def _hides_error(write: WriteTable, system: SystemTable, response: CallResponse) -> bool:
    """Many systems return their errors as ordinary results. A declared `success` rule overrides this guess."""
    if write.success or system.success:
        return False
    if _wraps_error(response):
        return True
    if response.status is None or isinstance(write, ToolStepTable):
        return looks_like_error(response.text, response.body)
    if jobs.starts_job(write, response.status):
        return False  # its status describes the job
    return isinstance(response.body, dict) and looks_like_error("", response.body)


def _wraps_error(response: CallResponse) -> bool:
    """The Python SDK of MCP puts what a tool returns under `result`. It is judged as it would be without that."""
    body = response.body
    is_wrapped = response.status is None and isinstance(body, dict) and body.keys() == {"result"}
    return is_wrapped and replace(response, body=body["result"]).problem is not None


def _ends_command(write: WriteTable, system: SystemTable, scope: Scope, response: CallResponse) -> bool:
    """A wrapped tool that reported an error, even only in its JSON, was called. It is therefore never sent again."""
    if not (isinstance(write, ToolStepTable) and write.reports_errors):
        return False
    if response.status is not None and (response.is_error or response.problem == ErrorCode.UNREADABLE_ANSWER):
        return False  # a proxy can send these while the request is still running
    return not any(table.success or _rule_applies(table.unknown, scope) for table in (write, system))


def _outcome_name(call: WriteTable | ReadTable, system: SystemTable, scope: Scope, response: CallResponse) -> str:
    rules = [(name, getattr(call, name)) for name in (OUTCOMES if isinstance(call, WriteTable) else ("success",))]
    rules += [(name, getattr(system, name)) for name in OUTCOMES if name != "success" or call.success is None]
    for name, rule in rules:
        if _may_rule_decide_outcome(name, rule, response) and _rule_applies(rule, scope):
            return name
    if response.is_rate_limited:
        return "retry"
    if isinstance(call, WriteTable) and not response.is_error and graphql.has_user_errors(response.body):
        return "rejected" if graphql.is_refusal(response.body) else "unknown"
    if call.success is None and system.success is None and response.problem is None:
        return "success"
    return _DEFAULTS.get(response.status, "unknown")


def _may_rule_decide_outcome(name: str, rule: Rule | None, response: CallResponse) -> bool:
    """A condition like `!body.ok` is also true of a proxy's error page. It must ask for such responses to get them."""
    if response.is_rate_limited and response.status != 429:  # a rule for 403 or for `errors` means other failures
        return name in ("unknown", "retry")
    if not isinstance(rule, str) or name == "unknown":
        return True
    if name == "success" and response.refused == ELICITATION:  # servers seldom flag "Cancelled" as an error
        return reads_any_name(rule, "text", "body", "structured")
    error = response.body.get("error") if isinstance(response.body, dict) else None
    if response.status == 200 and error in _INTERNAL_ERRORS:
        return str(error) in rule
    if name == "success" and response.is_error:
        return reads_any_name(rule, "status", "is_error")
    if (response.status or 0) >= 500 or response.status in (401, 408, 429):
        return reads_any_name(rule, "status")
    return (
        response.body is not None
        or not reads_any_name(rule, "body")
        or reads_any_name(rule, "status", "is_error", "text")
    )


def _rule_applies(rule: Rule | None, scope: Scope) -> bool:
    return condition_holds(rule, scope) if isinstance(rule, str) else scope["status"] in (rule or ())


def reports_expired_token(rule: Rule, response: CallResponse) -> bool:
    """Whether the system has refused a fetched token. A 401 always means that."""
    try:
        return response.status == 401 or _rule_applies(rule, response.add_to_template_scope({}))
    except BadValue:
        return False


def _error_code(source: str | None, scope: Scope, secrets: Collection[str]) -> str | None:
    """Agents see the code, so free text from the system is not accepted."""
    try:
        code = evaluate(source, scope) if source else None
    except BadValue:
        return None
    if contains_secret(code, secrets):
        return None
    return str(code).lower() if code and re.fullmatch(r"[\w.-]{1,64}", str(code), re.ASCII) else None
