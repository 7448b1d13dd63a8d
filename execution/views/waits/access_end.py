"""Says when an agent's access needs a renewal."""

import json
from typing import Final

from execution.core.principals import BOT_INFIX
from execution.store.access import authority
from execution.text.timestamps import format_timestamp

DAY_MS: Final = 86_400_000
WARNING_MS: Final = 7 * DAY_MS
UP_EVIDENCE: Final = "remit up"


def renewal_reminder(decision: authority.StoredDecision, now_ms: int) -> str:
    """Complete the sentence "Its access ...", or return "" if no renewal is due."""
    left_ms = decision.valid_until_ms - now_ms
    if left_ms <= 0:
        return "has expired"
    if decision.uses >= decision.uses_max or decision.tokens_issued >= decision.tokens_max:
        return "is used up"
    if decision.uses >= 0.9 * decision.uses_max:
        return "is almost used up"
    return "ends soon" if left_ms < min(WARNING_MS, (decision.valid_until_ms - decision.opened_at_ms) / 4) else ""


def describe_end(decision: authority.StoredDecision, now_ms: int) -> str:
    """Like `renewal_reminder`, with the date."""
    return renewal_reminder(decision, now_ms).replace("soon", f"at {format_timestamp(decision.valid_until_ms)}")


def is_served_by_up(decision: authority.StoredDecision) -> bool:
    """Whether `remit up` gave the access, so that the console can renew it."""
    return UP_EVIDENCE in json.loads(decision.evidence)


def renewal_advice(agent: str, decision: authority.StoredDecision) -> str:
    """Say how a person renews this kind of access."""
    if is_served_by_up(decision):
        return f"Renew it on the console's Agent access page, or run `remit up --agent {agent} --new-access`."
    if bot := agent.partition(BOT_INFIX)[2]:
        return f"An administrator can run `remit bot renew {bot} --until 90d`."
    if "code_challenge" in decision.evidence:  # the consent of an OAuth client
        return "To renew it, connect the agent again: run `remit join` again, or reconnect in its application."
    return (
        "To renew it, repeat the `remit token issue` or `remit access open` that gave it. If `remit up` serves it, "
        f"then run `remit up --agent {agent} --access ID`, or just renew it on the console's Agent access page."
    )
