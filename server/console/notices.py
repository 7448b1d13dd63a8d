"""The inbox's notices: what a person should know, but need not decide. The inbox folds them into one line."""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.policy.restrictions import ITSELF
from execution.store.access import authority
from execution.store.batches.lockstep import read_each
from execution.store.fleet.absence import find_absence
from execution.text.phrases import Quotation, join_phrases
from execution.views.waits.conditions import WEBHOOK_FAILING, Condition
from execution.views.waits.no_worker import NO_WORKER_FIX, NO_WORKER_HEADLINE
from server.configuration.roles import OperatorVerb
from server.console.layout.wording import display_name, restriction_headline
from server.console.rendering import OperatorRequest
from server.jobs.alerts.reminders import (
    ACCESS_ENDING,
    EXPIRED,
    PERSON_ENDING,
    RECONFIGURED,
    RULE_ENDING,
    command_headline,
    load_reminders,
    visible_reminders,
)
from server.jobs.alerts.waiting import describe_change
from server.jobs.bot_status import list_bots
from server.operations.access.access import agents_access
from server.operations.access.freezes import concerns
from server.runtime.conditions import held
from server.runtime.conditions.current import current_conditions
from server.setup.pending_defaults import pending_defaults

_EXPIRED_SHOWN: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Notice:
    """One notice.

    Attributes:
        headline: A short sentence, which may be all that the person reads.
        detail: The cause or the fix. Text in backticks is shown as code. Both need others' words as a `Quotation`.
        is_urgent: Changes cannot run until someone acts.
    """

    headline: str
    detail: str = ""
    link: str = ""
    link_text: str = ""
    is_urgent: bool = False


async def load_notices(visit: OperatorRequest) -> list[Notice]:
    """Return the notices that this person may see, urgent ones first."""
    notices = await _missing_worker(visit)
    notices += await _freezes(visit)
    if visit.viewer.sees_all:  # these can be about any system or person
        notices += await _system_problems(visit)
        notices += await _ending_agents(visit)
    if visit.viewer.sees_all and visit.uses_terminal:
        notices += await _pending_defaults(visit)
    notices += await _ending_bots(visit)
    notices += await _reminders(visit)
    return sorted(notices, key=lambda notice: not notice.is_urgent)


async def active_restrictions(visit: OperatorRequest) -> list[authority.Restriction]:
    """Return active restrictions, excluding holds on single commands and the tokens of removed people."""
    restrictions = await visit.at.store.read(authority.restrictions)
    kept = (each for each in restrictions if not (each.by == ITSELF and each.scope.startswith("revoked:token:")))
    return [restriction for restriction in kept if not restriction.scope.startswith("freeze:command:")]


async def _missing_worker(visit: OperatorRequest) -> list[Notice]:
    absence = await visit.at.store.read(partial(find_absence, now_ms=visit.now_ms))
    if absence is None or not absence.is_lasting:
        return []
    detail = f"Nothing is previewed or carried out, and no alerts are sent. {NO_WORKER_FIX}"
    return [Notice(headline=NO_WORKER_HEADLINE, detail=detail, is_urgent=True)]


async def _freezes(visit: OperatorRequest) -> list[Notice]:
    viewer = visit.viewer
    sees_all = viewer.sees_all
    return [
        Notice(
            headline=join_phrases(
                (f"{restriction_headline(each, visit.at)} by {display_name(each.by)}:", Quotation(each.reason))
            ),
            link="/freezes" if sees_all else "",
            link_text="See freezes",
            is_urgent=each.kind is authority.RestrictionKind.FREEZE,
        )
        for each in await active_restrictions(visit)
        if sees_all or concerns(visit.at, viewer, each.scope)
    ]


async def _system_problems(visit: OperatorRequest) -> list[Notice]:
    conditions = await visit.at.store.read(partial(current_conditions, visit.at.catalog, visit.now_ms))
    return [_condition_notice(visit, condition) for condition in conditions]


def _condition_notice(visit: OperatorRequest, condition: Condition) -> Notice:
    is_own_decision = condition.source.startswith(held.SOURCE_PREFIX) and OperatorVerb.DECISION_OPEN in visit.verbs
    return Notice(
        headline=condition.headline,
        detail=join_phrases((condition.details, "" if is_own_decision else condition.fix)),
        link="" if condition.code == WEBHOOK_FAILING else f"/systems#server-{condition.server}",
        link_text="Decide" if is_own_decision else "See the system",
        is_urgent=not condition.is_usable,
    )


async def _ending_agents(visit: OperatorRequest) -> list[Notice]:
    action = "Renew it" if OperatorVerb.DECISION_OPEN in visit.verbs else "See its access"
    return [
        Notice(headline=f"The access of agent {access.agent} {access.status}.", link="/access", link_text=action)
        for access in await agents_access(visit.at)
        if access.is_due
    ]


async def _pending_defaults(visit: OperatorRequest) -> list[Notice]:
    found = await asyncio.to_thread(pending_defaults, visit.at.config)
    return [Notice(headline=each.headline, detail=each.step) for each in found]


async def _ending_bots(visit: OperatorRequest) -> list[Notice]:
    viewer = visit.viewer
    return [
        Notice(
            headline=f"The access of {bot.owner}'s bot {bot.name} {bot.status}.",
            detail=f"An administrator can run `remit bot renew {bot.name} --until 90d`.",
        )
        for bot in await list_bots(visit.at)
        if bot.is_due and (viewer.sees_all or bot.owner == viewer.name)
    ]


async def _reminders(visit: OperatorRequest) -> list[Notice]:
    """Return the reminders for which the inbox has no other notice or row."""
    store = visit.at.store
    reminders = await store.read(partial(load_reminders, visit.at.config.settings, visit.at.catalog, visit.now_ms))
    if reminders and not visit.viewer.sees_all:
        reminders = await store.read(partial(visible_reminders, visit.viewer, reminders))
    notices = [
        Notice(headline=each.headline, detail=each.fix)
        for each in reminders
        if each.kind in (ACCESS_ENDING, PERSON_ENDING) and not each.page
    ]
    notices += [
        Notice(headline=each.headline, detail=each.fix, link="/rules", link_text="See the rules")
        for each in reminders
        if each.kind == RULE_ENDING
    ]
    expired = [each for each in reminders if each.kind == EXPIRED]
    blocked = [each for each in reminders if each.kind == RECONFIGURED]
    shown = [*blocked, *expired[-_EXPIRED_SHOWN:]]
    if not shown:
        return notices
    titles = await store.read(lambda conn: read_each(conn, [each.subject for each in shown], describe_change))
    for each, title in zip(shown, titles, strict=True):
        headline = command_headline(each.kind, Quotation(f"“{title}”"))
        notices.append(Notice(headline=headline, detail=each.fix, link=f"/commands/{each.subject}", link_text="See it"))
    return notices
