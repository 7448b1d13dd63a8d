"""What a well-formed configuration can still have wrong: rules between its parts. Pure; `server.configuration.loader`
tells people.

Only what concerns every process is checked here. What an adapter alone knows (a secret's form, a reachable address) is
refused where the adapter is made.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from capabilities.identifiers import is_segment
from execution.sagas.publishing.purge_urls import BATCHES_MAX, LIVE, batches_at_most, is_entry
from execution.text.timestamps import NotAMoment, zone_named
from server.configuration.listeners import LOOPBACK, ConsoleSection, HttpSection, ListenerSection
from server.configuration.policy import beyond_approval
from server.configuration.settings import CloudflareSection, NotifyList, Settings, Timed
from server.configuration.windows import UnusableWindow, never_open, window_of

_PASSWORD_IN_URL: Final = re.compile(r"://[^/@:\s]*:[^/@\s]+@")


@dataclass(frozen=True, slots=True)
class Problem:
    """One thing that is wrong: `where` is the key, `fix` what to do."""

    where: str
    problem: str
    fix: str


def problems(settings: Settings) -> Iterator[Problem]:
    """Everything wrong, the most general first."""
    yield from _names(settings)
    for name, site in settings.site.items():
        if site.timezone:
            yield from _zone(site.timezone, f"site.{name}.timezone")
    if settings.engine.time_scale != 1.0 and not settings.sandbox.start:
        fix = "Remove time_scale, or set [sandbox] start = true: it is for demonstrations only."
        yield Problem("engine.time_scale", "real systems cannot be hurried", fix)
    if settings.engine.renew_s >= settings.engine.lease_s:
        yield Problem("engine.renew_s", "a lease must outlast its renewal", "Set it to a third of lease_s.")
    for name, site in settings.site.items():
        if site.public_url and "{slug}" not in site.public_url:
            fix = "Write {slug} where an article's own part stands, or leave public_url out."
            yield Problem(f"site.{name}.public_url", "every article would have the same address", fix)
    yield from _http(settings.http)
    yield from _listener(settings.metrics, "metrics")
    yield from _console(settings.console)
    if settings.token_endpoint.enabled:
        yield from _token_endpoint(settings)
    for name, site in settings.site.items():
        if site.cloudflare is not None:
            yield from _purge(site.cloudflare, f"site.{name}.cloudflare")
    for name, found in settings.notify.items():
        yield from _list(found, f"notify.{name}")
    yield from _mail_login(settings)
    yield from _services(settings)
    yield from _told(settings)
    yield from _policy(settings)
    yield from _passwords(settings)
    for where, timed in _timed(settings):
        yield from _limits(timed, where)


def _names(settings: Settings) -> Iterator[Problem]:
    named = [("gateway.tenant", settings.gateway.tenant)]
    named += [(f"site.{name}", name) for name in settings.site]
    named += [(f"service.{name}", name) for name in settings.service]
    named += [(f"notify.{name}", name) for name in settings.notify]
    named += [(f"operator.{name}", name) for name in settings.operator]
    named += [(f"client.{name}", name) for name in settings.client]
    fix = "Use 1 to 64 characters out of a-z, 0-9, '.', '_' and '-', the first a letter or digit."
    yield from (Problem(where, "not a usable name", fix) for where, name in named if not is_segment(name))


def _services(settings: Settings) -> Iterator[Problem]:
    for name, section in settings.service.items():
        if name in settings.site:
            fix = "Give it a name of its own: freezes, limits and keys go by it."
            yield Problem(f"service.{name}", "a site has that name already", fix)
        where = (section.url, section.url_file, section.url_env)
        others = (o for o, found in settings.service.items() if (found.url, found.url_file, found.url_env) == where)
        if next(others) != name:
            fix = "Give each a database of its own, or a schema: one token must not reach what another is for."
            yield Problem(f"service.{name}", "another service has the same tables", fix)
        if section.welcome is not None and settings.mail is None:
            yield Problem(f"service.{name}.welcome", "nothing sends it", "Add [mail], or leave the welcome out.")


def _told(settings: Settings) -> Iterator[Problem]:
    lists = ", ".join(sorted(settings.notify)) or "(none is configured)"
    for where, told in (("audit", settings.audit.notify), ("alerts", settings.alerts.notify)):
        for name in sorted(set(told) - set(settings.notify)):
            fix = f"Add [notify.{name}], or use one of: {lists}."
            yield Problem(f"{where}.notify", f"there is no list {name}", fix)


def _policy(settings: Settings) -> Iterator[Problem]:
    for name in beyond_approval(settings):
        fix = "Add another [operator.NAME] with the role approve: at high risk whoever issues tokens does not approve."
        yield Problem("policy", f"nobody could approve what is proposed for {name}", fix)
    found = tuple(_unusable(settings))
    yield from found
    for name in never_open(settings) if not found else ():
        yield Problem("window", f"nothing would ever go live on {name}", "Leave some time between the windows.")


def _unusable(settings: Settings) -> Iterator[Problem]:
    places = {*settings.site, *settings.service}
    known = ", ".join(sorted(places)) or "(none is configured)"
    for number, section in enumerate(settings.window):
        if section.site is not None and section.site not in places:
            yield Problem(f"window.{number}.site", f"there is no site {section.site}", f"Use one of: {known}.")
        try:
            window_of(section)
        except UnusableWindow as error:
            yield Problem(f"window.{number}.{error.key}", str(error), error.fix)


def _passwords(settings: Settings) -> Iterator[Problem]:
    fix = "Put the whole URL into a file of mode 0600 and name it: url_file."
    urls = {f"service.{name}": section.url for name, section in settings.service.items()}
    urls |= {"publications": settings.publications.url} if settings.publications else {}
    urls |= {"monitoring": settings.monitoring.url} if settings.monitoring else {}
    for where, url in urls.items():
        if _PASSWORD_IN_URL.search(url or ""):
            yield Problem(f"{where}.url", "a password has no place in the configuration", fix)


def _zone(name: str, where: str) -> Iterator[Problem]:
    try:
        zone_named(name)
    except NotAMoment as error:
        yield Problem(where, str(error), "Use a name of the IANA time zone database.")


def _console(section: ConsoleSection) -> Iterator[Problem]:
    yield from _listener(section, "console")
    if not section.local and section.public_url is None:
        fix = "Put a front with TLS before it and name its address here, or listen on 127.0.0.1."
        yield Problem("console.public_url", "browsers keep a session and sign only over TLS", fix)


def _listener(section: ListenerSection, where: str) -> Iterator[Problem]:
    if not section.local and not section.hosts():
        fix = 'List under which names clients reach it, for example allowed_hosts = ["remit.example.org"].'
        yield Problem(f"{where}.allowed_hosts", "missing for an address that others can reach", fix)
    if any("*" in entry.removesuffix(":*") for entry in (*section.allowed_hosts, *section.allowed_origins)):
        fix = "Spell every host and origin out; only a port may be any (:*)."
        yield Problem(f"{where}.allowed_hosts", "a wildcard", fix)


def _http(section: HttpSection) -> Iterator[Problem]:
    yield from _listener(section, "http")
    if section.public_url is not None and not is_safe_url(section.public_url):
        fix = "Use https://…; http:// only for a loopback address."
        yield Problem("http.public_url", "not an address to send a token to", fix)


def _token_endpoint(settings: Settings) -> Iterator[Problem]:
    """A client compares the names that it is told with the addresses that it used."""
    section, gateway = settings.token_endpoint, settings.gateway
    yield from _listener(section, "token_endpoint")
    if not is_safe_url(section.url()) or urlsplit(section.url()).path:
        fix = "Use https://host or https://host:port; http:// only for a loopback address."
        yield Problem("token_endpoint.public_url", "not an address to fetch tokens from", fix)
    if gateway.issuer != section.url():
        fix = f'Set [gateway] issuer = "{section.url()}"; tokens of the old name are refused from then on.'
        yield Problem("gateway.issuer", "not the address of the token endpoint", fix)
    if gateway.audience != settings.http.url():
        fix = f'Set [gateway] audience = "{settings.http.url() or "https://… (as in [http] public_url)"}".'
        yield Problem("gateway.audience", "not the address under which clients reach this gateway", fix)


def is_safe_url(url: str) -> bool:
    """Whether a token may be sent there: over TLS, or within this machine; no password, query or fragment in it."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        return False
    plain = parts.username is None and parts.password is None and not parts.query and not parts.fragment
    secure = parts.scheme == "https" or (parts.scheme == "http" and parts.hostname in LOOPBACK)
    return plain and secure and bool(parts.hostname) and url.isascii() and url.isprintable() and " " not in url


def _purge(section: CloudflareSection, where: str) -> Iterator[Problem]:
    """What could only fail once an article is out is refused here."""
    for entry in section.purge:
        if not is_entry(entry):
            fix = f"Write whole http(s) addresses, or {LIVE} with what may follow it."
            yield Problem(f"{where}.purge", "not an address", fix)
    if section.batch > section.plan_limit:
        fix = "Lower batch, or raise plan_limit to what one request may name on your plan."
        yield Problem(f"{where}.batch", f"the plan allows {section.plan_limit} addresses in one request", fix)
    wanted = batches_at_most(section.purge, section.batch)
    if wanted > BATCHES_MAX:
        fix = f"Name fewer addresses, or raise batch: an entry with {LIVE} counts twice, for the version before."
        yield Problem(f"{where}.purge", f"{wanted} requests, and a publication makes at most {BATCHES_MAX}", fix)


def _list(found: NotifyList, where: str) -> Iterator[Problem]:
    if bool(found.recipients) == found.is_webhook:
        fix = "Give it recipients (addresses of people), or a url with a secret_file (a receiver of webhooks)."
        yield Problem(where, "not one kind of list", fix)
    if sum(source is not None for source in (found.url, found.url_file, found.url_env)) > 1:
        yield Problem(where, "the URL is set more than once", "Keep only one of url, url_file and url_env.")
    if found.recipients and (found.format != "standard" or found.health_path):
        yield Problem(where, "format and health_path apply only to webhooks", "Remove them from this email list.")


def _mail_login(settings: Settings) -> Iterator[Problem]:
    mail = settings.mail
    if mail is not None and mail.auth == "xoauth2" and not mail.user:
        yield Problem("mail.user", "an XOAUTH2 login needs a user", "Set user to the address of the mailbox.")
    if mail is not None and mail.oauth is not None and mail.auth != "xoauth2":
        yield Problem("mail.oauth", "this section is not used for password logins", 'Set auth = "xoauth2" in [mail].')


def _limits(timed: Timed, where: str) -> Iterator[Problem]:
    for key in ("max_run", "incomplete"):
        if getattr(timed, f"{key}_s") is not None and not getattr(timed, f"{key}_source"):
            fix = f'Say in {key}_source who enforces that limit, for example "php-fpm request_terminate_timeout".'
            yield Problem(f"{where}.{key}_s", "a limit without a source", fix)


def _timed(settings: Settings) -> Iterator[tuple[str, Timed]]:
    yield from ((f"site.{name}", site) for name, site in settings.site.items())
    yield from ((f"site.{name}.cloudflare", site.cloudflare) for name, site in settings.site.items() if site.cloudflare)
    yield from ((f"service.{name}", section) for name, section in settings.service.items())
    single: dict[str, Timed | None] = {
        "github": settings.github,
        "publications": settings.publications,
        "monitoring": settings.monitoring,
        "mail": settings.mail,
    }
    yield from ((name, section) for name, section in single.items() if section is not None)
    yield from ((f"notify.{name}", found) for name, found in settings.notify.items())
