"""Names the rules of an earlier release whose triggers reach other tables, and fixes those tables at the upgrade."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from execution.catalog import Catalog
from execution.policy.approval_rules import ApprovalRule
from execution.policy.rule_trigger_tables import kept_tables
from execution.store.errors import StoreError
from execution.store.opening import read_without_migrating
from server.app import open_installation
from server.configuration.loader import Config, ConfigError
from server.exits import CommandFailed
from server.intents.registry import build_catalog
from server.jobs.trigger_tables import earlier_rules, find_directly, keep_for_earlier_rules, look_up
from server.machine import SystemClock


@dataclass(frozen=True, slots=True)
class EarlierRule:
    """`tables` is None if the system could not be read."""

    name: str
    system: str
    tables: list[str] | None

    @property
    def advice(self) -> str:
        """What the operator should know and do."""
        if self.tables is None:
            return f'Remit could not read {self.system}, so the triggers under the rule "{self.name}" were not checked.'
        return (
            f'The rule "{self.name}" stays in force, and its triggers can update or delete rows of '
            f"{', '.join(self.tables)}. If you do not want that, run `remit rule revoke {self.name}`."
        )


def keep_trigger_tables(config: Config) -> None:
    """Call it right after a migration.

    A failure must not stop the upgrade. A worker does the same as soon as it can read the database.
    """

    async def keep() -> None:
        if await _earlier_rules(config, build_catalog(config)):
            async with open_installation(config) as at:
                await keep_for_earlier_rules(at)

    with suppress(CommandFailed, ConfigError, StoreError):
        asyncio.run(keep())


async def rules_with_triggers(config: Config) -> list[EarlierRule]:
    """Return those whose triggers reach other rows, or may. It changes nothing. Raises ConfigError or StoreError."""
    catalog = build_catalog(config)
    found = []
    for rule, system, place in await _earlier_rules(config, catalog):
        load = partial(kept_tables, rule_id=rule.act.act_id, places=[place])
        tables = (await read_without_migrating(config.journal, load) or {}).get(place)
        if tables is None:
            tables = await look_up(partial(find_directly, catalog), system, place, rule.terms)
        if tables != []:
            found.append(EarlierRule(rule.terms.name, system, tables))
    return found


async def _earlier_rules(config: Config, catalog: Catalog) -> list[tuple[ApprovalRule, str, str]]:
    if not any(server.targets for server in catalog.servers.values()):  # the oldest journals have no rules to read
        return []
    load = partial(earlier_rules, catalog, SystemClock().now_ms())
    return await read_without_migrating(config.journal, load) or []
