"""Validates the arguments of a connector's tool with its pydantic model, and describes them to agents."""

import json
from collections.abc import Mapping
from typing import Any, Final

from pydantic import BaseModel, ValidationError

from execution.intents.model import DefinitionError

_ERRORS_MAX: Final = 3
_DEPTH_MAX: Final = 32


class ToolModel:
    """A tool's model. Unknown arguments are refused, because they would be shown to the approver without effect."""

    def __init__(self, model: type[BaseModel]) -> None:
        self._model = model
        schema = model.model_json_schema()
        definitions = schema.pop("$defs", {})
        schema.pop("description", None)
        self._schema = {**_inlined(schema, definitions, _DEPTH_MAX), "additionalProperties": False}

    def schema_at(self, pointer: str) -> dict[str, Any]:
        """Return the JSON schema. It has no references, so it is the same at every pointer."""
        return self._schema

    def parse(self, arguments: Mapping[str, Any]) -> BaseModel:
        """Raises ValueError with a message that does not repeat the values."""
        try:
            return self._model.model_validate_json(json.dumps(dict(arguments)), extra="forbid")
        except ValidationError as error:
            found = error.errors(include_input=False)[:_ERRORS_MAX]
        problems = (f"{'.'.join(map(str, each['loc'])) or 'arguments'}: {each['msg'].rstrip('.')}" for each in found)
        raise ValueError("; ".join(problems))

    def check(self, arguments: Mapping[str, Any]) -> None:
        """Raise ValueError if the arguments are invalid."""
        self.parse(arguments)


def dump_arguments(args: BaseModel) -> dict[str, Any]:
    """Return the arguments as they are stored. Defaults are left out, so naming one makes no other call."""
    return args.model_dump(mode="json", by_alias=True, exclude_defaults=True)


def _inlined(schema: Any, definitions: Mapping[str, Any], depth: int) -> Any:
    """Several clients reject references, and generated titles only use up the model's context."""
    if isinstance(schema, list):
        return [_inlined(each, definitions, depth) for each in schema]
    if not isinstance(schema, dict):
        return schema
    if depth == 0:
        raise DefinitionError("The arguments of a connector's tool cannot be a recursive model. Use dict[str, Any].")
    if isinstance(reference := schema.get("$ref"), str):
        own = {key: value for key, value in schema.items() if key != "$ref"}
        return _inlined({**definitions[reference.rpartition("/")[2]], **own}, definitions, depth - 1)
    kept = {key: value for key, value in schema.items() if not (key == "title" and isinstance(value, str))}
    return {key: _inlined(value, definitions, depth - 1) for key, value in kept.items()}
