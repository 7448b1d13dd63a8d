"""Finds the tools whose approval rules would end if `remit wrap` changed their tables."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from execution.store.errors import StoreError
from server.configuration.loader import Config, ConfigError
from server.intents.wrapped.file import UNVERSIONED_KEYS
from server.setup.wrapping.source import name_list


@dataclass(frozen=True)
class _Dependents:
    """`rules` has the names of the active rules of each intent, and `waiting` the intent of each waiting command."""

    rules: Mapping[str, Collection[str]] = field(default_factory=dict)
    waiting: Mapping[str, str] = field(default_factory=dict)


@dataclass
class RuledTools:
    """Opens the journal at most once, and only when asked about one of the `saved` tools of the server."""

    config: Config | None
    server: str
    saved: Collection[str]

    def among(self, names: Collection[str]) -> list[str]:
        """If the journal cannot be read, any tool may have a rule."""
        known = [name for name in names if name in self.saved]
        return [name for name in known if self._journal is None or f"{self.server}.{name}" in self._journal.rules]

    def consequences(self, names: Collection[str]) -> Iterator[str]:
        """Yield what a change of these tools means for approval rules and waiting commands."""
        intents = {f"{self.server}.{name}" for name in names if name in self.saved}
        if not intents:
            return
        ruled = name_list(self.among(names), 20)
        if self._journal is None:
            yield f"The journal cannot be read. This change ends any approval rule for {ruled}."
            return
        if rules := {rule for intent in intents for rule in self._journal.rules.get(intent, ())}:
            yield (
                f"Changing {ruled} outdates these approval rules: {name_list(sorted(rules), 20)}. "
                "Such calls wait for a person until you add the rules again."
            )
        if waiting := [command for command, intent in self._journal.waiting.items() if intent in intents]:
            yield f"These waiting commands keep the page and the guard that they have now: {name_list(waiting)}."

    @property
    def reason(self) -> str:
        """Why those tools were left unchanged."""
        if self._journal is None:
            return "the journal cannot be read, and a change would end any approval rules"
        return "a change would end approval rules"

    @cached_property
    def _journal(self) -> _Dependents | None:
        try:
            return asyncio.run(_read_dependents(self.config, self.server)) if self.config else _Dependents()
        except ConfigError, StoreError, OSError:
            return None


def changed_tools(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    """Compare two versions of a server's file, and return the earlier tools whose tables give them a new version."""
    return [
        name for name, table in before.get("tools", {}).items() if _versioned(table) != _versioned(after["tools"][name])
    ]


def _versioned(table: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in table.items() if key not in UNVERSIONED_KEYS}


async def _read_dependents(config: Config, server: str) -> _Dependents:
    """An earlier release may still be running on the journal, so it is not migrated."""
    from execution.policy.approval_rules import RuleState, parse_rules
    from execution.store.approvals.pending import awaiting_intents
    from execution.store.commands import acts
    from execution.store.connection import Connection
    from execution.store.opening import is_used, read_without_migrating
    from server.machine import SystemClock

    def read(conn: Connection) -> _Dependents:
        if not is_used(conn):
            return _Dependents()
        now_ms = SystemClock().now_ms()
        names: dict[str, list[str]] = {}
        for rule in parse_rules(*acts._recent_rule_acts(conn)):
            if rule.state(conn, now_ms) is RuleState.ACTIVE:
                for intent in rule.terms.by_intent(rule.act.subject):
                    names.setdefault(intent, []).append(rule.terms.name)
        return _Dependents(names, awaiting_intents(conn, server))

    return await read_without_migrating(config.journal, read) or _Dependents()
