"""Builds the adapters from the configuration. This is the only place that gives them credentials.

A gateway without a worker never imports it. Each adapter is imported only if the home configures it.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from types import MappingProxyType
from typing import TYPE_CHECKING, Final, Protocol, cast

from _remit.error_codes import ErrorCode
from adapters.http.oauth import AccessTokens
from adapters.notify.webhook import WebhookEndpoint
from adapters.web.links import PublicLinkChecker
from execution.articles.ports.sites import SitePorts
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.quiescence import Bounds
from execution.ports import Artifacts, Clock, Ports
from execution.store.commands import artifacts
from execution.store.writer import Store
from server.configuration.loader import CONFIG_NAME, Config, ConfigError, ConfigSecret, SecretScriptError
from server.configuration.sandbox_timings import time_scale_of
from server.configuration.secret_scripts import never_block_this_loop
from server.configuration.settings import CloudflareSection, MailSection, TimeBoundedSection
from server.intents.cipher import HomeCipher
from server.intents.open_receivers import OpenReceivers
from server.intents.places import secret_sources
from server.intents.rotation import SecretReader, rotating_adapter, sub_adapter
from server.intents.scripted_secrets import with_stand_ins
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from adapters.business_tables.monitoring import SqlMonitoring
    from adapters.business_tables.provisioning import SqlServices
    from adapters.business_tables.publications import SqlPublications
    from adapters.github import GitHubRepository
    from adapters.notify.mail import SmtpLogin, SmtpMail
    from adapters.web.cloudflare import CloudflareCache
    from adapters.web.healthchecks import Healthchecks
    from adapters.web.page_status import PageStatusChecker
    from adapters.wordpress import WordPressSite


BY_HASH: Final = "artifact://sha256/"


class StoredArtifacts:
    """`execution.ports.Artifacts` over the journal's own store."""

    def __init__(self, store: Store) -> None:
        self._store = store

    async def get(self, ref: str) -> bytes:
        """The bytes; raises Unprepared when they are not there (any more)."""
        digest = ref.removeprefix(BY_HASH)
        found = await self._store.read(lambda conn: artifacts.get(conn, digest))
        if found is None or found.content is None:
            raise Unprepared(FailureClass.PERMANENT, ErrorCode.ARTIFACT_MISSING)
        return found.content

    async def put(self, content: bytes, *, media_type: str, now_ms: int) -> str:
        """Store a downloaded image and return its SHA-256."""
        from execution.text.images import IMAGE_BYTES_MAX

        put = partial(artifacts.put, content=content, media_type=media_type, now_ms=now_ms, bytes_max=IMAGE_BYTES_MAX)
        return await self._store.transact(put, locks=())


class Closeable(Protocol):
    """An adapter that keeps connections."""

    async def aclose(self) -> None: ...


@dataclass(frozen=True, slots=True)
class ExternalSystems:
    """The ports, and the adapters to close when they are no longer needed."""

    ports: Ports
    connected: tuple[Closeable, ...]

    async def aclose(self) -> None:
        """Close all connections."""
        for system in self.connected:
            await system.aclose()


def worker_systems(at: Installation) -> ExternalSystems:
    """Build the adapters for a worker, and create the sandbox's tables if they are missing. Raises ConfigError."""
    if at.config.settings.sandbox.start:
        make_tables(at.config)
    never_block_this_loop()
    return build_adapters(at)


def build_adapters(at: Installation, *, requires_scripts: bool = False) -> ExternalSystems:
    """Build the adapters without creating anything. Each follows changes to its secrets. Raises ConfigError.

    A secret's script that has no value holds up only its adapter's calls, unless `requires_scripts` makes it an error.
    """
    config, settings, notify = at.config, at.config.settings, at.config.settings.notify
    building = config if requires_scripts else with_stand_ins(config)

    def with_secret_rotation[A](build: Callable[[], A], *secrets: SecretReader) -> A:
        return rotating_adapter(build, config.proxy_password, *secrets)

    sites = {
        name: with_secret_rotation(partial(_wordpress_adapter, building, name), partial(config.site_password, name))
        for name in settings.site
    }
    caches = {
        name: with_secret_rotation(
            partial(_cache_adapter, building, name, site.cloudflare), partial(config.cloudflare_token, name)
        )
        for name, site in settings.site.items()
        if site.cloudflare
    }
    webhooks = {
        name: with_secret_rotation(
            partial(webhook_adapter, building, at.clock, name),
            partial(config.webhook_url, name),
            partial(config.webhook_secret, name),
        )
        for name in notify
        if notify[name].is_webhook
    }
    services = {
        name: with_secret_rotation(partial(_service_adapter, building, name), partial(config.service_url, name))
        for name in settings.service
    }
    repository = publications = monitoring = None
    if settings.github:
        repository = with_secret_rotation(partial(github_adapter, building), config.github_token)
    if settings.publications:
        publications = with_secret_rotation(partial(_publications_adapter, building), config.publications_url)
    if settings.monitoring:
        monitoring = with_secret_rotation(
            partial(_monitoring_adapter, building), config.monitoring_url, config.monitoring_key
        )
    intents = {name: intent.ports() for name, intent in at.catalog.intents.items() if intent.ports}
    intents |= {f"propose_{name}": server.ports() for name, server in at.catalog.servers.items()}
    ports = SitePorts(
        artifacts=StoredArtifacts(at.store),
        wordpress=MappingProxyType(sites),
        browsers=MappingProxyType({name: sub_adapter(site, "browser") for name, site in sites.items()}),
        caches=MappingProxyType(caches),
        media=MappingProxyType({name: sub_adapter(site, "media") for name, site in sites.items()}),
        repository=repository,
        publications=publications,
        monitoring=monitoring,
        mail=with_secret_rotation(partial(mail_adapter, building, at.clock, settings.mail), config.mail_password)
        if settings.mail
        else None,
        recipients=MappingProxyType({name: found.recipients for name, found in notify.items() if found.recipients}),
        webhooks=OpenReceivers(config, webhooks),
        links=with_secret_rotation(lambda: PublicLinkChecker(network=config.network()))
        if config.settings.links.check
        else None,
        services=MappingProxyType(services),
        intents=MappingProxyType(intents),
        cipher=HomeCipher(config.home),
    )
    single = [system for system in (repository, publications, monitoring, *intents.values()) if system is not None]
    return ExternalSystems(ports, (*sites.values(), *caches.values(), *webhooks.values(), *services.values(), *single))


def _alert_systems(config: Config, clock: Clock) -> ExternalSystems:
    """Build only the adapters that deliver alerts, which need no journal. Raises ConfigError."""
    settings = config.settings
    lists = {name: settings.notify[name] for name in settings.alerts.notify}
    webhooks = {name: webhook_adapter(config, clock, name) for name, found in lists.items() if found.is_webhook}
    recipients = {name: found.recipients for name, found in lists.items() if found.recipients}
    ports = Ports(
        artifacts=cast(Artifacts, None),  # an alert has no stored content
        mail=mail_adapter(config, clock, settings.mail) if settings.mail and recipients else None,
        recipients=recipients,
        webhooks=webhooks,
    )
    return ExternalSystems(ports, tuple(webhooks.values()))


def build_page_checker(config: Config) -> PageStatusChecker:
    """Return a page checker for the configured sites. The caller closes it."""
    from adapters.web.page_status import PageStatusChecker
    from execution.articles.purge_urls import is_purge_entry

    urls = (url for site in config.settings.site.values() for url in (site.url, site.public_url))
    return PageStatusChecker((url for url in urls if is_purge_entry(url)), network=config.network())


def configured_secrets(config: Config) -> tuple[ConfigSecret, ...]:
    """Return all configured secrets, so that logs can redact them. Raises ConfigError.

    This starts the secrets' scripts. Those without a value yet are left out, and are redacted when they are used.
    """
    readers = (*config.secret_readers(), *(source.read for source in secret_sources(config)))
    found = []
    for read in readers:
        with suppress(SecretScriptError):
            found.append(read())
    return tuple(secret for secret in found if secret is not None)


def configured_bounds(timed: TimeBoundedSection, scale: float = 1.0) -> Bounds:
    """Return the configured time bounds. `scale` is 1 except in the sandbox."""
    return Bounds(
        max_run_s=None if timed.max_run_s is None else timed.max_run_s * scale,
        max_run_source=timed.max_run_source,
        incomplete_s=None if timed.incomplete_s is None else timed.incomplete_s * scale,
        incomplete_source=timed.incomplete_source,
        transit_s=timed.transit_s * scale,
        pause_s=timed.pause_s * scale,
        stale_s=timed.stale_s * scale,
        clock_s=timed.clock_s * scale,
    )


def _wordpress_adapter(config: Config, name: str) -> WordPressSite:
    from adapters.wordpress import WordPressSite

    site = config.settings.site[name]
    password = config.site_password(name).value
    plugin = site.key_strategy == "plugin"
    bounds = configured_bounds(site, time_scale_of(config.settings, site))
    try:
        return WordPressSite(
            site.url,
            site.user,
            password,
            bounds,
            plugin=plugin,
            own_posts_only=site.own_posts_only,
            post_types=site.post_types,
            custom_fields=site.custom_fields,
            public_url=site.public_url,
            image_hosts=site.image_hosts,
            reads_max=max(1, site.concurrent - 1),  # leaves room for a write
            network=config.network(),
        )
    except ValueError as error:
        where = f"{config.home / CONFIG_NAME}, [site.{name}]"
        raise ConfigError(where, str(error), "Correct the URL.") from None


def github_adapter(config: Config) -> GitHubRepository | None:
    """Return the GitHub adapter, if one is configured. Raises ConfigError."""
    from adapters.github import ArchiveSettings, GitHubRepository

    section = config.settings.github
    if section is None:
        return None
    scale = time_scale_of(config.settings, section)
    token = config.github_token().value
    try:
        archive = ArchiveSettings(
            owner=section.owner,
            repo=section.repo,
            base_branch=section.base_branch,
            folder=section.folder,
            author_name=section.author_name,
            author_email=section.author_email,
        )
        within_s = section.within_s * scale
        return GitHubRepository(
            section.url, token, archive, configured_bounds(section, scale), within_s=within_s, network=config.network()
        )
    except ValueError as error:
        raise ConfigError(f"{config.home / CONFIG_NAME}, [github]", str(error), "Correct the value.") from None


def _cache_adapter(config: Config, name: str, section: CloudflareSection) -> CloudflareCache:
    """Purges are verified only on hosts that the configuration names."""
    from adapters.web.cloudflare import CloudflareCache
    from adapters.web.public_pages import PublicPages
    from execution.articles.purge_urls import LIVE

    site, token = config.settings.site[name], config.cloudflare_token(name).value
    known = (site.url, site.public_url, *(entry for entry in section.purge if not entry.startswith(LIVE)))
    try:
        return CloudflareCache(
            section.zone,
            token,
            configured_bounds(section, time_scale_of(config.settings, section)),
            pages=PublicPages(tuple(filter(None, known)), network=config.network()) if section.verify else None,
            url=section.url,
            account_id=section.account_id,
            network=config.network(),
        )
    except ValueError as error:
        where = f"{config.home / CONFIG_NAME}, [site.{name}.cloudflare]"
        raise ConfigError(where, str(error), "Correct the URL.") from None


def make_tables(config: Config) -> None:
    """Create missing tables in the business databases. Raises ConfigError."""
    from adapters.business_tables.monitoring import SqlMonitoring
    from adapters.business_tables.provisioning import SqlServices
    from adapters.business_tables.publications import SqlPublications

    settings = config.settings
    if settings.publications is not None:
        _create_table(
            config,
            "publications",
            _sql_adapter(config, "publications", config.publications_url(), SqlPublications, None),
        )
    if settings.monitoring is not None and settings.monitoring.kind == "sql":
        _create_table(
            config, "monitoring", _sql_adapter(config, "monitoring", config.monitoring_url(), SqlMonitoring, None)
        )
    for name in settings.service:
        _create_table(
            config,
            f"service.{name}",
            _sql_adapter(config, f"service.{name}", config.service_url(name), SqlServices, None),
        )


def _create_table(config: Config, section: str, table: SqlPublications | SqlMonitoring | SqlServices) -> None:
    from adapters.business_tables.errors import advice_for_code, cause_error_code

    try:
        table.create_table()
    except Unprepared as error:
        where = f"{config.home / CONFIG_NAME}, [{section}]"
        code = cause_error_code(error)
        raise ConfigError(where, f"the tables could not be created: {code}", advice_for_code(code, section)) from None


def _sql_adapter[Sql: ("SqlPublications", "SqlMonitoring", "SqlServices")](
    config: Config, section: str, url: ConfigSecret, made: Callable[..., Sql], bounds: Bounds | None
) -> Sql:
    """Build a SQL adapter. Raises ConfigError if the URL is invalid."""
    try:
        return made(url.value, bounds=bounds)
    except ValueError as error:
        fix = "Use SQLAlchemy's form: sqlite:////path/to/file.db, or postgresql+psycopg://user@host/database."
        raise ConfigError(f"{config.home / CONFIG_NAME}, [{section}].url", str(error), fix) from None


def _publications_adapter(config: Config) -> SqlPublications | None:
    from adapters.business_tables.publications import SqlPublications

    section = config.settings.publications
    if section is None:
        return None
    bounds = None if section.max_run_s is None else configured_bounds(section, time_scale_of(config.settings, section))
    return _sql_adapter(config, "publications", config.publications_url(), SqlPublications, bounds)


def _service_adapter(config: Config, name: str) -> SqlServices:
    from adapters.business_tables.provisioning import SqlServices

    section = config.settings.service[name]
    bounds = None if section.max_run_s is None else configured_bounds(section, time_scale_of(config.settings, section))
    return _sql_adapter(config, f"service.{name}", config.service_url(name), SqlServices, bounds)


def _monitoring_adapter(config: Config) -> SqlMonitoring | Healthchecks | None:
    from adapters.business_tables.monitoring import SqlMonitoring
    from adapters.web.healthchecks import Healthchecks

    section = config.settings.monitoring
    if section is None:
        return None
    bounds = configured_bounds(section.with_assumed_bounds, time_scale_of(config.settings, section))
    key = config.monitoring_key()
    if key is None:
        own = None if section.max_run_s is None else bounds
        return _sql_adapter(config, "monitoring", config.monitoring_url(), SqlMonitoring, own)
    try:
        return Healthchecks(
            config.monitoring_url().value,
            key.value,
            bounds,
            network=config.network(),
            channels=section.channels,
            checks_max=section.checks_max,
            share=section.check_pages,
        )
    except ValueError as error:
        raise ConfigError(f"{config.home / CONFIG_NAME}, [monitoring]", str(error), "Correct the URL.") from None


def webhook_adapter(config: Config, clock: Clock, name: str) -> WebhookEndpoint:
    """Return the receiver of a notification list, with its present URL and secret. Raises ConfigError."""
    section = config.settings.notify[name]
    bounds, secret = (
        configured_bounds(section, time_scale_of(config.settings, section)),
        config.webhook_secret(name).value,
    )
    try:
        return WebhookEndpoint(
            config.webhook_url(name).value,
            secret,
            bounds,
            lambda: clock.now_ms() / 1000,
            private=section.private,
            body_format=section.format,
            health_path=section.health_path,
            network=config.network(),
        )
    except ValueError as error:
        raise ConfigError(f"{config.home / CONFIG_NAME}, [notify.{name}]", str(error), "Correct the value.") from None


def mail_adapter(config: Config, clock: Clock, section: MailSection) -> SmtpMail:
    """Return the relay of `[mail]`, with its present password. Raises ConfigError."""
    from adapters.notify.mail import SmtpMail, SmtpSecurity

    where = f"{config.home / CONFIG_NAME}, [mail]"
    ca_file = str(config.path(section.ca_file)) if section.ca_file else None
    try:
        return SmtpMail(
            section.host,
            section.port,
            section.sender,
            bounds=configured_bounds(section, time_scale_of(config.settings, section)),
            security=SmtpSecurity(section.tls),
            login=_mail_login(config, clock, section),
            client_name=section.client_name or "",
            ca_file=ca_file,
        )
    except OSError:
        raise ConfigError(where, f"no certificate can be read from {ca_file}", "Set ca_file to a PEM file.") from None
    except ValueError as error:
        raise ConfigError(where, str(error), "Correct the value.") from None


def _mail_login(config: Config, clock: Clock, section: MailSection) -> SmtpLogin | None:
    from adapters.notify.mail import SmtpLogin

    password, tokens = config.mail_password(), None
    if not section.user or password is None:
        return None
    if oauth := section.oauth:
        tokens = AccessTokens(
            oauth.token_url, oauth.client_id, password.value, oauth.scope, clock.boot_s, network=config.network()
        )
    return SmtpLogin(username=section.user, password=password.value, xoauth2=section.auth == "xoauth2", tokens=tokens)
