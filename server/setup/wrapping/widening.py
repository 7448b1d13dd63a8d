"""Names what agents can reach after a system was wrapped again, and could not reach before. No I/O."""

from collections.abc import Iterator, Mapping
from typing import Any

from server.setup.wrapping.source import name_list

Keys = Mapping[str, Any]


def connector_gains(before: Keys, after: Keys) -> list[str]:
    """Compare two versions of a connector's section."""
    compare = {"database": _database_gains, "kubernetes": _cluster_gains}.get(before.get("connector", ""))
    return list(compare(before, after)) if compare else []


def _database_gains(before: Keys, after: Keys) -> Iterator[str]:
    hidden = set(before.get("leave_out", ()))
    if shown := hidden.intersection(after.get("include", ())):
        yield name_list(sorted(shown))
    if functions := sorted(name for name in _added("include", before, after) if name.endswith("()")):
        yield name_list(functions)
    if masked := hidden & _added("mask", before, after):
        yield f"pseudonyms of {name_list(sorted(masked))}"
    if before.get("only") and not after.get("only"):
        yield "all tables that are not left out"
    elif before.get("only") and (allowed := _added("only", before, after) - shown):
        yield name_list(sorted(allowed))
    if after.get("follow_migrations") and not (before.get("follow_migrations") or before.get("only")):
        yield "the tables and columns that later migrations add"
    if after.get("all_rows") and not before.get("all_rows"):
        yield "the rows that row security hid"
    elif set(after.get("policy_settings", ())) != set(before.get("policy_settings", ())):
        yield "any rows that the policies allow with the changed settings"


def _cluster_gains(before: Keys, after: Keys) -> Iterator[str]:
    if "*" not in before.get("namespaces", ()):
        for name in sorted(_added("namespaces", before, after)):
            yield "all namespaces" if name == "*" else f"the namespace {name}"
    if after.get("cluster_wide") and not before.get("cluster_wide"):
        yield "cluster-wide objects"


def _added(key: str, before: Keys, after: Keys) -> set[str]:
    return set(after.get(key, ())) - set(before.get(key, ()))
