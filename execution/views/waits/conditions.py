"""Words a system's condition. Agents, the inbox, alerts and `remit doctor` all use these sentences."""

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import Catalog
from execution.core.decisions.outage import (
    CREDENTIALS_REJECTED,
    LOGIN_REFUSED,
    SYSTEM_CHANGED,
    UNREACHABLE,
    is_misconfigured,
)
from execution.core.host_obstacles import CACHED, CHALLENGE
from execution.proposal import NOBODY
from execution.store.fleet.conditions import CONTACT, ConditionReport
from execution.text.phrases import Quotation, join_phrases
from execution.text.timestamps import format_timestamp
from execution.views.causes import explain_transport_error
from execution.views.outages import NOT_STARTING, describe_outage, outage_advice

WEBHOOK_FAILING: Final = ErrorCode.WEBHOOK_FAILING
_LOGIN_CODES: Final = CREDENTIALS_REJECTED | {
    LOGIN_REFUSED,
    ErrorCode.SIGN_IN_NOT_CONFIGURED,
    ErrorCode.SCOPE_NOT_CONFIGURED,
}
_SLOW_CODES: Final = re.compile(r"(\w+_)?(busy|deadline|slow)|rate_limited|in_progress|no_answer_in_time")
_LASTING_OBSTACLES: Final = (
    *NOT_STARTING,
    CHALLENGE,
    CACHED,
    ErrorCode.CERTIFICATE_INVALID,
    ErrorCode.PROXY_LOGIN_REFUSED,
)


class ConditionState(StrEnum):
    """What can be wrong with a system. One that works has no condition."""

    SLOW = "slow"
    UNREACHABLE = "unreachable"
    LOGIN_REFUSED = "login_refused"
    CHANGED = "changed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Condition:
    """What is wrong with one system.

    Attributes:
        system: Its name with the place, such as `shop/default` or `wordpress/blog`.
        message: The system's own, untrusted explanation.
        steps: How many steps wait for it. `example` is the ID of one of their commands.
    """

    system: str
    code: str
    since_ms: int
    cause: str
    fix: str
    message: str = ""
    source: str = CONTACT
    steps: int = 0
    example: str = ""

    @classmethod
    def from_report(cls, report: ConditionReport) -> Condition:
        """Return the condition that a check or a job has recorded."""
        return cls(
            system=f"{report.system}/{report.place}",
            code=report.code,
            since_ms=report.since_ms,
            cause=report.cause,
            fix=report.fix or outage_advice(report.code),
            message=report.message,
            source=report.source,
        )

    @classmethod
    def from_code(cls, system: str, code: str | None, since_ms: int) -> Condition:
        """Return the condition of a system about which only a request's error code is known."""
        cause = explain_transport_error(code)
        fix = outage_advice(code).removeprefix(cause).strip()
        return cls(system=system, code=code or "", since_ms=since_ms, cause=cause, fix=fix)

    @property
    def name(self) -> str:
        """The system as people call it."""
        return self.system.removesuffix("/default")

    @property
    def server(self) -> str:
        """The system without its place."""
        return self.system.partition("/")[0]

    @property
    def state(self) -> ConditionState:
        """The kind of problem."""
        if self.code in _LOGIN_CODES:
            return ConditionState.LOGIN_REFUSED
        if self.code == SYSTEM_CHANGED or is_misconfigured(self.code):
            return ConditionState.CHANGED
        return ConditionState.SLOW if _SLOW_CODES.fullmatch(self.code) else ConditionState.UNREACHABLE

    @property
    def is_usable(self) -> bool:
        """Whether the system responds, so that at most some calls are affected."""
        return self.source != CONTACT and self.code != UNREACHABLE

    @property
    def needs_person(self) -> bool:
        """Whether waiting alone will not end it."""
        return self.state in (ConditionState.LOGIN_REFUSED, ConditionState.CHANGED) or self.code in _LASTING_OBSTACLES

    @property
    def who(self) -> str:
        """Who must act, as in a status's `waiting_for`."""
        return "an operator" if self.needs_person else NOBODY

    @property
    def label(self) -> str:
        """A few words for a badge."""
        if self.code == SYSTEM_CHANGED:
            return "has changed"
        if self.code == WEBHOOK_FAILING:
            return "keeps failing"
        return "does not start" if self.code in NOT_STARTING else self.state.replace("_", " ")

    @property
    def headline(self) -> str:
        """One sentence, such as "shop is unreachable."."""
        if self.code in (SYSTEM_CHANGED, WEBHOOK_FAILING, *NOT_STARTING):
            return f"{self.name} {self.label}."
        return f"{self.name} is {describe_outage(self.code)}."

    @property
    def summary(self) -> str:
        """The headline with the start, and without a full stop."""
        since = format_timestamp(self.since_ms)
        if self.code in (SYSTEM_CHANGED, WEBHOOK_FAILING, *NOT_STARTING):
            return f"{self.name} {self.label}, first seen at {since}"
        return f"{self.name} has been {describe_outage(self.code)} since {since}"

    @property
    def advice(self) -> str:
        """The cause and the fix."""
        return f"{self.cause} {self.fix}".strip()

    @property
    def details(self) -> str:
        """The cause with the system's own explanation, for people only."""
        return join_phrases((self.cause, Quotation(self.message.strip())))

    def document(self) -> dict[str, Any]:
        """Return the JSON representation."""
        return {
            "system": self.name,
            "state": self.state.value,
            "code": self.code,
            "since": format_timestamp(self.since_ms),
            "cause": self.details,
            "who": self.who,
            "fix": self.fix,
            "steps_waiting": self.steps,
        }


def reported_as(catalog: Catalog, throttle: str) -> tuple[str, str]:
    """Return the system and place under which a throttle's system is reported. A server's file can rename it."""
    system, _, place = throttle.partition("/")
    if system in catalog.servers:
        return system, place
    owners = (name for name, server in catalog.servers.items() if system in server.systems)
    return next(owners, system), place
