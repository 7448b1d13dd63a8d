"""Sets and removes the webhook that hears an agent's outcomes, for the command line and the console."""

import base64
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit, urlunsplit

from _remit.error_codes import ErrorCode
from capabilities.identifiers import is_segment
from capabilities.resources import AGENT_PREFIX
from execution.store.commands import outcome_queue
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp
from server.configuration.loader import ConfigError, load_settings_as_written
from server.configuration.secret_files import delete_unused_secret, save_secret
from server.configuration.urls import is_safe_url
from server.exits import CommandFailed, ExitCode
from server.machine import new_nonce, new_secret
from server.operations.access.agent_names import resolve_agent
from server.operations.people.operator_config import edit_config
from server.runtime.installation import Installation

_URL_CHARS_MAX: Final = 2_048
_SECRET_BYTES: Final = 33
"""A multiple of three, so that its base64 has no `=` for a parser of environment files to split at."""
_OVERLAP_DAYS_MAX: Final = 30
_FILE_KEYS: Final = ("url", "secret", "old_secret", "header")


@dataclass(frozen=True, slots=True, kw_only=True)
class WebhookOptions:
    """A webhook as it was given. `header` is NAME, `NAME: VALUE`, empty for none, or None to keep the current one.

    With `new_secret`, the current secret also signs events for `overlap_s`.
    """

    url: str = field(repr=False)
    header: str | None = field(default=None, repr=False)
    private: bool = False
    new_secret: bool = False
    overlap_s: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class PreparedWebhook:
    """A checked webhook. `secrets` has the content of its files, and `shown` what its receiver must be told."""

    agent: str
    host: str
    private: bool
    secrets: dict[str, str] = field(repr=False)
    shown: dict[str, str] = field(repr=False)
    old_secret_until: str | None = None


async def agent_named(at: Installation, name: str) -> str:
    """Return the agent that a bot's or an agent's name stands for. Raises CommandFailed."""
    principal = await resolve_agent(at, name)
    agent = principal.removeprefix(AGENT_PREFIX)
    if not is_segment(agent):
        fix = "Use a name from `remit access ls` or `remit bot ls`."
        raise CommandFailed(ErrorCode.USAGE, "This is not the name of an agent or a bot.", fix, ExitCode.USAGE)
    return agent


def prepare_webhook(at: Installation, agent: str, options: WebhookOptions) -> PreparedWebhook:
    """Check the options, and make the secrets that are missing. Raises CommandFailed."""
    from server.jobs.outcome_posts import parse_header  # it loads the HTTP client

    host = _checked_host(options.url)
    secret = "" if options.new_secret else _current_secret(at, agent, "secret")
    secret = secret or "whsec_" + base64.b64encode(new_nonce(_SECRET_BYTES)).decode()
    secrets = {"url": options.url, "secret": secret}
    shown = {"webhook_secret": secret}
    header = _current_secret(at, agent, "header") if options.header is None else options.header.strip()
    if header and ":" not in header:
        shown["webhook_header_value"] = new_secret()
        header = f"{header}: {shown['webhook_header_value']}"
    if header:
        try:
            parse_header(header)
        except ValueError as error:
            raise CommandFailed(ErrorCode.USAGE, f"Invalid webhook header: {error}.", "", ExitCode.USAGE) from None
        secrets["header"] = header
    webhook = PreparedWebhook(agent=agent, host=host, private=options.private, secrets=secrets, shown=shown)
    return _with_overlap(at, webhook, options)


def check_overlap(overlap_s: int) -> None:
    """Check how long a replaced signing secret or client secret is to stay in use. Raises CommandFailed."""
    if overlap_s > _OVERLAP_DAYS_MAX * 86_400:
        message = f"Two secrets can overlap for at most {_OVERLAP_DAYS_MAX} days."
        raise CommandFailed(ErrorCode.USAGE, message, "Use a shorter overlap.", ExitCode.USAGE)


def _with_overlap(at: Installation, webhook: PreparedWebhook, options: WebhookOptions) -> PreparedWebhook:
    """Add the secret that is being replaced, or keep one whose overlap has not ended."""
    from adapters.notify.webhook import is_signing_secret  # it loads the HTTP client

    check_overlap(options.overlap_s)
    now_ms = at.clock.now_ms()
    section = at.config.settings.webhook.get(webhook.agent)
    until: str | None
    if options.new_secret and options.overlap_s:
        old_secret = _current_secret(at, webhook.agent, "secret")
        until = format_timestamp(now_ms + options.overlap_s * 1000)
    elif not options.new_secret and section is not None and section.has_old_secret(now_ms):
        old_secret = _current_secret(at, webhook.agent, "old_secret")
        until = section.old_secret_until
    else:
        return webhook
    if not is_signing_secret(old_secret):  # a new secret is also how a damaged one is repaired
        return webhook
    # The old secret is saved first, so that a failure cannot lose it after its own file was overwritten.
    return replace(webhook, secrets={"old_secret": old_secret, **webhook.secrets}, old_secret_until=until)


def _checked_host(url: str) -> str:
    """The message omits the URL, whose path or query may be a credential."""
    is_one_word = url.isascii() and url.isprintable() and " " not in url and len(url) <= _URL_CHARS_MAX
    with suppress(ValueError):
        parts = urlsplit(url)
        if is_one_word and is_safe_url(urlunsplit(parts._replace(query=""))):
            return parts.netloc
    fix = "Use an https:// URL without a login, a space or a #. http:// works only for 127.0.0.1 and localhost."
    raise CommandFailed(ErrorCode.USAGE, "Invalid webhook URL.", fix, ExitCode.USAGE)


def _current_secret(at: Installation, agent: str, key: str) -> str:
    file = getattr(at.config.settings.webhook.get(agent), f"{key}_file", None)
    try:
        return at.config.secret(f"webhook.{agent}", key, file, None).value if file else ""
    except ConfigError:  # setting the webhook again is how a lost file is replaced
        return ""


async def save_webhook(at: Installation, webhook: PreparedWebhook, *, by: str) -> None:
    """Post the agent's outcomes there from now on, including those that wait for a retry. Raises CommandFailed."""
    keys: dict[str, Any] = {"host": webhook.host, "private": webhook.private}
    if webhook.old_secret_until is not None:
        keys["old_secret_until"] = webhook.old_secret_until
    earlier = load_settings_as_written(at.config.home).webhook.get(webhook.agent)
    for key, value in webhook.secrets.items():
        setting = ("webhook", webhook.agent, f"{key}_file")
        usual = _file_name(webhook.agent, key)
        keys[f"{key}_file"] = save_secret(at.config.home, setting, usual, f"{value}\n".encode())
    edit_config(at.config.home, lambda document, _: edit_section(document, webhook.agent, keys), by=by)
    if earlier is not None:
        delete_unused_secret(at.config.home, earlier.old_secret_file, _file_name(webhook.agent, "old_secret"))
    await resume_deliveries(at, webhook.agent)


async def resume_deliveries(at: Installation, agent: str) -> None:
    """Have the journal note the agent's outcomes, and end the wait of its retries."""

    def resume(conn: Connection) -> None:
        outcome_queue.add_receiver(conn, AGENT_PREFIX + agent)
        outcome_queue.retry_now(conn, AGENT_PREFIX + agent, at.clock.now_ms())

    await at.store.transact(resume, locks=outcome_queue.LOCKS)


async def remove_webhook(at: Installation, agent: str, *, by: str) -> bool:
    """Remove the webhook and its undelivered events. Return whether there was one. Raises CommandFailed."""
    principal = AGENT_PREFIX + agent
    section = load_settings_as_written(at.config.home).webhook.get(agent)
    if section is None and principal not in await at.store.read(outcome_queue.receivers):
        return False
    edit_config(at.config.home, lambda document, _: edit_section(document, agent, None), by=by)
    await at.store.transact(partial(outcome_queue.remove_receiver, principal=principal), locks=outcome_queue.LOCKS)
    for key in _FILE_KEYS:
        usual = _file_name(agent, key)
        # A header that a later `webhook set` dropped is still in its usual file.
        delete_unused_secret(at.config.home, getattr(section, f"{key}_file", None) or usual, usual)
    return True


def edit_section(document: Any, agent: str, keys: dict[str, Any] | None) -> None:
    """Replace `[webhook.AGENT]` in a document of `edit_config`, or delete it."""
    if keys is not None:
        document.setdefault("webhook", {})
        document["webhook"][agent] = keys
    elif agent in document.get("webhook", ()):
        del document["webhook"][agent]
        if not document["webhook"]:
            del document["webhook"]


def _file_name(agent: str, key: str) -> str:
    return f"secrets/webhook-{agent}.{key}"
