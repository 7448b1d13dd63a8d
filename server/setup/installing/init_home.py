"""Creates a home with its configuration, keys, first operator and empty journal, for the sandbox or a real site.

The home is built in a temporary directory and renamed into place, so a crash or power cut cannot leave half of one.
Nothing is overwritten, and the files are private to the current user.
"""

import asyncio
import os
import shutil
import socket
import tempfile
import zlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import tomlkit

from _remit import platform
from adapters.http.network import NetworkSettings
from adapters.wordpress.detection import DetectedSite
from adapters.wordpress.plugin import PLUGIN
from adapters.wordpress.plugin.archive import write_archive
from capabilities.errors import KeyFileError
from capabilities.identifiers import is_segment
from capabilities.jwks import KeySet, write_key_set
from capabilities.keyfile import create_private_file, sync_to_disk
from capabilities.keys import generate_operator_key, generate_signing_key, next_kid, save_private_key
from execution.ports import Clock, IdGenerator
from execution.store import incarnation as meta
from execution.store.drivers.engine import display_name
from execution.store.errors import StoreError, StoreUnusable
from execution.store.opening import open_store
from server.configuration.loader import CONFIG_NAME, DATABASE_NAME, read_database_url
from server.configuration.settings import DatabaseSection
from server.configuration.urls import has_password
from server.intents.sharing import ensure_key
from server.jobs.journal.checkpoints import make_key
from server.runtime.connections.database_clock import journal_clock
from server.setup.backup.recovery_key import REQUIRED_MARKER

UMASK: Final = 0o077
UNVERSIONED: Final = "*\n"
"""Keys and secrets are never committed, neither from here nor from a copy."""
TENANT_DEFAULT: Final = "local"
PORTS: Final = range(20_000, 32_768)
"""Below the ephemeral range, so that outgoing connections cannot take a port chosen at `init`."""
SANDBOX_USER: Final = "editor1"
SANDBOX_SECRET: Final = "sandbox-editor1"  # noqa: S105 (protects nothing: the stand-in listens on loopback)
SANDBOX_TOKENS: Final = {"cloudflare": "sandbox-cloudflare", "github": "sandbox-github"}
SANDBOX_WEBHOOK: Final = "whsec_c2FuZGJveC13ZWJob29rLXNlY3JldC0wMDAx"
SANDBOX_ZONE: Final = "023e105f4ecef8ad9ca31a8372d0c353"


class HomeExists(Exception):
    """The folder is not empty and was left unchanged."""


class HomeUnusable(Exception):
    """The folder cannot be created, for the reason given. Nothing was left behind."""


@dataclass(frozen=True, slots=True)
class HomeNames:
    """The names used in a new home's configuration."""

    tenant: str
    operator: str


@dataclass(frozen=True, slots=True, kw_only=True)
class WordPressAccount:
    """A tested account, and the `name` by which agents refer to its site."""

    name: str
    site: DetectedSite
    user: str
    password: str = field(repr=False)
    network: NetworkSettings
    own_posts_only: bool = False
    read_drafts: bool = False
    notes: tuple[str, ...] = ()

    def settings(self) -> dict[str, object]:
        """Return the site's table in remit.toml, without the password and the defaults."""
        values = {
            "url": self.site.url,
            "user": self.user,
            "public_url": self.site.public_url,
            "timezone": self.site.timezone,
            "key_strategy": "plugin" if self.site.plugin else "",
            "own_posts_only": self.own_posts_only,
            "read_drafts": self.read_drafts,
        }
        return {key: value for key, value in values.items() if value}


@dataclass(frozen=True, slots=True, kw_only=True)
class NewHome:
    """The result of creating a home."""

    home: Path
    installation_id: str
    tenant: str
    operator: str
    operator_key: Path
    issuer_key: Path
    journal: str = ""
    """The name of the database, without its password."""


def create_home(
    home: Path,
    *,
    clock: Clock,
    ids: IdGenerator,
    tenant: str = TENANT_DEFAULT,
    operator: str | None = None,
    database: DatabaseSection | None = None,
    wordpress: WordPressAccount | None = None,
    sandbox: bool = True,
) -> NewHome:
    """Create a home, with its journal in SQLite or in the PostgreSQL `database`.

    Without `wordpress` and `sandbox`, it has no site and serves only the intents that are added to it.

    Raises HomeExists, HomeUnusable if the folder cannot be created, and ConfigError or StoreError for `database`.
    """
    check_unused(home)
    before = os.umask(UMASK)
    try:
        return _create_or_clean_up(
            home, clock, ids, HomeNames(tenant, operator or login_name()), database, wordpress, sandbox
        )
    except OSError as error:
        raise HomeUnusable(error.strerror or "failed") from None
    except KeyFileError as error:
        raise HomeUnusable(str(error.code)) from None
    except StoreError as error:
        if database is not None:
            raise
        raise HomeUnusable(error.what) from None
    finally:
        os.umask(before)


def check_unused(home: Path) -> None:
    """Raise HomeExists unless the folder is missing or empty."""
    if home.exists() and (not home.is_dir() or any(home.iterdir())):
        raise HomeExists(str(home))


def _create_or_clean_up(
    home: Path,
    clock: Clock,
    ids: IdGenerator,
    names: HomeNames,
    database: DatabaseSection | None,
    wordpress: WordPressAccount | None,
    sandbox: bool,
) -> NewHome:
    unmade = [folder for folder in home.absolute().parents if not folder.exists()]
    home.parent.mkdir(parents=True, exist_ok=True)
    made = Path(tempfile.mkdtemp(prefix=f".{home.name}.", dir=home.parent))
    try:
        new = _write_home_files(made, home, clock, ids, names, database, wordpress, sandbox and wordpress is None)
        for path in (made, *made.rglob("*")):
            sync_to_disk(path)
        made.rename(home)
        for folder in (home, *unmade):
            sync_to_disk(folder.parent)
    finally:
        shutil.rmtree(made, ignore_errors=True)  # already gone if the rename succeeded
    return new


def login_name() -> str:
    """The name of the person at this machine, when it is usable as an operator's name."""
    name = (platform.user_name(os.geteuid()) or "").lower()
    return name if is_segment(name) else "operator"


def _write_home_files(
    made: Path,
    home: Path,
    clock: Clock,
    ids: IdGenerator,
    names: HomeNames,
    database: DatabaseSection | None,
    wordpress: WordPressAccount | None,
    sandbox: bool,
) -> NewHome:
    tenant, operator = names.tenant, names.operator
    for folder in ("keys", "operators", "secrets", "tokens"):
        (made / folder).mkdir()
    if wordpress or sandbox:
        write_archive(made / "wordpress")
        shutil.copyfile(PLUGIN, made / "wordpress" / PLUGIN.name)
    kid = next_kid(tenant, clock.now_ms() // 1000, ())
    signing = generate_signing_key(kid)
    save_private_key(signing, made / "keys" / f"{kid}.pem")
    write_key_set(made / "keys" / "jwks.json", KeySet.of([signing.verification_key()]))
    ensure_key(made)
    (made / REQUIRED_MARKER).touch()
    key = generate_operator_key(operator)
    save_private_key(key, made / "operators" / f"{operator}.pem")
    if sandbox:
        _write_sandbox_files(made)
    installation_id = ids.new("inst")
    make_key(made / "secrets" / "checkpoint.pem", made / "checkpoints" / "journal.pub", installation_id)
    url = None if database is None else read_database_url(database, home).value
    text = (_TEMPLATE if sandbox else _SITE_TEMPLATE).format(
        site=_write_site(made, wordpress) if wordpress else "",
        database=_database_table(database, url),
        installation_id=installation_id,
        tenant=tenant,
        kid=kid,
        operator=operator,
        operator_table=tomlkit.key(operator).as_string(),  # a name with a dot must be quoted
        operator_key=key.public_key().encode(),
        user=SANDBOX_USER,
        zone=SANDBOX_ZONE,
        **_free_ports(installation_id),
    )
    (made / CONFIG_NAME).write_text(text, encoding="utf-8")
    (made / ".gitignore").write_text(UNVERSIONED, encoding="utf-8")
    _create_journal(url or made / DATABASE_NAME, installation_id, ids.new("inc"), clock.now_ms())
    return NewHome(
        home=home,
        installation_id=installation_id,
        tenant=tenant,
        operator=operator,
        operator_key=home / "operators" / f"{operator}.pem",
        issuer_key=home / "keys" / f"{kid}.pem",
        journal=display_name(url or home / DATABASE_NAME),
    )


def _write_secret(made: Path, name: str, value: str) -> str:
    create_private_file(made / "secrets" / name, f"{value}\n".encode())
    return f"secrets/{name}"


def _write_sandbox_files(made: Path) -> None:
    (made / "sandbox").mkdir()
    _write_secret(made, "blog.password", SANDBOX_SECRET)
    _write_secret(made, "hook.secret", SANDBOX_WEBHOOK)
    for system, token in SANDBOX_TOKENS.items():
        _write_secret(made, f"{system}.token", token)


def _write_site(made: Path, account: WordPressAccount) -> str:
    """Save the passwords, and return the `[site.NAME]` and `[network]` tables."""
    proxy = account.network.proxy
    site = account.settings() | {"password_file": _write_secret(made, f"{account.name}.password", account.password)}
    network = {"ca_file": account.network.ca_file} if account.network.ca_file else {}
    network |= {"proxy": proxy.url} if proxy else {}
    if proxy and proxy.login:
        network |= {"proxy_user": proxy.login[0], "proxy_password_file": _write_secret(made, "proxy", proxy.login[1])}
    tables = {"site": {account.name: site}}
    return tomlkit.dumps(tables | ({"network": network} if network else {}))


def _database_table(section: DatabaseSection | None, url: str | None) -> str:
    """Return the `[database]` table. A URL without a password is written out, so that no variable is needed later."""
    if section is None or url is None:
        return ""
    keys = {"url": url} if not (section.url_file or has_password(url)) else section.model_dump(exclude_none=True)
    return f"\n[database]\n# The journal is in PostgreSQL. Set one of url, url_file and url_env.\n{tomlkit.dumps(keys)}"


def _create_journal(target: str | Path, installation: str, incarnation: str, now_ms: int) -> None:
    async def initialize_journal() -> None:
        store = open_store(target)
        try:
            async with journal_clock(store) as clock:
                created_ms = now_ms if isinstance(target, Path) else clock.now_ms()
            found = await store.hot(meta.stored_identity) or await meta.establish_identity(
                store, installation=installation, incarnation=incarnation, now_ms=created_ms
            )
            if found.installation != installation:
                raise StoreUnusable(
                    f"{display_name(target)} already holds the journal of installation {found.installation}",
                    "to add a machine to it, see `remit export-home --help`; otherwise use an empty database",
                )
        finally:
            await store.close()

    asyncio.run(initialize_journal())


def _free_ports(installation_id: str) -> dict[str, int]:
    """Find free loopback ports, starting at a different point for each installation.

    The sandbox's two ports must stay fixed, because addresses are part of business keys.
    """
    names = ("http_port", "smtp_port", "gateway_port", "console_port", "metrics_port")
    first = zlib.crc32(installation_id.encode()) % len(PORTS)
    free = filter(_is_port_free, (*PORTS[first:], *PORTS[:first]))
    return dict(zip(names, free, strict=False))


def _is_port_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


_SITE_TEMPLATE: Final = """\
# Remit configuration. After editing it, run `remit doctor` and restart `remit up`.

{site}
[http]
enabled = true
port = {gateway_port}

[console]
enabled = true
port = {console_port}

[audit]
every_h = 24

[retention]
# Days to keep each read's arguments, such as its SQL, and its row count. Results are kept for one hour.
read_arguments_days = 30

[checkpoints]
file = "checkpoints/journal.notes"

[operator.{operator_table}]
key = "{operator_key}"

[issuer]
key_file = "keys/{kid}.pem"
{database}
# These names identify this installation's tokens and posts. Do not change them.
[gateway]
issuer = "https://issuer.remit.invalid/{tenant}"
audience = "https://gateway.remit.invalid/{tenant}"
tenant = "{tenant}"

[installation]
id = "{installation_id}"
"""
_TEMPLATE: Final = """\
# Remit configuration. As generated, everything runs against the sandbox: fake servers on this machine.
# For production, edit the settings marked "real:", delete the sections you do not use, and set [sandbox] start = false.
# Do not put secrets here. Name a file with mode 0600 (*_file) or an environment variable (*_env).
# Run `remit doctor` after editing.

[installation]
# Identifies the posts, branches and rows that this installation creates. Never change or reuse it.
id = "{installation_id}"
{database}
[gateway]
issuer = "https://issuer.remit.invalid/{tenant}"
audience = "https://gateway.remit.invalid/{tenant}"
tenant = "{tenant}"
jwks = "keys/jwks.json"

[http]
# The MCP endpoint of `remit serve --http`. With enabled = true, plain `remit serve` also uses HTTP instead of stdio.
enabled = false
host = "127.0.0.1"
port = {gateway_port}
# real: behind a TLS reverse proxy, set the URL that agents use and the Host header that the proxy forwards.
# public_url = "https://remit.example.org/mcp"
# allowed_hosts = ["remit.example.org"]

[console]
# The web console (`remit console`), where operators approve and review commands.
enabled = true
host = "127.0.0.1"
port = {console_port}
# real: behind a TLS reverse proxy, set the URL that operators open.
# public_url = "https://console.example.org"

[metrics]
# With enabled = true, `remit serve --http` serves Prometheus metrics at /metrics on this port.
enabled = false
host = "127.0.0.1"
port = {metrics_port}

[issuer]
# Anyone who can read this key can issue tokens. real: keep it on another machine or under another user.
key_file = "keys/{kid}.pem"

[operator.{operator_table}]
# The public key of operators/{operator}.pem. real: keep that file where no agent can read it.
key = "{operator_key}"
# real: add one [operator.NAME] section per person, with only the roles they need.
roles = ["issue", "approve", "repair", "audit"]

[site.blog]
# real: your WordPress URL, a user with the Editor role, and a file with that user's application password.
url = "http://127.0.0.1:{http_port}"
user = "{user}"
password_file = "secrets/blog.password"
# real: upload wordpress/remit.zip under Plugins in WordPress, activate it, and set this to "plugin".
# The plugin prevents duplicate posts, rejects conflicting updates and stores meta descriptions.
key_strategy = "slug"
# real: the public URL of an article, for example "https://blog.example.org/{{slug}}/".
public_url = "http://127.0.0.1:{http_port}/{{slug}}/"
# The time zone in which times are shown next to UTC.
# timezone = "Europe/Berlin"
# real: the server's time limit for a request and what enforces it, for example 30 and
# "php-fpm request_terminate_timeout". Change both lines, or delete both if you do not know the limit.
# Without a limit, Remit asks an operator before it resends a write whose response was lost.
max_run_s = 5
max_run_source = "the sandbox ends requests after this"
# real: delete these six settings. They describe the sandbox and are ignored for a real site.
incomplete_s = 3
incomplete_source = "the sandbox drops incomplete requests after this"
transit_s = 1
stale_s = 0
clock_s = 0.5
pause_s = 1

[site.blog.require]
# Fields that every article must have.
title = true

[site.blog.cloudflare]
# The Cloudflare cache. real: set the zone ID and a token with the Cache Purge permission, and delete url.
zone = "{zone}"
token_file = "secrets/cloudflare.token"
url = "http://127.0.0.1:{http_port}/cloudflare"
# URLs to purge after a publication; "{{url}}" is the article's URL. real: list your home page and other index pages.
purge = ["{{url}}", "http://127.0.0.1:{http_port}/"]
# Fetch the public pages after a purge to check that they are up to date.
verify = true
# real: delete these eight settings; the defaults suit Cloudflare.
max_run_s = 5
max_run_source = "the sandbox ends requests after this"
incomplete_s = 3
incomplete_source = "the sandbox drops incomplete requests after this"
transit_s = 1
stale_s = 0
clock_s = 0.5
pause_s = 1

[github]
# Archives each article version on its own branch.
# real: delete url, and set your repository and a fine-grained token for it. The token needs read and write access
# to Contents, and to Pull requests if pull_request = true.
url = "http://127.0.0.1:{http_port}/github"
owner = "remit"
repo = "archive"
token_file = "secrets/github.token"
base_branch = "main"
folder = "remit"
pull_request = false
# real: the author of the commits.
author_name = "Remit"
author_email = "remit@remit.invalid"
# real: max_run_s = 10, max_run_source = "GitHub's documentation: Troubleshooting the REST API, Timeouts".
max_run_s = 5
max_run_source = "the sandbox ends requests after this"
# real: delete these five settings; the defaults suit GitHub.
within_s = 2
transit_s = 1
stale_s = 0
clock_s = 0.5
pause_s = 1

[mail]
# real: your SMTP relay and sender address. To log in, add user, password_file and tls = "starttls".
host = "127.0.0.1"
port = {smtp_port}
sender = "remit@remit.invalid"
# real: delete these two settings, or set the time limit that the server enforces.
max_run_s = 5
max_run_source = "the sandbox ends conversations after this"

[notify.team]
# A notification list. Proposals name the list, never an address. real: your recipients.
recipients = ["team@remit.invalid"]

[notify.hook]
# A list can also be a webhook, signed as in the Standard Webhooks specification.
# real: its HTTPS URL, and a file with its signing secret ("whsec_...").
url = "http://127.0.0.1:{http_port}/webhooks/hook"
secret_file = "secrets/hook.secret"
# real: delete these two settings, or set the time limit that the server enforces.
max_run_s = 5
max_run_source = "the sandbox ends deliveries after this"

[publications]
# Records each publication in your database. real: replace url with url_file = "secrets/publications.url".
url = "sqlite:///{{home}}/sandbox/publications.db"

[monitoring]
# Monitors published pages. real: your database, as in [publications]. For Healthchecks, set kind = "healthchecks",
# the service's url, and api_key_file = "secrets/monitoring.key" with a read-write API key.
kind = "sql"
url = "sqlite:///{{home}}/sandbox/monitoring.db"

# A service that agents may provision for customers (`remit token issue --intent provision`). `remit migrate` creates
# its tables; you fill the applications table or replace it with a view. real: use url_file, as in [publications].
# [service.broadband]
# url = "sqlite:///{{home}}/sandbox/services.db"
# [service.broadband.welcome]
# subject = "Welcome, {{customer}}"
# text = "Your {{product}} is ready."

[limits]
# Quotas for all agents together, regardless of their tokens. Days are UTC days.
open_commands = 1000
proposals_per_day = 5000
content_mib_per_day = 1024
# Pictures that each publishing agent may upload. A bot has its own quota.
upload_mib_per_day = 500

[audit]
# Hours between audits. An audit compares the journal with the external systems and opens a review for each
# difference (`remit review ls`). Without every_h, only `remit audit` runs one.
every_h = 24
# notify = ["team"]

[retention]
# Set older_than_days to archive finished commands daily. `remit archive` does the same on demand.
# older_than_days = 180
folder = "archives"
# Days to keep each read's arguments, such as its SQL, and its row count. Results are kept for one hour.
read_arguments_days = 30

[alerts]
# Lists to alert when an operator is needed.
# notify = ["team"]
# The minimum number of minutes between alerts. If unset, only more proposals of the same kind wait this long.
# every_min = 15

[checkpoints]
# Signed checkpoints let `remit verify` detect a truncated, restored or rewritten journal.
# real: use an append-only file on another machine, and give checkpoints/journal.pub to your auditors.
file = "checkpoints/journal.notes"

[sandbox]
# Fake WordPress, Cloudflare, GitHub and SMTP servers, started and stopped by `remit serve`. real: start = false.
start = true
http_port = {http_port}
smtp_port = {smtp_port}
state = "sandbox/state.db"

[log]
# debug, info, warning or error
level = "info"
"""
