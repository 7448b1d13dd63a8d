"""Who acts: whoever holds an operator's key, never who says that name.

What is asked for is a statement (`asked`) that is signed with that key, judged by the configured public half
(`believe`) and kept with its signature. At a command line the key lies in a file and signs here (`Acting`); at the
console it never leaves its owner's browser, and the signature comes from there. From then on both go the same way
(`server.admin.apply_act`).
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Final

from capabilities.keys import OperatorKey
from execution.admin.operations import REASON_CHARS_MAX
from execution.core.events import canonical
from execution.policy import signed_acts
from execution.policy.approvers import Approvers
from execution.policy.fence import scopes_of
from execution.policy.restrictions import ENDING, IMPOSING, OF_ONE_COMMAND, by_itself
from execution.store.acts import Act, done_by, newest_ms, record
from execution.store.connection import Connection
from server.admin.lookup import question_of, saga_of
from server.agent_api.results import moment
from server.app import Installation
from server.configuration.roles import Verb
from server.exits import CommandFailed, Exit
from server.operators import check_role, known_operators, named_operator, proven_operator

OPERATOR: Final = "operator:"
"""How the journal names operators."""
_ORDERED: Final = IMPOSING | ENDING
_NOT_THEIRS: Final = "Use the key that belongs to the public half in [operator.NAME]."


async def following_ms(at: Installation, verb: Verb, subject: str, *, but: str = "") -> int:
    """The earliest time that such an act may bear. What stops something and what ends that, or is meant in spite of it,
    are told apart by their order, and a clock may have been set back between them. but: the id of one that does not
    count."""
    subjects: tuple[str, ...] = (subject,) if verb in _ORDERED else ()
    if verb is Verb.REAUTHORIZE:
        subjects = scopes_of((await saga_of(at, subject)).root, None)
    return 1 + await at.store.read(lambda conn: newest_ms(conn, subjects, _ORDERED, but=but))


async def asked(
    at: Installation,
    name: str,
    verb: Verb,
    subject: str,
    /,
    *,
    act_id: str | None = None,
    **what: Any,
) -> Act:
    """What that operator has to sign for it. act_id: of what comes of it, where that has one.

    Raises CommandFailed (unknown_operator, role_missing, reason_too_long, unknown_command, unknown_review).
    """
    settings = at.config.settings
    check_role(settings, named_operator(settings, name), verb)
    if len(what.get("reason") or "") > REASON_CHARS_MAX:
        raise CommandFailed("reason_too_long", f"A reason has {REASON_CHARS_MAX} characters at most.", "Say less.")
    if verb in OF_ONE_COMMAND:
        subject = (await saga_of(at, subject)).root.command_id
    by, at_ms = OPERATOR + name, max(at.clock.now_ms(), await following_ms(at, verb, subject))
    if verb is Verb.REVIEW_RULE:
        question = await question_of(at, subject)
        return signed_acts.ruling(subject, by=by, at_ms=at_ms, **signed_acts.answer(question.review, **what))
    return Act(act_id=act_id or at.ids.new("act"), verb=verb, subject=subject, by=by, at_ms=at_ms, what=canonical(what))


def believe(at: Installation, act: Act) -> None:
    """Raises CommandFailed unless an operator of that name, who may do that now, signed exactly this."""
    settings = at.config.settings
    check_role(settings, named_operator(settings, act.by), Verb(act.verb))
    why = signed_acts.invalid(act, known_operators(settings))
    if why is not None:
        raise CommandFailed(why, f"Nothing was changed: {why.replace('_', ' ')}.", _NOT_THEIRS, Exit.AUTH)


async def keep(at: Installation, act: Act) -> None:
    """Write down what was asked for, with its signature; once, though what was refused then is asked for again.

    Raises what `believe` raises, and CommandFailed (overtaken).
    """
    believe(at, act)
    await at.store.transact(lambda conn: _keep(conn, act))


def _keep(conn: Connection, act: Act) -> None:
    if done_by(conn, act.act_id) is not None:
        return
    if act.verb in ENDING and newest_ms(conn, (act.subject,), IMPOSING) > act.at_ms:
        raise CommandFailed("overtaken", "Nothing was changed: it was put in force anew meanwhile.", "Look again.")
    record(conn, act)


@dataclass(frozen=True, slots=True, kw_only=True)
class Acting:
    """An operator whose key lies in a file here, and who may do that."""

    at: Installation
    verb: Verb
    key: OperatorKey

    @property
    def by(self) -> str:
        """How the journal names them."""
        return OPERATOR + self.key.name

    async def signed(self, subject: str, /, **what: Any) -> Act:
        """What they ask for, with their signature."""
        return signed_acts.signed(await asked(self.at, self.key.name, self.verb, subject, **what), self.key)

    async def signs(self, subject: str, /, **what: Any) -> str:
        """Sign that it is asked for, and keep that; who asks."""
        act = await self.signed(subject, **what)
        await keep(self.at, act)
        return act.by


def acting_with_key(at: Installation, named: str | None, verb: Verb) -> Acting:
    """Who acts. named: an operator or a key file. Raises what `proven_operator` and `check_role` raise."""
    key = proven_operator(at.config, named)
    check_role(at.config.settings, key.name, verb)
    return Acting(at=at, verb=verb, key=key)


def as_document(act: Act, believed: Approvers) -> dict[str, Any]:
    """What was done, and whether whoever is named signed it."""
    return {
        "act_id": act.act_id,
        "at": moment(act.at_ms),
        "by": act.by,
        "verb": act.verb,
        "subject": act.subject,
        "what": json.loads(act.what),
        "signature": "not needed" if by_itself(act) else signed_acts.invalid(act, believed) or "holds",
    }
