"""`remit approve --allow-similar`: signs a rule for calls like the approved one, with the console's defaults."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from capabilities.keys import OperatorKey
from execution.core._calls.tools import intent_name
from execution.policy.approval_rules import RuleTerms
from execution.store._commands.acts import OperatorAct
from server._access.signing import ActingOperator
from server._approvals.approvals import RequestScreen
from server._rules.rules import check_may_sign, describe_conditions, free_values
from server._rules.similar_calls import SimilarCalls, similar_calls
from server.cli.output import text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.installation import Installation

_WITHOUT_OPTION: Final = "Approve it without --allow-similar."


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

    async def signed(self, at: Installation, key: OperatorKey) -> OperatorAct:
        """Sign the rule without storing it. Raises CommandFailed."""
        subject = intent_name(self.calls.shown.saga.root)
        check_may_sign(at, key.name, subject, self.terms)
        who = ActingOperator(at=at, verb=OperatorVerb.RULE_ADD, key=key)
        return await who.signed(subject, act_id=self.rule_id, **self.terms.signed())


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


async def render_offer(at: Installation, shown: RequestScreen, chosen: SimilarRule | None) -> list[RenderableType]:
    """Say what is signed along with the approval. Without `chosen`, offer the rule on the facts of the preview."""
    if chosen is not None:
        return [text_line("You also sign this rule:", "bold"), text_line(f"{chosen.sentence()}\n")]
    calls = await similar_calls(at, shown, None)
    if calls is None or not calls.limits:
        return []
    offered = await similar_rule(at, shown)
    heading = "This approval covers one call. With --allow-similar, it would also sign this rule:"
    return [text_line(heading, "bold"), text_line(f"{offered.sentence()}\n")]
