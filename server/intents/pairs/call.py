"""One call of a paired write: which of its arguments name the object, and which it stores."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from adapters.upstream.responses import parse_json
from execution.core.calls.readings import Reading
from server.intents.declared.expressions import (
    BadValue,
    Expression,
    condition_holds,
    render_templates,
    template_references,
)
from server.intents.declared.fields.references import is_empty, plain_name
from server.intents.declared.schemas.fields import FieldPath, SchemaField, schema_fields
from server.intents.deletions import names_deletion
from server.intents.pairs.table import PairTable, Tool
from server.intents.pairs.terms import Terms

BODY: Final = "body"
"""The argument that holds the body of an HTTP request."""
LEFT_OUT: Final = object()
_VERSIONS: Final = re.compile(r"sha|etag|rev|ifmatch|(lock|content|expected|resource)version")
_DRY_RUNS: Final = ("dry_run", "dryRun", "validate_only", "validateOnly")


@dataclass(frozen=True)
class PairedCall:
    """A tool's arguments, with the pair that applies to them."""

    tool: Tool
    pair: PairTable
    arguments: Mapping[str, Any]
    terms: Terms = field(default_factory=Terms)
    is_read_private: bool = False
    """Its read is off for agents, so no status may name what it returns. The keys of a map are data too."""

    @cached_property
    def read_arguments(self) -> dict[str, Any]:
        """Raises BadValue."""
        return dict(render_templates(self.pair.arguments, {"args": self.arguments}))

    @cached_property
    def sought(self) -> dict[str, Any]:
        """The values by which the object is found in a list. Raises BadValue."""
        return dict(render_templates(self.pair.find, {"args": self.arguments}))

    @cached_property
    def identity(self) -> dict[str, Any]:
        """The values from the call that select the object."""
        if self.sought:
            return self.sought
        found: dict[str, Any] = {}
        for name, value in self.read_arguments.items():
            if template_references(self.pair.arguments[name]):
                found |= value if isinstance(value, dict) else {name: value}
        return found

    @property
    def object_key(self) -> str:
        address = self.read_arguments | {f"find.{name}": each for name, each in self.sought.items()}
        return Reading.of([self.pair.read, {name: str(each) for name, each in address.items()}]).digest

    @property
    def method(self) -> str:
        """The HTTP method. A tool has none."""
        return (self.tool.declaration.steps[0].request or "").partition(" ")[0]

    @property
    def may_merge(self) -> bool:
        """Whether the server may keep the members that a sent list or map omits."""
        return not self.pair.confirmed and self.method != "PUT"

    @cached_property
    def schema(self) -> Mapping[FieldPath, SchemaField]:
        with suppress(ValueError):
            return schema_fields(self.tool.input_schema.document)
        return {}

    @cached_property
    def defaults(self) -> dict[str, Any]:
        properties = self.tool.input_schema.document.get("properties", {})
        described = {name: each for name, each in properties.items() if isinstance(each, dict)}
        return {name: each["default"] for name, each in described.items() if "default" in each}

    @cached_property
    def given(self) -> dict[str, Any]:
        """The arguments that have an effect. A tool cannot tell an empty default from an omitted argument."""
        declared = self.tool.declared_arguments(self.arguments)
        known = self.arguments if self.method else {name: self.arguments[name] for name in declared}
        return {name: value for name, value in known.items() if not self.means_omitted((name,), value)}

    def means_omitted(self, path: FieldPath, value: Any) -> bool:
        return len(path) == 1 and is_empty(value) and self.defaults.get(path[0], ...) == value

    @cached_property
    def _selectors(self) -> set[FieldPath]:
        used = template_references([self.pair.arguments, self.pair.find, self.tool.declaration.steps[0].request])
        tested = Expression(self.pair.when).references() if self.pair.when else []
        # A condition can also test a stored value. Only a required word chooses the action.
        used += [path for path in tested if self.is_required(path[1:]) and self._is_quoted_in_condition(path[-1])]
        return {path[1:] for path in used if path[0] == "args"}

    def _is_quoted_in_condition(self, name: str) -> bool:
        return any(f"{quote}{self.arguments.get(name)}{quote}" in (self.pair.when or "") for quote in "'\"")

    def is_stored(self, path: FieldPath) -> bool:
        """Whether an argument is a value of the object, and neither its address nor an option."""
        if ".".join(path) in self.pair.fields:
            return True
        return path not in self._selectors and not is_listed(path, self.pair.ignore)

    def is_condition(self, path: FieldPath, value: Any) -> bool:
        """Whether an argument is a precondition, which the server replaces with a value of its own."""
        return ".".join(path) in self.pair.condition or is_version(path[-1], value)

    def is_option(self, path: FieldPath, value: Any) -> bool:
        """Whether an argument has the form of an option: a flag, a listed choice, a default or a query parameter."""
        if isinstance(value, bool) or self._is_choice(path):
            return True
        is_beside_body = bool(self.method) and BODY in self.given and path[0] != BODY
        return is_beside_body or (len(path) == 1 and self.defaults.get(path[0], ...) == value)

    def _is_choice(self, path: FieldPath) -> bool:
        return path in self.schema and bool(self.schema[path].choices)

    def is_map_key(self, path: FieldPath) -> bool:
        """Whether the caller chose this name, as for a member of a free-form map. Such a name is data."""
        return len(path) > 1 and path not in self.schema

    @property
    def deletes_something(self) -> bool:
        """Whether the pair, the tool's name, the HTTP method or a chosen operation says so."""
        chosen = [str(value) for path, value in self._options() if self._is_choice(path)]
        return names_deletion(self.pair.action, self.tool.name, self.method, *chosen)

    def value_at(self, name: str) -> Any:
        """Return the argument with a dotted name, which can lead through JSON in a string. None if it is not given."""
        value: Any = self.given
        for part in name.split("."):
            members = parse_json(value) if isinstance(value, str) else value
            value = members.get(part) if isinstance(members, dict) else None
        return value

    @property
    def losses(self) -> dict[str, str]:
        """The entries of the pair's `loses` that apply to this call."""
        return {name: lost for name, lost in self.pair.loses.items() if self.value_at(name) is not None}

    def unexplained_options(self, item: Any) -> list[str]:
        """Return the arguments of a deletion that are not its address, a default, or a value of the object."""
        own_values = {plain_name(name): each for name, each in item.items()} if isinstance(item, dict) else {}
        names = []
        for path, value in self._options():
            default = self.defaults.get(path[0], False) if len(path) == 1 else False
            is_default = is_empty(value) or value is default or (value == default and not isinstance(default, bool))
            is_own_value = not isinstance(value, bool) and own_values.get(plain_name(path[-1])) == value
            if self.is_stored(path) and not (is_default or is_own_value or self.is_condition(path, value)):
                names.append(path[-1])
        return names

    def _options(self) -> Iterator[tuple[FieldPath, Any]]:
        for name, value in self.given.items():
            holds_address = any(path[0] == name and len(path) > 1 for path in self._selectors)
            if isinstance(value, dict) and (name == BODY or holds_address):
                yield from (((name, member), each) for member, each in value.items())
            else:
                yield (name,), value

    def is_required(self, path: FieldPath) -> bool:
        return path in self.schema and self.schema[path].is_required

    def types_at(self, path: FieldPath) -> frozenset[str]:
        return self.schema[path].types if path in self.schema else frozenset()


def is_listed(path: FieldPath, names: list[str]) -> bool:
    return path[-1] in names or ".".join(path) in names


def is_version(name: str, value: Any) -> bool:
    """Whether the name is that of a version, which the server sets."""
    plain = plain_name(name)
    return bool(_VERSIONS.fullmatch(plain)) or (plain in ("version", "revision") and not isinstance(value, str))


def as_declared_type(value: Any, types: Collection[Any]) -> Any:
    """One tool can take an ID as a number, and the other as a text."""
    takes_text = "string" in types
    takes_number = "integer" in types or "number" in types
    if type(value) is int and takes_text and not takes_number:
        return str(value)
    if isinstance(value, str) and takes_number and not takes_text and type(parse_json(value)) is int:
        return int(value)
    return value


def with_value(container: Any, path: FieldPath, value: Any) -> Any:
    """Return a copy with another value at the path, which can lead through JSON in a string. LEFT_OUT removes it."""
    if isinstance(container, str):
        return json.dumps(with_value(json.loads(container), path, value), ensure_ascii=False)
    name = path[0]
    member = with_value(container.get(name) or {}, path[1:], value) if path[1:] else value
    return {key: each for key, each in {**container, name: member}.items() if each is not LEFT_OUT}


def paired_call(tool: Tool, arguments: Mapping[str, Any], terms: Terms | None = None) -> PairedCall | None:
    """Return None if none of the tool's pairs applies."""
    for pair in tool.pairs:
        with suppress(BadValue):
            if pair.when is None or condition_holds(pair.when, {"args": arguments}):
                return _unless_dry_run(PairedCall(tool, pair, arguments, terms or Terms()))
    return None


def _unless_dry_run(call: PairedCall) -> PairedCall:
    """A dry run changes nothing, so its object is only named."""
    flags = [name for name in _DRY_RUNS if name in call.tool.declaration.arguments]
    if not any(call.given.get(name) is True for name in flags):
        return call
    return PairedCall(call.tool, call.pair.model_copy(update={"action": "parent"}), call.arguments, call.terms)
