"""Adds, renews and removes bots, for the command line and the console.

A change is prepared first, so that a key file or a passkey can sign its acts before anything is stored.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import AccessLimits
from capabilities.client_keys import new_client_key
from capabilities.details import grant_action_named
from capabilities.keyfile import replace_file
from execution.core.principals import PERSON
from execution.store.access import authority
from execution.store.access.renewals import REPLACED_BY
from execution.store.commands import registry
from execution.store.commands.acts import OperatorAct
from execution.store.connection import Connection
from execution.text.phrases import OffPage, phrase
from execution.text.timestamps import format_timestamp
from server.configuration.client_secrets import new_client_secret, secret_digest
from server.configuration.limit_keys import keys_of, limits_in
from server.configuration.roles import OperatorVerb
from server.configuration.secret_files import is_in_use
from server.configuration.settings import ClientSection, Settings
from server.configuration.system_limits import known_systems, limits_for
from server.exits import CommandFailed, ExitCode
from server.jobs.bot_status import ACTIVE, ENDED, Bot, list_bots
from server.operations.access import tokens
from server.operations.access.enough_approvers import check_enough_approvers
from server.operations.access.limit_options import LimitOptions, describe_limits, parse_end_s
from server.operations.access.signing import unsigned_act, verify_and_record
from server.operations.access.tokens import DecisionScope, permission_of
from server.operations.access.widening import limit_gains
from server.operations.people.bot_decisions import (
    budget_until,
    cancel_proposals,
    decisions_of_bot,
    evidence_for,
    renewed_decision,
)
from server.operations.people.bot_quotas import DEFAULTS, UNCHANGED, BotQuotas
from server.operations.people.bot_sign_in import token_endpoint_keys
from server.operations.people.operator_config import edit_config, is_writable, preview_edit
from server.operations.people.webhooks import (
    PreparedWebhook,
    WebhookOptions,
    check_overlap,
    prepare_webhook,
    remove_webhook,
    save_webhook,
)
from server.permissions.agent_owners import AgentOwners, agent_of
from server.permissions.person_limits import bot_agent, limits_for_bots
from server.runtime.installation import Installation

DAYS_MAX: Final = 366
_NAME: Final = re.compile(r"[a-z0-9][a-z0-9_-]{0,18}")


@dataclass(frozen=True, slots=True, kw_only=True)
class BotChange:
    """A change that awaits the signatures of its `acts`.

    Attributes:
        bot: The bot as it will be, or as it was if it is removed.
        keys: The keys to set in its section, or None to delete that.
        cancelled_decisions: The IDs of the decisions whose waiting proposals are cancelled.
        remaining_limits: If the bot keeps some access, the proposals within these limits stay.
        gains: What it allows in addition.
        client_secret: The new secret whose hash is in `keys`.
        endpoint_keys: The keys to set in `[token_endpoint]`.
        notes: What the administrator should know about a new bot.
    """

    bot: Bot
    by: str
    acts: Sequence[OperatorAct]
    keys: dict[str, Any] | None
    cancelled_decisions: Sequence[str] = ()
    remaining_limits: AccessLimits | None = None
    gains: Sequence[str] = ()
    client_secret: str = field(default="", repr=False)
    endpoint_keys: dict[str, Any] = field(default_factory=dict)
    webhook: PreparedWebhook | None = None
    notes: Sequence[str] = ()


@dataclass(slots=True)
class BotResult:
    """The private key of a new bot, and the IDs of the proposals that were cancelled."""

    private_key: str = field(default="", repr=False)
    cancelled: list[str] = field(default_factory=list)


async def prepare_new_bot(
    at: Installation,
    signer: str,
    name: str,
    *,
    owner: str,
    systems: tuple[str, ...],
    options: LimitOptions,
    allow_rules: bool,
    with_secret: bool = False,
    quotas: BotQuotas = UNCHANGED,
    webhook: WebhookOptions | None = None,
    unpublish: bool = False,
) -> BotChange:
    """Raises CommandFailed."""
    _check_new_bot(at, name, owner)
    by = PERSON + signer
    end_s = _parse_end_s(at, options.until or "")
    wanted = _scope(at.config.settings, name, owner, systems)
    _check_owners_systems(at, owner, systems)
    wanted = replace(wanted, limits=replace(options.limits(at, systems), until_s=end_s), unpublish=unpublish)
    if not options.read_only:
        check_enough_approvers(at, wanted, (by,))
    decision = tokens.build_decision(at, wanted, by=by, **budget_until(at, end_s, quotas.proposals))
    keys: dict[str, Any] = {
        "owner": owner,
        "decision": decision.decision_id,
        "repeat": True,
        "allow_rules": allow_rules,
    }
    keys |= DEFAULTS.given() | quotas.given()
    secret = new_client_secret() if with_secret else ""
    if secret:
        keys |= {"secret_sha256": secret_digest(secret), "bot_id": at.ids.new("bot")}
    else:
        keys["public_key_file"] = _unused_key_file(at, name)
    change = BotChange(
        bot=Bot(name=name, owner=owner, status=ACTIVE, decision=decision, client=ClientSection(**keys)),
        by=by,
        acts=[await _opening_act(at, signer, decision)],
        keys=keys,
        client_secret=secret,
        endpoint_keys=token_endpoint_keys(at.config.settings),
        webhook=prepare_webhook(at, wanted.agent, webhook) if webhook else None,
        notes=await _inheritance_notes(at, name, wanted.agent),
    )
    preview_edit(at.config.home, partial(_edit_sections, change))  # an invalid result must fail before the signature
    return change


async def _inheritance_notes(at: Installation, name: str, agent: str) -> list[str]:
    """A bot that is added again must find its earlier commands, or a retried request would run twice."""
    principal = tokens.agent_subject(agent)
    if not await at.store.read(lambda conn: registry.recent_roots(conn, at.tenant, principal=principal, limit=1)):
        return []
    return [
        f"An earlier bot was also named {name}. This one inherits its commands: it can read their statuses and "
        "results, and their request IDs still count as used. If it is a different program, give it another name."
    ]


def _unused_key_file(at: Installation, name: str) -> str:
    """Replacing the key of another client would lock it out, and let the bot sign in as that client."""
    file = f"clients/{name}.pem"
    if is_in_use(at.config.home, at.config.path(file)):
        raise CommandFailed(ErrorCode.USAGE, f"remit.toml already uses {file}.", "Choose another name.", ExitCode.USAGE)
    return file


async def prepare_renewal(
    at: Installation, signer: str, name: str, options: LimitOptions, quotas: BotQuotas = UNCHANGED
) -> BotChange:
    """Give a bot another end date, other tables or other quotas. What is omitted stays. Raises CommandFailed."""
    before = await require_bot(at, name)
    kept = keys_of(before.limits)
    end_s = _parse_end_s(
        at, format_timestamp(before.decision.valid_until_ms) if options.until is None else options.until
    )
    if obstacle := renewal_obstacle(at.config.settings, before):
        raise obstacle
    await tokens.signed_resources(at, before.decision.decision_id)  # the row alone is not trusted
    limits = limits_in(kept | options.changed_keys(at, systems_of(at, before)))
    decision = renewed_decision(at, before, end_s, PERSON + signer, limits, quotas.proposals)
    after = replace(before, decision=decision, status=ACTIVE, client=before.client.model_copy(update=quotas.given()))
    # A token keeps the tables with which it was issued, so fewer tables must end it.
    loses_tables = bool(limit_gains(AccessLimits(writes=limits.writes), AccessLimits(writes=before.limits.writes)))
    earlier = await at.store.read(partial(decisions_of_bot, at.tenant, name, before.decision))
    ended = [each for each in earlier if loses_tables or each.valid_until_ms > decision.valid_until_ms]
    is_closed = before.decision.closed_at_ms is not None
    closings = await _closing_acts(at, signer, ended, **{REPLACED_BY: decision.decision_id})
    reopening = ["its closed access is open again"] if is_closed else []
    return BotChange(
        bot=after,
        by=PERSON + signer,
        acts=[await _opening_act(at, signer, decision), *closings],
        keys={"decision": decision.decision_id, **quotas.given()},
        cancelled_decisions=[each.decision_id for each in earlier] if loses_tables else (),
        remaining_limits=AccessLimits(writes=limits.writes),
        gains=[
            *reopening,
            *limit_gains(before.limits, after.limits),
            *quotas.gains(before.client, before.decision.uses_max),
        ],
    )


async def prepare_quotas(at: Installation, signer: str, name: str, quotas: BotQuotas) -> BotChange:
    """Change the quotas of a bot's next tokens. Raises CommandFailed."""
    before = await require_bot(at, name)
    after = replace(before, client=before.client.model_copy(update=quotas.given()))
    gains = quotas.gains(before.client, before.decision.uses_max)
    return BotChange(bot=after, by=PERSON + signer, acts=(), keys=quotas.given(), gains=gains)


async def prepare_new_secret(at: Installation, signer: str, name: str, overlap_s: int) -> BotChange:
    """Replace a bot's secret. The current one works for `overlap_s` more. Raises CommandFailed."""
    bot = await require_bot(at, name)
    if not bot.client.secret_sha256:
        fix = "To give it a secret, remove it, and add it again with --secret."
        raise CommandFailed(ErrorCode.USAGE, f"The bot {name} signs in with a key.", fix, ExitCode.USAGE)
    if bot.status == ENDED:
        fix = f"Run `remit bot renew {name} --until 90d` first."
        raise CommandFailed(ErrorCode.USAGE, f"The access of {name} has ended.", fix, ExitCode.USAGE)
    check_overlap(overlap_s)
    # Whoever sees the secret can act as the bot. Signing its access again keeps them from approving its changes.
    change = await prepare_renewal(at, signer, name, LimitOptions())
    secret = new_client_secret()
    keys = {
        "decision": change.bot.decision.decision_id,
        "secret_sha256": secret_digest(secret),
        "old_secret_sha256": bot.client.secret_sha256 if overlap_s else "",
        "old_secret_until": format_timestamp(at.clock.now_ms() + overlap_s * 1000),
    }
    return replace(change, keys=keys, client_secret=secret)


async def prepare_ending(at: Installation, signer: str, name: str, *, removes: bool) -> BotChange:
    """End a bot's access. Unless it is removed, it keeps its key and can be renewed. Raises CommandFailed."""
    bot = await require_bot(at, name)
    decisions = await at.store.read(partial(decisions_of_bot, at.tenant, name, bot.decision))
    return BotChange(
        bot=bot,
        by=PERSON + signer,
        acts=await _closing_acts(at, signer, decisions),
        keys=None if removes else {},
        cancelled_decisions=[each.decision_id for each in decisions],
    )


async def apply_bot_change(at: Installation, change: BotChange, signed: Sequence[OperatorAct]) -> BotResult:
    """Make the change. `signed` has its acts with their signatures. Raises CommandFailed."""
    result = BotResult()
    for act in signed:
        await verify_and_record(at, act)
        await at.store.transact(partial(_apply_act, at, change, act))
    if change.keys and "public_key_file" in change.keys:
        result.private_key, public_key = new_client_key()
        key_file = at.config.path(change.keys["public_key_file"])
        key_file.parent.mkdir(mode=0o755, exist_ok=True)
        replace_file(key_file, public_key.encode(), mode=0o644)
    if change.webhook is not None:
        await save_webhook(at, change.webhook, by=change.by)
    if change.keys is None:  # a later bot with this name must not inherit it
        await remove_webhook(at, bot_agent(change.bot.owner, change.bot.name), by=change.by)
    reason = f"the bot {change.bot.name} {_cause_of_cancelling(change)}"
    for decision_id in change.cancelled_decisions:
        result.cancelled += await cancel_proposals(
            at, decision_id, by=change.by, reason=reason, kept_within=change.remaining_limits
        )
    # This comes last, so that an interrupted removal leaves the bot listed and can be repeated.
    edit_config(at.config.home, partial(_edit_sections, change), by=change.by)
    return result


def _cause_of_cancelling(change: BotChange) -> str:
    if change.keys is None:
        return "was removed"
    if not change.keys:
        return "lost access"
    return "was limited, and may no longer make this change"


def _apply_act(at: Installation, change: BotChange, act: OperatorAct, conn: Connection) -> None:
    if act.verb == OperatorVerb.DECISION_OPEN:
        authority.open_decision(conn, change.bot.decision)
    else:
        authority.close_decision(conn, act.subject, by=act.by, now_ms=at.clock.now_ms())


async def _opening_act(at: Installation, signer: str, decision: authority.StoredDecision) -> OperatorAct:
    fields: dict[str, Any] = {"act_id": decision.decision_id, **tokens.signed_decision_fields(decision)}
    return await unsigned_act(at, signer, OperatorVerb.DECISION_OPEN, agent_of(decision), **fields)


async def _closing_acts(
    at: Installation, signer: str, decisions: Sequence[authority.StoredDecision], **what: Any
) -> list[OperatorAct]:
    unclosed = [each.decision_id for each in decisions if each.closed_at_ms is None]
    return [await unsigned_act(at, signer, OperatorVerb.DECISION_CLOSE, each, **what) for each in unclosed]


def _check_new_bot(at: Installation, name: str, owner: str) -> None:
    settings = at.config.settings
    if not _NAME.fullmatch(name):
        fix = "Use at most 19 lower-case letters, digits and dashes."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid name "{name}".', fix, ExitCode.USAGE)
    if name in settings.client:
        fix = (
            f"Run `remit bot renew {name}` for more time, or `remit bot secret {name}` for a new secret. "
            "For a new key or scope, remove it first."
        )
        raise CommandFailed(ErrorCode.USAGE, f"There is already a bot or client named {name}.", fix, ExitCode.USAGE)
    _check_owner(settings, owner)
    other = AgentOwners(settings.operator, ()).of_external_agent(bot_agent(owner, name))
    if other != owner or name in settings.operator:
        message = f'The name "{name}" belongs to {name if other == owner else other}.'
        raise CommandFailed(ErrorCode.USAGE, message, "Choose another name.", ExitCode.USAGE)
    if not is_writable(at.config.home):
        fix = "Run this as the owner of the Remit home."
        raise CommandFailed("config_not_writable", "Adding a bot needs write access to remit.toml.", fix)


def possible_owners(settings: Settings) -> list[str]:
    """Return the people who can answer for a bot."""
    return sorted(name for name, person in settings.operator.items() if person.roles)


def renewal_obstacle(settings: Settings, bot: Bot) -> CommandFailed | None:
    """Return why the bot's access cannot be changed or renewed, if it cannot."""
    if bot.owner in possible_owners(settings):
        return None
    message = f"The bot {bot.name} cannot be changed or renewed, because its owner, {bot.owner}, has no access."
    fix = "To give it another owner, remove it and add it again."
    return CommandFailed("unknown_operator", message, fix, ExitCode.AUTH)


def _check_owner(settings: Settings, owner: str) -> None:
    active = possible_owners(settings)
    if owner not in active:
        message = f'The owner "{owner}" is not a person with access to this server.'
        raise CommandFailed("unknown_operator", message, f"Use one of: {', '.join(active)}.", ExitCode.AUTH)


def _check_owners_systems(at: Installation, owner: str, systems: Sequence[str]) -> None:
    allowed = limits_for_bots(at.config.settings, at.config.home, owner).systems
    if allowed is not None and (others := [each for each in systems if each not in allowed]):
        message = f"A bot has its owner's limits, and {owner} has no access to {', '.join(others)}."
        raise CommandFailed(ErrorCode.USAGE, message, "Choose another owner, or fewer systems.", ExitCode.USAGE)


def _parse_end_s(at: Installation, text: str) -> int:
    now_s = at.clock.now_ms() // 1000
    end_s = parse_end_s(text, now_s)
    if end_s > now_s + DAYS_MAX * 86_400:
        fix = phrase("Use an earlier day{hint}.", hint=OffPage(", and `remit bot renew` later"))
        raise CommandFailed(ErrorCode.USAGE, f"A bot's access lasts at most {DAYS_MAX} days.", fix, ExitCode.USAGE)
    return end_s


def _scope(settings: Settings, name: str, owner: str, systems: tuple[str, ...]) -> DecisionScope:
    limits = limits_for(settings, systems)
    return DecisionScope(
        agent=bot_agent(owner, name),
        intents=tuple(map(grant_action_named, limits["intents"])),
        site=tuple(limits.get("sites", ())),
        evidence=(evidence_for(name),),
    )


def _edit_sections(change: BotChange, document: Any, settings: Settings) -> None:
    """Set keys of `[client.NAME]`, or delete the section."""
    name = change.bot.name
    if change.endpoint_keys and not settings.token_endpoint.enabled:
        document.setdefault("token_endpoint", {})
        document["token_endpoint"].update(change.endpoint_keys)
    document.setdefault("client", {})
    if change.keys is None:
        del document["client"][name]
        if not document["client"]:
            del document["client"]
    elif name in settings.client:
        document["client"][name].update(change.keys)
    else:
        document["client"][name] = change.keys


async def require_bot(at: Installation, name: str) -> Bot:
    found = next((each for each in await list_bots(at) if each.name == name), None)
    if found is None:
        raise CommandFailed(ErrorCode.USAGE, f'Unknown bot "{name}".', "Run `remit bot ls`.", ExitCode.USAGE)
    return found


def systems_of(at: Installation, found: Bot) -> list[str]:
    resources = json.loads(found.decision.resources)
    return [
        name
        for name, (intent, places) in sorted(known_systems(at.config.settings).items())
        if any(each.split("/")[1] in places for each in permission_of(grant_action_named(intent), resources).resources)
    ]


def describe_bot(at: Installation, found: Bot) -> str:
    """Describe what the bot may do now, which its owner's limits also narrow."""
    owner = at.config.settings.operator.get(found.owner)
    limits = found.limits.narrowed(owner.limits) if owner else found.limits
    systems = systems_of(at, found)
    terms = describe_limits(limits)
    allowed = limits_for_bots(at.config.settings, at.config.home, found.owner).systems
    if allowed is not None and (lost := [each for each in systems if each not in allowed]):
        terms = phrase("not {systems}, which its owner lacks; {terms}", systems=", ".join(lost), terms=terms)
    if limits.writes and (unchanged := [each for each in systems if limits.tables_of(each) == ()]):
        terms = phrase("only reading {systems}; {terms}", systems=", ".join(unchanged), terms=terms)
    if tokens.UNPUBLISH in json.loads(found.decision.resources):
        terms = phrase("may unpublish; {terms}", terms=terms)
    return phrase("{systems} ({terms})", systems=", ".join(systems), terms=terms)
