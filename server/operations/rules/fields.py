"""Checks the fields that an approval rule names against the intent's argument schema."""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import CatalogEntry
from execution.core.definition import CheckGate
from execution.core.events import canonical
from execution.policy.approval_rules import FACTS, RuleTerms
from execution.policy.rule_sums import EACH_ITEM, split_at_list
from server.exits import CommandFailed, ExitCode
from server.operations.approvals.argument_schemas import schema_alternatives

_Schema = Mapping[str, Any]
_VALUE_RULES: Final = (
    *("type", "enum", "const", "pattern", "minLength", "maxLength"),
    *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"),
)
_CURRENCY_DEPTH_MAX: Final = 4
_HOW_TO_SUM: Final = "To add up a list, write --amount 'LIST[*].FIELD', or 'LIST[*]' for a list of numbers."


def check_fields(intent: CatalogEntry, terms: RuleTerms) -> None:
    """Raise CommandFailed if a field does not exist, or can never have the value or type that the rule needs."""
    for field, values in terms.where.items():
        options = _schemas_of_field(intent, field)
        for value in values:
            if not any(schema_accepts(option, value) for option in options):
                choices = [str(choice) for option in options for choice in option.get("enum", ())]
                rules = " or ".join(json.dumps(_value_rules(option)) for option in options)
                fix = f"Use one of: {', '.join(choices)}." if choices else f"Use a value that matches {rules}."
                raise _usage_error(f'"{field}" can never be "{value}", so the rule would approve nothing.', fix)
    for field in terms.under:
        types = [option.get("type", "string") for option in _schemas_of_field(intent, field)]
        if not any(name in each for each in types for name in ("string", "array")):
            raise _usage_error(f'"{field}" is not a path or URL.', "Pass a text argument to --under.")
    if terms.amount is not None:
        _check_amount(intent, terms.amount, sums=terms.sums)


def _check_amount(intent: CatalogEntry, field: str, *, sums: bool) -> None:
    options = _schemas_of_item_field(intent, field) if sums else _schemas_of_field(intent, field)
    types = [option.get("type", "number") for option in options]
    if any(name in each for each in types for name in ("integer", "number", "string")):
        return
    fix = _HOW_TO_SUM if any("array" in each for each in types) else "Pass a numeric argument to --amount."
    raise _usage_error(f'"{field}" is not a number.', fix)


def _schemas_of_item_field(intent: CatalogEntry, field: str) -> list[_Schema]:
    """Like `_schemas_of_field`, for a path through the items of a list."""
    if not re.fullmatch(rf"[^][]+{re.escape(EACH_ITEM)}(\.[^][]+)?", field):
        raise _usage_error(f'"{field}" is not a path through one list.', _HOW_TO_SUM)
    list_path, names = split_at_list(field)
    lists = [option for option in _schemas_of_field(intent, list_path) if "array" in option.get("type", "array")]
    if not lists:
        raise _usage_error(f'"{list_path}" is not a list.', f"Remove {EACH_ITEM}.")
    schema = _argument_schema(intent)
    items = [each for option in lists for each in schema_alternatives(option.get("items", True), schema)]
    return _follow_names(intent, field, items, names)


def currency_warnings(intent: CatalogEntry, terms: RuleTerms) -> tuple[str, ...]:
    """Warn about each currency argument that a rule with an amount does not limit to one value."""
    if terms.amount is None:
        return ()
    schema = _argument_schema(intent)
    return _item_currency_warnings(intent, terms) + tuple(
        f"This rule counts amounts in different currencies as equal. Revoke it and add one rule for each currency, "
        f"with --where {field}=VALUE."
        for field in dict.fromkeys(_currency_fields(schema, schema, ()))
        if len(set(terms.where.get(field, ()))) != 1
    )


def _item_currency_warnings(intent: CatalogEntry, terms: RuleTerms) -> tuple[str, ...]:
    """No term limits a field of a list's items, so a currency there is always free."""
    if not terms.sums or terms.amount is None:
        return ()
    list_path, _ = split_at_list(terms.amount)
    schema = _argument_schema(intent)
    try:
        items = _schemas_of_item_field(intent, list_path + EACH_ITEM)
    except CommandFailed:  # the intent has changed since the rule was signed
        return ()
    if not any(field for item in items for field in _currency_fields(item, schema, ())):
        return ()
    return (f"The items of {list_path} have their own currencies, and this rule counts all of them as equal.",)


def _currency_fields(node: _Schema, root: _Schema, path: tuple[str, ...]) -> Iterator[str]:
    name = path[-1].lower() if path else ""
    for option in schema_alternatives(node, root):
        if "properties" in option and len(path) < _CURRENCY_DEPTH_MAX:
            for key, value in option["properties"].items():
                yield from _currency_fields(value, root, (*path, key))
        elif ("currency" in name or name == "ccy") and "const" not in option and len(option.get("enum", ())) != 1:
            yield ".".join(path)


def schema_accepts(option: _Schema, text: str) -> bool:
    """Rules compare a string as it is, and any other value as canonical JSON."""
    from jsonschema import Draft202012Validator  # slow to import, and most commands that load rules validate nothing

    if text == "null" and option.get("nullable") is True:
        return True
    readings: list[Any] = [text]
    with suppress(ValueError):
        if not isinstance(value := json.loads(text), str) and canonical(value) == text:
            readings.append(value)
    try:
        return any(map(Draft202012Validator(_value_rules(option)).is_valid, readings))
    except re.error:  # the pattern is in a dialect that Python cannot evaluate
        return True


def _value_rules(option: _Schema) -> dict[str, Any]:
    return {key: option[key] for key in _VALUE_RULES if key in option}


def _argument_schema(intent: CatalogEntry) -> _Schema:
    assert intent.tool is not None, "every custom intent has a tool"
    return intent.tool.input_schema or intent.tool.arguments.model_json_schema()


def _schemas_of_field(intent: CatalogEntry, field: str) -> list[_Schema]:
    """Return the field's alternative schemas. Raises CommandFailed if the intent has no such field."""
    if field.startswith(FACTS):
        gates = (part.name.lower() for part in intent.definition.parts if isinstance(part, CheckGate))
        checks = [name.removeprefix(f"{intent.grant}_") for name in gates]
        check, _, key = field.removeprefix(FACTS).partition(".")
        if check not in checks or not key:
            fix = f"Write facts.CHECK.KEY. The checks of {intent.grant} are: {', '.join(checks) or 'none'}."
            raise _usage_error(f'"{field}" does not name the result of a check.', fix)
        return [{}]
    schema = _argument_schema(intent)
    return _follow_names(intent, field, schema_alternatives(schema, schema), field.split("."))


def _follow_names(intent: CatalogEntry, field: str, options: list[_Schema], names: list[str]) -> list[_Schema]:
    schema = _argument_schema(intent)
    for name in names:
        known = {key: value for option in options for key, value in option.get("properties", {}).items()}
        if name not in known:
            if any(option.get("additionalProperties") for option in options):
                return [{}]
            fix = f"Use one of: {', '.join(known)}." if known else "A path can lead into objects only."
            if any("array" in option.get("type", ()) for option in options):
                fix = f"{fix} {_HOW_TO_SUM}"
            raise _usage_error(f'{intent.grant} has no argument "{field}".', fix)
        options = schema_alternatives(known[name], schema)
    return options


def _usage_error(problem: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
