"""Turns one operation into a tool: a JSON Schema for its arguments, and a declared request that sends them.

Parameters become arguments with the same names, and the request body is the argument `body`. Text from the description
is quoted or cleaned, so that it cannot become a template.
"""

import json
import re
from collections.abc import Collection, Mapping
from typing import Any, Final

from execution.intents.titles import default_title
from execution.secrets.names import is_credential_header
from server.intents.declared.requests.bodies import OPTIONAL_JSON
from server.setup.wrapping.openapi.conditions import precondition_keys
from server.setup.wrapping.openapi.document import UnsupportedOperation
from server.setup.wrapping.openapi.examples import body_doubt
from server.setup.wrapping.openapi.files import file_keys
from server.setup.wrapping.openapi.inverses import guess_inverse, is_shown_by_parent, list_in_owner
from server.setup.wrapping.openapi.operations import FORM, JSON, MULTIPART, PLACEHOLDER, ApiOperation
from server.setup.wrapping.openapi.schemas import fields_of, json_schema, with_typed_choices
from server.setup.wrapping.openapi.slashes import other_paths, reserved_beginnings
from server.setup.wrapping.source import SourceTool, literal_template
from server.setup.wrapping.suggestions import suggests_change

DESCRIPTION_CHARS_MAX: Final = 1_000
_SEPARATORS: Final = {"spaceDelimited": " ", "pipeDelimited": "|", "tabDelimited": "\t"}
_RESERVED_HEADER: Final = re.compile(
    r"accept(-encoding)?|proxy-authorization|content-(type|length)|host|connection|transfer-encoding|cookie"
    r"|x-(http-)?method(-override)?",
    re.IGNORECASE,
)
_PATH_LIKE: Final = re.compile(r"path|file|ref|branch|tag", re.IGNORECASE)
_VERBS: Final = "add|cancel|create|delete|disable|enable|logout|remove|reset|revoke|send|set|share|uninstall|update"
_FINGERPRINTED_CHANGES: Final = re.compile(rf"^({_VERBS})_|^(?!(.*_)?(get|list|read)_).*_({_VERBS})$")
"""The GET operations whose title is part of the fingerprints in existing files."""
_PATCH_FORMATS: Final = {
    "application/merge-patch+json": ("merge patch, replaces whole lists", "A list replaces the whole existing list."),
    "application/strategic-merge-patch+json": ("strategic merge patch", "Some lists are merged by their keys."),
    "application/json-patch+json": ("JSON Patch", "It is a list of operations."),
}
"""The words for the title, and a sentence for agents and approvers."""
_FILE: Final = {
    "type": "object",
    "description": "A file. Give its content as either text or base64.",
    "properties": {name: {"type": "string"} for name in ("filename", "text", "base64", "content_type")},
    "required": ["filename"],
    "additionalProperties": False,
}


def tool_for_operation(operation: ApiOperation, credentials: Collection[tuple[str, str]]) -> SourceTool:
    """Build the tool for an operation. Raises UnsupportedOperation.

    `credentials` are the locations and lower-case names of parameters that agents never set.
    """
    builder = _ToolBuilder(operation, credentials)
    texts = [str(operation.data.get(name) or "").strip() for name in ("summary", "description")]
    description = "\n".join(dict.fromkeys(filter(None, texts)))[:DESCRIPTION_CHARS_MAX]
    is_get = operation.method in ("GET", "HEAD")
    is_write = not is_get or bool(_FINGERPRINTED_CHANGES.search(operation.name))
    is_read = not is_write and not suggests_change(operation.name, description, in_api=True)
    summary = re.sub(r"[${}]", "", default_title(description or operation.method, {})).rstrip(".")
    title = f"{summary}: {builder.path}{builder.body_name()}"
    if is_write:
        builder.call["title"] = title
        builder.fingerprint_former_read()
        if operation.response_types() == ["text/html"]:  # otherwise HTML is taken for a proxy's page
            builder.call["success"] = [200, 201, 202, 204]
    if not is_read:
        builder.refinements |= {"title": title, "summary": operation.line}
    deprecated = " (deprecated)" if operation.data.get("deprecated") else ""
    description = f"{description}\n{operation.line}{deprecated}".strip()
    if (kind := builder.body_type) not in ("", JSON, "*/*"):
        label, meaning = _PATCH_FORMATS.get(kind, ("", ""))
        sent = f"The body is sent as {kind}. {meaning}".strip()
        builder.refinements |= {"description": f"{description}\n{sent}", "summary": f"{operation.line}. {sent}"}
        builder.refinements["title"] = f"{summary} ({label or re.sub('[${}]', '', kind)}){title[len(summary) :]}"
    call = builder.call | builder.refinements
    body = builder.properties.get("body")
    if not is_get:
        builder.refinements |= file_keys(operation, call, body)
    if not is_get and (preconditions := precondition_keys(operation, builder.properties, builder.required)):
        builder.refinements["preconditions"] = preconditions
    if is_shown_by_parent(operation, body):
        builder.refinements["shown_by_parent"] = True
    if listed_at := list_in_owner(operation):
        builder.refinements["listed_by_owner"] = listed_at
    schema = json_schema(operation.document, builder.schema())
    refined = json_schema(operation.document, builder.schema(), keeps_ids=True) if body else schema
    refined = _without_advice_to_encode(with_typed_choices(refined), builder.path_arguments)
    if refined != schema:
        builder.refinements["input_schema"] = refined
    return SourceTool(
        name=operation.name,
        description=description,
        input_schema=schema,
        call=builder.call,
        read_only=is_read,
        inverse=guess_inverse(operation, call, body),
        line=operation.line,
        other_names=operation.other_names,
        body_doubt=builder.body_doubt,
        refinements=builder.refinements,
    )


def _without_advice_to_encode(schema: dict[str, Any], in_path: Collection[str]) -> dict[str, Any]:
    """Descriptions ask for a URL-encoded value, which Remit would encode a second time."""
    changed = {
        name: {**member, "description": f"{member['description']} Pass it unencoded, such as a/b. Remit encodes it."}
        for name, member in schema.get("properties", {}).items()
        if name in in_path and re.search(r"(?i)(url|uri|percent)[- ]?(encod|escap)", member.get("description", ""))
    }
    return {**schema, "properties": schema["properties"] | changed} if changed else schema


class _ToolBuilder:
    def __init__(self, operation: ApiOperation, credentials: Collection[tuple[str, str]]) -> None:
        self._operation, self._document = operation, operation.document
        self.properties: dict[str, Any] = {}
        self.required: list[str] = []
        self.call: dict[str, Any] = {"request": ""}
        self.refinements: dict[str, Any] = {}
        self.path_arguments: list[str] = []
        self.body_type = self.body_doubt = ""
        self._in_path: dict[str, str] = {}
        self._with_encoded_slashes: dict[str, str] = {}
        self._free_texts: set[str] = set()
        self._body = operation.request_body()
        for parameter in operation.parameters("path", "query", "header", "cookie"):
            reserved = parameter["in"] == "header" and _is_reserved_header(parameter["name"])
            reserved = reserved or (
                parameter["in"] != "path" and _is_credential_parameter(parameter["name"], parameter)
            )
            if not reserved and (parameter["in"], str(parameter["name"]).lower()) not in credentials:
                self._add_parameter(parameter)
        self.path = self._path_template(self._in_path)
        self._sent_path = self._path_template(self._in_path | self._with_encoded_slashes)
        if re.search(r"/:\w", operation.path):
            raise UnsupportedOperation("its path has a placeholder without braces")
        self.call["request"] = f"{operation.method} {self.path}"
        self.refinements["request"] = f"{operation.method} {self._sent_path}"
        if reachable := other_paths(operation, self._free_texts):
            self.refinements["other_paths"] = reachable
        if self._body.get("content"):
            self._add_body()
        if (types := operation.response_types()) and JSON not in map(_bare_media_type, types):
            self._set_template("headers", "Accept", literal_template(min(types, key=_media_type_rank)))

    def schema(self) -> dict[str, Any]:
        """Return the unconverted schema of the arguments."""
        return _closed_object_schema(self.properties, self.required)

    def body_name(self) -> str:
        """Return the part of a title that names what the body creates, if the body always has a name."""
        required = fields_of(self._document, self.properties["body"])[1] if "body" in self.required else []
        return next((f' "${{args.body.{name}}}"' for name in ("title", "name") if name in required), "")

    def fingerprint_former_read(self) -> None:
        """Existing files have this `current` in an update's fingerprint. A new table gets a pair instead."""
        operation = self._operation
        is_update = operation.method in ("PUT", "PATCH") and "json" in self.call and "query" not in self.call
        if not is_update or not isinstance(operation.item.get("get"), dict):
            return
        read = ApiOperation(self._document, "GET", operation.path, operation.item)
        if any(each.get("required") for each in read.parameters("query", "header", "cookie")):
            return
        response = self._document.resolve((read.data.get("responses") or {}).get("200"))
        returned = (response.get("content") or {}).get(JSON, response).get("schema")
        sent, known = (fields_of(self._document, each)[0].keys() for each in (self.properties["body"], returned))
        if len(sent & known) * 2 >= len(sent) > 0:  # otherwise the two describe different things
            self.call["current"] = {"request": f"GET {self.path}", "proposed": "args.body"}
            self.call["current"] |= {"partial": True} if operation.method == "PATCH" else {}
            self.refinements["current"] = None

    def _path_template(self, placeholders: Mapping[str, str]) -> str:
        pieces = enumerate(PLACEHOLDER.split(self._operation.path))
        return "".join(placeholders[piece] if index % 2 else literal_template(piece) for index, piece in pieces)

    def _add_parameter(self, parameter: dict[str, Any]) -> None:
        location, name = parameter["in"], str(parameter["name"])
        if location == "cookie":
            if parameter.get("required"):
                raise UnsupportedOperation(f'it needs the cookie "{name}"')
            return
        argument = f"{location}_{name}" if name in self.properties or (name == "body" and self._body) else name
        schema = next(iter((parameter.get("content") or {}).values()), parameter).get("schema") or {}
        self._add_argument(argument, schema, {**parameter, "required": True} if location == "path" else parameter)
        value, style = _member_expression("args", argument), parameter.get("style", "form")
        is_object = self._schema_has(schema, "type", "object") and not self._schema_has(schema, "type", "string")
        if style in ("label", "matrix") or (is_object and location != "query" and "content" not in parameter):
            raise UnsupportedOperation(f'the encoding of its parameter "{name}" is not supported')
        if "content" in parameter:
            value = f"to_string({value})"
        elif is_object and style != "deepObject":
            self._spread_into_query(argument, schema, parameter)
            return
        else:
            value = self._list_expression(
                value, schema, parameter if location == "query" else {**parameter, "explode": False}
            )
        if location == "path":
            has_slashes = self._schema_has(schema, "type", "string") and self._may_have_slashes(name)
            self._in_path[name] = _as_template_placeholder(f"with_slashes({value})" if has_slashes else value)
            self.path_arguments.append(argument)
            is_text = self._schema_has(schema, "type", "string") and "enum" not in self._document.resolve(schema)
            if is_text:
                self._free_texts.add(name)
            if is_text and not has_slashes and (reserved := reserved_beginnings(self._operation, name)) is not None:
                quoted = (f", '{each}'" for each in reserved if re.fullmatch(r"[^'\\]+", each))
                self._with_encoded_slashes[name] = _as_template_placeholder(f"encode_slashes({value}{''.join(quoted)})")
        else:
            self._set_template("query" if location == "query" else "headers", name, _as_template_placeholder(value))

    def _spread_into_query(self, argument: str, schema: Any, parameter: dict[str, Any]) -> None:
        """Send each member of an object as a query parameter. An optional object without known members is dropped."""
        fields, required = fields_of(self._document, schema)
        if fields and parameter.get("explode", parameter.get("style", "form") == "form"):
            self.properties[argument] = _closed_object_schema(fields, required)
            for name in fields:
                self._set_template(
                    "query",
                    name,
                    _as_template_placeholder(_member_expression(_member_expression("args", argument), name)),
                )
        elif parameter.get("required"):
            raise UnsupportedOperation(f'the encoding of its parameter "{argument}" is not supported')
        else:
            del self.properties[argument]

    def _may_have_slashes(self, name: str) -> bool:
        """Allow a file path or branch name at the end of the URL, unless it could reach another operation."""
        path, method = self._operation.path, self._operation.method.lower()
        if not (path.endswith(f"/{{{name}}}") and _PATH_LIKE.search(name)):
            return False
        ours = path.split("/")
        for other, item in self._document.data["paths"].items():
            theirs = other.rstrip("/").split("/")
            overlaps = all(a == b or "{" in a + b for a, b in zip(ours, theirs, strict=False))
            if len(theirs) > len(ours) and overlaps and method in self._document.resolve(item):
                return False
        return True

    def _add_body(self) -> None:
        media_type = min(self._body["content"], key=_media_type_rank)
        media, kind = self._body["content"][media_type] or {}, _bare_media_type(media_type)
        schema, self.body_type = media.get("schema") or {}, kind
        if kind == FORM or _is_json_media_type(kind):
            self.body_doubt = body_doubt(self._operation, media)
        if kind in (FORM, MULTIPART):
            self._add_form(kind, schema, media.get("encoding") or {})
            return
        if kind.startswith("multipart/"):
            raise UnsupportedOperation(f"its body has the type {kind}")
        is_binary = self._is_file_upload_schema(schema)
        if (_is_json_media_type(kind) or kind == "*/*") and not is_binary:
            optional = not self._body.get("required") and not fields_of(self._document, schema)[1]
            optional &= not any(self._schema_has(schema, "type", name) for name in ("array", "string"))
            self._add_argument("body", schema, {**self._body, "required": not optional})
            self.call["json"] = OPTIONAL_JSON if optional else "${args.body}"
        elif re.search(r"^text/|[/+-](xml|yaml|json|ndjson)$", kind) or (schema and not is_binary):
            self._add_argument("body", {"type": "string"}, {**self._body, "description": f"The body as {kind} text."})
            self.call["body"] = "${args.body}"
        else:
            self._add_argument("body", {"type": "string"}, {**self._body, "description": f"{kind} data in base64."})
            self.call["body_base64"] = "${args.body}"
        if "*" not in kind and not (kind == JSON and "json" in self.call):
            self._set_template("headers", "Content-Type", literal_template(media_type))

    def _add_form(self, kind: str, schema: Any, encodings: Mapping[str, Any]) -> None:
        fields, required = fields_of(self._document, schema)
        if not fields:
            if self._body.get("required"):
                raise UnsupportedOperation("its form does not name any fields")
            return
        fields = {
            name: each
            for name, each in fields.items()
            if not _is_credential_parameter(name, self._document.resolve(each))
        }
        required = [name for name in required if name in fields]
        table = "form" if kind == FORM else "multipart"
        as_json = {}
        for name, field in fields.items():
            value, many = (
                _member_expression("args.body", name),
                self._is_file_upload_schema(self._document.resolve(field).get("items")),
            )
            if kind == MULTIPART and (many or self._is_file_upload_schema(field)):
                fields[name] = {"type": "array", "items": _FILE} if many else _FILE
                self._set_template("files", name, _as_template_placeholder(value))
            else:
                encoding = encodings.get(name) or {}
                self._set_template(table, name, _as_template_placeholder(self._list_expression(value, field, encoding)))
                if _asks_for_json(encoding):
                    as_json[name] = _as_template_placeholder(_json_field_expression(value, kind))
        if as_json:
            self.refinements[table] = self.call[table] | as_json
        self._add_argument("body", _closed_object_schema(fields, required), self._body)

    def _add_argument(self, name: str, schema: Any, source: Mapping[str, Any]) -> None:
        described = {"description": source["description"]} if source.get("description") else {}
        self.properties[name] = {**(schema if isinstance(schema, dict) else {}), **described}
        self.required += [name] if source.get("required") else []

    def _list_expression(self, value: str, schema: Any, encoding: Mapping[str, Any]) -> str:
        """Return the expression that encodes a list in the given style. By default its name is repeated."""
        style = encoding.get("style", "form")
        if style == "deepObject":
            return f"indexed({value})"
        if encoding.get("explode", style == "form") or not self._schema_has(schema, "type", "array"):
            return value
        return f"delimited({value}, '{_SEPARATORS.get(style, ',')}')"

    def _is_file_upload_schema(self, schema: Any) -> bool:
        marks = (("type", "file"), ("format", "binary"), ("contentMediaType", "application/octet-stream"))
        return any(self._schema_has(schema, keyword, value) for keyword, value in marks)

    def _schema_has(self, schema: Any, keyword: str, value: str) -> bool:
        """Whether the schema or one of its alternatives has that value."""
        own = self._document.resolve(schema)
        variants = [own, *(each for name in ("allOf", "anyOf", "oneOf") for each in own.get(name) or ())]
        found = (self._document.resolve(each).get(keyword) for each in variants)
        return any(value in (each if isinstance(each, list) else [each]) for each in found)

    def _set_template(self, table: str, name: str, template: str) -> None:
        if "${" in name or (table == "headers" and not re.fullmatch(r"[\w.-]+", name, re.ASCII)):
            raise UnsupportedOperation(f'"{name[:64]}" is not a valid parameter name')
        self.call.setdefault(table, {})[name] = template


def _asks_for_json(encoding: Mapping[str, Any]) -> bool:
    """A style takes precedence over the content type."""
    first = str(encoding.get("contentType", "")).partition(",")[0]
    return _is_json_media_type(_bare_media_type(first)) and encoding.keys().isdisjoint(("style", "explode"))


def _json_field_expression(value: str, kind: str) -> str:
    """A multipart body has one part for each member of a list, and sends an object or a list in a part as JSON."""
    return f"to_string({value})" if kind == FORM else f"type({value}) == 'array' && [{value}] || {value}"


def _is_reserved_header(name: str) -> bool:
    return bool(_RESERVED_HEADER.fullmatch(name)) or is_credential_header(name.replace("_", "-"))


def _is_credential_parameter(name: str, described: Mapping[str, Any]) -> bool:
    """Some descriptions list the caller's token as a parameter. A `token` can also be a page cursor."""
    return name in ("token", "access_token") and "authentication" in str(described.get("description")).lower()


def _closed_object_schema(properties: dict[str, Any], required: list[str]) -> dict[str, Any]:
    """Unknown members are refused, because the request would silently leave them out."""
    return {"type": "object", "properties": properties, "required": required, "additionalProperties": False}


def _member_expression(parent: str, name: str) -> str:
    return f"{parent}.{_identifier(name)}"


def _identifier(name: str) -> str:
    return name if name.isascii() and name.isidentifier() else json.dumps(name)


def _as_template_placeholder(expression: str) -> str:
    return f"${{{expression}}}"


def _bare_media_type(media_type: str) -> str:
    return media_type.partition(";")[0].strip().lower()


def _is_json_media_type(kind: str) -> bool:
    return kind.endswith(("/json", "+json"))


def _media_type_rank(media_type: str) -> tuple[bool, ...]:
    kind = _bare_media_type(media_type)
    return kind != JSON, "merge-patch" not in kind, not _is_json_media_type(kind), kind != MULTIPART, kind != FORM
