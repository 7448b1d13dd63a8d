"""Tells which actions triggers can take on each table, through further triggers and cascades."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import cast

from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.mysql.inspection.stored_code import write_actions
from adapters.database.rows.cascades import paths
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.source import RowSource
from adapters.database.statement.clauses import ACTIONS
from adapters.database.tools import Action


@dataclass
class TriggerWrites:
    """What triggers can do to each table. `cascaded` has the tables that they reach through a foreign key."""

    tables: dict[Table, set[Action]] = field(default_factory=dict)
    cascaded: set[Table] = field(default_factory=set)


async def trigger_writes(source: RowSource, events: Iterable[tuple[Table, Action]]) -> TriggerWrites:
    """Return the reach of the triggers that these actions fire."""
    reach = TriggerWrites()
    pending = sorted(events, key=lambda event: (event[0].root, event[1]))
    seen = set(pending)
    by_root: dict[str, Table] = {}
    while pending:
        for written, action in await _written(source, *pending.pop()):
            table = by_root.setdefault(written.root, written)
            reach.tables.setdefault(table, set()).add(action)
            if (table, action) not in seen:
                seen.add((table, action))
                pending.append((table, action))
            chains, _ = await paths(source, table, action, ())
            for *_, link in chains:
                reach.tables.setdefault(link.child, set()).add(link.action)
                reach.cascaded.add(link.child)
                if not link.child.has_silent_cascades and (link.child, link.action) not in seen:
                    seen.add((link.child, link.action))
                    pending.append((link.child, link.action))
    return reach


async def _written(source: RowSource, table: Table, action: Action) -> list[tuple[Table, Action]]:
    """Return what the triggers of one action can do themselves, or through the routines that they call."""
    catalog = cast("MysqlCatalog", source.catalog)
    found: list[tuple[Table, Action]] = []
    for trigger in table.fired_by(action):
        reach = catalog.reach[table.schema, trigger.name]
        reached = [await source.table(name) for name in sorted(reach.tables)]
        is_indirect = any(each.kind != "table" or each.schema != table.schema for each in reached)
        for target in (each for each in reached if each.kind != "view"):
            actions = ACTIONS if is_indirect else write_actions(f"{trigger.code};{trigger.called_code}", target)
            found += [(target, each) for each in actions]
        if reach.unseen:
            unseen = _unseen_tables(table, min(reach.unseen))
            found += [(unseen, each) for each in ACTIONS]
    return found


def _unseen_tables(like: Table, name: Name) -> Table:
    """Return an unreadable table that stands for whatever an object without a visible definition writes."""
    label = f"tables behind {'.'.join(name)}"
    unrelated = replace(like, key=(), references=(), referenced_by=(), triggers=(), rights=frozenset())
    return replace(unrelated, schema=name[0], name=name[1], label=label, root=label)
