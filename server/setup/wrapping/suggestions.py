"""Suggests how to offer a tool, from its name, description and schema. The operator confirms each suggestion.

A read loses an optional argument that names an output file. Searches, listings, SQL, URL fetches and browser actions
that need approval get `run_each_time`.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.core.events import canonical
from execution.secrets.names import Naming, naming_of
from server.intents.tool_words import (
    ADDRESS_WORDS,
    CODE_WORDS,
    are_browser_tools,
    holds_no_text,
    input_words,
    named_inputs,
    split_words,
    word_set,
)
from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.switches import seems_to_switch

_QUERY_LANGUAGE: Final = re.compile(r"SELECT|(?i:sql|cypher|graphql)")
_REVEALS: Final = "may reveal credentials"
_SENSITIVE: Final = (
    (_REVEALS, r"env|environment|(secret|credential|password|token|kubeconfig|apikey)s?|creds"),
    (_REVEALS, r"(api|access|private|signing|account) keys?|connection strings?"),
    (_REVEALS, r"(actions|ci|pipeline|project|repo|org|group) variables?"),
    ("returns configuration, which can contain credentials", r"(config|configuration|configmap|setting)s?"),
    ("returns hooks, which can contain credentials", r"(web)?hooks?"),
)
_KIND_OF_KEY: Final = re.compile(r"\b[a-z0-9]{4,} ?key(?=s?\b)")
"""With a shorter start it is mostly a public key or another word, as in `sshkey`, `hkeys` and `valkey`."""
_DESCRIBES_SENSITIVE: Final = re.compile(
    r"(get|list|read|return|show|view|print|dump|retrieve|fetch|export)(s|es)? "
    r"((?!(using|with|without|for|from|of|in|by|to|that|and|about) )\w+ ){0,4}?"
    r"(kubeconfig|secrets?|credentials?|passwords?|webhooks?|(api|private) keys?|environment variables|configuration)\b"
)
_DESCRIBES_URL: Final = re.compile(
    r"\W*((?!(or|id|by|of|to|from|with|in|for|include|return)\b)[\w()/-]+ ){0,4}?"
    r"(URLs?|URIs?|web ?(page |site )?address(es)?)\b(?!-| or\b| encoded| slug| path)",
    re.IGNORECASE,
)
_DESCRIBES_CODE: Final = re.compile(
    r"\W*((?!(or|id|name|by|of|to|from|with|in|for|not)\b)[\w()/-]+ ){0,3}?"
    r"((sql|cypher|graphql|javascript|python|shell|bash) (code|command|expression|query|script|snippet|statement)s?\b"
    r"|(code|command|script|sql|javascript) to (be )?(run|execute|evaluate))",
    re.IGNORECASE,
)
"""Both match only the subject of an argument's description, so that an example or an alternative does not count."""
_KIND: Final = word_set("kind resource resources resource_type resourcetype")
_KUBERNETES: Final = re.compile(r"kubernetes|kubectl|k8s|openshift|api_?version|\bsecrets?\b", re.IGNORECASE)
_READING: Final = word_set("get list read search find fetch retrieve return show view describe lookup query")
_CHANGING: Final = word_set(
    "activate add append approve archive assign cancel clear create deactivate delete destroy disable drop edit enable "
    "insert install invite kill logout merge migrate modify move publish purge push reboot reject remove rename "
    "replace reset restart restore revoke save send set share subscribe terminate trigger unarchive uninstall "
    "unpublish unsubscribe update upload upsert write"
)
_STARTING: Final = word_set("close complete completed execute failed open run start stop")
"""These count as changes only in an API. An MCP server's read-only mark outweighs them, as for `run_report`."""
_SEARCHING: Final = word_set("search query find lookup")
_LISTING: Final = word_set("describe get list read show view")
_DUMPING: Final = word_set("dump export print reveal")
_FETCHING: Final = _READING | word_set("browse crawl extract scrape")
_BROWSING: Final = word_set(
    "back browser click dialog drag fill hover key navigate page playwright press puppeteer scroll select tab type"
)
_FILE: Final = word_set("dest destination dir directory file filename filepath folder outfile output path")
_OUTPUT: Final = word_set("dest destination dump export out outfile output save")
_SAVES: Final = re.compile(
    r"\b(sav(e|es|ing)|writ(e|es|ing)|store|dump|be (saved|written|stored|exported|downloaded)"
    r"|output (file|path|dir|directory|folder)|(download|export)\b[^.]*\bto)\b",
    re.IGNORECASE,
)


@dataclass(frozen=True)
class Suggestion:
    """A mode and the reason for it.

    each_time: repeating a call is harmless or expected. is_usual: the reason holds for most tools of that mode.
    """

    mode: str
    why: str = ""
    each_time: bool = False
    is_usual: bool = False


def suggest(tool: SourceTool, *, in_browser: bool = False) -> Suggestion:
    """Return the suggestion for a tool. `in_browser` says that its server controls a browser."""
    if tool.unsupported:
        return Suggestion("off", tool.unsupported)
    inputs = set(input_words(tool.input_schema))
    takes_query = "query" in inputs and _names_query_language(tool)
    if (tool.read_only or _is_named_like_read(tool)) and (
        why := credential_risk(tool.name, tool.description, tool.line)
    ):
        return Suggestion("off", why)
    if "tool" in tool.call and seems_to_switch(tool.name, tool.description):
        return Suggestion("ask", "switches where later calls go", each_time=True)
    if not tool.read_only:
        return _for_unmarked_tool(tool, inputs, takes_query=takes_query, in_browser=in_browser)
    if "tool" in tool.call and suggests_change(tool.name, tool.description, in_api=False):
        return Suggestion("ask", "marked as read-only, but named like a change")
    if "tool" in tool.call and output_arguments(tool.name, without_output_files(tool.name, tool.input_schema)):
        return Suggestion("ask", "writes a file", each_time=True)
    if inputs & ADDRESS_WORDS or _describes_input(_DESCRIBES_URL, tool):
        return Suggestion("ask", "takes a URL, so it could send data out", each_time=True)
    if inputs & CODE_WORDS or takes_query or _describes_input(_DESCRIBES_CODE, tool):
        return Suggestion("ask", "takes SQL or code, so it could write", each_time=True)
    return Suggestion("read")


def _describes_input(pattern: re.Pattern[str], tool: SourceTool) -> bool:
    members = (member for _, member in named_inputs(tool.input_schema) if isinstance(member, dict))
    texts = (member for member in members if not holds_no_text(member) and "enum" not in member)
    return any(pattern.match(str(member.get("description", ""))[:200]) for member in texts)


def input_risk(name: str, description: str, schema: Mapping[str, Any]) -> str:
    """Return why the arguments of a read make it ask, if they do."""
    return suggest(SourceTool(name=name, description=description, input_schema=schema, call={}, read_only=True)).why


def seems_only_to_read(name: str, description: str, schema: Mapping[str, Any], *, is_marked: bool) -> bool:
    """Whether a tool is marked or named as a read, and has no argument with which it could write or send data out."""
    tool = SourceTool(name=name, description=description, input_schema=schema, call={})
    inputs = set(input_words(schema))
    if inputs & (ADDRESS_WORDS | CODE_WORDS) or ("query" in inputs and _names_query_language(tool)):
        return False
    if output_arguments(name, schema) or suggests_change(name, description, in_api=False):
        return False
    if is_marked:
        return True
    words = set(split_words(name))
    does_more = bool(words & {"and", "or"}) or suggests_change("", description, in_api=True)
    return _is_named_like_read(tool) and bool(words & _READING) and not does_more and _leads_with_reading(tool)


def _leads_with_reading(tool: SourceTool) -> bool:
    """In `mark_read` and `sort_list`, the word is not the verb, and the description does not start with one either."""
    first_word = next(iter(split_words(tool.description[:40])), "")
    forms = {first_word, first_word.removesuffix("s"), first_word.removesuffix("es")}
    return split_words(tool.name)[0] in _READING or bool(forms & _READING)


def _names_query_language(tool: SourceTool) -> bool:
    """What the other arguments of a search say, such as "a PostgreSQL-style range", is not about its query."""
    schema: object = tool.input_schema
    if "search" in split_words(tool.name):
        schema = [member for name, member in named_inputs(schema) if "query" in split_words(name)]
    return bool(_QUERY_LANGUAGE.search(f"{tool.name} {tool.description} {canonical(schema)}"))


def credential_risk(name: str, description: str, request: str = "") -> str:
    """Return why the results of a read may contain credentials, if they may. `request` is an API's method and path."""
    fixed_path = re.sub(r"\$?\{[^}]*\}", "", request)
    words = " ".join(split_words(f"{name} {fixed_path}"))
    for why, pattern in _SENSITIVE:
        if re.search(rf"\b({pattern})\b", words):
            return why
    if any(map(_may_be_secret_key, _KIND_OF_KEY.findall(words))):
        return _REVEALS
    is_described = _DESCRIBES_SENSITIVE.match(" ".join(split_words(description[:200])))
    return f"{_REVEALS}, according to its description" if is_described else ""


def is_named_like_secret(name: str, description: str, request: str = "") -> bool:
    """Whether a read seems to return credentials themselves, and not settings that can contain some."""
    return credential_risk(name, description, request).startswith(_REVEALS)


def _may_be_secret_key(name: str) -> bool:
    """A key that has a noun of its own, such as `cryptokey`, is mostly a secret. Two words can also be `list keys`."""
    naming = naming_of(name)
    return naming is Naming.SECRET or (naming is Naming.SUSPECT and " " not in name)


def reads_any_kind(description: str, schema: Mapping[str, Any]) -> bool:
    """Whether a tool returns cluster objects of a kind that the agent chooses, which can be Secret."""
    properties = schema["properties"] if isinstance(schema.get("properties"), dict) else {}
    kinds = [member for name, member in properties.items() if "_".join(split_words(name)) in _KIND]
    is_open = any(not isinstance(each, dict) or "secret" in str(each.get("enum", "secret")).lower() for each in kinds)
    return is_open and bool(_KUBERNETES.search(f"{description} {canonical(schema)}"))


def _is_named_like_read(tool: SourceTool) -> bool:
    words = split_words(tool.name)
    reads = not (_READING | _DUMPING).isdisjoint(words)
    return reads and (_CHANGING | _STARTING).isdisjoint(words)


def _for_unmarked_tool(tool: SourceTool, inputs: set[str], *, takes_query: bool, in_browser: bool) -> Suggestion:
    words = split_words(tool.name)
    if in_browser and _BROWSING.intersection(words):
        return Suggestion("ask", "acts in a browser", each_time=True)
    if _CHANGING.isdisjoint(words):
        if takes_query or "sql" in inputs:
            return Suggestion("ask", "takes SQL or code, so it could write", each_time=True)
        if inputs & ADDRESS_WORDS and _FETCHING.intersection(words):
            return Suggestion("ask", "takes a URL, so it could send data out", each_time=True)
        if looks_like_search(tool):
            return Suggestion("ask", "not marked as read-only, but named like a search", each_time=True, is_usual=True)
        if _LISTING.intersection(words[:1]) and not inputs & CODE_WORDS:
            return Suggestion("ask", "not marked as read-only, but named like a read", each_time=True, is_usual=True)
    return Suggestion("ask", "not marked as read-only", is_usual=True)


def controls_browser(tools: Iterable[SourceTool]) -> bool:
    """Whether these are the tools of a browser."""
    return are_browser_tools(tool.name for tool in tools if "tool" in tool.call)


def looks_like_search(tool: SourceTool) -> bool:
    """Whether a tool is not marked as read-only although it seems only to search."""
    words, inputs = split_words(tool.name), set(input_words(tool.input_schema))
    could_write = inputs & CODE_WORDS or re.search(r"(?i:sql|cypher|graphql)", f"{tool.name} {tool.description}")
    return bool(
        not tool.read_only and _SEARCHING.intersection(words) and _CHANGING.isdisjoint(words) and not could_write
    )


def suggests_change(name: str, summary: str, *, in_api: bool) -> bool:
    """Whether a name, or the first word of its summary, is a verb that changes data."""
    verbs, words = _CHANGING | _STARTING if in_api else _CHANGING, split_words(name)
    first = next(iter(split_words(summary[:40])), "")
    forms = {first, first.removesuffix("s"), first.removesuffix("es")}
    if verbs.intersection(words[:1]) and not (words[0] in _STARTING and forms & _READING):
        return True
    if _READING.intersection(words) or forms & _READING:
        return False
    return bool(verbs.intersection(words[-1:]) or _CHANGING.intersection(words[1:2]) or verbs & forms)


def output_arguments(tool: str, schema: object) -> list[str]:
    """Return the properties, at any depth, that tell the tool to write a file."""
    if not isinstance(schema, dict | list):
        return []
    members = list(schema.values()) if isinstance(schema, dict) else schema
    own = _own_output_arguments(tool, schema) if isinstance(schema, dict) else []
    return [*own, *(name for member in members for name in output_arguments(tool, member))]


def without_output_files(tool: str, schema: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a schema that refuses the optional arguments for output files, if it is simple enough to be closed."""
    dropped = set(_own_output_arguments(tool, schema)).difference(schema.get("required") or ())
    if not dropped or schema.keys() & {"patternProperties", "allOf", "anyOf", "oneOf", "$ref"}:
        return schema
    kept = {name: member for name, member in schema["properties"].items() if name not in dropped}
    return {**schema, "properties": kept, "additionalProperties": False}


def _own_output_arguments(tool: str, schema: Mapping[str, Any]) -> list[str]:
    properties = schema["properties"] if isinstance(schema.get("properties"), dict) else {}
    return [name for name, member in properties.items() if _is_output_argument(tool, name, member)]


def _is_output_argument(tool: str, name: str, schema: object) -> bool:
    words = split_words(name)
    described = str(schema.get("description") or "") if isinstance(schema, dict) else ""
    if words[:1] == ["save"] and words[-1] not in ("id", "name"):
        return True
    if not words or words[-1] not in _FILE | {"name"} or _FILE.isdisjoint(words):
        return False
    if _FILE.intersection(words) <= {"dest", "destination", "output"}:  # also the name of a format or of a city
        return bool(re.search(r"(?i)\b(file|path|directory|folder)\b", described))
    captures = not {"download", "export", "screenshot"}.isdisjoint(split_words(tool))
    return bool(_OUTPUT.intersection(words) or _SAVES.search(described) or captures)
