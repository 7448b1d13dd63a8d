"""`remit approve --allow-similar`: signs a rule for calls like the approved one, with the console's defaults."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from capabilities.keys import OperatorKey
from execution.core.calls.tools import intent_name
from execution.policy.approval_rules import RuleTerms
from execution.store.commands.acts import OperatorAct
from server.cli.output import render_fields, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access.signing import ActingOperator
from server.operations.approvals.approvals import RequestScreen
from server.operations.rules.hour_rules import hour_offer
from server.operations.rules.rules import RuleView, check_may_sign, describe_conditions, free_values
from server.operations.rules.similar_calls import SimilarCalls, similar_calls
from server.runtime.installation import Installation

_WITHOUT_OPTION: Final = "Approve it without --allow-similar."
_OFFER_OF_HOUR: Final = "To be asked once for the whole job, add --allow-hour.\n"


@dataclass(frozen=True)
class SimilarRule:
    """A rule that is not signed yet."""

    rule_id: str
    calls: SimilarCalls
    terms: RuleTerms

    def sentence(self) -> str:
        """Say what the rule allows."""
        conditions = " and ".join(describe_conditions([self.terms]))
        free = ", ".join(free_values(self.terms))
        tool = intent_name(self.calls.shown.saga.root)
        allowed = f"For one hour, {self.calls.agent} can run {tool} up to {self.terms.count} times"
        limits = f", if {conditions}" if conditions else ""
        sentence = f"{allowed} without approval{limits}." + (f" Any {free} is allowed." if free else "")
        return " ".join((sentence, *self.calls.warnings))

    def render(self, at: Installation) -> list[RenderableType]:
        """Say what is signed along with the approval."""
        return [text_line("You also sign this rule:", "bold"), text_line(f"{self.sentence()}\n")]

    def report(self, stored: Sequence[RuleView], home: Path | None) -> tuple[dict[str, Any], list[RenderableType]]:
        """Return the stored rule as fields for JSON, and for a terminal."""
        (rule,) = stored
        return {"rule": rule.document()}, [text_line(""), render_fields(rule.rows())]

    async def signed(self, at: Installation, key: OperatorKey) -> list[OperatorAct]:
        """Sign the rule without storing it. Raises CommandFailed."""
        subject = intent_name(self.calls.shown.saga.root)
        check_may_sign(at, key.name, subject, self.terms)
        who = ActingOperator(at=at, verb=OperatorVerb.RULE_ADD, key=key)
        return [await who.signed(subject, act_id=self.rule_id, **self.terms.signed())]


async def similar_rule(at: Installation, shown: RequestScreen) -> SimilarRule:
    """Return the rule for calls like this one. Raises CommandFailed if there is none."""
    calls = await similar_calls(at, shown, None)
    if calls is None:
        problem = (
            "Nothing was approved: no rule can approve calls like this one, or the agent's token accepts no rules."
        )
        raise CommandFailed(ErrorCode.USAGE, problem, _WITHOUT_OPTION, ExitCode.USAGE)
    rule_id = at.ids.new("rul")
    try:
        return SimilarRule(rule_id, calls, calls.default_terms(at, rule_id))
    except CommandFailed as error:
        error.fix = f"{_WITHOUT_OPTION} The console lets you choose which arguments may differ."
        raise


async def render_offer(at: Installation, shown: RequestScreen, *, whole: bool) -> list[RenderableType]:
    """Offer the rule on the facts of the preview, which only `whole` shows, or else the rules for an hour."""
    calls = await similar_calls(at, shown, None)
    if calls is None or not calls.limits:
        return [text_line(_OFFER_OF_HOUR, "dim")] if await hour_offer(at, shown, None) else []
    if not whole:
        return []
    offered = await similar_rule(at, shown)
    heading = "This approval covers one call. With --allow-similar, it would also sign this rule:"
    return [text_line(heading, "bold"), text_line(f"{offered.sentence()}\n")]
