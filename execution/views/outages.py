"""Describes the outage that a command is waiting for, for its status and for alerts."""

from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, SagaState
from execution.core.decisions.apply import throttle_name
from execution.core.decisions.outage import (
    BUSY,
    CREDENTIALS_REJECTED,
    LOGIN_REFUSED,
    SYSTEM_CHANGED,
    UNREACHABLE,
    backoff_s,
    is_misconfigured,
    is_unavailable,
)
from execution.core.definition import SagaDefinition
from execution.core.follow_up import step_link_of
from execution.core.host_obstacles import CACHED, CHALLENGE, HOST_OUTAGES, METHOD_BLOCKED
from execution.core.outcomes import IN_PROGRESS
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import Kind
from execution.proposal import NOBODY, CommandView, WaitingFor
from execution.text.phrases import phrase, timestamp
from execution.views.causes import explain_transport_error

TELL_USER_AFTER_S: Final = 300.0
_AUTOMATIC: Final = "Remit retries automatically."
_MAY_BE_TOO_LARGE: Final = (
    f"{_AUTOMATIC} If other calls work, this one may be too large to preview. Withdraw it and split it."
)
NOT_STARTING: Final = (
    ErrorCode.CONNECT_SERVER_EXITED,
    ErrorCode.CONNECT_FOLDER_MISSING,
    ErrorCode.CONNECT_PROGRAM_MISSING,
)
_CONNECTOR_CONDITIONS: Final[dict[str | None, str]] = {
    BUSY: "unavailable or busy",  # also the code of an `Unavailable` that names no condition
    UNREACHABLE: "unreachable",
    LOGIN_REFUSED: "refusing Remit's login",
    SYSTEM_CHANGED: "unusable after a change",
}
POST_WAITS: Final[dict[str | None, tuple[str, str]]] = {
    ErrorCode.ARTICLE_HIDDEN: (
        "the post to be public again",
        "Someone has hidden or deleted it in WordPress, so nothing is sent. Publish it again, or cancel the step.",
    ),
    ErrorCode.ARTICLE_PUBLIC: (
        "the post to be hidden again",
        "Someone has published it in WordPress, so nothing is sent. Hide it again, or cancel the step.",
    ),
}
"""What an added step waits for, and the advice. It waits as in an outage, although every system works."""


def waiting_for_system(saga: SagaState, definition: SagaDefinition[Any] | None) -> WaitingFor | None:
    """Return the outage that the first affected step waits for, or None."""
    row = next((row for row in saga.members if row.outage_since_ms is not None), None)
    if row is None or row.outage_since_ms is None:
        return None
    (system, code), root = outage_cause(saga, definition, row), saga.root
    # While a worker holds the lease, the root's time is the end of that lease.
    wakes_ms = None if root.lease_owner else root.next_check_at_ms
    next_try_ms = max(filter(None, (row.next_retry_at_ms, row.next_check_at_ms, wakes_ms)), default=None)
    if code in POST_WAITS:
        what, advice = POST_WAITS[code]
        return WaitingFor(what=what, who=NOBODY, since_ms=row.outage_since_ms, next_try_ms=next_try_ms, advice=advice)
    return WaitingFor(
        what=describe_wait(system, code, row.outage_since_ms, next_try_ms),
        who=NOBODY,
        since_ms=row.outage_since_ms,
        system=system,
        next_try_ms=next_try_ms,
        advice=outage_advice(code),
    )


def describe_wait(system: str, code: str | None, since_ms: int, next_try_ms: int | None) -> str:
    """Return the system with its condition, as it follows "waiting for"."""
    next_try = phrase("next try at {time}", time=timestamp(next_try_ms)) if next_try_ms else "trying now"
    outage = phrase("{condition} since {time}", condition=describe_outage(code), time=timestamp(since_ms))
    return phrase("{system} ({outage}; {next_try})", system=system, outage=outage, next_try=next_try)


def with_outage_advice(view: CommandView) -> CommandView:
    """Make agents poll less often as an outage or a job lasts, and tell the user if it is long or needs help."""
    waiting = view.waiting_for
    if waiting is None or (waiting.system is None and waiting.next_try_ms is None):
        return view
    lasted_s = ((waiting.next_try_ms or waiting.since_ms) - waiting.since_ms) / 1000
    tell = lasted_s > TELL_USER_AFTER_S or waiting.advice not in (_AUTOMATIC, _MAY_BE_TOO_LARGE, "")
    poll_s = max(view.next_poll_after_s, round(backoff_s(lasted_s, 0.0)))
    return replace(view, next_action="tell_user" if tell else view.next_action, next_poll_after_s=poll_s)


def outage_cause(saga: SagaState, definition: SagaDefinition[Any] | None, row: Command) -> tuple[str, str | None]:
    """Return the system that a waiting step waits for, which may be the journal, and the error code."""
    attempts = saga.attempts_of(row.command_id)
    last = next((attempt.code for attempt in reversed(attempts) if attempt.code), None)
    # A slow system can use up the send budget too, but only a slow fence leaves an attempt uncounted.
    if last == ErrorCode.SEND_BUDGET and row.error_code in (None, last) and len(attempts) > row.attempt_count:
        return "journal", ErrorCode.JOURNAL_SLOW
    if row.error_code == ErrorCode.ARTICLE_UNREADABLE and (link := step_link_of(saga.root)):
        return f"wordpress/{link.site}", row.error_code
    return system_of(saga, definition, row), row.error_code


def system_of(saga: SagaState, definition: SagaDefinition[Any] | None, row: Command) -> str:
    """Return the name of the system that the step or gate uses, such as `wordpress/blog`."""
    if saga.kind is Kind.PLAN and len(systems := systems_of_plan(saga.root)) == 1:
        return systems[0]
    # A custom check does not name its system, so its intent and place stand for it.
    stored = f"{saga.root.object_kind}/{row.site}" if row.target_system == "remit" else row.target_system
    if definition is None or definition.version != saga.root.definition_version:
        return stored
    return throttle_name(definition, saga, row) or stored


def systems_of_plan(root: Command) -> list[str]:
    """Return the wrapped servers and connectors that a plan calls, or nothing if it also has other calls."""
    systems = set()
    for call in listed_calls(root):
        server, _, tool = call["intent"].partition(".")
        if not tool:
            return []
        systems.add(f"{server.removeprefix('propose_')}/{call['site']}")
    return sorted(systems)


def describe_outage(code: str | None) -> str:
    """Return what is wrong with the system, as it follows "is"."""
    if code == ErrorCode.JOURNAL_SLOW:
        return "too slow"
    if code == ErrorCode.CHECK_DEADLINE:
        return f"not responding in time ({code})"
    if code in _CONNECTOR_CONDITIONS:
        return _CONNECTOR_CONDITIONS[code]
    if code in HOST_OUTAGES:
        return HOST_OUTAGES[code]
    if code == METHOD_BLOCKED:
        return "refusing DELETE, so the next try uses POST"
    if code == IN_PROGRESS:
        return "still processing the first request"
    if code == ErrorCode.SIGN_IN_NOT_CONFIGURED:
        return "asking for a new sign-in"
    if code == ErrorCode.SCOPE_NOT_CONFIGURED:
        return "asking for more OAuth scopes"
    if code in NOT_STARTING:
        return "not starting"
    if code in CREDENTIALS_REJECTED:
        return "rejecting Remit's credentials"
    if code and is_misconfigured(code):
        return "missing from the configuration"
    return f"unavailable with error {code}" if code and is_unavailable(code) else "unavailable"


def outage_advice(code: str | None) -> str:
    """Return what, if anything, an operator has to do."""
    if code == ErrorCode.JOURNAL_SLOW:
        return (
            f"{_AUTOMATIC} If this continues, an administrator should check the load on Remit's database and workers."
        )
    if code == ErrorCode.CHECK_DEADLINE:
        return _MAY_BE_TOO_LARGE
    if code == ErrorCode.SIGN_IN_NOT_CONFIGURED:
        return "Remit continues once an administrator runs `remit sign-in` for that server."
    if code == ErrorCode.SCOPE_NOT_CONFIGURED:
        return (
            "Remit continues once an administrator grants them, for a sign-in with `remit sign-in NAME --scope SCOPE`."
        )
    if code in NOT_STARTING or code in (CHALLENGE, CACHED, ErrorCode.CONNECTION_NOT_KEPT):
        return f"{explain_transport_error(code)} Remit keeps trying."
    if code in (LOGIN_REFUSED, SYSTEM_CHANGED):
        return "Remit continues once an administrator corrects the cause, which `remit doctor` shows."
    if code == ErrorCode.NOT_AUTHORISED:
        return "Remit continues once an administrator grants the missing permission or corrects the secret file."
    if code in CREDENTIALS_REJECTED:
        return "Remit continues once an administrator corrects the secret file."
    if code and is_misconfigured(code):
        return "Remit continues once an administrator restores its section in remit.toml and restarts the worker."
    if code in (ErrorCode.LOOKUP_RAISED, ErrorCode.PROBE_RAISED):
        return f"{_AUTOMATIC} The tool's code raised an exception, so an administrator should check the worker's log."
    return _AUTOMATIC
