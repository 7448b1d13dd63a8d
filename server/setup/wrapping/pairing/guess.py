"""Finds the pairs of all the writes in a server's file."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from server.setup.wrapping.pairing.arguments import Table
from server.setup.wrapping.pairing.by_list import is_list
from server.setup.wrapping.pairing.by_name import is_getter, pairs_by_name
from server.setup.wrapping.pairing.by_path import pair_by_path, routes_of
from server.setup.wrapping.pairing.pair import Pair
from server.setup.wrapping.pairing.signatures import Signature, signatures_of
from server.setup.wrapping.suggestions import credential_risk, suggests_change


def guess_pairs(tables: Mapping[str, Table], also_read: Collection[str] = ()) -> dict[str, list[Pair]]:
    """Return the pairs of each tool that asks. They use the tools in the mode `read`, and those in `also_read`."""
    reads = {name: table for name, table in tables.items() if table["mode"] == "read" or name in also_read}
    writes = {name: table for name, table in tables.items() if table["mode"] == "ask" and name not in reads}
    routes = list(routes_of(reads))
    found = {write.name: [pair] for write in routes_of(writes) if (pair := pair_by_path(write, routes))}
    tools = list(signatures_of(tables))
    usable = [each for each in tools if each.name in reads]
    for name, actions in _by_tool(tools).items():
        if name in writes and not writes[name].get("read_only_hint") and (pairs := _tool_pairs(actions, usable, tools)):
            found[name] = pairs
    return found


def likely_reads(tables: Mapping[str, Table]) -> set[str]:
    """Return the tools in other modes that seem only to read, and to return no credentials."""
    others = {name: table for name, table in tables.items() if table["mode"] != "read" and _seems_harmless(name, table)}
    by_tool = _by_tool(signatures_of(others))
    getters = {name for name, actions in by_tool.items() if all(map(_is_named_like_read, actions))}
    return getters | {route.name for route in routes_of(others) if route.method == "GET"}


def _is_named_like_read(tool: Signature) -> bool:
    return is_getter(tool) or (is_list(tool) and bool(tool.phrase.verb))


def _seems_harmless(name: str, table: Table) -> bool:
    description = str(table.get("description", ""))
    does_more = not {"and", "or"}.isdisjoint(name.split("_"))
    changes = does_more or suggests_change(name, description, in_api="request" in table)
    return not changes and not credential_risk(name, description, str(table.get("request", "")))


def _by_tool(signatures: Iterable[Signature]) -> dict[str, list[Signature]]:
    found = defaultdict[str, list[Signature]](list)
    for signature in signatures:
        found[signature.name].append(signature)
    return found


def _tool_pairs(actions: list[Signature], reads: list[Signature], tools: list[Signature]) -> list[Pair]:
    """If all the actions of a tool have the same pair, one without the selector's condition stands for them."""
    pairs = [pair for action in actions for pair in pairs_by_name(action, reads, tools)]
    general = [replace(pair, conditions=pair.conditions[1:]) for pair in pairs if pair.action == "parent" or pair.part]
    if len(general) == len(pairs) == len(actions) > 1 and all(each == general[0] for each in general):
        return general[:1]
    return pairs
