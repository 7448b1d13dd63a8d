"""Keeps the GET operations that pairs need, and that agents are not offered, in the file's table `pair_reads`."""

import re
import tomllib
from collections.abc import Mapping, Sequence
from typing import Any, Final

import tomlkit

from server.intents.wrapped.file import PAIR_READS
from server.setup.wrapping.choices import ToolChoice, table_name
from server.setup.wrapping.pairing.arguments import Table
from server.setup.wrapping.pairing.by_path import NOT_OFFERED
from server.setup.wrapping.pairing.changes import TableChange, with_changes
from server.setup.wrapping.pairing.guess import guess_pairs
from server.setup.wrapping.source import ToolSource
from server.setup.wrapping.text import pair_read_table

_FIRST_TOOL: Final = re.compile(r"(?m)(?:^#.*\n)*^\[tools[.\]]")


def tables_for_pairing(file: Mapping[str, Any]) -> dict[str, Table]:
    """Return the file's tools, and its `pair_reads` as further reads."""
    tables = dict(file.get("tools", {}))
    for name, table in file.get(PAIR_READS, {}).items():
        if name not in tables or (tables[name]["mode"] != "read" and tables[name].get("request") == table["request"]):
            tables[name] = {**table, "mode": "read", NOT_OFFERED: True}
    return tables


def with_api_details(text: str, source: ToolSource, found: Sequence[ToolChoice]) -> str:
    """Add what pairs need from an API's description, so that later runs can do without the description."""
    if not source.reads:
        return text
    text = with_changes(text, _precondition_changes(tomllib.loads(text)["tools"], source, found))
    file = tomllib.loads(text)
    names = {choice.upstream_name: choice.name for choice in found}
    stored = file.get(PAIR_READS, {})
    texts = {}
    for read in source.reads:
        name = names.get(read.name) or table_name(file["name"], read.name, file["tools"])
        texts[name] = pair_read_table(name, read)
    described = tomllib.loads("".join(texts.values()))[PAIR_READS]
    outdated = [name for name, each in described.items() if stored.get(name, {}).get("upstream") != each["upstream"]]
    needed = _needed_reads({**file, PAIR_READS: stored | {name: described[name] for name in outdated}})
    return _with_tables(text, {name: texts[name] for name in outdated if name in needed})


def _precondition_changes(
    tables: Mapping[str, Table], source: ToolSource, found: Sequence[ToolChoice]
) -> dict[str, TableChange]:
    """The table of an operation that has not changed is not written again, and may lack these keys."""
    known = {tool.name: tool.refinements for tool in source.tools}
    changes = {}
    for choice in found:
        described = known.get(choice.upstream_name, {})
        table = tables[choice.name]
        missing = [key for key in ("preconditions", "listed_by_owner") if described.get(key) and key not in table]
        if missing:
            changes[choice.name] = TableChange({key: described[key] for key in missing})
    return changes


def _needed_reads(file: Mapping[str, Any]) -> set[str]:
    """A write that is off counts too, because it can be turned on without the description."""
    tables = tables_for_pairing(file)
    turned_on = {name: {**each, "mode": "ask"} if each["mode"] == "off" else each for name, each in tables.items()}
    guessed = [pairs for name, pairs in guess_pairs(turned_on).items() if tables[name].get("pair") is not False]
    return {pair.read for pairs in guessed for pair in pairs if NOT_OFFERED in tables[pair.read]}


def _with_tables(text: str, tables: Mapping[str, str]) -> str:
    """They go before the tools, because new tools are appended to the file."""
    if not tables:
        return text
    document: Any = tomlkit.parse(text)
    for name in tables.keys() & document.get(PAIR_READS, {}).keys():
        del document[PAIR_READS][name]
    text = tomlkit.dumps(document)
    first_tool = _FIRST_TOOL.search(text)
    position = first_tool.start() if first_tool else len(text)
    return "\n".join([text[:position].rstrip("\n") + "\n", *tables.values(), text[position:]])
