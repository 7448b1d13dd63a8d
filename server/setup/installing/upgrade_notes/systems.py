"""Finds the kinds of system that a home has or once had. A kind that is in doubt counts."""

from typing import Final

from capabilities.details import GrantAction
from execution.core.kinds import ARTICLE
from execution.core.plans.groups import GROUP_KIND
from execution.core.plans.step_runs import RUN_KIND
from execution.store.errors import StoreError
from execution.store.maintenance.system_names import system_names
from execution.store.opening import read_without_migrating
from server.configuration.loader import Config, ConfigError
from server.intents.loading import connector_name, server_text
from server.jobs.journal.archive import archive_folder
from server.setup.installing.upgrade_notes.notes import System

EVERY_SYSTEM: Final = frozenset(System)
_BUILT_IN: Final[dict[str, set[System]]] = {
    ARTICLE: {System.WORDPRESS},
    GrantAction.PUBLISH.value: {System.WORDPRESS},
    RUN_KIND: {System.WORDPRESS, System.WRAPPED, System.CUSTOM},
    GROUP_KIND: set(),  # the calls of a plan are commands too
}
"""What the journal's names for Remit's own commands and reads say about the home."""


async def systems_of(config: Config) -> frozenset[System]:
    """Return the kinds of system in the configuration, the journal and its archives."""
    try:
        configured = {name: kind_of(config, name) for name in config.settings.intent}
        names: set[str] = set()
        for journal in (config.journal, *archive_folder(config).glob("*.db")):
            names |= await read_without_migrating(journal, system_names) or set()
    except ConfigError, StoreError:
        return EVERY_SYSTEM
    systems = set(configured.values())
    if config.settings.site:
        systems.add(System.WORDPRESS)
    for name in names:
        if name in _BUILT_IN:
            systems |= _BUILT_IN[name]
        elif name not in configured:  # it was removed, so its kind is no longer known
            systems |= EVERY_SYSTEM - {System.WORDPRESS}
    return frozenset(systems)


def kind_of(config: Config, name: str) -> System:
    """Return the kind of system that `[intent.NAME]` configures. Raises ConfigError."""
    connector = connector_name(config, name)
    if connector in (System.DATABASE, System.KUBERNETES):
        return System(connector)
    file = config.settings.intent[name].file
    if file and server_text(config, name, config.path(file)) is not None:
        return System.WRAPPED
    return System.CUSTOM
