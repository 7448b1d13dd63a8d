"""Derives the rules of "Allow for an hour" from a waiting call or plan.

Each server gets one ordinary rule: for this agent, and for those tools that the rule can keep in the same folder,
repository or site.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from execution.core.calls.check_fields import LOCATION_CHECK
from execution.core.calls.tools import intent_name
from execution.core.root_kinds import Role
from execution.engine.approval.rule_approval import rule_permission
from execution.policy.approval_rules import SHORT_RULE_S, RuleTerms
from execution.policy.approvers import approvers_needed
from execution.store.access import authority
from execution.views.results.change_lists import is_undo
from server.operations.approvals.approvals import CustomApprovalScreen, RequestScreen
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.rule_suspension import read_suspensions
from server.operations.rules.confinement import OPEN_PAGE, Confinement, Unconfined, confinements_of
from server.operations.rules.fields import _usage_error
from server.operations.rules.offered_places import may_offer_folder, offered_folders, offered_site
from server.operations.rules.rules import SIMILAR_TO, _policy_hash
from server.operations.rules.scope import combined_terms, intents_by_name
from server.permissions.approving import possible_approvers
from server.permissions.operators import may_approve
from server.runtime.installation import Installation

HOUR_CALLS: Final = 100
"""The budget of each server's rule."""
_SERVER_CHARS_MAX: Final = 40


@dataclass(frozen=True, kw_only=True)
class _Example:
    """A call of the request. `fields` has its arguments, and the URL of the page on which it acts."""

    server: str
    tool: str
    place: str
    fields: Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class ServerOffer:
    """What one server's rule would cover. `folders` are the choices, innermost first.

    `suspended` are the covered tools for which an earlier rejection still suspends every rule after this approval.
    """

    server: str
    place: str
    covered: Mapping[str, Confinement]
    uncovered: Mapping[str, Unconfined]
    folders: Sequence[str] = ()
    repository: str = ""
    site: str = ""
    suspended: Sequence[str] = ()

    @property
    def running(self) -> list[str]:
        """The tools that run without approval as soon as the rule is signed."""
        return [tool for tool in self.covered if tool not in self.suspended]


@dataclass(frozen=True, kw_only=True)
class HourOffer:
    """The rules that can be signed with an approval. `other_systems` are those of a plan that get none."""

    shown: RequestScreen
    servers: Sequence[ServerOffer]
    other_systems: Sequence[str] = ()

    @property
    def agent(self) -> str:
        return self.shown.saga.root.principal.removeprefix("agent:")

    def terms(self, at: Installation, offer: ServerOffer, rule_id: str, folder: str | None) -> RuleTerms:
        """Return one server's rule. Raises CommandFailed for a folder that is not offered."""
        is_offered = folder in offer.folders if offer.folders else folder is None
        if not is_offered:
            fix = f"Choose one of: {', '.join(offer.folders)}." if offer.folders else "Leave the folder out."
            raise _usage_error(f'Nothing was approved: the folder "{folder}" is not offered for {offer.server}.', fix)
        root = self.shown.saga.root
        intents = intents_by_name(at)
        shared = RuleTerms(
            name=f"{offer.server[:_SERVER_CHARS_MAX].strip('_')}-hour-{rule_id[-6:]}".lower(),
            installation=at.identity.installation,
            tenant=at.tenant,
            definition=0,
            places={},
            agents=[root.principal],
            where={},
            amount=None,
            each=None,
            total=None,
            count=HOUR_CALLS,
            period_s=SHORT_RULE_S,
            until_ms=at.clock.now_ms() + SHORT_RULE_S * 1000,
            reason=SIMILAR_TO + root.command_id,
            plans=True,
            keeps_text=True,
        )
        by_tool = {}
        for tool, confinement in offer.covered.items():
            name = f"{offer.server}.{tool}"
            by_tool[name] = replace(
                shared,
                definition=intents[name].definition.version,
                places={offer.place: _policy_hash(intents[name], offer.place)},
                under={field: [str(folder)] for field in confinement.folder_fields},
                where={field: [offer.repository, f"{offer.repository}/"] for field in confinement.repository_fields},
                on_site=dict.fromkeys(confinement.site_fields, offer.site),
                free=confinement.free,
            )
        return combined_terms(by_tool)


async def hour_offer(at: Installation, shown: RequestScreen, operator: str | None) -> HourOffer | None:
    """Return what this operator, or any, can allow for an hour. Return None if nothing can be confined."""
    root = shown.saga.root
    if not root.principal.startswith("agent:") or root.is_undo or root.role is Role.ADDED_STEP:
        return None
    if shown.high_risk or approvers_needed(shown.saga) > 1:
        return None
    by_server: dict[str, list[_Example]] = {}
    for example in _examples(shown):
        by_server.setdefault(example.server, []).append(example)
    if not any(_is_wrapped(at, server) for server in by_server):
        return None
    if operator is not None and operator not in possible_approvers(at.config.settings, shown.saga):
        return None

    details, _ = await at.store.read(lambda conn: authority.details_and_risk(conn, root.command_id, root.decision_id))
    suspended = await _suspended_after_approval(at, shown)
    offers = []
    other_systems = []
    for server, examples in by_server.items():
        offer = _server_offer(at, examples, details, operator, suspended) if _is_wrapped(at, server) else None
        if offer is None:
            other_systems.append(server)
        else:
            offers.append(offer)
    return HourOffer(shown=shown, servers=offers, other_systems=other_systems) if offers else None


async def _suspended_after_approval(at: Installation, shown: RequestScreen) -> set[str]:
    """Return the agent's suspended tools. A person's approval of a call ends the suspension of its own tool."""
    suspensions = await at.store.read(partial(read_suspensions, at))
    approved = {f"{example.server}.{example.tool}" for example in _examples(shown)}
    return {tool for agent, tool in suspensions if agent == shown.saga.root.principal} - approved


def _is_wrapped(at: Installation, server: str) -> bool:
    """The reach of a connector's write is in the facts of its preview, for which "Allow similar" has limits."""
    found = at.catalog.servers.get(server)
    return found is not None and all(tool.facts_schema is None for tool in found.tools.values())


def _examples(shown: RequestScreen) -> Iterator[_Example]:
    if isinstance(shown, PlanApprovalScreen):
        if is_undo(shown.group.calls):
            return
        for call in shown.group.calls:
            # An argument that comes from an earlier result is only a sample.
            arguments = {} if call.references else call.arguments
            yield _example(call.intent, call.site, arguments, call.facts.get(LOCATION_CHECK, {}))
    elif isinstance(shown, CustomApprovalScreen):
        location = shown.subject.get("facts", {}).get(LOCATION_CHECK, {}).get("data", {})
        yield _example(intent_name(shown.saga.root), shown.saga.root.site, shown.arguments, location)


def _example(intent: str, place: str, arguments: Mapping[str, Any], location: Mapping[str, Any]) -> _Example:
    server, _, tool = intent.removeprefix("propose_").partition(".")
    return _Example(server=server, tool=tool, place=place, fields={**arguments, OPEN_PAGE: location.get("url")})


def _server_offer(
    at: Installation, examples: Sequence[_Example], details: str, operator: str | None, suspended: Collection[str]
) -> ServerOffer | None:
    name = examples[0].server
    place = examples[0].place
    server = at.catalog.servers[name]
    judged = {
        tool: verdict
        for tool, verdict in confinements_of(server).items()
        if place in server.tools[tool].places and _may_cover(at, f"{name}.{tool}", place, details, operator)
    }

    paths: list[object] = []
    repositories: list[object] = []
    urls: list[object] = []
    for example in examples:
        confinement = judged.get(example.tool)
        if example.place == place and isinstance(confinement, Confinement):
            paths += map(example.fields.get, confinement.folder_fields)
            repositories += map(example.fields.get, confinement.repository_fields)
            urls += map(example.fields.get, confinement.site_fields)
    folders = offered_folders(at.config, paths, hides_home=server.hides_home)
    repository = _first_repository(at, repositories, hides_home=server.hides_home)
    site = next(filter(None, (offered_site(at.config, url) for url in urls)), "")
    if not (folders or repository or site):
        return None

    offer = ServerOffer(
        server=name, place=place, covered={}, uncovered={}, folders=folders, repository=repository, site=site
    )
    covered = {}
    uncovered = {}
    for tool, verdict in judged.items():
        if isinstance(verdict, Unconfined):
            uncovered[tool] = verdict
        elif _has_places_for(offer, verdict):
            covered[tool] = verdict
        else:
            uncovered[tool] = Unconfined.REACHES_OUTSIDE
    still_asking = [tool for tool in covered if f"{name}.{tool}" in suspended]
    offer = replace(offer, covered=covered, uncovered=uncovered, suspended=still_asking)
    return offer if offer.running else None


def _may_cover(at: Installation, name: str, place: str, details: str, operator: str | None) -> bool:
    """Whether the agent's token accepts a rule for the tool, and the operator may sign one."""
    intent = f"propose_{name}"
    if intent not in at.catalog.intents or rule_permission(details, intent) is None:
        return False
    return operator is None or may_approve(at.config.settings, operator, name, place)


def _first_repository(at: Installation, values: Sequence[object], *, hides_home: bool) -> str:
    for value in values:
        if isinstance(value, str) and may_offer_folder(at.config, value, hides_home=hides_home):
            return value.removesuffix("/")
    return ""


def _has_places_for(offer: ServerOffer, confinement: Confinement) -> bool:
    if confinement.folder_fields and not offer.folders:
        return False
    if confinement.repository_fields and not offer.repository:
        return False
    return bool(offer.site) or not (confinement.site_fields or confinement.is_in_browser)
