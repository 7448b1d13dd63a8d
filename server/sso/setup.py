"""Configures the provider, and takes people or the whole home off it."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, Final

from pydantic import ValidationError

from _remit.error_codes import ErrorCode
from adapters.openid import DISCOVERY_PATH, GOOGLE, ProviderError, WrongIssuer
from server.configuration.limit_keys import LIMIT_KEYS
from server.configuration.loader import Config
from server.configuration.secret_files import delete_unused_secret, save_secret
from server.configuration.settings import Settings
from server.configuration.sso.memberships import read_memberships
from server.configuration.sso_sections import ALL_SYSTEMS, GroupSection, SsoSection
from server.configuration.system_limits import limits_for
from server.exits import CommandFailed, ExitCode
from server.operations.people.operator_config import edit_config
from server.sso.accounts import linked_people
from server.sso.approvers import link_of
from server.sso.provider import connect, delete_refresh_token, sso_of

SECRET_FILE: Final[str] = SsoSection.model_fields["client_secret_file"].default
_OPTIONS: Final = {
    "check_every_s": "--check-every (in seconds)",
    "lapse_after_s": "--lapse-after (in seconds)",
    "sign_in_every_s": "--sign-in-every (in seconds)",
}
_SIGN_IN_EVERY_S: Final = 7 * 86_400


def mapped_groups(
    settings: Settings, use: Collection[str], approve: Collection[str], dropped: Collection[str]
) -> dict[str, GroupSection]:
    """Apply options of the form GROUP[=SYSTEM,...] to the configured groups. Raises CommandFailed."""
    groups = dict(settings.sso.group) if settings.sso else {}
    for name in dropped:
        if groups.pop(name, None) is None:
            raise _usage_error(f'The group "{name}" is not mapped.', "Run `remit sso status`.")
    for role, options in (("use", use), ("approve", approve)):
        named: dict[str, set[str]] = {}
        for option in options:
            name, systems = _parse_mapping(settings, option)
            if "=" not in option:
                systems = set(getattr(groups.get(name), role, ())) or systems
            named.setdefault(name, set()).update(systems)
        for name, systems in named.items():
            groups[name] = groups.get(name, GroupSection()).model_copy(update={role: tuple(sorted(systems))})
    if not groups:
        raise _usage_error("No group would have access.", "Add --use GROUP or --approve GROUP.")
    return groups


def changed_section(settings: Settings, changes: Mapping[str, Any]) -> SsoSection:
    """Return `[sso]` with the changes that are not None. Raises CommandFailed."""
    keys = dict(settings.sso or {}) | {key: value for key, value in changes.items() if value is not None}
    if "issuer" not in keys or "client_id" not in keys:
        raise _usage_error("The provider is not set up yet.", "Give its issuer URL and --client-id.")
    keys["issuer"] = keys["issuer"].removesuffix(DISCOVERY_PATH)
    if settings.sso is None:
        keys.setdefault("sign_in_every_s", _SIGN_IN_EVERY_S)
    elif _is_same_issuer(settings.sso.issuer, keys["issuer"]):
        keys["issuer"] = settings.sso.issuer
    else:
        raise _usage_error(f"This home already uses {settings.sso.issuer}.", "Run `remit sso off` first.")
    if _is_same_issuer(keys["issuer"], GOOGLE):  # it sends no groups, but the account's Workspace domain
        keys.setdefault("groups_claim", "hd")
    try:
        return SsoSection(**keys)
    except ValidationError as error:
        first = error.errors()[0]
        key = str(first["loc"][0]) if first["loc"] else "lapse_after_s"
        if key == "issuer":
            raise _usage_error("The issuer must be an https:// URL without a login or a query.") from None
        option = _OPTIONS.get(key, f"--{key.replace('_', '-')}")
        raise _usage_error(f"Invalid {option}: {first['msg'].removeprefix('Value error, ')}.") from None


async def checked_with_provider(config: Config, section: SsoSection, secret: str) -> SsoSection:
    """Try the issuer and the client's credentials, and fill in the scopes. Raises CommandFailed."""
    try:
        try:
            provider = await connect(_with_section(config, section), secret)
        except WrongIssuer as error:
            if config.settings.sso is not None or not _is_same_issuer(error.named, section.issuer):
                raise
            section = section.model_copy(update={"issuer": error.named})
            provider = await connect(_with_section(config, section), secret)
        await provider.check_client()
    except ProviderError as error:
        fix = "Nothing was changed. Check the issuer URL, the client ID and the secret."
        raise CommandFailed("sso_provider_failed", f"Cannot use {section.issuer}: {error}.", fix) from None
    if "scopes" in section.model_fields_set:
        return section
    return section.model_copy(update={"scopes": tuple(provider.usual_scopes())})


def _with_section(config: Config, section: SsoSection) -> Config:
    return replace(config, settings=config.settings.model_copy(update={"sso": section}))


def _is_same_issuer(one: str, other: str) -> bool:
    """Auth0's issuer ends with a slash. Its discovery URL is the same with and without it."""
    return one.removesuffix("/") == other.removesuffix("/")


def save_section(config: Config, section: SsoSection, secret: str | None) -> None:
    """Write `[sso]`, and the client secret if there is a new one. Raises CommandFailed."""
    keys = section.model_dump(mode="json", exclude_none=True)
    for group in keys["group"].values():
        if not group["read_only"]:
            del group["read_only"]
    if secret is not None:
        setting = ("sso", "client_secret_file")
        keys["client_secret_file"] = save_secret(config.home, setting, SECRET_FILE, secret.encode())

    def edit_document(document: Any, settings: Settings) -> None:
        document["sso"] = keys

    edit_config(config.home, edit_document)


def unlink_person(config: Config, name: str) -> None:
    """Remove a person's link. They keep their passkeys and the access that they have now. Raises CommandFailed."""
    link = link_of(config.settings, name)
    edit_config(config.home, lambda document, _: _unlink(document, config.settings, name))
    delete_refresh_token(config.home, link.account_id)


def turn_off(config: Config) -> None:
    """Unlink everyone, and delete `[sso]` and its secrets. Raises CommandFailed."""
    section = sso_of(config.settings)
    accounts = read_memberships(config.home)

    def edit_document(document: Any, settings: Settings) -> None:
        for name in linked_people(config.settings).values():
            _unlink(document, config.settings, name)
        del document["sso"]

    edit_config(config.home, edit_document)
    delete_unused_secret(config.home, section.client_secret_file, SECRET_FILE)
    for account_id in accounts:
        delete_refresh_token(config.home, account_id)


def _unlink(document: Any, current: Settings, name: str) -> None:
    section = document["operator"][name]
    del section["sso"]
    kept = {"roles", "systems", "intents", "sites", "use_systems", *LIMIT_KEYS}
    access = current.operator[name].model_dump(mode="json", include=kept)
    for key, value in access.items():
        section.pop(key, None)
        if value is not None and value is not False:
            section[key] = value


def _parse_mapping(settings: Settings, option: str) -> tuple[str, set[str]]:
    name, _, listed = option.rpartition("=") if "=" in option else (option, "", ALL_SYSTEMS)
    systems = {each.strip() for each in listed.split(",")}
    if not name or not name.isprintable():
        raise _usage_error("A group's name is empty or invalid.", "Write GROUP or GROUP=SYSTEM,SYSTEM.")
    limits_for(settings, systems - {ALL_SYSTEMS})
    return name, systems


def _usage_error(message: str, fix: str = "") -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)
