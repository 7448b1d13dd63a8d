"""The arguments of a tool, as far as pairing needs them. A malformed schema has none."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from server.setup.wrapping.pairing.words import Words, words_of

_DEPTH_MAX: Final = 4
_OPTION: Final = re.compile(
    r"commit message|(version|edit) (comment|message|summary)|(is )?minor edit|idempotency key"
    r"|(response|output|return) (format|fields)|opt fields|notify users|send updates"
)
Table = Mapping[str, Any]


@dataclass(frozen=True)
class Argument:
    """`path` has two names for a member of an object, such as a request's body."""

    path: tuple[str, ...]
    schema: Table
    is_required: bool

    @cached_property
    def words(self) -> Words:
        return words_of(self.path[-1]) or ("",)

    @property
    def expression(self) -> str:
        names = (name if name.isascii() and name.isidentifier() else json.dumps(name) for name in self.path)
        return ".".join(["args", *names])

    @property
    def description(self) -> str:
        return str(self.schema.get("description") or "")

    @property
    def kind(self) -> str:
        """Its JSON type, or an empty string if it can have several."""
        stated = self.schema.get("type", "")
        kinds = {str(each) for each in (stated if isinstance(stated, list) else [stated])} - {"null"}
        kinds = {"number" if each == "integer" else each for each in kinds}
        return kinds.pop() if len(kinds) == 1 else ""

    @property
    def is_scalar(self) -> bool:
        return self.kind not in ("array", "object")

    @property
    def choices(self) -> list[str]:
        """Only plain words are returned, because they become part of expressions."""
        listed = self.schema.get("enum", [self.schema.get("const")])
        if not isinstance(listed, list):
            return []
        return [each for each in listed if isinstance(each, str) and re.fullmatch(r"[\w.-]+", each)]

    @property
    def is_option(self) -> bool:
        """Whether it says how to make the call, and is not stored in the object."""
        is_commit_message = self.words == ("message",) and "commit" in self.description.lower()
        return is_commit_message or bool(_OPTION.fullmatch(" ".join(self.words)))

    def template_for(self, other: Argument) -> str:
        """Return the template that passes this argument as the other one."""
        function = {("number", "string"): "to_string", ("string", "number"): "to_number"}.get((self.kind, other.kind))
        return f"${{{function}({self.expression})}}" if function else f"${{{self.expression}}}"

    def is_one_of(self, values: list[str]) -> str:
        """Return the condition that a call has one of these values, also by default."""
        tests = [f"{self.expression} == '{value}'" for value in values]
        if self.schema.get("default") in values:
            tests.append(f"{self.expression} == `null`")
        return tests[0] if len(tests) == 1 else f"({' || '.join(tests) or '`false`'})"


def arguments_of(table: Table, inside: str = "") -> list[Argument]:
    """Return a tool's arguments, or the members of the one that `inside` names."""
    with suppress(AttributeError, LookupError, TypeError, ValueError):
        root = json.loads(table["input_schema"])
        schema = _resolved(root, root["properties"][inside] if inside else root)
        required = schema.get("required") or ()
        return [
            Argument((inside, name) if inside else (name,), _resolved(root, member), name in required)
            for name, member in schema["properties"].items()
        ]
    return []


def _resolved(root: Table, schema: Any) -> Table:
    """Follow references, and alternatives that only add null."""
    for _ in range(_DEPTH_MAX):
        if not isinstance(schema, dict):
            break
        alternatives = [each for key in ("anyOf", "oneOf", "allOf") for each in schema.get(key, ())]
        alternatives = [each for each in alternatives if isinstance(each, dict) and each.get("type") != "null"]
        own = {key: schema[key] for key in ("description", "default") if key in schema}
        if "$ref" in schema:
            target = root
            for name in schema["$ref"].split("/")[1:]:
                target = target.get(name, {}) if isinstance(target, dict) else {}
            schema = {**target, **own}
        elif len(alternatives) == 1 and "properties" not in schema:
            schema = {**alternatives[0], **own}
        else:
            return schema
    return {}
