"""Builds a declaration's pydantic models: the tool's arguments, and the settings of `[intent.NAME.PLACE]`."""

import re
from collections.abc import Collection
from decimal import Decimal
from functools import partial
from typing import Annotated, Any, Final, Literal
from urllib.parse import urlsplit

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    JsonValue,
    TypeAdapter,
    WithJsonSchema,
    conlist,
    create_model,
    model_validator,
)

from _remit.urls import LOOPBACK
from execution.intents.model import RESERVED_ARGUMENTS, Secret
from server.intents.declared.encoding import (
    check_nothing_vanishes,
    check_own_path,
    check_url_length,
    names_top_folder,
    path_segment,
    render_headers,
)
from server.intents.declared.expressions import (
    BadValue,
    Expression,
    Reference,
    Scope,
    as_text,
    nested_strings,
    root_names,
    split_template,
    to_json_number,
)
from server.intents.declared.requests.bodies import check_body
from server.intents.declared.schema import (
    Arguments,
    ArgumentTable,
    CallTable,
    Declaration,
    InvalidDeclaration,
    SystemTable,
    WriteTable,
    require,
    suggest_spelling,
)
from server.intents.declared.schemas.json_schema import JsonSchema

DIGITS_MAX: Final = 15
_CONFIG: Final = ConfigDict(extra="forbid", allow_inf_nan=False, protected_namespaces=(), regex_engine="python-re")
_NAME: Final = re.compile(r"[A-Za-z][A-Za-z0-9_]*")
_RESERVED_SETTINGS: Final = ("file", "risk", "concurrent", "per_minute", "burst")
_PICTURE_HINT: Final = "A picture: the reference that POST /uploads returns, an artifact:// name, or a data: URL."
_SAMPLE_FILE: Final = {"filename": "picture.png", "content_type": "image/png", "base64": "AAAA"}
_PROPOSED: Final = ({"args"}, {"each"}, {"args", "each"})
"""The names that an expression reads if a proposal alone decides its value."""
_OPTIONS: Final = {
    "string": {"choices", "pattern", "min", "max"},
    "integer": {"choices", "min", "max"},
    "decimal": {"min", "max", "places"},
    "number": {"min", "max"},
    "boolean": set(),
    "object": {"fields"},
    "json": {"json_schema"},
    "picture": set(),
    "html": {"pattern", "min", "max"},
}


class ToolArguments(BaseModel):
    """The arguments of a wrapped tool, exactly as they were proposed."""

    arguments: dict[str, Any]


def field_name(name: str) -> str:
    """Avoid names that pydantic uses, such as `schema`. Callers still see the declared name, which is the alias."""
    return f"{name}_" if name in dir(BaseModel) else name


def arguments_model(declaration: Declaration) -> type[BaseModel]:
    """Build a model that at once refuses the values that a request would refuse. Raises InvalidDeclaration."""
    for name in declaration.arguments:
        require(name not in RESERVED_ARGUMENTS, f"arguments.{name}", "Remit adds this argument itself", "Rename it.")

    def fits_requests(args: BaseModel) -> BaseModel:
        try:
            try_requests(declaration, arguments_scope(args))
        except BadValue as error:
            raise ValueError(error.reason) from None
        return args

    return _create_model(declaration.name, _model_fields("arguments", declaration.arguments), fits_requests)


def try_requests(declaration: Declaration, scope: Scope) -> None:
    """Raise BadValue if an argument cannot be used where a call puts it."""
    for call, system, step in declaration.calls():
        if step is not None and (step.is_decided_late or step.is_left_out(scope)):
            continue  # its condition may be what keeps it from getting a value that it cannot use
        known = _with_sample_files(declaration, scope) if isinstance(call, WriteTable) else scope
        if step is not None and step.for_each is not None:
            for item in scope["args"].get(step.for_each) or ():
                _try_arguments(call, declaration.systems[system], {**known, "each": item})
        else:
            _try_arguments(call, declaration.systems[system], known)
        if call is step:
            check_nothing_vanishes(call, declaration.arguments, scope)


def _with_sample_files(declaration: Declaration, scope: Scope) -> Scope:
    """Return a scope in which a write can be tried before its pictures are loaded."""
    given = [name for name in declaration.arguments_of_type("picture") if scope["args"].get(name) is not None]
    return {**scope, "args": {**scope["args"], **dict.fromkeys(given, _SAMPLE_FILE)}} if given else scope


def arguments_scope(args: BaseModel) -> Scope:
    """Return the arguments as expressions see them."""
    if isinstance(args, ToolArguments):
        return {"args": args.arguments}
    return {"args": _to_json_values(args.model_dump(by_alias=True, exclude_none=True))}


def item_value(item: object) -> Any:
    """Return a loop's item as expressions see it."""
    return _to_json_values(item.model_dump(by_alias=True, exclude_none=True) if isinstance(item, BaseModel) else item)


def _to_json_values(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _to_json_values(member) for name, member in value.items()}
    if isinstance(value, list):
        return list(map(_to_json_values, value))
    return to_json_number(value) if isinstance(value, Decimal) else value


def _try_arguments(call: CallTable, system: SystemTable, scope: Scope) -> None:
    """Evaluate the parts of a call that depend on nothing but the arguments."""
    if call.tool and call.arguments == "${args}":
        return  # they are passed on unchanged
    check_url_length(call, scope)
    check_own_path(call, system, scope)
    check_body(call, scope)
    render_headers({name: text for name, text in call.headers.items() if root_names(text) in _PROPOSED}, scope)
    for key, template in nested_strings(call.templates()):
        in_path = key == ".request"
        for part in split_template(template):
            if not isinstance(part, Expression):
                in_path = in_path and "?" not in part
            elif {reference[0] for reference in part.references()} in _PROPOSED:
                value = part.value(scope)
                text = as_text(value, part.source) if len(split_template(template)) > 1 else ""
                if in_path and not names_top_folder(call, part, text):
                    path_segment(text, part.source, system)


def _create_model(name: str, fields: dict[str, Any], check: Any = None) -> type[BaseModel]:
    validators: dict[str, Any] = {"_check": model_validator(mode="after")(check)} if check else {}
    return create_model(name, __config__=_CONFIG, __validators__=validators, **fields)


def _model_fields(key: str, arguments: Arguments) -> dict[str, Any]:
    return {field_name(name): _model_field(f"{key}.{name}", name, argument) for name, argument in arguments.items()}


def _model_field(key: str, name: str, argument: ArgumentTable) -> tuple[Any, Any]:
    require(_NAME.fullmatch(name), key, "invalid name", "Use letters, digits and _, and start with a letter.")
    base, is_list = argument.type.removesuffix("?").removesuffix("[]"), "[]" in argument.type
    fix = f'{suggest_spelling(base, _OPTIONS)} Append "[]" for a list, then "?" if it is optional.'
    require(base in _OPTIONS, key, f'unknown type "{argument.type}"', fix)
    if base in ("picture", "html"):
        is_top_level = key == f"arguments.{name}" and not is_list
        require(is_top_level, key, f"the type {base} cannot be nested or listed", "Give each its own argument.")
    allowed = {"type", "description", "default", *_OPTIONS[base], *(("min_items", "max_items") if is_list else ())}
    for option in sorted(argument.model_fields_set):
        require(
            option in allowed,
            f"{key}.{option.removeprefix('json_')}",
            f"does not apply to the type {argument.type}",
            "Remove it.",
        )
    kind = _annotated_type(key, base, argument)
    if argument.choices:
        kind = Literal[tuple(_validate_value(f"{key}.choices", kind, choice) for choice in argument.choices)]
    if is_list:
        kind = conlist(kind, min_length=argument.min_items, max_length=argument.max_items)
    default: Any = ...
    if argument.default is not None:
        default = _validate_value(f"{key}.default", kind, argument.default)
    elif argument.type.endswith("?"):
        kind, default = kind | None, None
    description = argument.description
    if base == "picture":
        description = f"{description or ''} {_PICTURE_HINT}".strip()
    return kind, Field(default, alias=name, description=description)


def _validate_value(key: str, kind: Any, value: object) -> Any:
    try:
        return TypeAdapter(kind).validate_python(value)
    except ValueError:
        raise InvalidDeclaration(key, f"{value!r} does not fit the argument's type and limits", "Correct it.") from None


def _annotated_type(key: str, base: str, argument: ArgumentTable) -> Any:
    low, high = (None if limit is None else Decimal(str(limit)) for limit in (argument.min, argument.max))
    require(low is None or high is None or low <= high, key, "min is greater than max", "Correct the limits.")
    if base == "json":
        return _json_type(f"{key}.schema", argument.json_schema)
    if base == "object":
        fields = _model_fields(f"{key}.fields", argument.fields or {})
        return _create_model(key.replace(".", "_"), fields) if fields else dict[str, Any]
    if base == "decimal":
        limits = Field(ge=low, le=high, max_digits=DIGITS_MAX, decimal_places=argument.places)
        return Annotated[Decimal, limits, AfterValidator(partial(_normalize_decimal, argument.places))]
    if base == "number":
        return Annotated[float, Field(strict=True, ge=argument.min, le=argument.max)]
    if base == "boolean":
        return Annotated[bool, Field(strict=True)]
    least, most = (None if limit is None else int(limit) for limit in (low, high))
    require((least, most) == (low, high), key, "min and max must be whole numbers", "Correct the limits.")
    if base == "integer":
        return Annotated[int, Field(strict=True, ge=least, le=most)]
    require(min(least or 0, most or 0) >= 0, key, "a length cannot be negative", "Correct min and max.")
    try:
        pattern = re.compile(rf"^(?:{argument.pattern})$(?!\n)") if argument.pattern else None
    except re.error as error:
        raise InvalidDeclaration(f"{key}.pattern", f"invalid regular expression: {error.msg}", "Correct it.") from None
    return Annotated[str, Field(min_length=least, max_length=most, pattern=pattern)]


def _json_type(key: str, text: str | None) -> Any:
    """A schema with references is enforced but not published, because pydantic would try to resolve them."""
    if text is None:
        return Any
    schema = JsonSchema(key, text)
    schema.check()
    published = {} if '"$ref"' in text else schema.nested_at("")
    return Annotated[Any, AfterValidator(schema.validated), WithJsonSchema(published)]


def _normalize_decimal(places: int | None, value: Decimal) -> Decimal:
    """Give equal amounts one spelling, so that proposals with 10.5 and "10.50" are the same command."""
    return Decimal(f"{value.normalize():f}" if places is None else f"{value:.{places}f}")


def settings_model(
    declaration: Declaration,
    used: Collection[Reference],
    older: Collection[Reference] = (),
    tools: Collection[Declaration] = (),
) -> type[BaseModel]:
    """Settings that only older versions use stay allowed. Each version applies its own defaults when it runs."""
    fields: dict[str, Any] = {name: (Secret | None if root == "secrets" else JsonValue, None) for root, name in older}
    for root, name in sorted(used):
        key, secret, has_default = f"{root}.{name}", root == "secrets", name in declaration.settings
        usable = _NAME.fullmatch(name) and field_name(name) == name and name not in _RESERVED_SETTINGS
        require(usable, key, "this name is reserved or invalid", "Choose another, of letters, digits and _.")
        require(not secret or not (has_default or ("settings", name) in used), key, "is also a setting", "Rename one.")
        fields[name] = (Secret if secret else JsonValue, None if has_default else ...)
    _check_urls(declaration, {})

    def has_valid_values(settings: BaseModel) -> BaseModel:
        try:
            _check_urls(declaration, settings_scope(declaration, settings))
            for limited in (each for each in (declaration, *tools) if each.limits):
                from server.intents.declared.limits import argument_limits  # only such intents load this

                argument_limits(limited, settings_scope(limited, settings))
        except InvalidDeclaration as error:
            raise ValueError(f"{error.key} {error.problem}. {error.fix}") from None
        except BadValue as error:
            raise ValueError(error.reason) from None
        return settings

    return _create_model(f"{declaration.name}_settings", fields, has_valid_values)


def settings_scope(declaration: Declaration, settings: BaseModel | None) -> Scope:
    """Return the settings as expressions see them, without secrets."""
    given = {name: value for name, value in settings or () if not isinstance(value, Secret | None)}
    return {"settings": declaration.settings | given}


def _check_urls(declaration: Declaration, scope: Scope) -> None:
    for name, system in declaration.systems.items():
        urls = {
            "url": system.url,
            "oauth.token_url": system.oauth and system.oauth.token_url,
            "token.url": system.token and system.token.url,
        }
        for key, template in urls.items():
            if isinstance(template, str) and (url := _known_part_of_url(template, scope)):
                check_url(f"systems.{name}.{key}", url, plain_http=system.plain_http, allow_query=key == "url")


def _known_part_of_url(template: str, scope: Scope) -> str:
    """Return the URL with a stand-in for each secret, or an empty string if its host is not known without them."""
    url = ""
    has_login = re.match(r"https?://[^/?]*@", template) is not None
    for part in split_template(template):
        if isinstance(part, str):
            url += part
        elif {root for root, *_ in part.references()} <= set(scope):
            url += as_text(part.value(scope), part.source)
        elif has_login or re.match(r"[^/]*//[^/?]*[/?]", url):
            url += "x"
        else:
            return ""
    return url


def check_url(key: str, url: str, *, plain_http: bool, allow_query: bool = False) -> None:
    """Raise Invalid unless credentials may be sent to this URL. The message omits it, because it can be a secret."""
    url = re.sub(r"\?[^\s#]*$", "", url) if allow_query else url
    try:
        split = urlsplit(url)
        valid = re.fullmatch(r"https?://[^\s@/?#]+(/[^\s?#]*)?", url) and split.hostname and split.port != 0
    except ValueError:
        valid = False
    require(
        valid,
        key,
        "is not a valid URL",
        "Use https://HOST[:PORT][/PATH], without a login. Only a system's url may have a query.",
    )
    secure = split.scheme == "https" or split.hostname in LOOPBACK or plain_http
    require(secure, key, "is not encrypted", "Use https://, or set plain_http = true for the system.")
