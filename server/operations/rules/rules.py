"""Adds, lists and revokes approval rules, for the command line and the console."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.identifiers import is_segment
from capabilities.issuer import RiskClass
from execution.catalog import CatalogEntry
from execution.core.principals import PERSON
from execution.policy.approval_rules import (
    REASONS,
    ApprovalRule,
    RuleState,
    RuleTerms,
    RuleUsage,
    parse_amount,
    parse_rules,
)
from execution.policy.draft_rules import PUBLISH, describe_draft_terms
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.store.errors import StoreError
from server.exits import CommandFailed, ExitCode
from server.gateway.results import format_time
from server.jobs.trigger_tables import FindTables, look_up, system_with_triggers
from server.operations.access.loosening import record_rule
from server.operations.access.signing import ActingOperator
from server.operations.approvals.rule_suspension import read_suspensions, suspension_notices
from server.operations.rules.drafts import are_sites_unchanged, draft_terms, public_effects
from server.operations.rules.facts import describe_limits, fact_warnings
from server.operations.rules.fields import _usage_error, currency_warnings
from server.operations.rules.scope import (
    combined_terms,
    fitted_terms,
    intents_by_name,
    location_warnings,
    named_intents,
    server_tool,
    star_warnings,
)
from server.operations.rules.tool_risks import ToolRisks, describe_tool_risks, tool_risks
from server.permissions.operators import approvers_of, may_approve
from server.runtime.installation import Installation

SIMILAR_TO: Final = "Similar to "
"""The reason of a rule that was derived from a call, before that call's ID."""
PLANS_APPROVED: Final = "also approved, call by call. If such a plan stops, its finished calls are not rolled back."
_TRIGGERS_NOT_READ: Final = (
    "Remit could not read {system}, so a change whose triggers update or delete other rows waits for a person. "
    "To allow those, revoke the rule and add it again once {system} can be read."
)


@dataclass(frozen=True, slots=True)
class RuleView:
    """A rule with its current state and usage."""

    rule: ApprovalRule
    state: RuleState
    usage: RuleUsage
    warnings: tuple[str, ...] = ()
    risks: ToolRisks = field(default_factory=dict)

    @property
    def example_id(self) -> str | None:
        """The command from which the rule was derived, if any."""
        found = re.fullmatch(rf"{SIMILAR_TO}(cmd_\w+)", self.rule.terms.reason)
        return found[1] if found else None

    def document(self) -> dict[str, Any]:
        """Return it as JSON data. Amounts are strings, so that they stay exact."""
        act, terms, usage = self.rule.act, self.rule.terms, self.usage
        shown = ("name", "agents", "where", "amount", "each", "total", "count", "period_s", "reason", "repeats")
        return {
            "rule_id": act.act_id,
            "intent": act.subject,
            "state": self.state.value,
            "places": sorted(terms.places),
            **{name: getattr(terms, name) for name in shown},
            "drafts": terms.drafts,
            "pictures": terms.pictures,
            "new_tags": terms.new_tags,
            "request_ids": terms.request_ids,
            "plans": terms.plans,
            "keeps_text": terms.keeps_text,
            "trigger_tables": terms.trigger_tables,
            "facts": [asdict(limit) for limit in terms.fact_limits],
            "covers": {
                name: {"under": own.under, "same": sorted(own.same), "free": own.free}
                | ({"on_site": own.on_site} if own.on_site else {})
                | ({"where": own.where} if own.where != terms.where else {})
                for name, own in terms.by_intent(act.subject).items()
            },
            "warnings": list(self.warnings),
            "risks": {name: [kind.value for kind in kinds] for name, kinds in self.risks.items()},
            "signed_by": act.by,
            "expires_at": format_time(terms.until_ms),
            "used": {"count": usage.count, "amount": f"{usage.amount:f}", "reserved": f"{usage.reserved:f}"},
        }

    def conditions(self) -> list[str]:
        """Return what the arguments and the facts must satisfy."""
        return describe_conditions(list(self.rule.terms.by_intent(self.rule.act.subject).values()))

    def rows(self) -> list[tuple[str, str]]:
        """Return it as labelled lines."""
        act, terms, usage = self.rule.act, self.rule.terms, self.usage
        units = (("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1))
        per = next(f"per {terms.period_s // size}{unit}" for unit, size in units if terms.period_s % size == 0)
        total = f" of {terms.total}" if terms.total else ""
        places = "" if list(terms.places) == ["default"] else f" on {', '.join(terms.places)}"
        reason = None if self.state in (RuleState.REVOKED, RuleState.EXPIRED) else REASONS.get(self.state)
        rows = [
            ("rule", f"{terms.name} ({act.act_id})"),
            ("state", f"{self.state}: {reason}" if reason else self.state),
            ("approves", f"{act.subject}{places} by {', '.join(terms.agents) or 'any agent'}"),
            ("tools", ", ".join(terms.tools)),
            *(("only if", condition) for condition in self.conditions()),
            *(
                ("may differ", ", ".join(own.free) + (f" of {name}" if terms.tools else ""))
                for name, own in terms.by_intent(act.subject).items()
                if own.free
            ),
            ("may differ", ", ".join(limit.name for limit in terms.fact_limits if limit.is_free)),
            ("each", terms.each and f"{'the sum of ' if terms.sums else ''}{terms.amount} up to {terms.each}"),
            ("used", terms.amount and f"{usage.amount:f}{total} {per}, including {usage.reserved:f} reserved"),
            ("commands", f"{usage.count} of {terms.count} {per}" if terms.count else str(usage.count)),
            ("repeats", "also approved" if terms.repeats else ""),
            ("same values", "also approved under a new request ID" if terms.request_ids else ""),
            ("plans", PLANS_APPROVED if terms.plans else ""),
            *(("risk", line) for line in describe_tool_risks(self.risks)),
            ("signed by", act.by),
            ("expires", format_time(terms.until_ms)),
            ("reason", terms.reason),
            *(("warning", warning) for warning in self.warnings),
        ]
        return [(label, text) for label, text in rows if text]


def describe_conditions(tools: Sequence[RuleTerms]) -> list[str]:
    """Return a clause for each condition of a rule, given its terms for each tool."""
    shared = tools[0]
    if shared.drafts:
        return [describe_draft_terms(pictures=shared.pictures, new_tags=shared.new_tags)]
    folders = (each for own in tools for each in own.under.items())
    values = (each for own in tools for each in own.where.items())
    return [
        *dict.fromkeys(f"{name} is {' or '.join(each)}" for name, each in values),
        *dict.fromkeys(f"the call acts on the site {site}" for own in tools for site in own.on_site.values()),
        *dict.fromkeys(f"{name} is inside {' or '.join(each)}" for name, each in folders),
        *(f"{name} is the same as in the approved call" for name in shared.same),
        *filter(None, [describe_limits(shared.fact_limits)]),
        *_trigger_conditions(shared),
        *(["no text becomes much shorter"] if shared.keeps_text else []),
    ]


def _trigger_conditions(terms: RuleTerms) -> Iterator[str]:
    for place, tables in terms.trigger_tables.items():
        where = f" on {place}" if len(terms.places) > 1 else ""
        if tables:
            yield f"triggers{where} update or delete rows only in {', '.join(tables)}"


def free_values(terms: RuleTerms) -> list[str]:
    """Return the arguments and facts that one tool's terms expressly allow to differ."""
    return [*(terms.free or ()), *(limit.name for limit in terms.fact_limits if limit.is_free)]


async def list_rules(at: Installation, *, ended: bool = False) -> list[RuleView]:
    """Return the rules, oldest first. `ended` includes revoked and expired ones."""
    behind: list[ApprovalRule] = []
    views = await at.store.read(
        lambda conn: [_rule_view(conn, at, rule, behind) for rule in _load_rules(conn, at, ended=ended)]
    )
    for rule in behind:
        if rule.is_signed(approvers_of(at.config.settings), at.identity.installation):
            with suppress(StoreError):  # this only makes the next list faster
                await at.store.transact(partial(rule.is_within_budget, now_ms=at.clock.now_ms()), locks=())
    suspensions = await at.store.read(partial(read_suspensions, at)) if views else {}
    return [_with_suspensions(view, suspensions) for view in views]


def _with_suspensions(view: RuleView, suspensions: Mapping[tuple[str, str], int]) -> RuleView:
    if view.state is not RuleState.ACTIVE:
        return view
    return replace(view, warnings=(*suspension_notices(view.rule, suspensions), *view.warnings))


def _load_rules(conn: Connection, at: Installation, *, ended: bool) -> list[ApprovalRule]:
    hidden = () if ended else (RuleState.REVOKED, RuleState.EXPIRED)
    now_ms = at.clock.now_ms()
    stored = [r for r in parse_rules(*acts._recent_rule_acts(conn)) if ended or r.terms.until_ms > now_ms]
    return [r for r in stored if r.terms.tenant == at.tenant and r.state(conn, now_ms) not in hidden]


def _rule_view(
    conn: Connection, at: Installation, rule: ApprovalRule, behind: list[ApprovalRule] | None = None
) -> RuleView:
    """The rule is added to `behind` if its running totals need an update."""
    if system_with_triggers(at.catalog, rule.act.subject):
        rule = rule.with_kept_tables(conn)
    state, intents = rule.state(conn, at.clock.now_ms()), intents_by_name(at)
    covered = rule.terms.by_intent(rule.act.subject)
    current = {name: terms for name, terms in covered.items() if _is_current(intents.get(name), terms)}
    if rule.terms.drafts and are_sites_unchanged(at, rule.terms):
        current = covered
    if state is RuleState.ACTIVE:
        if not rule.is_signed(approvers_of(at.config.settings), at.identity.installation):
            state = RuleState.INVALID
        elif not current:
            state = RuleState.OUTDATED
    warnings = [
        warning
        for name, terms in current.items()
        if not terms.drafts
        for warning in (
            *currency_warnings(intents[name], terms),
            *star_warnings(terms.where, terms.under),
            *(() if terms.on_site else location_warnings(server_tool(at, name))),
            *fact_warnings(name, server_tool(at, name), terms.fact_limits),
        )
    ]
    if changed := [name for name in covered if name not in current]:
        warnings.append(f"It no longer covers {', '.join(changed)}, because of a change after it was signed.")
    warnings += public_effects(rule.terms)
    shown = tuple(dict.fromkeys(warnings)) if state is RuleState.ACTIVE else ()
    usage, is_behind = rule._usage_from_totals(conn, at.clock.now_ms())
    if is_behind and behind is not None:
        behind.append(rule)
    return RuleView(rule, state, usage, shown, risks_of_rule(at, rule) if state is RuleState.ACTIVE else {})


def risks_of_rule(at: Installation, rule: ApprovalRule) -> ToolRisks:
    """Return what the calls that a rule covers can do for good. A new draft can do nothing of that kind."""
    if rule.terms.drafts:
        return {}
    intents = intents_by_name(at)
    covered = rule.terms.by_intent(rule.act.subject)
    names = [name for name, terms in covered.items() if _is_current(intents.get(name), terms)]
    return tool_risks(at, names, keeps_text=rule.terms.keeps_text)


async def active_rule_risks(at: Installation) -> dict[str, ToolRisks]:
    """Return the risks by the name of each rule in force that has any. Unlike `list_rules`, it never writes."""
    views = await at.store.read(
        lambda conn: [_rule_view(conn, at, rule) for rule in _load_rules(conn, at, ended=False)]
    )
    return {view.rule.terms.name: view.risks for view in views if view.risks}


def _is_current(intent: CatalogEntry | None, terms: RuleTerms) -> bool:
    if intent is None or intent.definition.version != terms.definition:
        return False
    return all(intent.policy({"place": place}) == signed for place, signed in terms.places.items())


async def add_rule(
    who: ActingOperator, intent_name: str, places: Sequence[str], find: FindTables, **limits: Any
) -> RuleView:
    """Sign and store a rule. `limits` are the `RuleTerms` that the operator chooses. Raises CommandFailed."""
    subject, terms = build_terms(who.at, intent_name, places, **limits)
    check_may_sign(who.at, who.key.name, subject, terms)
    warnings: tuple[str, ...] = ()
    if system := system_with_triggers(who.at.catalog, subject):
        found = {place: await look_up(find, system, place, terms) for place in terms.places}
        terms = replace(terms, trigger_tables={place: tables or [] for place, tables in found.items()})
        if None in found.values():
            warnings = (_TRIGGERS_NOT_READ.format(system=system),)
    view = await store_rule(who.at, await who.signed(subject, act_id=who.at.ids.new("rul"), **terms.signed()))
    return replace(view, warnings=(*view.warnings, *warnings))


def build_terms(at: Installation, intent_name: str, places: Sequence[str], **limits: Any) -> tuple[str, RuleTerms]:
    """Return a rule's subject and terms. `intent_name` can name a server or patterns of tools. Raises CommandFailed."""
    if intent_name == PUBLISH or any(limits.get(name) for name in ("drafts", "pictures", "new_tags")):
        for_drafts = draft_terms(at, intent_name, places, limits)
        _check_terms(for_drafts)
        return PUBLISH, for_drafts
    subject, intents = named_intents(at, intent_name)
    terms = {
        name: RuleTerms(
            installation=at.identity.installation,
            tenant=at.tenant,
            definition=intent.definition.version,
            places={place: _policy_hash(intent, place) for place in places or intent.places},
            **limits,
        )
        for name, intent in intents.items()
    }
    _check_terms(next(iter(terms.values())))
    fitted = fitted_terms(at, terms)
    return subject, fitted[subject] if subject in fitted else combined_terms(fitted)


def check_may_sign(at: Installation, operator: str, subject: str, terms: RuleTerms) -> None:
    """Raise CommandFailed unless the operator may approve everything that the rule covers."""
    for name, place in ((name, place) for name, own in terms.by_intent(subject).items() for place in own.places):
        if not may_approve(at.config.settings, operator, name, place):
            said = f"Operator {operator} cannot approve {name} on {place}."
            raise CommandFailed(
                ErrorCode.OUTSIDE_LIMITS, said, "Ask another approver, or choose other places.", ExitCode.AUTH
            )


async def store_rule(at: Installation, act: acts.OperatorAct) -> RuleView:
    """Store a rule whose signature the caller has made or verified. Raises CommandFailed."""
    (rule,) = parse_rules(act)

    def store(conn: Connection) -> RuleView:
        record_rules(at, [act], conn)
        return _rule_view(conn, at, rule)

    return await at.store.transact(store)


def record_rules(at: Installation, signed: Sequence[acts.OperatorAct], conn: Connection) -> None:
    """Like `store_rule` in the caller's transaction, such as that of the approval with which the rules were signed."""
    for rule in parse_rules(*signed):
        if any(each.terms.name == rule.terms.name for each in _load_rules(conn, at, ended=False)):
            fix = f"To replace it, first run `remit rule revoke {rule.terms.name}`."
            raise CommandFailed("rule_exists", f'Rule "{rule.terms.name}" already exists.', fix)
        acts.record(conn, rule.act)
        record_rule(conn, rule)


async def view_rules(at: Installation, stored: Sequence[acts.OperatorAct]) -> list[RuleView]:
    """Return the present state of these rules."""
    return await at.store.read(lambda conn: [_rule_view(conn, at, rule) for rule in parse_rules(*stored)])


async def revoke_rule(who: ActingOperator, name: str, reason: str) -> RuleView:
    """Revoke the rule with that ID or name. Revoking it again changes nothing. Raises CommandFailed."""
    rule = await revocable_rule(who.at, who.key.name, name)
    return await store_revocation(who.at, rule, await who.signed(rule.act.act_id, name=rule.terms.name, reason=reason))


async def revocable_rule(at: Installation, operator: str, name: str) -> ApprovalRule:
    """Return the rule with that ID or name. Raises CommandFailed unless the operator may revoke it."""
    rules = await at.store.read(
        lambda conn: _load_rules(conn, at, ended=False) + _load_rules(conn, at, ended=True)[::-1]
    )
    rule = next((each for each in rules if name in (each.act.act_id, each.terms.name)), None)
    if rule is None:
        raise CommandFailed("unknown_rule", f'Rule "{name}" does not exist.', "Run `remit rule ls`.")
    if not may_revoke(at, operator, rule):
        said = f'Rule "{name}" is outside the intents and sites that operator {operator} can approve.'
        raise CommandFailed(ErrorCode.OUTSIDE_LIMITS, said, "Ask another approver to revoke it.", ExitCode.AUTH)
    return rule


def may_revoke(at: Installation, operator: str, rule: ApprovalRule) -> bool:
    """Whether the operator signed the rule, or may approve some of what it covers."""
    covered = ((name, place) for name, own in rule.terms.by_intent(rule.act.subject).items() for place in own.places)
    return rule.act.by == PERSON + operator or any(may_approve(at.config.settings, operator, *each) for each in covered)


async def store_revocation(at: Installation, rule: ApprovalRule, act: acts.OperatorAct) -> RuleView:
    """Store a revocation whose signature the caller has made or verified."""

    def store(conn: Connection) -> RuleView:
        if rule.state(conn, act.at_ms) is not RuleState.REVOKED:
            acts.record(conn, act)
        return _rule_view(conn, at, rule)

    return await at.store.transact(store)  # runs alone, so no approval or fence is between its check and its commit


def _policy_hash(intent: CatalogEntry, place: str) -> str:
    if place not in intent.places:
        raise _usage_error(f'{intent.grant} has no place "{place}".', f"Use one of: {', '.join(intent.places)}.")
    if intent.places[place].least.risk is RiskClass.HIGH:
        raise _usage_error(
            f'Place "{place}" is high risk, so a person must approve.', "Choose other places with --place."
        )
    return intent.policy({"place": place})


def _check_terms(terms: RuleTerms) -> None:
    if not is_segment(terms.name):
        raise _usage_error(f'Invalid rule name "{terms.name}".', "Use lowercase letters, digits and hyphens.")
    if terms.total is None and terms.count is None:
        raise _usage_error("A rule needs a budget.", "Add --total with --amount, or --count.")
    if (terms.amount is None) != (terms.each is None and terms.total is None):
        raise _usage_error("--amount names the field that --each and --total limit.", "Use them together.")
    for option, text in (("--each", terms.each), ("--total", terms.total)):
        if text is not None and not parse_amount(text):
            raise _usage_error(f'{option} "{text}" is not a positive decimal number.', "Write it like 50 or 49.99.")
