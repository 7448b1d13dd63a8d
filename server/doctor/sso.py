"""Checks the single sign-on provider, its groups and the linked people."""

from collections.abc import Iterator

from adapters.openid import ProviderError
from execution.ports import Severity, Symptom
from server.configuration.loader import Config, ConfigError
from server.configuration.sso.access import system_names
from server.configuration.sso.memberships import Standing
from server.exits import CommandFailed
from server.operations.people.operator_config import is_writable
from server.sso.provider import connect, sso_of
from server.sso.report import describe_linked_people
from server.sso.unrecognized import unlinked_people

_WITHDRAWN = (Standing.WITHDRAWN, Standing.REFUSED, Standing.NO_GROUP)


async def check_sso(config: Config, *, offline: bool) -> list[Symptom]:
    """Check a home that has an `[sso]` section. `offline` skips the provider."""
    sso, found = sso_of(config.settings), list(_check_settings(config))
    try:
        found += _check_people(config)
        config.secret("sso", "client_secret", sso.client_secret_file, None)
        if not offline:
            provider = await connect(config)
            await provider.check_client()
            found.append(Symptom(code="sso_provider_responds", detail=sso.issuer))
    except ProviderError as error:
        fix = "Check the provider. To replace an expired secret, run `remit sso setup --secret-file FILE`."
        detail = f"{sso.issuer}: {error}"
        found.append(Symptom(code="sso_provider_failed", severity=Severity.PROBLEM, detail=detail, fix=fix))
    except (CommandFailed, ConfigError) as error:
        found.append(Symptom(code=error.code, severity=Severity.PROBLEM, detail=str(error), fix=error.fix))
    return found


def _check_settings(config: Config) -> Iterator[Symptom]:
    sso = sso_of(config.settings)
    mapped = {system for group in sso.group.values() for system in (*group.use, *group.approve)}
    unknown = sorted(mapped - system_names(config.settings))
    yield from _warning("sso_unknown_system", unknown, "Map the group again with `remit sso setup`.")
    if not is_writable(config.home):
        fix = "The console adds people to remit.toml. Make that file and its folder writable."
        yield Symptom(code="config_not_writable", severity=Severity.PROBLEM, fix=fix)
    if sso.trust_approvers:
        detail = "whoever controls the provider can approve changes"
        fix = "To confirm each approver yourself, run `remit sso setup --confirm-approvers`."
        yield Symptom(code="sso_creates_approvers", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_people(config: Config) -> Iterator[Symptom]:
    people = describe_linked_people(config)
    yield from _warning(
        "sso_access_withdrawn",
        [each.name for each in people if each.follows_groups and each.standing in _WITHDRAWN],
        "If they have left, run `remit people remove NAME`. Otherwise check their groups, and have them log in again.",
    )
    yield from _warning(
        "sso_check_overdue",
        [each.name for each in people if each.standing is Standing.OVERDUE],
        "Their access has lapsed. It returns once the console is running and reaches the provider.",
    )
    yield from _warning(
        "sso_no_refresh_token",
        [each.name for each in people if each.standing is Standing.ACTIVE and not each.is_renewable],
        "Remit can check them only when they sign in. Allow refresh tokens for its client at the provider.",
    )
    yield from _warning(
        "sso_awaits_confirmation",
        [each.name for each in people if each.awaits_confirmation],
        "Ask for their passkey's code, and run `remit sso confirm NAME CODE`.",
    )
    yield from _warning(
        "sso_not_linked",
        unlinked_people(config),
        "The provider cannot end their access. Ask them to link their account on the console's Passkeys page.",
    )


def _warning(code: str, names: list[str], fix: str) -> Iterator[Symptom]:
    if names:
        yield Symptom(code=code, severity=Severity.WARNING, detail=", ".join(names), fix=fix)
