"""The condition of an agent's webhook that keeps failing."""

from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.store.commands import outcome_queue
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp
from execution.views.waits.conditions import WEBHOOK_FAILING, Condition

FAILING_AFTER_MS: Final = 60_000
"""A shorter failure, such as a restart of the receiver, is no condition."""
UNUSABLE: Final = "webhook_unusable"
_REFUSED: Final = "The receiver refused the request. Check that it has the current signing secret or header."
_CAUSES: Final = {
    UNUSABLE: "A file that its section in remit.toml names is missing, invalid or open to other users.",
    "private_address": "Its URL leads to a private address. To allow that, set it again with `--private`.",
    "no_acknowledgement": "The response was an HTML page, such as a proxy's login. Respond with JSON or no body.",
    "no_answer_in_time": "The receiver did not respond in time. It should respond before it does slow work.",
    "certificate_invalid": "The receiver's TLS certificate is not trusted. See ca_file under [network].",
    "receiver_gone": "The receiver responded with HTTP 410.",
    "rate_limited": "The receiver responded with HTTP 429.",
    outcome_queue.RETRY_AFTER: "The receiver asked Remit to wait, with a Retry-After header.",
    "http_401": _REFUSED,
    "http_403": _REFUSED,
}


def describe_failure(code: str) -> str:
    """Explain why a receiver did not accept an event."""
    if code in _CAUSES:
        return _CAUSES[code]
    if code.startswith("http_"):
        return f"The receiver responded with HTTP {code.removeprefix('http_')} instead of 2xx."
    return f"The request failed ({code}). Check the URL, and that the receiver is running."


def describe_backlog(backlog: outcome_queue.Backlog, now_ms: int) -> str:
    """Explain why a receiver's events wait."""
    if backlog.paused_until_ms <= now_ms:
        return describe_failure(backlog.error_code)
    return f"{_CAUSES[outcome_queue.RETRY_AFTER]} Nothing is sent until {format_timestamp(backlog.paused_until_ms)}."


def webhook_conditions(now_ms: int, conn: Connection) -> list[Condition]:
    """Return a condition for each failing webhook. It ends by itself with the last retry."""
    return [
        _condition(principal.removeprefix(AGENT_PREFIX), backlog, now_ms)
        for principal, backlog in sorted(outcome_queue.backlogs(conn).items())
        if now_ms - backlog.since_ms >= FAILING_AFTER_MS
    ]


def _condition(agent: str, backlog: outcome_queue.Backlog, now_ms: int) -> Condition:
    count = str(backlog.commands)
    if backlog.paused_until_ms > now_ms:  # the events that come up during a pause are not tried, and so not counted
        count = f"at least {count}"
    return Condition(
        system=f"The webhook of {agent}",
        code=WEBHOOK_FAILING,
        source="outcomes",
        since_ms=backlog.since_ms,
        cause=f"{describe_backlog(backlog, now_ms)} Outcomes waiting: {count}.",
        fix=f"Commands are not affected, and Remit keeps retrying. To try now, run `remit webhook test {agent}`.",
    )
