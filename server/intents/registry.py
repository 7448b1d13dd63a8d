"""Builds the catalog of intents, and their policy, from the configuration."""

import hashlib
import json
import logging
from collections.abc import Iterable, Mapping
from dataclasses import asdict, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from pydantic import PydanticUserError

from capabilities.details import GrantAction
from execution.articles.settings import PublishSettings, SiteRules
from execution.catalog import AddedStepSettings, AddedStepSupport, Catalog, CatalogEntry, DeferredIntent, ToolServer
from execution.core.definition import UnsafeDefinition
from execution.core.follow_up import STEP_RUN_INTENT
from execution.core.root_kinds import STEP_RUN
from execution.policy.risk import RiskMinimum
from server.configuration.loader import CONFIG_NAME, Config, ConfigError, SecretScriptError
from server.configuration.policy import risk_minimum_of
from server.configuration.settings import RequirementsSection, SiteSection

if TYPE_CHECKING:
    from execution.bundled.provisioning.plan import ProvisionSettings
MAIL_DOMAIN: Final = "remit.invalid"

log = logging.getLogger("remit.server")


class _BuiltIn(NamedTuple):
    """A built-in intent. It is loaded at the start if the home offers `grant`."""

    grant: str
    operation: str
    intent: DeferredIntent


def build_catalog(config: Config, *, skip_invalid: bool = False) -> Catalog:
    """Return the built-in intents and those that remit.toml enables. Reads no secret. Raises ConfigError."""
    offered = config.settings.grants()
    built_in = _built_in_intents(config)
    intents = [each.intent.load() for each in built_in if each.grant in offered]
    deferred = [each.intent for each in built_in if each.grant not in offered]
    if config.settings.site and config.settings.intent:  # a run must finish even if its step was removed
        deferred.append(_describe_step_runs(config))
    servers: list[ToolServer] = []
    for name in config.settings.intent:
        try:
            if server := load_wrapped_server(config, name):
                check_tool_names(config, server, servers)
                servers.append(server)
            else:
                intents.append(load_custom_intent(config, name))
        except ConfigError as error:
            if not skip_invalid:
                raise
            log.warning("continuing without the intent %s: %s", name, error)
    parents = {name: each.for_system for name, each in config.settings.intent.items() if each.for_system}
    catalog = Catalog(intents, servers, deferred, config.settings.site_intents(), parents)
    catalog.added_steps = _added_step_settings(config, catalog, skip_invalid=skip_invalid)
    return catalog


def _added_step_settings(config: Config, catalog: Catalog, *, skip_invalid: bool) -> AddedStepSettings:
    """Steps that were approved earlier are rendered even if the home no longer has any."""
    by_site = {}
    for site in (name for name, section in config.settings.site.items() if section.steps):
        from server.intents.added_steps import configured_steps

        try:
            by_site[site] = configured_steps(config, catalog, site)
        except ConfigError as error:
            if not skip_invalid:
                raise
            log.warning("continuing without the steps of %s: %s", site, error)
    return AddedStepSettings(by_site=by_site, render=_render_templates)


def _render_templates(templates: Any, scope: Mapping[str, Any]) -> Any:
    from server.intents.declared.expressions import render_templates

    return render_templates(templates, scope)


def _load_article_steps() -> AddedStepSupport:
    from execution.articles.publishing.steps.added_steps import ArticleSteps

    return ArticleSteps()


def _built_in_intents(config: Config) -> list[_BuiltIn]:
    """Describe the built-in intents without importing them. A test compares this with their definitions."""
    engine = config.settings.engine
    describe = partial(DeferredIntent, approval_ttl_s=engine.approval_ttl_s, deadline_s=engine.saga_deadline_s)
    article_systems = frozenset({"wordpress", "cloudflare", "publications", "monitoring", "mail", "webhook"})
    publish = describe(
        name="propose_publish",
        definition="SEO_ARTICLE_PUBLISH",
        version=6,
        systems=article_systems | {"github"},
        load=partial(_load_publishing, config),
    )
    withdraw = describe(
        name="withdraw_article",
        definition="ARTICLE_WITHDRAW",
        version=4,
        systems=article_systems,
        load=partial(_load_withdrawal, config),
    )
    provision = describe(
        name="propose_provisioning",
        definition="SERVICE_PROVISION",
        version=1,
        systems=frozenset({"services", "mail"}),
        load=partial(_load_provisioning, config),
    )
    return [
        _BuiltIn(grant=GrantAction.PUBLISH.value, operation="publish", intent=publish),
        _BuiltIn(grant=GrantAction.PUBLISH.value, operation="withdraw", intent=withdraw),
        _BuiltIn(grant=GrantAction.PROVISION.value, operation="provision", intent=provision),
    ]


def _site_secrets(config: Config, site: str) -> list[str]:
    try:
        return [config.site_password(site).value]
    except SecretScriptError:  # no request is sent without it
        return []


def _load_publishing(config: Config) -> CatalogEntry:
    from execution.articles.publishing.saga import publish_intent
    from execution.articles.publishing.site.reads import site_reads

    settings = publish_settings(config)
    reads = site_reads(partial(_site_secrets, config)) if settings.sites else ()
    return replace(publish_intent(settings), grant="publish", reads=reads, added_steps=_load_article_steps)


def _load_withdrawal(config: Config) -> CatalogEntry:
    from execution.articles.withdrawal.saga import withdrawal_intent

    return replace(withdrawal_intent(publish_settings(config)), added_steps=_load_article_steps)


def _describe_step_runs(config: Config) -> DeferredIntent:
    return DeferredIntent(
        name=STEP_RUN_INTENT,
        definition=STEP_RUN,
        version=1,
        systems=frozenset(),
        approval_ttl_s=config.settings.engine.approval_ttl_s,
        deadline_s=config.settings.engine.saga_deadline_s,
        load=partial(_load_step_runs, config),
    )


def _load_step_runs(config: Config) -> CatalogEntry:
    from execution.articles.publishing.steps.step_run import step_run_intent

    return replace(step_run_intent(publish_settings(config)), added_steps=_load_article_steps)


def _load_provisioning(config: Config) -> CatalogEntry:
    from execution.bundled.provisioning.saga import provisioning_intent

    return provisioning_intent(provision_settings(config))


def load_wrapped_server(config: Config, name: str) -> ToolServer | None:
    """Load, configure and compile `[intent.NAME]` if it is a wrapped server or a connector. Raises ConfigError."""
    from server.intents.loading import load_connector, load_server
    from server.intents.places import places_of

    if connector := load_connector(config, name):
        from server.intents.connectors import compile_connector

        return compile_connector(config, name, connector)
    if (server := load_server(config, name)) is None:
        return None
    engine, places = config.settings.engine, places_of(config, server)
    is_shipped = bool(server.file.older) and _has_unedited_shipped_file(config, name)
    try:
        return server.compile(
            places, is_shipped=is_shipped, approval_ttl_s=engine.approval_ttl_s, deadline_s=engine.saga_deadline_s
        )
    except UnsafeDefinition as error:
        raise ConfigError(server.file.source, str(error), "Correct the tool.") from None


def _has_unedited_shipped_file(config: Config, name: str) -> bool:
    from server.intents.loading import server_text
    from server.intents.shipped.setups import is_edited

    text = server_text(config, name, config.path(config.settings.intent[name].file or ""))
    return text is not None and not is_edited(text)


def check_tool_names(config: Config, server: ToolServer, others: Iterable[ToolServer]) -> None:
    """Raise ConfigError if agents would get two tools with one name, as from the servers `git` and `git_lfs`."""
    taken = {f"propose_{name}" for name in config.settings.intent}
    taken |= {tool.name for other in others if other.grant != server.grant for tool in other.tools.values()}
    for name, tool in server.tools.items():
        if tool.name in taken:
            fix = f"Turn [tools.{name}] off, or rename it or the server."
            raise ConfigError(f"[intent.{server.grant}]", f"another tool is already named {tool.name}", fix)


def load_custom_intent(config: Config, name: str) -> CatalogEntry:
    """Load, configure and compile the intent of `[intent.NAME]`. Raises ConfigError."""
    from execution.intents.compiler import compile_intent
    from execution.intents.undo.compiler import with_undo
    from server.intents.loading import load_intent
    from server.intents.places import places_of

    intent, engine = load_intent(config, name), config.settings.engine
    where, places = f"{config.home / CONFIG_NAME}, [intent.{name}]", places_of(config, intent)
    try:
        intent.arguments.model_json_schema()
        compiled = compile_intent(
            intent, places, approval_ttl_s=engine.approval_ttl_s, deadline_s=engine.saga_deadline_s
        )
    except PydanticUserError as error:
        raise ConfigError(where, error.message, "Give every argument a type that JSON can represent.") from None
    except UnsafeDefinition as error:
        raise ConfigError(where, str(error), "Correct the intent.") from None
    for other in _built_in_intents(config):
        if other.operation == compiled.operation or other.intent.definition == compiled.definition.name:
            raise ConfigError(where, f"{other.intent.name} already uses this name", "Rename the intent.")
    return with_undo(compiled, intent)


def policy_hash(config: Config) -> str:
    """Return the hash of all proposal rules, which decisions record."""
    rules = {**asdict(publish_settings(config)), "windows": [one.model_dump() for one in config.settings.window]}
    if config.settings.service:
        rules |= {"services": asdict(provision_settings(config))["services"]}
    if config.settings.intent:
        rules |= {"intents": {name: section.model_dump() for name, section in config.settings.intent.items()}}
    return hashlib.sha256(json.dumps(rules, sort_keys=True, default=sorted).encode()).hexdigest()


def publish_settings(config: Config) -> PublishSettings:
    """Return the settings that the publishing sagas need."""
    settings = config.settings
    sender = settings.mail.sender if settings.mail else ""
    return PublishSettings(
        sites={name: _site_rules(site, risk_minimum_of(settings, name)) for name, site in settings.site.items()},
        lists={name: found.recipients for name, found in settings.notify.items() if not found.is_webhook},
        webhooks=frozenset(name for name, found in settings.notify.items() if found.is_webhook),
        archive=settings.github is not None,
        pull_request=settings.github is not None and settings.github.pull_request,
        publications=settings.publications is not None,
        monitoring=settings.monitoring is not None,
        monitoring_tags=settings.monitoring.tags if settings.monitoring else (),
        mail=settings.mail is not None,
        mail_domain=sender.rpartition("@")[2] or MAIL_DOMAIN,
        approval_ttl_s=settings.engine.approval_ttl_s,
        deadline_s=settings.engine.saga_deadline_s,
        max_lateness_s=settings.engine.max_lateness_s,
    )


def provision_settings(config: Config) -> ProvisionSettings:
    """Return the settings that the provisioning saga needs."""
    from execution.bundled.provisioning.plan import ProvisionSettings, ServiceRules

    settings, publishing = config.settings, publish_settings(config)
    rules = {
        name: ServiceRules(
            subject=section.welcome.subject if section.welcome else "",
            text=section.welcome.text if section.welcome else "",
            database=section.url or section.url_file or section.url_env or "",
            least=risk_minimum_of(settings, name),
        )
        for name, section in settings.service.items()
    }
    return ProvisionSettings(
        services=rules,
        mail_domain=publishing.mail_domain,
        approval_ttl_s=publishing.approval_ttl_s,
        deadline_s=publishing.deadline_s,
    )


def _site_rules(site: SiteSection, least: RiskMinimum) -> SiteRules:
    wanted = frozenset(name for name in RequirementsSection.model_fields if getattr(site.require, name))
    cache = site.cloudflare
    return SiteRules(
        system=site.url,
        url=site.public_url,
        require=wanted,
        timezone=site.timezone,
        purge=cache.purge if cache else (),
        purge_batch=cache.batch if cache else 30,
        keeps_description=site.key_strategy == "plugin",
        least=least,
        verify_page=site.verify_page,
        create_tags=site.create_tags,
        create_categories=site.create_categories,
        post_types=site.post_types,
        custom_fields=site.custom_fields,
        image_hosts=site.image_hosts,
        keep_draft_edits=site.keep_draft_edits,
    )
