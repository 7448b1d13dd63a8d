"""The arguments of a custom intent's tool: the author's model, plus the options that Remit adds to every proposal.

The two are validated separately, so the author's aliases and validators never apply to Remit's options.
"""

import json
from collections.abc import Collection, Mapping
from typing import Any, Final

from pydantic import BaseModel, Field, ValidationError

from execution.intents.user_code import UserCodeError, catch_user_errors
from server.gateway.arguments import (
    Preview,
    RepeatOf,
    Segment,
    StrictArguments,
    WaitSeconds,
    check_nesting,
    decode_as_schema_type,
    explain_validation_error,
    input_schema,
    normalize_arguments,
    with_proposal_options,
)
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.texts.nullable import nullable

_ALL_TYPES: Final = frozenset({"string", "number", "integer", "boolean", "array", "object", "null"})
_STRING_RULES: Final = frozenset({"enum", "const", "pattern", "format", "minLength"})


class ProposalOptions(StrictArguments):
    """The arguments that Remit adds."""

    place: Segment = Field(
        description="Configured name of the target. query_command_status with detail=detailed lists the names."
    )
    preview: Preview = False
    repeat_of: RepeatOf = None
    wait_seconds: WaitSeconds = 3


class CustomArguments:
    """Publishes and validates one tool's arguments. `place` is optional if there is only one."""

    def __init__(self, model: type[BaseModel], places: Collection[str]) -> None:
        declared = model.model_json_schema()
        definitions = declared.pop("$defs", {})
        own, options = _inline_schema(declared, definitions), input_schema(ProposalOptions)["properties"]
        self._model = model
        self._own: dict[str, Any] = own["properties"]
        self._defaults = {"place": next(iter(places))} if len(places) == 1 else {}
        if self._defaults:
            options["place"]["description"] = "Omit it: only one target is configured."
        self.schema: dict[str, Any] = {
            "type": "object",
            "properties": self._own | options,
            "required": [*own.get("required", ()), *([] if self._defaults else ["place"])],
            "additionalProperties": False,
            **({"$defs": definitions} if '"$ref"' in json.dumps(own) else {}),
        }

    def normalize(self, given: Mapping[str, Any]) -> dict[str, Any]:
        """Decode JSON strings. A null or an empty string counts as omitted unless it is a valid value."""
        rest = {
            name: value for name, value in given.items() if name not in self._own and (name, value) != ("place", "")
        }
        arguments = normalize_arguments(ProposalOptions, rest)
        for name, schema in self._own.items():
            if name not in given:
                continue
            value, types = given[name], _schema_types(schema)
            free_text = "string" in types and not _STRING_RULES & schema.keys()
            if value == "" and not free_text and name not in self.schema["required"]:
                continue
            for each in () if "string" in types else sorted(types):
                value = decode_as_schema_type(value, each)
            if value is not None or "null" in types:
                arguments[name] = value
        return arguments

    def parse(self, arguments: Mapping[str, Any]) -> tuple[ProposalOptions, BaseModel]:
        """Validate normalized arguments. Raises GatewayRefused."""
        check_nesting(arguments)
        own = {name: value for name, value in arguments.items() if name in self._own}
        rest = {name: value for name, value in arguments.items() if name not in own}
        for name, value in own.items():
            if isinstance(value, bool) and "boolean" not in _schema_types(self._own[name]):  # pydantic reads true as 1
                raise GatewayRefused(
                    standard_refusal("invalid_argument", field=name, fix=f"`{name}` cannot be true or false.")
                )
        try:
            with catch_user_errors(f"validating {self._model.__name__}"):
                try:
                    options = ProposalOptions.model_validate(self._defaults | rest)
                    return options, self._model.model_validate_json(json.dumps(own))
                except ValidationError as error:
                    found = explain_validation_error(error, with_proposal_options(self.schema["properties"]))
        except UserCodeError:
            fix = "The intent could not validate these arguments. An operator can find the cause in Remit's log."
            found = standard_refusal("invalid_argument", fix=fix)
        raise GatewayRefused(found)


def _schema_types(schema: Mapping[str, Any]) -> frozenset[str]:
    if variants := schema.get("anyOf") or schema.get("oneOf"):
        return frozenset().union(*map(_schema_types, variants))
    named = schema.get("type", _ALL_TYPES)
    return frozenset([named] if isinstance(named, str) else named)


def _inline_schema(schema: Any, definitions: Mapping[str, Any], depth: int = 0) -> Any:
    """Remove titles, references and the unions of optional values, for hosts that support none. Recursion stays.

    A nested field keeps its null, which is how a strict client omits it. Top-level ones get it when they are listed.
    """
    if isinstance(schema, list):
        return [_inline_schema(each, definitions, depth) for each in schema]
    if not isinstance(schema, dict):
        return schema
    flat = {key: value for key, value in schema.items() if key not in ("title", "discriminator")}
    if (name := flat.get("$ref", "").rpartition("/")[2]) in definitions:
        del flat["$ref"]
        others = {key: each for key, each in definitions.items() if key != name}
        return _inline_schema(definitions[name] | flat, others, depth)
    variants = [each for each in flat.get("anyOf", ()) if each != {"type": "null"}]
    if len(variants) == 1 and flat.get("default", 0) is None:
        del flat["anyOf"], flat["default"]
        plain = _inline_schema(variants[0] | flat, definitions, depth)
        return nullable(plain) if depth > 1 else plain
    for key in flat.keys() & {"items", "prefixItems", "additionalProperties", "anyOf", "oneOf", "allOf"}:
        flat[key] = _inline_schema(flat[key], definitions, depth)
    if "properties" in flat:
        flat["properties"] = {
            key: _inline_schema(each, definitions, depth + 1) for key, each in flat["properties"].items()
        }
    return flat
