"""The dialog of "Allow for an hour", with the agent's other waiting calls that its rules would approve."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.order import proposal_order
from execution.core.calls.tools import intent_name
from execution.core.principals import PERSON
from execution.engine.approval.rule_approval import is_beyond_rules, retry_needs_person
from execution.policy.approval_rules import ADD, ApprovalRule
from execution.policy.approvers import approvers_needed
from execution.store.commands.acts import OperatorAct
from execution.store.connection import Connection
from server.console.approvals.pending import Attention
from server.console.approvals.queue import QueueItem, queue_items
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals.approvals import RequestScreen
from server.operations.rules.hour_rules import HourOffer, ServerOffer, hour_offer
from server.operations.rules.hour_wording import HourWording, describe_hour
from server.permissions.operators import approvers_of

WAITING_MAX: Final = 20
"""How many other calls the dialog examines."""
_TICKED: Final = "approve-"


@dataclass(frozen=True, kw_only=True)
class WaitingCall:
    """`choices` are the positions of those folders of its server with which the rule approves it, or only 0."""

    item: QueueItem
    server: str
    choices: Sequence[int]


@dataclass(frozen=True, kw_only=True)
class HourDialog:
    """What the dialog shows."""

    offer: HourOffer
    wording: HourWording
    waiting: Sequence[WaitingCall]


async def hour_dialog(visit: OperatorRequest, shown: RequestScreen, inbox: Attention) -> HourDialog | None:
    """Return None if nothing can be allowed for an hour."""
    hour = await hour_offer(visit.at, shown, visit.operator)
    if hour is None:
        return None
    waiting = await _waiting_calls(visit, hour, inbox)
    return HourDialog(offer=hour, wording=describe_hour(visit.at, hour, {}), waiting=waiting)


def ticked_calls(dialog: HourDialog, choices: Mapping[str, int], form: Mapping[str, str]) -> list[RequestScreen]:
    """Return the calls that the form ticks, in the order proposed. Raises CommandFailed if one is no longer offered."""
    ticked = {name.removeprefix(_TICKED): value for name, value in form.items() if name.startswith(_TICKED)}
    offered = [call.item.shown for call in dialog.waiting if choices[call.server] in call.choices]
    found = [shown for shown in offered if ticked.get(shown.approval.root_id) == shown.approval.content_hash]
    if len(found) != len(ticked):
        raise CommandFailed("asked_anew", "Nothing was approved: a call that you ticked has changed. Reload the page.")
    return sorted(found, key=lambda shown: proposal_order(shown.saga.root))


async def _waiting_calls(visit: OperatorRequest, hour: HourOffer, inbox: Attention) -> list[WaitingCall]:
    at = visit.at
    root = hour.shown.saga.root
    offers: Mapping[str, ServerOffer] = {offer.server: offer for offer in hour.servers}
    tools = {f"{offer.server}.{tool}" for offer in hour.servers for tool in offer.covered}
    command_ids = [
        each.command_id
        for each in inbox.proposals
        if each.principal == root.principal
        and each.command_id != root.command_id
        and each.command_type.lower() in tools
    ]
    items = [item for item in await queue_items(visit, command_ids[:WAITING_MAX]) if not item.excluded]
    if not items:
        return []

    def read_history(conn: Connection) -> list[QueueItem]:
        return [item for item in items if not _needs_person(conn, item.shown, visit.now_ms)]

    @cache
    def rules_by_choice(server: str) -> list[ApprovalRule]:
        folders: Sequence[str | None] = offers[server].folders or [None]
        signer = PERSON + visit.operator
        act = OperatorAct(act_id="", by=signer, verb=ADD, subject=server, what="", at_ms=0, signature="")
        return [ApprovalRule(act, hour.terms(at, offers[server], "", folder)) for folder in folders]

    approvers = approvers_of(at.config.settings)
    waiting = []
    for item in await at.store.read(read_history):
        server = intent_name(item.shown.saga.root).partition(".")[0]
        choices = [
            choice
            for choice, rule in enumerate(rules_by_choice(server))
            if rule.out_of_scope_reason(item.shown.saga, item.shown.subject, approvers) is None
        ]
        if choices:
            waiting.append(WaitingCall(item=item, server=server, choices=choices))
    return waiting


def _needs_person(conn: Connection, shown: RequestScreen, now_ms: int) -> bool:
    """Whether no rule would approve the call, whatever its terms."""
    root = shown.saga.root
    if is_beyond_rules(root) or approvers_needed(shown.saga) > 1 or shown.held_after or len(shown.saga.approvals) > 1:
        return True
    reason = why_no_rule_approves(root.command_type, shown.subject, shown.undeclared)
    return bool(reason or retry_needs_person(conn, root, now_ms))
