"""Looks up the tables whose rows triggers can update or delete under a rule, and keeps them for earlier rules."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final

from capabilities.access_limits import ANY_TABLE
from execution.catalog import Catalog
from execution.core.calls.tools import TABLE_LOOKUP
from execution.core.outcomes import Unprepared
from execution.intents.user_code import UserCodeError
from execution.policy.approval_rules import ApprovalRule, RuleState, RuleTerms, parse_rules
from execution.policy.rule_trigger_tables import keep_tables, kept_tables
from execution.store.commands import acts
from execution.store.connection import Connection
from server.runtime.installation import Installation

FindTables = Callable[[str, str, list[str]], Awaitable[Mapping[str, Any]]]
"""Runs a connector's `find_tables`, given the system, the place and the names."""
_TIMEOUT_S: Final = 60.0


def system_with_triggers(catalog: Catalog, subject: str) -> str | None:
    """Return the system of a rule's subject, if it is one whose tables can be looked up."""
    system = subject.partition(".")[0]
    return system if (system, TABLE_LOOKUP) in catalog.reads else None


async def find_directly(catalog: Catalog, system: str, place: str, names: list[str]) -> Mapping[str, Any]:
    """Look tables up with this process's own credentials. Raises Unprepared or UserCodeError."""
    clients: Any = catalog.servers[system].ports()
    async with clients:
        return dict(await clients.find_tables(place, names))


async def look_up(find: FindTables, system: str, place: str, terms: RuleTerms) -> list[str] | None:
    """Return what the triggers of the rule's tables and statements can alter, or None if the system cannot be read."""
    limits = {limit.name: limit.values for limit in terms.fact_limits if not limit.is_free}
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            tables = await find(system, place, list(limits.get("tables", [ANY_TABLE])))
    except Unprepared, UserCodeError, TimeoutError:
        return None
    altered = set()
    for table in tables.values():
        for statement, names in table.get("altered", {}).items():
            if statement in limits.get("statements", [statement]):
                altered.update(names)
    return sorted(altered)


def earlier_rules(catalog: Catalog, now_ms: int, conn: Connection) -> list[tuple[ApprovalRule, str, str]]:
    """Return each rule in force that was signed without a list of such tables, with its system and each place."""
    found = []
    for rule in parse_rules(*acts._recent_rule_acts(conn)):
        system = system_with_triggers(catalog, rule.act.subject)
        if system is None or rule.terms.trigger_tables or rule.terms.until_ms <= now_ms:
            continue
        if rule.state(conn, now_ms) is RuleState.ACTIVE:
            found += [(rule, system, place) for place in rule.terms.places if place in catalog.servers[system].targets]
    return found


async def keep_for_earlier_rules(at: Installation, find: FindTables | None = None) -> bool:
    """Give those rules the tables that their triggers reach now. Return whether each has its list."""
    find = find or partial(find_directly, at.catalog)
    now_ms = at.clock.now_ms()
    is_finished = True
    for rule, system, place in await at.store.read(partial(earlier_rules, at.catalog, now_ms)):
        rule_id = rule.act.act_id
        if await at.store.read(partial(kept_tables, rule_id=rule_id, places=[place])):
            continue
        tables = await look_up(find, system, place, rule.terms)
        if tables is None:
            is_finished = False
        else:
            await at.store.transact(partial(keep_tables, rule_id=rule_id, place=place, tables=tables, now_ms=now_ms))
    return is_finished
