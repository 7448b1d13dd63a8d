"""Prepares changes to bots from their forms, with the functions behind `remit bot`."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities.client_keys import KEY_VARIABLE
from execution.core.principals import PERSON
from execution.store.commands.acts import OperatorAct
from execution.text.phrases import join_phrases, phrase
from server.configuration.loader import load_settings_as_written
from server.console.people.change import Outcome, PreparedChange
from server.console.people.fields import AccessFields
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.people import bots, webhooks
from server.operations.people.bot_quotas import QUOTA_MAX, BotQuotas, describe_quotas
from server.operations.people.bot_sign_in import sign_in_urls
from server.operations.people.table_check import check_tables
from server.permissions.agent_owners import agent_of
from server.runtime.installation import Installation

_LABELS: Final = {
    "url": "MCP endpoint",
    "token_url": "Token URL",
    "issuer": "Issuer",
    "client_id": "Client ID",
    "client_secret": "Client secret",
    "webhook_secret": "Webhook signing secret",
    "webhook_header_value": "Value of the webhook header",
}
_OVERLAP_S: Final = 86_400


async def add(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """Raises CommandFailed."""
    fields = AccessFields.of_form(form)
    if not fields.systems:
        raise CommandFailed(ErrorCode.USAGE, "Choose at least one system.")
    owner = form.get("owner", "")
    allow_rules = bool(form.get("allow_rules"))
    options = fields.options_since(AccessFields())
    change = await bots.prepare_new_bot(
        visit.at,
        visit.operator,
        name,
        owner=owner,
        systems=fields.systems,
        options=options,
        allow_rules=allow_rules,
        with_secret=form.get("sign_in") == "secret",
        quotas=_quotas(form),
        webhook=_webhook(form),
    )
    effect = phrase(
        "{name} will belong to {owner}, and can use {access}. {quotas}",
        name=name,
        owner=owner,
        access=bots.describe_bot(visit.at, change.bot),
        quotas=_describe_quotas(visit.at, change),
    )
    if change.webhook:
        effect = join_phrases([effect, f"Its outcomes go to {change.webhook.host}."])
    table_notes = await check_tables(visit.at, change.bot.limits.writes or (), through_worker_for=change.by)
    return PreparedChange(
        title=f"Add the bot {name}",
        effect=effect,
        gains=["a new bot, whose proposals rules may approve" if allow_rules else "a new bot"],
        notes=[*change.notes, *table_notes],
        acts=change.acts,
        apply=partial(_apply, change, f"Added {name}. Remit does not keep its key or client secret."),
    )


async def limit(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """Change a bot's tables, quotas or end date, or open its access again."""
    before = await bots.require_bot(visit.at, name)
    options = AccessFields.of_form(form).options_since(AccessFields.of_limits(before.limits))
    change = await bots.prepare_renewal(visit.at, visit.operator, name, options, _quotas(form))
    tables = change.bot.limits.writes if options.tables else None
    notes = await check_tables(visit.at, tables or (), through_worker_for=change.by)
    if change.cancelled_decisions:
        notes.append("Its waiting proposals outside these limits are cancelled.")
    effect = phrase(
        "{name} can use {access}, with the same key or secret. {quotas}",
        name=name,
        access=bots.describe_bot(visit.at, change.bot),
        quotas=_describe_quotas(visit.at, change),
    )
    return PreparedChange(
        title=f"Change the bot {name}",
        effect=effect,
        gains=change.gains,
        notes=notes,
        acts=change.acts,
        apply=partial(_apply, change, effect),
    )


async def end(visit: OperatorRequest, name: str, _: Mapping[str, str], *, removes: bool) -> PreparedChange:
    """End a bot's access, or remove it."""
    change = await bots.prepare_ending(visit.at, visit.operator, name, removes=removes)
    key_note = (
        "Its key or secret never works again." if removes else "It keeps its key or secret, so you can renew it later."
    )
    return PreparedChange(
        title=f"Remove the bot {name}" if removes else f"End the access of the bot {name}",
        effect=f"{name} stops at once, and its waiting proposals are cancelled. {key_note}",
        acts=change.acts,
        apply=partial(_apply, change, f"Removed {name}." if removes else f"The access of {name} has ended."),
    )


async def replace_secret(visit: OperatorRequest, name: str, _: Mapping[str, str], *, overlaps: bool) -> PreparedChange:
    """Give a bot a new client secret."""
    change = await bots.prepare_new_secret(visit.at, visit.operator, name, _OVERLAP_S if overlaps else 0)
    effect = f"The previous secret of {name} stops working {'in 24 hours' if overlaps else 'at once'}."
    return PreparedChange(
        title=f"Replace the secret of {name}", effect=effect, acts=change.acts, apply=partial(_apply, change, effect)
    )


async def set_webhook(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """Give a bot a webhook, or another URL for it."""
    bot = await bots.require_bot(visit.at, name)
    options = _webhook(form)
    if options is None:
        raise CommandFailed(ErrorCode.USAGE, "Enter the webhook's URL.")
    webhook = webhooks.prepare_webhook(visit.at, agent_of(bot.decision), options)
    change = bots.BotChange(bot=bot, by=PERSON + visit.operator, acts=(), keys={}, webhook=webhook)
    effect = f"The outcomes of {name} go to {webhook.host}."
    return PreparedChange(title=f"Set the webhook of {name}", effect=effect, apply=partial(_apply, change, effect))


def _webhook(form: Mapping[str, str]) -> webhooks.WebhookOptions | None:
    url = form.get("webhook", "").strip()
    header = form.get("webhook_header", "").strip() or None
    if not url and not header:
        return None
    return webhooks.WebhookOptions(url=url, header=header, private=bool(form.get("webhook_private")))


def _quotas(form: Mapping[str, str]) -> BotQuotas:
    given = {key: text for key in ("open", "proposals", "upload_mib") if (text := form.get(key, "").strip())}
    for key, text in given.items():
        least = 0 if key == "upload_mib" else 1
        if not (text.isdecimal() and len(text) <= len(str(QUOTA_MAX)) and least <= int(text) <= QUOTA_MAX):
            raise CommandFailed(ErrorCode.USAGE, f"A bot's limits must be whole numbers from {least} to {QUOTA_MAX:,}.")
    return BotQuotas(**{key: int(text) for key, text in given.items()})


def _describe_quotas(at: Installation, change: bots.BotChange) -> str:
    return describe_quotas(at.config.settings, change.bot.client, change.bot.decision.uses_max)


async def _apply(change: bots.BotChange, message: str, at: Installation, signed: Sequence[OperatorAct]) -> Outcome:
    result = await bots.apply_bot_change(at, change, signed)
    if result.cancelled:
        message = join_phrases([message, f"Proposals cancelled: {len(result.cancelled)}."])
    urls = sign_in_urls(load_settings_as_written(at.config.home))
    secrets = {}
    if result.private_key:
        secrets[f"Save this key as the CI secret {KEY_VARIABLE}"] = result.private_key
        secrets["The job's MCP client starts"] = f"remit connect {urls['url']} --bot {change.bot.name}"
    values = {}
    if change.client_secret:
        values = urls | {"client_id": change.bot.name, "client_secret": change.client_secret}
    if change.webhook:
        values |= change.webhook.shown
    return Outcome(message, secrets | {_LABELS[key]: value for key, value in values.items()})
