"""Decides whether a write is within the limits of its token and of its person.

A limit on tables is judged by the `tables` fact of a connector's preview, which includes the tables that a change
reaches through cascades, and by the `reach` of its list, which has those that triggers write. The write is conditional
on that preview. Without complete facts, the write is refused.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import NO_LIMITS, AccessLimits, common_names
from execution.core.calls.changes import ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.command import Command
from execution.core.outcomes import Receipt
from execution.text.phrases import with_agent_advice

OUTSIDE_ACCESS: Final = ErrorCode.OUTSIDE_ACCESS
TABLES_FACT: Final = "tables"
TABLES_PARAMETER: Final = "tables"
"""Among a command's parameters, the tables that its token may change, for each system with such a limit."""
type LimitsSource = Callable[[Command], Awaitable[AccessLimits]]
"""Returns the current limits of the person who is responsible for a command."""
_NO_WORKAROUND: Final = "Tell the user, and do not look for a workaround."


async def no_limits(root: Command) -> AccessLimits:
    """The `LimitsSource` of a worker that knows no people."""
    return NO_LIMITS


def token_tables(details: Iterable[Mapping[str, Any]]) -> dict[str, list[str]]:
    """Return the value of `TABLES_PARAMETER` for a proposer's authorization details."""
    return {
        detail["actions"][0].removeprefix("propose_"): list(detail["constraints"]["tables"])
        for detail in details
        if "tables" in detail.get("constraints", ())
    }


def limit_problem(
    system: str, of_token: Mapping[str, list[str]], of_person: AccessLimits, checks: Iterable[Receipt], now_s: int
) -> str | None:
    """Return why the write may not be made, with advice for its agent, or None. `checks` include its preview."""
    problem = _exceeded_limit(system, of_token, of_person, checks, now_s)
    return problem and with_agent_advice(problem, _NO_WORKAROUND)


def _exceeded_limit(
    system: str, of_token: Mapping[str, list[str]], of_person: AccessLimits, checks: Iterable[Receipt], now_s: int
) -> str | None:
    if of_person.has_ended(now_s):
        return "The access of this agent's person has ended."
    allowed = common_names(tuple(of_token[system]) if system in of_token else None, of_person.tables_of(system))
    if allowed is None:
        return None
    if not allowed:
        return f"This access no longer allows changes to {system}."
    previews = (PreviewData.of(each.data) for each in checks)
    problem = _preview_problem(allowed, next((each for each in previews if each.facts_json is not None), PreviewData()))
    return problem and f"This access may change only these tables of {system}: {', '.join(allowed)}. {problem}"


def _preview_problem(allowed: tuple[str, ...], preview: PreviewData) -> str | None:
    try:
        tables = json.loads(preview.facts_json or "")[TABLES_FACT]
        changes = ChangeList.from_json(preview.changes_json or "")
    except KeyError, ValueError:  # masking a secret can break the JSON
        tables = None
    if not isinstance(tables, list):
        return "Remit cannot tell which tables the call would change."
    if outside := [name for name in tables if name not in allowed]:
        return f"The call would change {', '.join(outside)}, directly or through a cascade."
    if outside := [name for name in changes.reach or () if name not in allowed]:
        return (
            f"The call's triggers can change {', '.join(outside)}, which an administrator would have to allow too. "
            f"{changes.unlisted}"
        )
    is_bounded = changes.is_complete or changes.reach is not None
    if not is_bounded or preview.is_unseen:
        cause = changes.unlisted or "Remit cannot list all of its changes."
        return f"The call could change other tables too. {cause}"
    return None
