"""`remit approve --allow-hour`: signs a rule for each server of the approved call or plan."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from capabilities.keys import OperatorKey
from execution.policy.approval_rules import RuleTerms
from execution.store.commands.acts import OperatorAct
from server.cli.options import with_home
from server.cli.output import text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access.signing import ActingOperator
from server.operations.approvals.approvals import RequestScreen
from server.operations.rules.hour_rules import HourOffer, hour_offer
from server.operations.rules.hour_wording import describe_hour
from server.operations.rules.rules import RuleView, check_may_sign
from server.runtime.installation import Installation

_NOT_OFFERED: Final = (
    "Nothing was approved: no rule can keep calls like these in a folder, repository or site that Remit offers, "
    "or no rule may approve them for this agent."
)


@dataclass(frozen=True, kw_only=True)
class HourRules:
    """Rules that are not signed yet. `folders` and `rules` are by server, and each rule has its ID."""

    offer: HourOffer
    folders: Mapping[str, str]
    rules: Mapping[str, tuple[str, RuleTerms]]

    def render(self, at: Installation) -> list[RenderableType]:
        """Say what is signed along with the approval."""
        wording = describe_hour(at, self.offer, self.folders)
        lines = [f"{label}: {text}" for label, text in wording.lines]
        lines += filter(None, [" ".join(wording.cautions)])
        for offer in self.offer.servers:
            if others := [each for each in offer.folders if each != self.folders[offer.server]]:
                lines.append(f"For another folder, add --under with one of: {', '.join(others)}")
        return [text_line("You also allow this for an hour:", "bold"), *map(text_line, lines), text_line("")]

    def report(self, stored: Sequence[RuleView], home: Path | None) -> tuple[dict[str, Any], list[RenderableType]]:
        """Return the stored rules as fields for JSON, and for a terminal."""
        lines: list[RenderableType] = []
        for view in stored:
            advice = with_home(f"To end that, run `remit rule revoke {view.rule.terms.name}`.", home)
            lines.append(text_line(f"Allowed {view.rule.act.subject} for an hour. {advice}"))
        return {"rules": [view.document() for view in stored]}, lines

    async def signed(self, at: Installation, key: OperatorKey) -> list[OperatorAct]:
        """Sign the rules without storing them. Raises CommandFailed."""
        who = ActingOperator(at=at, verb=OperatorVerb.RULE_ADD, key=key)
        signed = []
        for server, (rule_id, terms) in self.rules.items():
            check_may_sign(at, key.name, server, terms)
            signed.append(await who.signed(server, act_id=rule_id, **terms.signed()))
        return signed


async def hour_rules(at: Installation, shown: RequestScreen, under: str | None) -> HourRules:
    """Return the rules, for the folder `under` or else the innermost one. Raises CommandFailed if there are none."""
    hour = await hour_offer(at, shown, None)
    if hour is None:
        raise CommandFailed(ErrorCode.USAGE, _NOT_OFFERED, "Approve it without --allow-hour.", ExitCode.USAGE)
    folders = {offer.server: offer.folders[0] for offer in hour.servers if offer.folders}
    if under is not None:
        chosen = under.removesuffix("/")
        # If no server offers it, they all get it, and the first one's refusal lists the choices.
        offering = [offer.server for offer in hour.servers if chosen in offer.folders]
        folders |= dict.fromkeys(offering or folders or [hour.servers[0].server], chosen)
    rules = {}
    for offer in hour.servers:
        rule_id = at.ids.new("rul")
        rules[offer.server] = rule_id, hour.terms(at, offer, rule_id, folders.get(offer.server))
    return HourRules(offer=hour, folders=folders, rules=rules)
