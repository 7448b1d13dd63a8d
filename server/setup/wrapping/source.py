"""What `remit wrap` learns from an MCP server or an API description."""

import hashlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from adapters.upstream.sign_ins import SignIn
from execution.text.plurals import list_first
from server.configuration.loader import environment_variable
from server.setup.authoring.workspace import check_address, usage_error


class RoutineNote(str):
    """A note that holds for most servers and needs no decision. An overview leaves it out, and shows all others."""

    __slots__ = ()


class AdviceNote(str):
    """A note that may name a `remit` command, to which the option --home is added."""

    __slots__ = ()


@dataclass(frozen=True)
class GuessedInverse:
    """Keys that would let Remit undo a tool. `summary` completes "Remit would …". `calls` is the operation used.

    `lookup` is a condition that follows from the guess, and shows that a write without a response took effect.
    `former_watches` are the expressions that earlier releases wrote for the created item, and that setup replaces.
    """

    summary: str
    keys: Mapping[str, Any]
    calls: str = ""
    lookup: str = ""
    former_watches: Sequence[str] = ()


@dataclass(frozen=True, kw_only=True)
class SourceTool:
    """One tool. `call` holds the keys of its table that make the call, such as `tool`, or `request` and `json`."""

    name: str
    description: str
    input_schema: Mapping[str, Any]
    call: Mapping[str, Any]
    read_only: bool = False
    output_schema: dict[str, Any] | None = None
    """That of an MCP tool, which the digest in `call` covers."""
    unsupported: str = ""
    """Why Remit cannot call it, or no model should, if so."""
    inverse: GuessedInverse | None = None
    line: str = ""
    """The method and path of an API's operation."""
    other_names: Sequence[str] = ()
    """Names for its table if its own is too long, the best first."""
    reader: str = ""
    """The operation that reads what this one updates or deletes, if that may return credentials."""
    body_doubt: str = ""
    """Why the schema of its request body seems wrong, if so."""
    refinements: Mapping[str, Any] = field(default_factory=dict)
    """Keys that replace those above in a table that is written now. They are not part of the tool's fingerprint, so an
    improvement of Remit does not look like a change by the server, which would turn the tool off. None leaves a key
    out."""


@dataclass(frozen=True, kw_only=True)
class ToolSource:
    """A system and its tools.

    system: the table `[systems.NAME]`. It can refer to `${settings.KEY}` and `${secrets.KEY}`.
    reads: the operations of an API that its writes could be paired with, whether or not they were chosen.
    settings: keys for remit.toml.
    secrets: values by key, which are saved in private files.
    notes: sentences for the operator.
    directory: the folder in which its command runs.
    sign_in: the tokens for the system's `sign_in`.
    instructions: what the server tells agents, or None if it was not asked.
    """

    system: Mapping[str, Any]
    tools: Sequence[SourceTool] = ()
    reads: Sequence[SourceTool] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    notes: Sequence[str] = ()
    directory: Path | None = None
    sign_in: SignIn | None = None
    instructions: str | None = None
    asks_for_roots: bool = False


def http_source(url: str, bearer_env: str | None, header_env: Sequence[str]) -> tuple[ToolSource, dict[str, str]]:
    """Return a source without tools for this URL, and the headers that authenticate to it. Raises CommandFailed."""
    check_address("--url", url)
    system: dict[str, Any] = {"url": "${settings.url}"}
    secrets, headers = {}, {}
    if bearer_env:
        system["bearer"], secrets["token"] = "${secrets.token}", required_variable(bearer_env)
        headers["Authorization"] = f"Bearer {secrets['token']}"
    for each in header_env:
        header, _, name = each.partition("=")
        if not name or not re.fullmatch(r"[\w.-]+", header, re.ASCII):
            raise usage_error("--header-env needs a header and a variable.", "Write it like X-Api-Key=MY_API_KEY.")
        headers[header] = secrets[secret_key(name)] = required_variable(name)
        system.setdefault("headers", {})[header] = f"${{secrets.{secret_key(name)}}}"
    return ToolSource(system=system, settings={"url": url}, secrets=secrets), headers


def required_variable(name: str) -> str:
    """Return the value of an environment variable that the operator named. Raises CommandFailed."""
    if not (name.isidentifier() and name.isascii()):
        raise usage_error("Invalid environment variable name.", "Export the variable and pass only its name.")
    if not (value := environment_variable(name).strip()):
        raise usage_error(f"The environment variable {name} is not set.", "Export it and try again.")
    return value


def secret_key(variable_name: str) -> str:
    """Return the key under which a variable's value is saved. The prefix avoids the keys that Remit reserves."""
    spelled = re.sub(r"\W", "_", variable_name, flags=re.ASCII)
    if spelled != variable_name:  # `a-b` and `a.b` must not share a key
        spelled += "_" + hashlib.sha256(variable_name.encode(errors="replace")).hexdigest()[:8]
    return f"env_{spelled.lower()}"


def literal_template(text: str) -> str:
    """Return a template that produces exactly this text."""
    return text.replace("${", "${'$'}{")


def name_list(names: Sequence[str], shown_max: int = 5) -> str:
    """Return the first names for a note, and the number of the others."""
    return list_first([" ".join(name.split())[:60] for name in names], shown_max)


def query_values(query_env: Sequence[str]) -> dict[str, str]:
    """Return the value of each parameter that --query-env names. Raises CommandFailed."""
    values = {}
    for name, _, variable in (each.partition("=") for each in query_env):
        if not (name and variable):
            raise usage_error("--query-env needs a parameter and a variable.", "Write it like api_key=MY_API_KEY.")
        values[name] = required_variable(variable)
    return values


def with_query_secrets(source: ToolSource, values: Mapping[str, str]) -> ToolSource:
    """Save these values as secrets, which every request sends in its query."""
    if not values:
        return source
    keys = {name: "query_" + re.sub(r"[^a-z0-9]", "_", name.lower()) for name in values}
    query = {name: f"${{secrets.{key}}}" for name, key in keys.items()}
    secrets = {key: values[name] for name, key in keys.items()}
    return replace(source, system={**source.system, "query": query}, secrets={**source.secrets, **secrets})
