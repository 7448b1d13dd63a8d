"""Orders the deletions in a table whose foreign key to itself does not cascade. Children must go before parents."""

# ruff: noqa: S608 (names are quoted)

from collections.abc import Iterable
from typing import Final

from adapters.database.batches.target import Target, not_in_batches
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import ForeignKey
from adapters.database.rows.dialect import column_list
from remit import Rejected

HEIGHT_MAX: Final = 500
"""MySQL and MariaDB end a recursive query after 1,000 steps."""


def tree_keys(target: Target) -> list[ForeignKey]:
    """Return those foreign keys. Empty if a cascade or a trigger may remove the children instead."""
    table = target.table
    is_cascaded = any(link.child is table and link.action == "delete" for link in target.links)
    has_trigger = any(table.name in each.deletes_from for each in target.triggers)
    if target.action != "delete" or is_cascaded or has_trigger or not table.visible_key:
        return []
    keys = (key for key in table.referenced_by if key.child == key.parent and key.on_delete in BLOCKING)
    return [key for key in keys if {*key.columns, *key.parent_columns} <= set(table.visible)]


def equal(left: Iterable[str], right: Iterable[str]) -> str:
    """Return the condition that two lists of expressions have the same values."""
    return " AND ".join(f"{one} = {other}" for one, other in zip(left, right, strict=True))


def referring_rows(target: Target, key: ForeignKey) -> str:
    """Return the FROM and WHERE clauses for the other rows that refer to the statement's row."""
    quoted = target.source.dialect.quoted

    def child_columns(names: Iterable[str]) -> list[str]:
        return [f"remit_child.{quoted(name)}" for name in names]

    condition = equal(child_columns(key.columns), map(target.column, key.parent_columns))
    if key.child == key.parent:
        condition += f" AND NOT ({equal(child_columns(target.table.key), map(target.column, target.table.key))})"
    return f"FROM {'.'.join(map(quoted, key.child))} AS remit_child WHERE {condition}"


def heights(target: Target) -> str:
    """Return a query of the matching rows' keys, as remit_0 and so on, with the longest way down as `remit_height`.

    It climbs from each row to its ancestors, because that direction always has an index.
    """
    table = target.table
    keys = tree_keys(target)
    columns = list(dict.fromkeys([*table.key, *(name for key in keys for name in key.columns)]))
    aliases = {name: f"remit_{index}" for index, name in enumerate(columns)}

    def matches(parent_columns: Iterable[str], own_columns: Iterable[str]) -> str:
        parent = (column_list([name], "remit_parent") for name in parent_columns)
        return equal(parent, (f"remit_tree.{aliases[name]}" for name in own_columns))

    is_parent = " OR ".join(matches(key.parent_columns, key.columns) for key in keys)
    key_aliases = ", ".join(aliases[name] for name in table.key)
    return (
        "WITH RECURSIVE remit_tree AS ("
        f"SELECT remit_start.*, 0 AS remit_step FROM ({target.derivation.select(columns)}) AS remit_start "
        f"UNION SELECT {column_list(columns, 'remit_parent')}, remit_step + 1 "
        f"FROM remit_tree JOIN {table.sql} AS remit_parent ON {is_parent} "
        f"WHERE remit_step < {HEIGHT_MAX} AND NOT ({matches(table.key, table.key)})) "
        f"SELECT {key_aliases}, max(remit_step) AS remit_height FROM remit_tree "
        f"GROUP BY {key_aliases} HAVING min(remit_step) = 0"
    )


def too_deep(target: Target) -> Rejected:
    """Return the refusal for rows that reach HEIGHT_MAX."""
    return not_in_batches(
        f"Rows of {target.table.label} refer to each other in a circle, or in a chain of over {HEIGHT_MAX}. "
        f"Set {tree_keys(target)[0].columns[0]} to NULL in those rows first."
    )
