"""What has expired or soon will. Alerts, the desktop, the inbox, `remit ls` and `remit doctor` all show this list."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from execution.core.principals import BOT_INFIX, PERSON, person_in_name
from execution.store.access import authority
from execution.store.approvals import pending
from execution.store.commands import acts, registry
from execution.store.connection import Connection
from execution.text.phrases import phrase
from execution.text.timestamps import format_timestamp

if TYPE_CHECKING:
    from execution.catalog import Catalog
    from server.configuration.settings import Settings
    from server.permissions.viewer import Viewer

ACCESS_ENDING: Final = "access.ending"
BOT_ENDING: Final = "bot.ending"
PERSON_ENDING: Final = "person.ending"
RULE_ENDING: Final = "rule.ending"
EXPIRED: Final = "proposals.expired"
UNAUTHORIZED: Final = "commands.unauthorized"
RECONFIGURED: Final = "commands.reconfigured"
_DAY_MS: Final = 86_400_000
_WEEK_MS: Final = 7 * _DAY_MS
_COMMANDS_READ: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Reminder:
    """One reminder, without any text of an agent.

    Attributes:
        subject: The agent, person or command that it is about. For a rule, that is its signer.
        stage: Changes when it should be announced again.
        page: The path of its page in the console.
    """

    kind: str
    subject: str
    headline: str
    fix: str
    stage: str = ""
    page: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The whole reminder."""
        return f"{self.headline} {self.fix}"


def load_reminders(settings: Settings, catalog: Catalog, now_ms: int, conn: Connection) -> list[Reminder]:
    """Return the reminders about access and rules, followed by those about commands."""
    tenant = settings.gateway.tenant
    return [
        *access_reminders(settings, now_ms, conn),
        *_ending_rules(settings, now_ms, conn),
        *_reconfigured_changes(conn, tenant, catalog),
        *_lapsed_commands(conn, tenant, now_ms),
    ]


def visible_reminders(viewer: Viewer, reminders: list[Reminder], conn: Connection) -> list[Reminder]:
    """Return those about commands that the person may see, about themselves, and about their own agents."""
    subjects = [each.subject for each in reminders]
    own = [each for each in subjects if viewer.name in (each, person_in_name(each))]
    visible = {*own, *viewer.visible_among(conn, subjects)}
    return [each for each in reminders if each.subject in visible]


def access_reminders(settings: Settings, now_ms: int, conn: Connection) -> list[Reminder]:
    """Return the agents and people whose access needs a renewal. Access for a week or less is meant to end."""
    decisions = authority.lasting_decisions(conn, settings.gateway.tenant, _WEEK_MS)
    agents = (_ending_agent(agent, decision, now_ms) for agent, decision in sorted(decisions.items()))
    return [*filter(None, agents), *_ending_people(settings, now_ms)]


def _ending_agent(agent: str, decision: authority.StoredDecision, now_ms: int) -> Reminder | None:
    from execution.views.waits import access_end as expiry

    status = expiry.describe_end(decision, now_ms)
    is_served = expiry.is_served_by_up(decision)
    is_abandoned = not is_served and decision.valid_until_ms < now_ms - _WEEK_MS
    if not status or is_abandoned:
        return None
    is_last_day = decision.valid_until_ms - now_ms < _DAY_MS
    return Reminder(
        kind=BOT_ENDING if BOT_INFIX in agent else ACCESS_ENDING,
        subject=agent,
        headline=f"The access of agent {agent} {status}.",
        fix=expiry.renewal_advice(agent, decision),
        stage=f"{decision.decision_id} {status} {is_last_day}",
        page=("access",) if is_served else (),
    )


def _ending_people(settings: Settings, now_ms: int) -> Iterator[Reminder]:
    for name, person in settings.operator.items():
        until_ms = (person.limits.until_s or 0) * 1000
        if now_ms < until_ms < now_ms + _WEEK_MS:
            yield Reminder(
                kind=PERSON_ENDING,
                subject=name,
                headline=f"The access of {name} ends at {format_timestamp(until_ms)}.",
                fix=f"To extend it, an administrator runs `remit people set {name} --until WHEN`.",
                stage=str(until_ms),
            )


def _ending_rules(settings: Settings, now_ms: int, conn: Connection) -> Iterator[Reminder]:
    """A rule for a week or less is meant to end."""
    stored = acts.rules_ending_soon(conn, now_ms)
    if not stored:
        return
    from execution.policy.approval_rules import RuleState, parse_rules
    from execution.policy.signed_acts import signature_problem
    from server.permissions.operators import approvers_of

    for rule in sorted(parse_rules(*stored), key=lambda each: each.terms.until_ms):
        terms = rule.terms
        # A rule's end is computed just before it is signed, so one for exactly a week lasts a moment less.
        is_due = rule.act.at_ms < terms.until_ms - _WEEK_MS <= now_ms < terms.until_ms
        if not is_due or terms.tenant != settings.gateway.tenant:
            continue
        if rule.state(conn, now_ms) is not RuleState.ACTIVE or signature_problem(rule.act, approvers_of(settings)):
            continue
        signer = rule.act.by.removeprefix(PERSON)
        yield Reminder(
            kind=RULE_ENDING,
            subject=signer,
            headline=f'The rule "{terms.name}", which {signer} signed, expires at {format_timestamp(terms.until_ms)}.',
            fix=(
                "Its calls will then wait for a person. "
                f"To renew it, run `remit rule revoke {terms.name}`, and add it again."
            ),
            stage=f"{rule.act.act_id} {terms.until_ms - now_ms < _DAY_MS}",
            page=("rules",),
        )


def _reconfigured_changes(conn: Connection, tenant: str, catalog: Catalog) -> Iterator[Reminder]:
    """Scheduled articles can be many, and have a daily check of their own."""
    scheduled = pending.scheduled_changes(conn, tenant, _COMMANDS_READ)
    if not scheduled:
        return
    from execution.store.batches.lockstep import read_each
    from execution.views.waits.scheduled import is_reconfigured, reconfiguration_fix

    sagas = read_each(conn, scheduled, registry.load_saga)
    changed = read_each(conn, sagas, lambda conn, saga: is_reconfigured(conn, saga, catalog))
    for command_id, saga, is_changed in zip(scheduled, sagas, changed, strict=True):
        if is_changed:
            yield Reminder(
                kind=RECONFIGURED,
                subject=command_id,
                headline=command_headline(RECONFIGURED, command_id),
                fix=reconfiguration_fix(saga),
                page=("commands", command_id),
            )


def command_headline(kind: str, name: str) -> str:
    """Return the headline of an EXPIRED or RECONFIGURED reminder. `name` is the command's ID, or its title."""
    if kind == EXPIRED:
        return phrase("The proposal {name} expired without a decision.", name=name)
    return phrase("The scheduled change {name} will not run, because its system's settings have changed.", name=name)


def _lapsed_commands(conn: Connection, tenant: str, now_ms: int) -> Iterator[Reminder]:
    for command_id in pending.unauthorized_roots(conn, tenant, _COMMANDS_READ):
        yield Reminder(
            kind=UNAUTHORIZED,
            subject=command_id,
            headline=f"The change {command_id} cannot run, because its authorization ended or its settings changed.",
            fix=f"If its agent's access has expired, renew that. Otherwise run `remit reauthorize {command_id}`.",
            page=("commands", command_id),
        )
    for command_id in pending.expired_roots(conn, tenant, now_ms - _WEEK_MS, _COMMANDS_READ):
        yield Reminder(
            kind=EXPIRED,
            subject=command_id,
            headline=command_headline(EXPIRED, command_id),
            fix="If it is still wanted, ask the agent to propose it again.",
            page=("commands", command_id),
        )
