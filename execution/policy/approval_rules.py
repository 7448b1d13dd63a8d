"""Approval rules: what an operator signs, which requests match, and whether a rule is still in force.

A rule is stored as a signed operator action whose subject is the intent or, for several tools, their server. Agents
can read the reasons returned here, so they name the limit that applies but never its value.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from decimal import Decimal
from enum import StrEnum
from typing import Any, Final

from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.requests import SAME_VALUES_AS
from execution.core.calls.signed_changes import shortens_text
from execution.core.command import SagaState
from execution.core.events import canonical
from execution.core.plans.groups import link_of
from execution.policy import signed_acts
from execution.policy.draft_rules import PUBLISH, draft_mismatch, draft_needs_person, rule_subject, signed_version
from execution.policy.people import Approvers
from execution.policy.permissions import SIGNED_ACCESS, approver_refusal
from execution.policy.rule_facts import FactLimit, fact_mismatch, parse_limits
from execution.policy.rule_folders import is_under
from execution.policy.rule_sites import site_of
from execution.policy.rule_sums import split_at_list, value_in_item
from execution.policy.rule_trigger_tables import kept_tables, trigger_mismatch
from execution.store.approvals import rule_totals, rule_usage
from execution.store.commands import acts
from execution.store.connection import Connection, Statement

ADD: Final = "rule add"
REVOKE: Final = "rule revoke"
RULE_AMOUNT: Final = "rule_amount"
"""The key under which a sealed subject keeps the amount that a rule approved."""
FACTS: Final = "facts."
"""`facts.CHECK.KEY` names a value in a check's result. Any other field is a dotted path into the arguments."""
SHORT_RULE_S: Final = 3_600
"""The longest life of a rule that a token with `short_rule_or_human` accepts."""
NOT_FOR_PLANS: Final = "it does not cover plans (--plans)"
_OPTIONAL_TERMS: Final = (
    "sums",
    "repeats",
    "request_ids",
    "under",
    "same",
    "tools",
    "preview",
    "drafts",
    "pictures",
    "new_tags",
    "plans",
    "on_site",
    "trigger_tables",
    "keeps_text",
)
_TOOL_TERMS: Final = frozenset({"definition", "places", "under", "free", "where", "on_site"})
_BARRED: Final = {
    "proposer_cannot_approve": "their own proposal",
    "own_agent": "their own agent's changes",
    "own_repeat": "their own repeat",
    SIGNED_ACCESS: "the changes of an agent whose access they signed",
}
_MISSING: Final = object()
_AMOUNT: Final = re.compile(r"[0-9]{1,15}(\.[0-9]{1,9})?")
"""Few enough digits for sums to be exact at Decimal's default precision."""


class RuleState(StrEnum):
    """Whether a rule is in force."""

    ACTIVE = "active"
    REVOKED = "revoked"
    EXPIRED = "expired"
    INVALID = "invalid"
    RESTORED = "restored"
    OUTDATED = "outdated"


REASONS: Final = {
    RuleState.REVOKED: "it was revoked",
    RuleState.EXPIRED: "it has expired",
    RuleState.INVALID: "it has no valid signature of a current approver",
    RuleState.RESTORED: "the journal was copied or restored after it was signed",
    RuleState.OUTDATED: "the intent or its settings changed after it was signed",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleTerms:
    """The signed content of a rule.

    definition, places: the intent's version and each place's policy hash. A change could give amounts another meaning.
    agents: the agents covered, or all if empty. where: the allowed values of some fields.
    amount: the field that `each` and `total` limit. `total` and `count` apply to any `period_s` seconds.
    sums: `amount` has the form `LIST[*].FIELD`, and stands for the sum of that field over the list's items.
    repeats: whether it also approves deliberate repeats.
    request_ids: whether it also approves the values of an earlier command under a new request ID.
    under: the folders inside which some fields must be. same: the `value_digest` that some arguments must have.
    free: the only arguments allowed besides those that other terms name, or None to allow any.
    tools: for several tools of a server, the terms that differ for each. They share one budget.
    preview: the signed `FactLimit`s on the facts of a connector's preview. Without any, the facts are not tested.
    drafts: it approves new drafts on a site. No other rule approves anything there.
    pictures, new_tags: such a draft may upload pictures, or create tags.
    plans: whether it also approves the calls of a plan, each at its turn. Such a plan is never rolled back.
    on_site: the site of the URL in each of these fields. A request needs at least one of them, and may lack the others.
    trigger_tables: for each place of a database, the tables whose rows triggers may update or delete.
    keeps_text: a write that shortens a text by much waits for a person.
    """

    name: str
    installation: str
    tenant: str
    definition: int
    places: Mapping[str, str]
    agents: Sequence[str]
    where: Mapping[str, Sequence[str]]
    amount: str | None
    each: str | None
    total: str | None
    count: int | None
    period_s: int
    until_ms: int
    reason: str
    repeats: bool = False
    request_ids: bool = False
    sums: bool = False
    under: Mapping[str, Sequence[str]] = field(default_factory=dict)
    same: Mapping[str, str] = field(default_factory=dict)
    free: Sequence[str] | None = None
    tools: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    preview: Sequence[Mapping[str, Any]] = ()
    drafts: bool = False
    plans: bool = False
    on_site: Mapping[str, str] = field(default_factory=dict)
    pictures: bool = False
    new_tags: bool = False
    trigger_tables: Mapping[str, Sequence[str]] = field(default_factory=dict)
    keeps_text: bool = False

    def __post_init__(self) -> None:
        parse_limits(self.preview)

    @property
    def fact_limits(self) -> list[FactLimit]:
        """The limits in `preview`."""
        return parse_limits(self.preview)

    def signed(self) -> dict[str, Any]:
        """Return the terms to sign. Unused ones are left out, because a release ignores rules with unknown terms."""
        terms = {name: value for name, value in asdict(self).items() if value or name not in _OPTIONAL_TERMS}
        return {name: value for name, value in terms.items() if name != "free" or value is not None}

    def by_intent(self, subject: str) -> dict[str, RuleTerms]:
        """Return the terms for each intent that a rule with this subject covers."""
        tools = {f"{subject}.{name}": replace(self, tools={}, **own) for name, own in self.tools.items()}
        return tools or {subject: self}

    def argument_mismatch(self, subject: Mapping[str, Any]) -> str | None:
        """Return why the request's arguments, or the facts of its preview, are outside these terms, or None."""
        arguments = _arguments(subject)
        differing = [
            *(name for name, allowed in self.where.items() if _subject_field_text(subject, name) not in allowed),
            *(
                name
                for name, folders in self.under.items()
                if not any(is_under(_subject_field(subject, name), folder) for folder in folders)
            ),
            *(
                name
                for name, digest in self.same.items()
                if name not in arguments or value_digest(self.name, arguments[name]) != digest
            ),
        ]
        if differing:
            return f"it does not cover this value of {differing[0]}"
        if self.on_site and not self._stays_on_site(subject):
            return "it does not cover this site"
        named = {*self.same, *(name.partition(".")[0] for name in (*self.where, *self.under, *self.on_site))}
        if self.free is not None and not named.union(self.free).issuperset(arguments):
            return "it does not cover all of these arguments"
        if self.keeps_text and shortens_text(subject):
            return "the write shortens a text by much"
        return fact_mismatch(self.fact_limits, subject) if self.preview else None

    def folder_values(self, subject: Mapping[str, Any], name: str) -> list[str]:
        """Return the paths or URLs in a field of `under`, for a request that these terms cover."""
        value = _subject_field(subject, name)
        return value if isinstance(value, list) else [value]

    def _stays_on_site(self, subject: Mapping[str, Any]) -> bool:
        urls = {name: _subject_field(subject, name) for name in self.on_site}
        present = [name for name, url in urls.items() if url is not _MISSING]
        return bool(present) and all(site_of(urls[name]) == self.on_site[name] for name in present)


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleUsage:
    """The budget in use. `reserved` is the part of `amount` whose outcome is not known yet."""

    count: int
    amount: Decimal
    reserved: Decimal


@dataclass(frozen=True, slots=True)
class ApprovalRule:
    """A stored rule. Its terms can be trusted only after `is_signed`."""

    act: acts.OperatorAct
    terms: RuleTerms

    def is_signed(self, approvers: Approvers, installation: str) -> bool:
        """Whether a current approver signed it for this installation."""
        return signed_acts.signature_problem(self.act, approvers) is None and self.terms.installation == installation

    def is_short_for(self, agent: str) -> bool:
        """Whether it names the agent and lasts at most an hour."""
        return agent in self.terms.agents and self.terms.until_ms - self.act.at_ms <= SHORT_RULE_S * 1000

    def terms_for(self, intent: str) -> RuleTerms | None:
        """Return the terms that apply to an intent or wrapped tool, or None if the rule does not cover it."""
        if not self.terms.tools:
            return self.terms if intent == self.act.subject else None
        server, _, tool = intent.partition(".")
        own = self.terms.tools.get(tool) if server == self.act.subject else None
        return None if own is None else replace(self.terms, tools={}, **own)

    def with_kept_tables(self, conn: Connection) -> ApprovalRule:
        """Return a rule that was signed without `trigger_tables` with those that it has had since the upgrade."""
        if self.terms.trigger_tables:
            return self
        kept = kept_tables(conn, self.act.act_id, self.terms.places)
        return replace(self, terms=replace(self.terms, trigger_tables=kept))

    def state(self, conn: Connection, now_ms: int) -> RuleState:
        """Return the state according to the journal. A restore ends a rule, because it loses usage and revocations."""
        revoked, high_ms, restored_ms = rule_usage.rule_lifetime_facts(conn, self.act.act_id, REVOKE)
        if revoked:
            return RuleState.REVOKED
        if self.terms.until_ms <= max(now_ms, high_ms):
            return RuleState.EXPIRED
        return RuleState.RESTORED if self.act.at_ms < restored_ms else RuleState.ACTIVE

    def out_of_scope_reason(
        self, saga: SagaState, subject: Mapping[str, Any], approvers: Approvers, *, is_resend: bool = False
    ) -> str | None:
        """Return why the request is outside the rule's scope or its limit per command, or None.

        is_resend: it only sends a refused change again, and so does not count as a repeat.
        """
        root, terms = saga.root, self.terms_for(rule_subject(saga.root))
        if terms is None or root.tenant != terms.tenant or root.site not in terms.places:
            return "it does not cover this place"
        if terms.agents and root.principal not in terms.agents:
            return "it does not cover this agent"
        if root.repeat_of is not None and not (terms.repeats or is_resend):
            return "it does not cover repeats (--repeats)"
        if SAME_VALUES_AS in subject and not terms.request_ids:
            return "it does not cover the same values under a new request ID (--request-ids)"
        if code := approver_refusal(approvers, self.act.by, root):
            return f"its signer cannot approve {_BARRED.get(code, 'this intent or place')}"
        version = signed_version(root.command_type, root.definition_version)
        if (version, subject["policy_hash"]) != (terms.definition, terms.places[root.site]):
            return REASONS[RuleState.OUTDATED]
        if (
            why := _site_mismatch(terms, saga, subject)
            or why_no_rule_approves(root.command_type, subject)
            or terms.argument_mismatch(subject)
            or trigger_mismatch(terms.trigger_tables.get(root.site), subject)
        ):
            return why
        amount = self.amount_of(subject)
        if terms.sums and not amount:
            return f"{terms.amount} is not a positive decimal number in each item"
        if terms.amount is not None and not amount:
            return f"{terms.amount} is not a positive decimal number"
        if terms.each is not None and amount > Decimal(terms.each):
            return f"{terms.amount} is above its limit per command"
        # This comes last, so that it is the reason only where nothing else is missing.
        if link_of(root) is not None and not terms.plans:
            return NOT_FOR_PLANS
        return None

    def amount_of(self, subject: Mapping[str, Any]) -> Decimal:
        """Return the request's amount, or zero if it has no valid one."""
        if self.terms.sums and self.terms.amount:
            return _sum_of_list(subject, self.terms.amount)
        return parse_amount(_subject_field_text(subject, self.terms.amount) if self.terms.amount else None)

    def counted_amount(self, subject: str) -> Decimal:
        """Return what a stored approval counts against the budget, even if its arguments were erased."""
        stored = json.loads(subject)
        return parse_amount(stored[RULE_AMOUNT]) if RULE_AMOUNT in stored else self.amount_of(stored)

    def usage(self, conn: Connection, now_ms: int) -> RuleUsage:
        """Add up the approvals that count against the budget now, without relying on the running totals."""
        found = rule_usage.reservations(conn, self.act.act_id, now_ms - self.terms.period_s * 1000)
        amounts = [(self.counted_amount(each.subject), each.unsettled) for each in found]
        return RuleUsage(
            count=len(found),
            amount=sum((amount for amount, _ in amounts), Decimal()),
            reserved=sum((amount for amount, unsettled in amounts if unsettled), Decimal()),
        )

    def _usage_from_totals(self, conn: Connection, now_ms: int) -> tuple[RuleUsage, bool]:
        """Like `usage`, but from the running totals. Also return whether `is_within_budget` should update them."""
        amount_of = None if self.terms.amount is None else self.counted_amount
        read = rule_totals.read_usage(conn, self.act.act_id, now_ms - self.terms.period_s * 1000, amount_of)
        return RuleUsage(count=read.commands, amount=read.amount, reserved=read.reserved), read.is_far_behind

    def is_within_budget(self, conn: Connection, now_ms: int) -> bool:
        """Like `allows(usage())` but from the running totals, which it may update. Only for a signed rule."""
        amount_of = None if self.terms.amount is None else self.counted_amount
        count, amount = rule_totals.budget_used(conn, self.act.act_id, now_ms - self.terms.period_s * 1000, amount_of)
        return self.allows(RuleUsage(count=count, amount=amount, reserved=Decimal()))

    def queries(self, conn: Connection, now_ms: int) -> list[Statement]:
        """Return the queries that `state` and `is_within_budget` make."""
        rule_id, since_ms = self.act.act_id, now_ms - self.terms.period_s * 1000
        return [
            rule_usage.rule_lifetime_query(conn, rule_id, REVOKE),
            rule_totals.budget_used_query(conn, rule_id, since_ms, with_amounts=self.terms.amount is not None),
        ]

    def allows(self, usage: RuleUsage) -> bool:
        """Whether that usage is within the budget."""
        total, count = self.terms.total, self.terms.count
        return (total is None or usage.amount <= Decimal(total)) and (count is None or usage.count <= count)


def _site_mismatch(terms: RuleTerms, saga: SagaState, subject: Mapping[str, Any]) -> str | None:
    if terms.drafts:
        if terms.pictures and subject.get("picture_notes"):
            return "a picture gives away a location"
        mismatch = draft_mismatch(saga, pictures=terms.pictures, new_tags=terms.new_tags)
        return mismatch or draft_needs_person(saga, subject)
    is_on_site = saga.kind.writes_article or rule_subject(saga.root) == PUBLISH
    return "it does not cover articles" if is_on_site else None


def parse_rules(*stored: acts.OperatorAct | None) -> list[ApprovalRule]:
    """Parse stored rules. One with unknown terms is left out, because this release could not enforce them."""
    found = []
    for act in stored:
        if act is not None and act.verb == ADD:
            with suppress(AttributeError, TypeError, ValueError):
                terms = RuleTerms(**json.loads(act.what))
                if all(own.keys() <= _TOOL_TERMS for own in terms.tools.values()):
                    found.append(ApprovalRule(act, terms))
    return found


def parse_amount(text: str | None) -> Decimal:
    """Parse a plain decimal number. Anything else is zero, which never matches: some APIs read 0 as "everything"."""
    return Decimal(text) if text and _AMOUNT.fullmatch(text) else Decimal()


def _sum_of_list(subject: Mapping[str, Any], path: str) -> Decimal:
    """Return zero unless every item has a valid amount. A negative one could otherwise offset a large one."""
    list_path, names = split_at_list(path)
    items = _subject_field(subject, list_path)
    if not isinstance(items, list):
        return Decimal()
    total = Decimal()
    for item in items:
        value = value_in_item(item, names)
        amount = parse_amount(value if isinstance(value, str) else canonical(value))
        if not amount:
            return Decimal()
        total += amount
    return parse_amount(f"{total:f}")  # the sum is stored and read again, so it must be a valid amount too


def value_digest(rule_name: str, value: object) -> str:
    """Hash an argument. A rule is never erased, so it must not hold a copy of a command's content."""
    return hashlib.sha256(canonical([rule_name, value]).encode()).hexdigest()


def _arguments(subject: Mapping[str, Any]) -> Mapping[str, Any]:
    arguments: Mapping[str, Any] = subject.get("arguments", {})
    return arguments.get("arguments", {}) if "tool" in subject else arguments


def _subject_field(subject: Mapping[str, Any], name: str) -> Any:
    names = name.split(".")
    value: Any = subject if name.startswith(FACTS) else _arguments(subject)
    for each in (*names[:2], "data", *names[2:]) if name.startswith(FACTS) else names:
        if not isinstance(value, Mapping) or each not in value:
            return _MISSING
        value = value[each]
    return value


def _subject_field_text(subject: Mapping[str, Any], field: str) -> str | None:
    """Return a string field as it is and any other as JSON, or None if the field is missing."""
    value = _subject_field(subject, field)
    return None if value is _MISSING else value if isinstance(value, str) else canonical(value)
