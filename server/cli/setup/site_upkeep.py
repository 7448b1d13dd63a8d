"""Adds the upkeep connector for a site. Only setup does, because `remit up` grants new systems to its agent."""

import re
from typing import Final

from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems, require_unused_name
from server.exits import CommandFailed
from server.setup.installing.init_home import WordPressAccount
from server.setup.installing.site_changes import TableChange

_CONNECTOR: Final = "upkeep"
_STEM_CHARS_MAX: Final = 24
"""A system's name has at most 31 characters."""


def upkeep_system(settings: Settings | None, site: str) -> str:
    """Return the name of the site's upkeep system, or an empty string."""
    for name, section in settings.intent.items() if settings else ():
        if section.for_site == site and getattr(section, "connector", None) == _CONNECTOR:
            return name
    return ""


def can_add_upkeep(account: WordPressAccount, settings: Settings | None) -> bool:
    """Whether the site could have the connector, but does not."""
    return _obstacle(account) is None and not upkeep_system(settings, account.name)


def upkeep_changes(account: WordPressAccount, settings: Settings | None) -> list[TableChange]:
    """Return the connector's section, unless the site has one. Raises CommandFailed."""
    if error := _obstacle(account):
        raise error
    if upkeep_system(settings, account.name):
        return []
    stem = re.sub("[^a-z0-9]", "_", account.name if account.name[0].isalpha() else f"site_{account.name}")
    name = f"{stem[:_STEM_CHARS_MAX]}_{_CONNECTOR}"
    fix = f'Add an [intent.NAME] to remit.toml, with connector = "{_CONNECTOR}" and for_site = "{account.name}".'
    require_unused_name(name, known_systems(settings) if settings else (), fix)
    return [TableChange(("intent", name), {"connector": _CONNECTOR, "for_site": account.name})]


def _obstacle(account: WordPressAccount) -> CommandFailed | None:
    if not account.site.plugin_is_current:
        fix = "Nothing was changed. Run this without --upkeep, install the plugin as it says, and then add --upkeep."
        return CommandFailed("plugin_missing", "--upkeep needs the current Remit plugin on the site.", fix)
    if account.own_posts_only:
        fix = "Nothing was changed. Give it that role in WordPress, and run this command again."
        return CommandFailed("not_permitted", f'--upkeep needs the Editor role, which "{account.user}" lacks.', fix)
    return None
