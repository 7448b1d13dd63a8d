"""Checks rules that span several configuration keys, without any I/O.

Only rules that concern every process are here. The format of a secret, for example, is checked when its adapter is
built.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from pydantic import ValidationError

from capabilities.identifiers import is_segment
from execution.text.timestamps import InvalidTimestamp, zone_named
from server.configuration.listeners import ConsoleSection, HttpSection, ListenerSection
from server.configuration.policy import places_lacking_approvers
from server.configuration.settings import CloudflareSection, NotifyList, Settings, TimeBoundedSection
from server.configuration.urls import contains_url_with_password, is_safe_url
from server.configuration.windows import UnusableWindow, parse_window, permanently_frozen_sites

RESERVED_INTENTS: Final = frozenset(
    {"publish", "withdraw", "provision", "provisioning", "query", "article", "site", "slug", "service", "command"}
)
"""An intent's name is used in its tool, keys and resources, where these words already have a meaning."""


@dataclass(frozen=True, slots=True)
class ConfigProblem:
    """One thing that is wrong: `where` is the key, `fix` what to do."""

    where: str
    problem: str
    fix: str


def find_problems(settings: Settings) -> Iterator[ConfigProblem]:
    """Everything wrong, the most general first."""
    yield from _name_problems(settings)
    if invalid := list(_intent_problems(settings)):
        yield from invalid
        return  # the other rules read the places
    for name, site in settings.site.items():
        if site.timezone:
            yield from _time_zone_problems(site.timezone, f"site.{name}.timezone")
        if site.public_url and "{slug}" not in site.public_url:
            fix = "Put {slug} where the article's slug goes, or remove public_url."
            yield ConfigProblem(f"site.{name}.public_url", "the URL has no {slug} placeholder", fix)
    if settings.engine.time_scale != 1.0 and not settings.sandbox.start:
        fix = "Remove time_scale, or set [sandbox] start = true: it is for demonstrations only."
        yield ConfigProblem("engine.time_scale", "allowed only with the sandbox", fix)
    if settings.engine.renew_s >= settings.engine.lease_s:
        yield ConfigProblem("engine.renew_s", "must be less than lease_s", "Set it to a third of lease_s.")
    yield from _trace_problems(settings)
    yield from _http_problems(settings.http)
    yield from _listener_problems(settings.metrics, "metrics")
    yield from _console_problems(settings.console)
    if settings.token_endpoint.enabled:
        yield from _token_endpoint_problems(settings)
    for name, site in settings.site.items():
        if site.cloudflare is not None:
            yield from _purge_problems(site.cloudflare, f"site.{name}.cloudflare")
    for name, found in settings.notify.items():
        yield from _notify_list_problems(found, f"notify.{name}")
    yield from _mail_login_problems(settings)
    yield from _service_problems(settings)
    yield from _notification_problems(settings)
    yield from _operator_problems(settings)
    yield from _client_problems(settings)
    yield from _policy_problems(settings)
    yield from _password_problems(settings)
    for where, timed in _time_bounded_sections(settings):
        yield from _time_bound_problems(timed, where)


def _name_problems(settings: Settings) -> Iterator[ConfigProblem]:
    named = [("gateway.tenant", settings.gateway.tenant)]
    named += [(f"site.{name}", name) for name in settings.site]
    named += [(f"service.{name}", name) for name in settings.service]
    named += [(f"intent.{name}.{place}", place) for name, found in settings.intent.items() for place in found.tables()]
    named += [(f"notify.{name}", name) for name in settings.notify]
    named += [(f"operator.{name}", name) for name in settings.operator]
    named += [(f"client.{name}", name) for name in settings.client]
    fix = "Use 1 to 64 characters from a-z, 0-9, '.', '_' and '-', starting with a letter or digit."
    yield from (ConfigProblem(where, "invalid name", fix) for where, name in named if not is_segment(name))


def _trace_problems(settings: Settings) -> Iterator[ConfigProblem]:
    known = sorted({*settings.intent, "wordpress", "github", "cloudflare", "monitoring", "webhook"})
    for name in settings.traces.send_to:
        if name not in known:
            yield ConfigProblem("traces.send_to", f'there is no system "{name}"', f"Use one of: {', '.join(known)}.")


def _intent_problems(settings: Settings) -> Iterator[ConfigProblem]:
    for name, section in settings.intent.items():
        if name in RESERVED_INTENTS:
            fix = "Rename the intent. Publishing is enabled by [site.NAME] and SQL provisioning by [service.NAME]."
            yield ConfigProblem(f"intent.{name}", "this name is reserved", fix)
        if section.for_site is not None and (section.for_site not in settings.site or section.tables()):
            fix = f"Name one [site.NAME], and give [intent.{name}] no tables. If the site is gone, delete the section."
            yield ConfigProblem(f"intent.{name}.for_site", "it must name a site, as the intent's only place", fix)
        if section.for_system is not None:
            target = settings.intent.get(section.for_system)
            if target is None or target.for_system or target.for_site or target.tables() or section.tables():
                fix = "Name an [intent.NAME] without tables or a `for_` key. If it is gone, delete this section."
                yield ConfigProblem(f"intent.{name}.for_system", "it must name another system with one place", fix)
        for place in section.tables():
            try:
                section.place(place)
            except ValidationError as error:
                first = error.errors()[0]
                yield ConfigProblem(f"intent.{name}.{place}.{first['loc'][0]}", first["msg"], "Correct the value.")
        if contains_url_with_password(section.model_dump_json(indent=0)):
            fix = "Declare that setting as a secret, and set it with KEY_file or KEY_env."
            yield ConfigProblem(f"intent.{name}", "a URL contains a password", fix)


def _service_problems(settings: Settings) -> Iterator[ConfigProblem]:
    for name, section in settings.service.items():
        if name in settings.site:
            fix = "Rename the service. Freezes, limits and keys refer to sites and services by name."
            yield ConfigProblem(f"service.{name}", "a site already has this name", fix)
        where = (section.url, section.url_file, section.url_env)
        others = (o for o, found in settings.service.items() if (found.url, found.url_file, found.url_env) == where)
        if next(others) != name:
            fix = "Give each service its own database or schema, so that a token for one cannot reach the other."
            yield ConfigProblem(f"service.{name}", "another service has the same tables", fix)
        if section.welcome is not None and settings.mail is None:
            yield ConfigProblem(
                f"service.{name}.welcome", "no mail relay is configured", "Add [mail], or remove the welcome section."
            )


def _notification_problems(settings: Settings) -> Iterator[ConfigProblem]:
    lists = ", ".join(sorted(settings.notify)) or "(none is configured)"
    for where, told in (("audit", settings.audit.notify), ("alerts", settings.alerts.notify)):
        for name in sorted(set(told) - set(settings.notify)):
            fix = f"Add [notify.{name}], or use one of: {lists}."
            yield ConfigProblem(f"{where}.notify", f"notification list {name} does not exist", fix)


def _operator_problems(settings: Settings) -> Iterator[ConfigProblem]:
    for name, section in settings.operator.items():
        if section.model_fields_set.isdisjoint(("key", "passkeys")):
            fix = (
                "Add the public key, or delete the section and invite them with the same roles and limits: "
                "see `remit people invite --help`."
            )
            yield ConfigProblem(f"operator.{name}.key", "the operator has no key or passkey", fix)


def _client_problems(settings: Settings) -> Iterator[ConfigProblem]:
    for name, section in settings.client.items():
        if bool(section.public_key_file) == bool(section.secret_sha256):
            fix = "Set exactly one of public_key_file and secret_sha256."
            yield ConfigProblem(f"client.{name}", "needs either a key or a secret", fix)


def _policy_problems(settings: Settings) -> Iterator[ConfigProblem]:
    for name in places_lacking_approvers(settings):
        fix = "Add another [operator.NAME] with the approve role. At high risk, the token's issuer cannot approve."
        yield ConfigProblem("policy", f"too few operators can approve proposals for {name}", fix)
    found = tuple(_window_problems(settings))
    yield from found
    for name in permanently_frozen_sites(settings) if not found else ():
        yield ConfigProblem(
            "window", f"the freeze windows for {name} cover the whole week", "Leave some time between the windows."
        )


def _window_problems(settings: Settings) -> Iterator[ConfigProblem]:
    places = settings.places()
    known = ", ".join(sorted(places)) or "(none is configured)"
    for number, section in enumerate(settings.window):
        if section.site is not None and section.site not in places:
            yield ConfigProblem(f"window.{number}.site", f"site {section.site} does not exist", f"Use one of: {known}.")
        try:
            parse_window(section)
        except UnusableWindow as error:
            yield ConfigProblem(f"window.{number}.{error.key}", str(error), error.fix)


def _password_problems(settings: Settings) -> Iterator[ConfigProblem]:
    fix = "Save the URL in a file with mode 0600, and replace url with url_file."
    urls = {f"service.{name}": section.url for name, section in settings.service.items()}
    urls |= {"publications": settings.publications.url} if settings.publications else {}
    urls |= {"monitoring": settings.monitoring.url} if settings.monitoring else {}
    for where, url in urls.items():
        if contains_url_with_password(url or ""):
            yield ConfigProblem(f"{where}.url", "the URL contains a password", fix)


def _time_zone_problems(name: str, where: str) -> Iterator[ConfigProblem]:
    try:
        zone_named(name)
    except InvalidTimestamp as error:
        yield ConfigProblem(where, str(error), "Use an IANA time zone name, such as Europe/Berlin.")


def _console_problems(section: ConsoleSection) -> Iterator[ConfigProblem]:
    yield from _listener_problems(section, "console")
    if not section.local and section.public_url is None:
        fix = "Set it to the URL of a TLS reverse proxy, or listen on 127.0.0.1."
        yield ConfigProblem("console.public_url", "required, because browsers can log in and sign only over TLS", fix)


def _listener_problems(section: ListenerSection, where: str) -> Iterator[ConfigProblem]:
    if not section.local and not section.hosts():
        fix = 'List the host names that clients use, for example allowed_hosts = ["remit.example.org"].'
        yield ConfigProblem(f"{where}.allowed_hosts", "required when host is not a loopback address", fix)
    if any("*" in entry.removesuffix(":*") for entry in (*section.allowed_hosts, *section.allowed_origins)):
        fix = "List each host and origin in full. Only the port may be a wildcard (:*)."
        yield ConfigProblem(f"{where}.allowed_hosts", "wildcards are not allowed", fix)


def _http_problems(section: HttpSection) -> Iterator[ConfigProblem]:
    yield from _listener_problems(section, "http")
    if section.public_url is not None and not is_safe_url(section.public_url):
        fix = "Use an https:// URL without a password or query. http:// is allowed only for loopback addresses."
        yield ConfigProblem("http.public_url", "tokens cannot be sent safely to this URL", fix)


def _token_endpoint_problems(settings: Settings) -> Iterator[ConfigProblem]:
    """Check the advertised URLs, which clients compare with the ones they connected to."""
    section, gateway = settings.token_endpoint, settings.gateway
    yield from _listener_problems(section, "token_endpoint")
    if not is_safe_url(section.url()) or urlsplit(section.url()).path:
        fix = "Use https://host or https://host:port; http:// only for a loopback address."
        yield ConfigProblem("token_endpoint.public_url", "invalid token endpoint URL", fix)
    if settings.connectors.enabled and settings.console.link() is None:
        fix = "Set [console] enabled = true with a fixed port, or set [console] public_url."
        yield ConfigProblem("connectors.enabled", "connectors need the console, where an operator gives consent", fix)
    if settings.http.url() and all(".remit.invalid/" in name for name in (gateway.issuer, gateway.audience)):
        return  # a new home's placeholders are never advertised, and keeping them keeps its agents' tokens valid
    if gateway.issuer != section.url():
        fix = f'Set [gateway] issuer = "{section.url()}". Tokens with the old issuer will be refused.'
        yield ConfigProblem("gateway.issuer", "must equal the URL of the token endpoint", fix)
    if gateway.audience != settings.http.url():
        fix = f'Set [gateway] audience = "{settings.http.url() or "https://… (as in [http] public_url)"}".'
        yield ConfigProblem("gateway.audience", "must equal the URL that clients use for this gateway", fix)


def _purge_problems(section: CloudflareSection, where: str) -> Iterator[ConfigProblem]:
    """Reject purge settings that would otherwise fail only after publication."""
    from execution.articles.purge_urls import BATCHES_MAX, LIVE, is_purge_entry, max_batch_count

    for entry in section.purge:
        if not is_purge_entry(entry):
            fix = f"Use a full http(s) URL, or {LIVE} with an optional suffix."
            yield ConfigProblem(f"{where}.purge", "an entry is not a URL", fix)
    if section.batch > section.plan_limit:
        fix = "Lower batch, or raise plan_limit if your Cloudflare plan allows more."
        yield ConfigProblem(f"{where}.batch", f"the plan allows {section.plan_limit} URLs per request", fix)
    wanted = max_batch_count(section.purge, section.batch)
    if wanted > BATCHES_MAX:
        fix = f"List fewer URLs, or raise batch. An entry with {LIVE} counts twice, for the old and the new URL."
        yield ConfigProblem(f"{where}.purge", f"needs {wanted} requests, and the limit is {BATCHES_MAX}", fix)


def _notify_list_problems(found: NotifyList, where: str) -> Iterator[ConfigProblem]:
    if bool(found.recipients) == found.is_webhook:
        fix = "Set recipients for an email list, or url and secret_file for a webhook."
        yield ConfigProblem(where, "needs either recipients or a URL, but not both", fix)
    if sum(source is not None for source in (found.url, found.url_file, found.url_env)) > 1:
        yield ConfigProblem(where, "the URL is set more than once", "Keep only one of url, url_file and url_env.")
    if found.recipients and (found.format != "standard" or found.health_path):
        yield ConfigProblem(where, "format and health_path apply only to webhooks", "Remove them from this email list.")


def _mail_login_problems(settings: Settings) -> Iterator[ConfigProblem]:
    mail = settings.mail
    if mail is not None and mail.auth == "xoauth2" and not mail.user:
        yield ConfigProblem("mail.user", "an XOAUTH2 login needs a user", "Set user to the address of the mailbox.")
    if mail is not None and mail.oauth is not None and mail.auth != "xoauth2":
        yield ConfigProblem(
            "mail.oauth", "this section is not used for password logins", 'Set auth = "xoauth2" in [mail].'
        )


def _time_bound_problems(timed: TimeBoundedSection, where: str) -> Iterator[ConfigProblem]:
    for key in ("max_run", "incomplete"):
        if getattr(timed, f"{key}_s") is not None and not getattr(timed, f"{key}_source"):
            fix = f'Set {key}_source to what enforces the limit, for example "php-fpm request_terminate_timeout".'
            yield ConfigProblem(f"{where}.{key}_s", f"{key}_source is missing", fix)


def _time_bounded_sections(settings: Settings) -> Iterator[tuple[str, TimeBoundedSection]]:
    yield from ((f"site.{name}", site) for name, site in settings.site.items())
    yield from ((f"site.{name}.cloudflare", site.cloudflare) for name, site in settings.site.items() if site.cloudflare)
    yield from ((f"service.{name}", section) for name, section in settings.service.items())
    single: dict[str, TimeBoundedSection | None] = {
        "github": settings.github,
        "publications": settings.publications,
        "monitoring": settings.monitoring,
        "mail": settings.mail,
    }
    yield from ((name, section) for name, section in single.items() if section is not None)
    yield from ((f"notify.{name}", found) for name, found in settings.notify.items())
