"""Fits a refusal's advice to the command that issued the token.

`remit up --new-access` does nothing for a token from `remit token issue`, and without --agent it renews the access of
the default agent.
"""

import json
from dataclasses import replace
from typing import Final

from execution.store.commands import acts
from execution.store.errors import StoreError
from execution.store.writer import Store
from server.configuration.roles import OperatorVerb
from server.gateway.errors import Refusal, standard_refusal

_DEFAULT_AGENT: Final = "writer"
_ISSUE: Final = "`remit token issue --agent {agent}`"
_NEW_ACCESS: Final = (
    f"To continue, an operator must repeat the {_ISSUE} that made this token. If that had `--access`, they first "
    "repeat its `remit access open`, and pass the new ID."
)
_BY_HAND: Final = {
    "expired": f"The token has expired. Ask the user to repeat the {_ISSUE} that made it, and then retry. With "
    "`--watch`, that command keeps renewing the token's file.",
    "decision_closed": f"The access behind this token has expired or was closed. Stop and tell the user. {_NEW_ACCESS}",
    "decision_exhausted": f"The access behind this token allows no more proposals. Tell the user. {_NEW_ACCESS}",
    "read_not_granted": "The token does not allow reading this system. Tell the user that an operator must run "
    f"{_ISSUE} with this system as a `--system`, and without `--access`, `--article`, `--no-reads` or `--query-only`.",
    "unpublish_not_granted": f"This token may not take posts down. To allow it, an operator must run {_ISSUE} with "
    "`--unpublish` and without `--access`. The user can also unpublish the post in WordPress.",
}


async def with_origin_advice(store: Store, refusal: Refusal, token_id: str) -> Refusal:
    """Replace the standard advice, if the journal says how this token was issued."""
    if refusal.code not in _BY_HAND:
        return refusal
    try:
        issued = await store.read(lambda conn: acts.find(conn, token_id))
    except StoreError:  # the call is refused either way
        return refusal
    if issued is None or issued.verb != OperatorVerb.TOKEN_ISSUE:
        return refusal
    standard = standard_refusal(refusal.code).fix
    if not json.loads(issued.what).get("when_spent"):  # only `remit up` renews a token when it is spent
        fitted = _BY_HAND[refusal.code].format(agent=issued.subject)
    elif issued.subject != _DEFAULT_AGENT:
        fitted = standard.replace("`remit up", f"`remit up --agent {issued.subject}")
        fitted = fitted.replace("include SYSTEM`", f"include SYSTEM --agent {issued.subject}`")
    else:
        return refusal
    return replace(refusal, fix=refusal.fix.replace(standard, fitted))
