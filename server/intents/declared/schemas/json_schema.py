"""Validates values against a JSON Schema. Nothing is fetched, no default is added and no value is converted."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from functools import cached_property, partial, reduce
from operator import getitem
from typing import Any, Final

from capabilities.strict_json import canonical
from execution.text.phrases import ForAgent, join_phrases
from server.intents.declared.schema import InvalidDeclaration, require

MESSAGE_CHARS_MAX: Final = 400
_DO_NOT_INVENT: Final = ". If the task gives no value for it, ask the user instead of inventing one"
_LONG_INTEGER: Final = re.compile(r"-?[1-9][0-9]{15,19}")
_MAPS: Final = ("properties", "patternProperties", "$defs", "definitions", "dependentSchemas", "dependencies")
_DATA: Final = ("const", "default", "enum", "example", "examples")
_MAY_REFUSE_NULL: Final = ("type", "enum", "const", "$ref", "$dynamicRef", "allOf", "anyOf", "oneOf", "not", "if")


class JsonSchema:
    """A schema, as JSON text at `key` of a file. The library is imported on first use. Raises InvalidDeclaration.

    With `trusts_defaults`, a required property may be left out if it has a default. MCP servers that generate their
    schemas list such properties as required, and fill them in themselves. `"nullable": true` allows null,
    as in OpenAPI 3.0, whatever the keywords beside it say. With `takes_long_strings`, an integer of 16 digits or more
    may be a string.
    """

    def __init__(self, key: str, text: str, *, trusts_defaults: bool = False, takes_long_strings: bool = False) -> None:
        self._key = key
        self._takes_long_strings = takes_long_strings
        self._has_nullable = '"nullable"' in text
        self._keywords: dict[str, Any] = {"pattern": _check_pattern}
        if trusts_defaults:
            self._keywords["required"] = _check_required
        try:
            self.document: dict[str, Any] = json.loads(text)
            canonical(self.document)  # refuses NaN
        except (ValueError, RecursionError) as error:
            raise InvalidDeclaration(key, f"is not valid JSON: {error}", "Correct the schema.") from None
        require(isinstance(self.document, dict), key, "is not a JSON object", "Correct the schema.")

    def check(self) -> None:
        """Raise Invalid unless the schema is valid and contains everything that it refers to."""
        from referencing import Registry
        from referencing.exceptions import Unresolvable
        from referencing.jsonschema import specification_with

        root = specification_with(self._validator_for_draft.META_SCHEMA["$schema"]).create_resource(self.document)
        waiting = [(root, Registry[Any]().resolver_with_root(root))]
        while waiting:
            resource, resolver = waiting.pop()
            try:
                resolver.lookup(reference := str(resource.contents.get("$ref", "#")))
            except Unresolvable, ValueError, TypeError:
                problem = f'refers to "{reference[:200]}", which is not part of the schema'
                raise InvalidDeclaration(
                    self._key, problem, "Remit does not fetch schemas. Put it under $defs."
                ) from None
            inner = (each for each in resource.subresources() if isinstance(each.contents, dict))
            waiting += [(each, resolver.in_subresource(each)) for each in inner]

    def validated(self, value: Any, *, advise: bool = True) -> Any:
        """Return the value unchanged. Raises ValueError, which names the wrong part and can advise an agent."""
        from referencing.exceptions import Unresolvable

        from server.intents.declared.schemas.branches import clearest_error

        try:
            checked = self.with_long_integers(value) if self._takes_long_strings else value
            first = self._first_error(checked)
        except re.error:  # a name pattern that Python cannot read is left to the system
            return value
        except RecursionError, Unresolvable, OverflowError:
            raise ValueError("the schema cannot be applied to this value") from None
        if first is None:
            return value
        error = clearest_error(first)
        path = ".".join(str(part)[:64] for part in error.absolute_path)
        message = error.message.replace(repr(error.instance), "the value", error.validator != "required")
        advice = _DO_NOT_INVENT if advise and error.validator == "required" else ""
        problem = f"{path and f'`{path}`: '}{message[:MESSAGE_CHARS_MAX]}"
        raise ValueError(join_phrases((problem, ForAgent(advice)), ""))

    def with_long_integers(self, value: Any) -> Any:
        """Return the value with an integer for each long one that was sent as a string, as JavaScript must."""
        if not _LONG_INTEGER.search(repr(value)):
            return value
        converted = deepcopy(value)
        with suppress(re.error, RecursionError):
            errors = list(self._validator_for_draft.iter_errors(value))
            while errors:
                error = errors.pop()
                errors += error.context
                is_long = isinstance(error.instance, str) and _LONG_INTEGER.fullmatch(error.instance)
                if is_long and error.validator == "type" and "integer" in error.validator_value and error.absolute_path:
                    *parents, last = error.absolute_path
                    reduce(getitem, parents, converted)[last] = int(error.instance)
        return converted

    def nested_at(self, pointer: str) -> dict[str, Any]:
        """Return a copy for use at that JSON pointer of another schema, with its local references adjusted."""
        own = {name: member for name, member in self.document.items() if name not in ("$schema", "$id")}
        return dict(_relocate_references(own, str(self.document.get("$id", "")).rstrip("#"), pointer))

    def _first_error(self, value: Any) -> Any:
        """`nullable` must only add values, although it could refuse some inside a `not` or an `if`."""
        error = next(self._validator_for_draft.iter_errors(value), None)
        if error is None or not self._has_nullable:
            return error
        return next(self._nullable_validator.iter_errors(value), None)

    @cached_property
    def _nullable_validator(self) -> Any:
        """The schema is not rewritten, so that its references and its digest stay as they are."""
        from jsonschema import validators
        from referencing import Registry

        strict = self._validator_for_draft
        checks = {name: strict.VALIDATORS[name] for name in _MAY_REFUSE_NULL if name in strict.VALIDATORS}
        extend: Any = validators.extend  # it has no type annotations
        draft = extend(type(strict), {name: partial(_check_nullable, name, check) for name, check in checks.items()})
        return draft(strict.schema, registry=Registry())

    @cached_property
    def _validator_for_draft(self) -> Any:
        """Many servers use an older draft without naming it, so those are tried if the current one does not fit."""
        from jsonschema import Draft4Validator, Draft7Validator, Draft202012Validator, SchemaError, validators
        from referencing import Registry

        drafts: list[Any] = [Draft202012Validator, Draft7Validator, Draft4Validator]
        if isinstance(self.document.get("$schema"), str):
            drafts.insert(0, validators.validator_for(self.document, default=Draft202012Validator))
        own, errors = {name: member for name, member in self.document.items() if name != "$schema"}, []
        for draft in drafts:
            try:
                draft.check_schema(own, format_checker=None)
                extend: Any = validators.extend  # it has no type annotations
                return extend(draft, self._keywords)(own, registry=Registry())
            except SchemaError as error:
                errors.append(f"{error.json_path}: {error.message[:MESSAGE_CHARS_MAX]}")
        raise InvalidDeclaration(self._key, f"is not a valid JSON Schema at {errors[0]}", "Correct the schema.")


def _check_nullable(
    keyword: str, check: Callable[..., Any], validator: Any, rule: Any, value: object, schema: Mapping[str, Any]
) -> Any:
    if value is None and schema.get("nullable") is True:
        return ()
    if keyword == "oneOf" and _has_null(value):  # `nullable` can make a second branch match
        return validator.VALIDATORS["anyOf"](validator, rule, value, schema)
    return check(validator, rule, value, schema)


def _has_null(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_null, value.values()))
    if isinstance(value, list):
        return any(map(_has_null, value))
    return value is None


def _check_pattern(validator: Any, pattern: str, value: object, schema: Mapping[str, Any]) -> Iterator[Exception]:
    """Python cannot read every ECMAScript pattern. Such a pattern is left to the system."""
    from jsonschema import ValidationError

    with suppress(re.error):
        if isinstance(value, str) and not re.search(pattern, value):
            yield ValidationError(f"the value does not match {pattern}")


def _check_required(validator: Any, names: list[str], value: object, schema: Mapping[str, Any]) -> Iterator[Exception]:
    from jsonschema import ValidationError

    if not isinstance(value, dict):
        return
    for name in names:
        described = schema.get("properties", {}).get(name)
        if name not in value and not (isinstance(described, dict) and "default" in described):
            yield ValidationError(f"{name!r} is a required property")


def _relocate_references(schema: Any, base: str, pointer: str) -> Any:
    if isinstance(schema, list):
        return [_relocate_references(each, base, pointer) for each in schema]
    if not isinstance(schema, dict) or "$id" in schema:
        return schema
    moved = dict(schema)
    for name, member in schema.items():
        if name == "$ref" and (local := re.fullmatch(f"(?:{re.escape(base)})?(?:#(/.*)?)?", str(member))):
            moved[name] = f"#{pointer}{local[1] or ''}"
        elif name in _MAPS and isinstance(member, dict):
            moved[name] = {key: _relocate_references(each, base, pointer) for key, each in member.items()}
        elif name not in _DATA:
            moved[name] = _relocate_references(member, base, pointer)
    return moved
