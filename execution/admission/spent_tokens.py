"""The refusal for a token that has no proposals left."""

import json
import math
from typing import Final

from _remit.error_codes import ErrorCode
from execution.proposal import IntakeRefused, Proposer
from execution.store.commands import acts
from execution.store.connection import Connection

_RENEWAL_S: Final = 3
"""`remit up` looks for a spent token every two seconds."""


def token_exhausted_error(conn: Connection, proposer: Proposer, now_ms: int) -> IntakeRefused:
    """A token that is renewed automatically is replaced before it expires, so its agent only has to wait."""
    refused = IntakeRefused(ErrorCode.TOKEN_EXHAUSTED, limit=proposer.max_uses)
    issued = acts.find(conn, proposer.token_id)
    terms = json.loads(issued.what) if issued else {}
    if terms.get("when_spent"):
        refused.retryable, refused.retry_after_s = True, _RENEWAL_S
        refused.detail = (
            "The token has no proposals left, and `remit up` is replacing it. Retry after `retry_after_s` seconds. If "
            "that fails too, ask the user to check that `remit up` is running."
        )
    elif issued and terms.get("watch") and terms.get("ttl_s"):
        wait_s = max(1, math.ceil(terms["ttl_s"] - (now_ms - issued.at_ms) / 1000))
        refused.retryable, refused.retry_after_s = True, wait_s
        refused.detail = (
            f"The token has no proposals left. It is renewed automatically within {math.ceil(wait_s / 60)} min. "
            "Tell the user, and retry after `retry_after_s` seconds."
        )
    return refused
