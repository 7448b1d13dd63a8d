"""What operators do at the console: a form says what is wanted, the next page says it in words beside the exact text
that will be signed, the operator's browser signs, and the signed act goes the way of the command line
(`server.admin.apply_act`).

An approval is asked for on the page that shows what would be done; what it is about is typed there.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Any, Final

from starlette.responses import Response

from capabilities import base64url
from capabilities.keys import ACT_DOMAIN, APPROVAL_DOMAIN
from execution.core.states import Because, ReviewKind, Verdict
from execution.policy import signed_acts
from execution.store.acts import Act
from server.admin import approvals
from server.admin.apply_act import carry_out
from server.admin.freezes import in_words
from server.admin.lookup import question_of
from server.admin.signing import OPERATOR, asked, following_ms
from server.configuration.roles import Verb
from server.console.rendering import Visit, rendered
from server.exits import CommandFailed, Exit
from server.operators import named_operator


@dataclass(frozen=True, slots=True, kw_only=True)
class Wording:
    """One verb in words. does: on its page and button; means: what comes of it; takes: which fields it has."""

    does: str
    means: str
    takes: tuple[str, ...] = ("reason",)


OFFERED: Final[Mapping[Verb, Wording]] = MappingProxyType(
    {
        Verb.REJECT: Wording(
            does="Reject",
            means="It is not published, and what was prepared is undone.",
            takes=("because", "reason"),
        ),
        Verb.UNAPPROVE: Wording(
            does="Take back the approval",
            means="It is asked for anew. Once it is published that stays, and a person is asked what follows.",
        ),
        Verb.CANCEL: Wording(does="Cancel", means="It ends here, and what was prepared is undone."),
        Verb.HOLD: Wording(does="Hold", means="Nothing more of it is sent until somebody lets it go on."),
        Verb.RESUME: Wording(does="Let it go on", means="It goes on where it stopped.", takes=()),
        Verb.REVIEW_TAKE: Wording(does="Take this question", means="You look after it.", takes=()),
        Verb.REVIEW_ASSIGN: Wording(does="Hand it over", means="They look after it from now on.", takes=("owner",)),
        Verb.REVIEW_RULE: Wording(
            does="Answer",
            means="Before anything is done a worker looks at reality, and refuses an answer that the facts contradict.",
            takes=("verdict", "reason"),
        ),
        Verb.FREEZE_ON: Wording(does="Freeze", means="Nothing more of it is sent. Finding out what happened goes on."),
        Verb.FREEZE_OFF: Wording(does="Lift the freeze", means="What it held goes on.", takes=()),
    }
)
"""What the console offers beside approving."""


async def prepare(visit: Visit, form: Mapping[str, str]) -> str:
    """Write out what would be signed."""
    verb = next((verb for verb in OFFERED if verb == form.get("verb")), None)
    if verb is None:
        raise CommandFailed("usage", "The console does not offer that.", "", Exit.USAGE)
    what = {name: _particular(visit, name, form.get(name, "").strip()) for name in OFFERED[verb].takes}
    act = await asked(visit.at, visit.operator, verb, form.get("subject", ""), **what)
    visit.session.ask(act)
    return f"/sign/{act.act_id}"


def _particular(visit: Visit, name: str, given: str) -> Any:
    match name:
        case "verdict" if given in [verdict.value for verdict in Verdict]:
            return Verdict(given)
        case "because" if (given or Because.OTHER) in list(Because):
            return Because(given or Because.OTHER)
        case "owner":
            return OPERATOR + named_operator(visit.at.config.settings, given)
        case "reason" if given:
            return given
        case _:
            raise CommandFailed("usage", f"Say the {name} first.", "", Exit.USAGE)


async def show(visit: Visit) -> Response:
    """What waits for a signature, in words and as it will be signed. Another session's is not there."""
    act = visit.session.asked.get(visit.request.path_params["act_id"])
    if act is None:
        raise CommandFailed("unknown_act", "Nothing waits for your signature here.")
    statement = signed_acts.statement(act)
    return rendered(
        "sign.html",
        visit,
        act=act,
        what=json.loads(act.what),
        wording=OFFERED[Verb(act.verb)],
        about=await _about(visit, act),
        back=_place(act),
        statement=statement.decode(),
        message=base64url.encode(ACT_DOMAIN + statement),
    )


async def perform(visit: Visit, form: Mapping[str, str]) -> str:
    """Do what was signed, once."""
    act = visit.session.asked.pop(visit.request.path_params["act_id"], None)
    if act is None:
        raise CommandFailed("unknown_act", "Nothing waits for your signature here.")
    if await following_ms(visit.at, Verb(act.verb), act.subject, but=act.act_id) > act.at_ms:
        raise CommandFailed("overtaken", "Nothing was changed: somebody acted on this since. Look at it again.")
    try:
        await carry_out(visit.at, replace(act, signature=form.get("signature", "")))
    except CommandFailed:
        visit.session.ask(act)
        raise
    visit.session.told = f"Signed and done: {OFFERED[Verb(act.verb)].does.lower()}."
    return _place(act)


async def approve(visit: Visit, form: Mapping[str, str]) -> str:
    """A signed yes to exactly what was shown, by somebody who typed what it is."""
    command_id = visit.request.path_params["command_id"]
    shown = await approvals.pending(visit.at, command_id)
    if form.get("slug", "").strip() != shown.slug:
        raise CommandFailed("not_confirmed", "Nothing was approved: that is not what was to be typed.")
    if form.get("approval") != shown.approval.approval_id:
        raise CommandFailed("asked_anew", "Nothing was approved: it was asked for anew since. Look at it again.")
    signature = form.get("signature", "")
    decided = await approvals.approve(visit.at, shown, form.get("hash", ""), visit.operator, signature)
    follows = (
        "A worker carries it out." if decided.enough else f"{decided.progress}: somebody else must approve it too."
    )
    visit.session.told = f"Approved and signed. {follows}"
    return f"/commands/{shown.approval.root_id}"


def approval_message(statement: bytes) -> str:
    """What the browser signs for a yes."""
    return base64url.encode(APPROVAL_DOMAIN + statement)


def advice(error: CommandFailed) -> str:
    """What to do about a refusal, unless that is a command to type."""
    return "" if "`" in error.fix or "--" in error.fix else error.fix


def _place(act: Act) -> str:
    """The page of what an act is about."""
    if act.verb in (Verb.REVIEW_TAKE, Verb.REVIEW_ASSIGN, Verb.REVIEW_RULE):
        return f"/reviews/{act.subject}"
    return "/freezes" if act.verb in (Verb.FREEZE_ON, Verb.FREEZE_OFF) else f"/commands/{act.subject}"


async def _about(visit: Visit, act: Act) -> str:
    """What it is about, in words."""
    if act.verb in (Verb.FREEZE_ON, Verb.FREEZE_OFF):
        return in_words(act.subject)
    command_id = act.subject
    if act.subject.startswith("rev_"):
        question = await question_of(visit.at, act.subject)
        if question.review.kind is ReviewKind.ORPHAN:
            return question.about
        command_id = question.review.root_id
    view = await visit.at.status.view(command_id)
    if view is None:
        raise CommandFailed("command_not_found", "There is no such command or question here.")
    return f"{view.object_id}, version {view.object_version}, on {view.site}"


Deed = Callable[[Visit, Mapping[str, str]], Awaitable[str]]
DEEDS: Final[Mapping[str, Deed]] = MappingProxyType(
    {"/acts": prepare, "/sign/{act_id}": perform, "/approvals/{command_id}": approve}
)
"""What forms are sent to."""
