"""Lets a worker run while a secret's script has no value, and renews a value that a system has refused.

A script that hangs or fails holds up only the calls of the system that needs it.
"""

import base64
from dataclasses import fields
from typing import Final

from execution.catalog import Catalog
from execution.core.decisions.outage import LOGIN_REFUSALS
from execution.intents.clients import SecretPending
from execution.intents.model import Unavailable
from execution.views.waits.conditions import reported_as
from server.configuration import secret_scripts
from server.configuration.loader import Config, ConfigSecret, SecretScriptError
from server.configuration.secret_scripts import ScriptPending

_INTENTS: Final = "intent."


def as_unavailable(error: SecretScriptError) -> Unavailable:
    """Return the error for a call that needs the secret. The engine retries such a call for a day."""
    if isinstance(error.cause, ScriptPending):
        return SecretPending(error.cause.wait)
    cause = f"The script of one of its secrets {error.cause}."
    return Unavailable(condition="login_refused", cause=cause, fix="Run `remit doctor` to see which.")


def renew_after_refusal(catalog: Catalog, throttle: str, code: str) -> None:
    """Run a system's scripts again if it has refused a login, so that the retry has the new value."""
    if code not in LOGIN_REFUSALS:
        return
    system, _ = reported_as(catalog, throttle)
    own = f"{_INTENTS}{system}."
    is_wrapped = system in catalog.servers

    def is_affected(section: str) -> bool:
        # Any other system has a name that its intent chose, so the tables of all others may concern it.
        if is_wrapped:
            return f"{section}.".startswith(own)
        return section.removeprefix(_INTENTS).partition(".")[0] not in (*catalog.servers, "database", "bus", "sso")

    secret_scripts.renew_soon(is_affected)


class _WithStandIns(Config):
    def secret(self, section: str, key: str, file: str | None, variable: str | None) -> ConfigSecret:
        try:
            return super().secret(section, key, file, variable)
        except SecretScriptError:
            return ConfigSecret(self._stand_in(section, key))

    def _stand_in(self, section: str, key: str) -> str:
        if key != "url":
            return f"whsec_{base64.b64encode(bytes(32)).decode()}"  # the strictest format is a signing secret's
        monitoring = self.settings.monitoring
        is_service = section == "monitoring" and monitoring is not None and monitoring.kind != "sql"
        if is_service or section.startswith("notify."):
            return "https://pending.invalid/"
        return "postgresql+psycopg://pending.invalid/pending"


def with_stand_ins(config: Config) -> Config:
    """Return a configuration from which adapters can be built before their scripts have a value.

    `rotating_adapter` lets no call reach such an adapter, and replaces it once the value is there.
    """
    return _WithStandIns(**{each.name: getattr(config, each.name) for each in fields(Config)})
