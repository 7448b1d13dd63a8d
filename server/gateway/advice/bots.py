"""The advice in a bot's refusals. A bot has no user to ask, and fetches its own tokens."""

from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.principals import BOT_INFIX
from server.gateway.errors import Refusal, standard_refusal

_NEW_TOKEN: Final = "Get a new token from the token endpoint, and retry."  # noqa: S105 (advice)
_RENEW: Final = "Stop and report this. An administrator can run `remit bot renew {bot} --until 90d`"
_NOT_GRANTED: Final = "This bot's access does not include this. Stop and report it. `remit bot ls` shows the access."
_ENDED: Final = "This bot was removed, or its access was ended. If a new token is refused too, stop and report it."
_FIXES: Final = {
    "token_exhausted": f"The token has too few proposals left. {_NEW_TOKEN} For larger tokens, an administrator can "
    "run `remit bot set {bot} --uses N`.",
    "issued_before_restore": f"Remit was restored from a backup after this token was issued. {_NEW_TOKEN}",
    "too_many_open_commands": "This bot has reached its limit of unfinished commands. Retry after one finishes. An "
    "administrator can raise the limit for its next token with `remit bot set {bot} --open N`.",
    "decision_closed": f"The access behind this token has ended. If a new token is refused too: {_RENEW}.",
    "decision_exhausted": f"This bot's access allows no more proposals. {_RENEW}, with `--proposals N` for more.",
    "unpublish_not_granted": "This bot may not take posts down. Stop and report it. That needs a bot that was added "
    "with `remit bot add --unpublish`.",
    "intent_not_granted": _NOT_GRANTED,
    "read_not_granted": _NOT_GRANTED,
}


def bot_name(agent: str, client_id: str) -> str:
    """Return the name of the bot that holds a token with these claims, or an empty string."""
    name = agent.rpartition(BOT_INFIX)[2]
    return name if BOT_INFIX in agent and client_id == f"client:{name}" else ""


def invalid_token_refusal(code: str, agent: str, client_id: str) -> Refusal:
    """Return the refusal of a token that allows nothing any more. A bot that was removed cannot be renewed."""
    if code == ErrorCode.DECISION_CLOSED and bot_name(agent, client_id):
        return standard_refusal(code, fix=_ENDED)
    return with_bot_advice(standard_refusal(code), agent, client_id)


def with_bot_advice(refusal: Refusal, agent: str, client_id: str) -> Refusal:
    """Return the refusal with advice that a bot can follow, if the caller is one."""
    name = bot_name(agent, client_id)
    if not name or refusal.code not in _FIXES:
        return refusal
    return replace(refusal, fix=_FIXES[refusal.code].format(bot=name))
