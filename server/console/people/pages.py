"""The list of people and bots, and the pages with an administrator's forms."""

import time
from functools import partial
from typing import Any, Final

from starlette.responses import Response

from capabilities.access_limits import AccessLimits
from server.configuration.roles import OperatorRole
from server.configuration.system_limits import known_systems
from server.console.people.change import management_obstacle, require_administrator
from server.console.people.drafts import access_version
from server.console.people.fields import ROLE_LABELS, AccessFields
from server.console.people.person_changes import follows_groups, written_section
from server.console.rendering import OperatorRequest, render_page
from server.jobs.bot_status import ENDED, list_bots
from server.operations.people.bot_quotas import DEFAULTS
from server.operations.people.bots import describe_bot, possible_owners, renewal_obstacle, require_bot
from server.operations.people.directory import list_people
from server.operations.people.self_approval import describe_policy
from server.operations.people.two_approvers import describe_limits
from server.permissions.agent_owners import agent_of
from server.permissions.operators import operators_with_role

_NEW_BOT_S: Final = 90 * 86_400


async def people_page(visit: OperatorRequest) -> Response:
    """Show who can do what. Someone who sees only some commands sees only their own entry and bots."""
    settings = visit.at.config.settings
    sees_all = visit.viewer.sees_all
    return render_page(
        "people.html",
        visit,
        people=[each for each in await list_people(visit.at) if sees_all or each.name == visit.operator],
        bots=[each for each in await list_bots(visit.at) if sees_all or each.owner == visit.operator],
        describe_bot=partial(describe_bot, visit.at),
        webhook_of=lambda bot: settings.webhook.get(agent_of(bot.decision)),
        policy=" ".join([describe_policy(settings), *describe_limits(settings)]),
        obstacle=management_obstacle(visit),
    )


async def _invitation_page(visit: OperatorRequest) -> Response:
    require_administrator(visit)
    role = OperatorRole.USE if visit.at.config.settings.team.is_shared else OperatorRole.APPROVE
    return _form_page(visit, "Invite a person", "invite", AccessFields(roles=frozenset({role})))


async def _person_page(visit: OperatorRequest) -> Response:
    require_administrator(visit)
    settings = visit.at.config.settings
    name = visit.request.path_params["name"]
    section = written_section(visit.at, name)
    is_approver = name in operators_with_role(settings, OperatorRole.APPROVE)
    is_needed = (name,) in (operators_with_role(settings, role) for role in (OperatorRole.ISSUE, OperatorRole.APPROVE))
    has_ended = section.limits.has_ended(visit.now_ms // 1000)
    actions = {}
    if section.emergency:
        actions["forbid emergency"] = "End emergency access"
    elif is_approver and settings.team.is_shared and name != visit.operator:
        actions["allow emergency"] = "Give emergency access"
    if not (is_needed or has_ended):
        actions["end"] = "End access now"
    if not is_needed:
        actions["remove"] = f"Remove {name}"
    values = {"actions": actions, "has_ended": has_ended, "follows_groups": follows_groups(section)}
    return _form_page(visit, f"Access of {name}", "limit", AccessFields.of_person(section), values)


async def _new_bot_page(visit: OperatorRequest) -> Response:
    require_administrator(visit)
    fields = AccessFields.of_limits(AccessLimits(until_s=visit.now_ms // 1000 + _NEW_BOT_S))
    owners = possible_owners(visit.at.config.settings)
    return _form_page(visit, "Add a bot", "add bot", fields, {"owners": owners, "quotas": DEFAULTS})


async def _bot_page(visit: OperatorRequest) -> Response:
    require_administrator(visit)
    bot = await require_bot(visit.at, visit.request.path_params["name"])
    actions = {} if bot.status == ENDED else {"end bot": "End access now"}
    obstacle = renewal_obstacle(visit.at.config.settings, bot)
    if bot.client.secret_sha256 and bot.status != ENDED and obstacle is None:
        actions |= {"replace secret": "Replace its secret", "replace leaked secret": "Replace a leaked secret"}
    webhook = visit.at.config.settings.webhook.get(agent_of(bot.decision))
    actions["remove bot"] = f"Remove {bot.name}"
    values = {
        "actions": actions,
        "obstacle": obstacle,
        "has_ended": bot.status == ENDED,
        "quotas": bot.client,
        "webhook": webhook,
    }
    return _form_page(visit, f"Access of the bot {bot.name}", "limit bot", AccessFields.of_limits(bot.limits), values)


def _form_page(
    visit: OperatorRequest, heading: str, verb: str, fields: AccessFields, values: dict[str, Any] | None = None
) -> Response:
    name = visit.request.path_params.get("name", "")
    defaults: dict[str, Any] = {"actions": {}, "obstacle": None, "has_ended": False, "follows_groups": False}
    return render_page(
        "people_form.html",
        visit,
        heading=heading,
        verb=verb,
        name=name,
        version=access_version(visit.at, name),
        fields=fields,
        zone="/".join(dict.fromkeys(time.tzname)),  # its names in winter and in summer
        role_labels=ROLE_LABELS,
        systems=sorted({*known_systems(visit.at.config.settings), *fields.systems}),
        **(defaults | (values or {})),
    )


FORM_PAGES: Final = {
    "/people/invite": _invitation_page,
    "/people/person/{name}": _person_page,
    "/people/add-bot": _new_bot_page,
    "/people/bots/{name}": _bot_page,
}
