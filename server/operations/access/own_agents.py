"""The access that people can sign for their own agents with the `use` role.

Such an agent is named PERSON.CLIENT. The client's part has no dot, so the name identifies exactly one person.
"""

import re
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities.issuer import DecisionRecord, RiskClass, TokenRequest
from capabilities.resources import AGENT_PREFIX, QueryScope
from execution.core.plans.groups import CALLS_MAX
from execution.core.principals import PERSON, person_in_name
from execution.policy.people import Approver
from execution.policy.permissions import Action, Place, refusal
from execution.ports.reads import UNPUBLISHED_SCOPE
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode
from server.operations.access.connectors import consent_of
from server.permissions.operators import rights_of

DAYS: Final = 90
PROPOSALS: Final = DAYS * 1_000
USES_PER_TOKEN: Final = 3 * CALLS_MAX
"""Room for three of the largest plans."""
OPEN_COMMANDS_MAX: Final = 20
PERSON_CHARS_MAX: Final = 40
_CLIENT_CHARS_MAX: Final = 23


def agent_name(person: str, client_name: str) -> str:
    """Name a person's agent after its client: `Claude Code (remit)` becomes `ann.claude-code`."""
    words = re.findall("[a-z0-9]+", client_name.partition("(")[0].lower())
    client = "-".join(words)[:_CLIENT_CHARS_MAX].rstrip("-")
    return f"{person}.{client or 'agent'}"


def check_agent_name(settings: Settings, signer: str, agent: str) -> None:
    """Raise CommandFailed if the name is another person's, because an agent sees all commands under its name."""
    agent = agent.removeprefix(AGENT_PREFIX)
    is_issuer = OperatorRole.ISSUE in settings.operator[signer].roles
    for name, section in settings.operator.items():
        is_their_agent = OperatorRole.USE in section.roles and person_in_name(agent) == name
        is_their_name = agent in (each.removeprefix(AGENT_PREFIX) for each in (name, *section.aliases))
        if name != signer and (is_their_agent or (is_their_name and not is_issuer)):
            message = f'The agent name "{agent}" belongs to {name}.'
            raise CommandFailed(ErrorCode.OUTSIDE_LIMITS, message, "Choose another name.", ExitCode.AUTH)


def own_grants(settings: Settings, person: str) -> list[tuple[str, str]]:
    """Return the intents and places that the person can give their own agents."""
    name = PERSON + person
    people = {name: rights_of(settings, person)}
    grants = [(intent, place) for intent, places in settings.grants().items() for place in places]
    return [grant for grant in grants if refusal(people, name, Action.PROPOSE, Place(*grant)) is None]


def is_personal(decision: DecisionRecord) -> bool:
    """Whether its signer connected their own agent with it."""
    consent = consent_of(decision)
    return consent is not None and consent.personal


def is_within_use_role(decision: DecisionRecord, signer: Approver, signed_at_ms: int) -> bool:
    """Whether the decision is for the signer's own agent, on their systems, and on the standard terms."""
    places = [(str(each.intent), name.split("/")[1]) for each in decision.permissions for name in each.resources]
    return (
        is_personal(decision)
        and PERSON + person_in_name(decision.agent.removeprefix(AGENT_PREFIX)) == decision.who
        and decision.queries == (QueryScope(agent=decision.agent),)
        and not any(refusal({decision.who: signer}, decision.who, Action.PROPOSE, Place(*each)) for each in places)
        and all(tuple(read.split("/")[:2]) in places for read in decision.reads)
        and decision.risk_class is RiskClass.MEDIUM
        and decision.budget.uses <= PROPOSALS
        and decision.valid_until_s <= signed_at_ms // 1000 + DAYS * 86_400
    )


def with_team_terms(settings: Settings, request: TokenRequest) -> TokenRequest:
    """Apply what the configuration decides for a person's agent: which rules apply, and whether it reads drafts."""
    closed_sites = [name for name, site in settings.site.items() if not site.read_drafts]
    hidden = {f"publish/{name}/{UNPUBLISHED_SCOPE}" for name in closed_sites}
    return replace(
        request,
        reads=tuple(read for read in request.reads if read not in hidden),
        allow_rules=settings.team.rules == "all",
        allow_short_rules=settings.team.rules == "short",
    )
