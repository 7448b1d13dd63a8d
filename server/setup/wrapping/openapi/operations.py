"""Lists the operations of a description. Those of Swagger 2 are rewritten in the form of OpenAPI 3."""

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Any, Final

from server.setup.wrapping.openapi.document import OpenApiDocument, UnsupportedOperation

JSON: Final = "application/json"
FORM: Final = "application/x-www-form-urlencoded"
MULTIPART: Final = "multipart/form-data"
PLACEHOLDER: Final = re.compile(r"\{([^{}]+)\}")
_METHODS: Final = ("get", "head", "post", "put", "patch", "delete")
_ARTICLE: Final = re.compile(r"\b(an?|the) ")
_SHAPES_MAX: Final = 8_192
_STYLES: Final = {"ssv": "spaceDelimited", "pipes": "pipeDelimited", "tsv": "tabDelimited"}


@dataclass(frozen=True)
class ApiOperation:
    """One method of one path. `item` is the path's object."""

    document: OpenApiDocument
    method: str
    path: str
    item: dict[str, Any]

    @property
    def data(self) -> dict[str, Any]:
        return dict(self.item[self.method.lower()])

    @property
    def line(self) -> str:
        return f"{self.method} {self.path}"

    @property
    def name(self) -> str:
        """The operation's ID in snake case or, without one, its method and path."""
        given = str(self.data.get("operationId") or "")
        return _name_from(given if re.search("[A-Za-z]", given) else self.line)

    @property
    def other_names(self) -> list[str]:
        """Shorter names: its ID without the tag at its start, its summary, and its method with the last two parts of
        its path. Generators make IDs such as `dns-records-for-a-zone-update-dns-record` from the first two.
        """
        prefixes = [f"{_name_from(str(tag))}_" for tag in self.data.get("tags") or ()]
        names = [self.name.removeprefix(prefix) for prefix in prefixes if self.name.startswith(prefix)]
        names.append(_name_from(_ARTICLE.sub("", str(self.data.get("summary") or ""))))
        segments = [each for each in PLACEHOLDER.sub("", self.path).split("/") if each]
        by_id = "by id" if self.path.rstrip("/").endswith("}") else ""
        names.append(_name_from(" ".join([self.method, *segments[-2:], by_id])))
        return [name for name in names if "_" in name]  # a single word, such as `list`, names no object

    @property
    def tags(self) -> list[str]:
        return [f"tag:{tag}" for tag in self.data.get("tags") or ()]

    @property
    def groups(self) -> list[str]:
        """Its tags or, without any, the first segment of its path that names a resource."""
        segments = (each for each in self.path.split("/") if not re.fullmatch(r"|api|rest|v?[\d.]+|\{.*", each))
        return [str(tag) for tag in self.data.get("tags") or ()] or [next(segments, "other")]

    def matches(self, pattern: str) -> bool:
        """Whether a pattern of `--operation` selects it."""
        names = (self.name, str(self.data.get("operationId")), self.line, self.path, *self.tags)
        return any(fnmatchcase(name.lower(), pattern.lower()) for name in names)

    def parameters(self, *locations: str) -> list[dict[str, Any]]:
        """Return the parameters in those locations. The operation's own replace those of its path."""
        implied = [{"in": "path", "name": name, "type": "string"} for name in PLACEHOLDER.findall(self.path)]
        listed = [*implied, *(self.item.get("parameters") or ()), *(self.data.get("parameters") or ())]
        found = {(each["in"], each["name"]): each for each in map(self.document.resolve, listed)}
        return [_upgrade_swagger_parameter(each) for each in found.values() if each["in"] in locations]

    def request_body(self) -> dict[str, Any]:
        """Return its Request Body Object, which is empty if it has no body."""
        if not self.document.is_swagger:
            return self.document.resolve(self.data.get("requestBody"))
        types = self.data.get("consumes") or self.document.data.get("consumes") or [JSON]
        if bodies := self.parameters("body"):
            return {**bodies[0], "content": {name: {"schema": bodies[0]["schema"]} for name in types}}
        if not (fields := {each["name"]: each for each in self.parameters("formData")}):
            return {}
        required = [name for name, each in fields.items() if each.get("required")]
        schema = {"properties": {name: each["schema"] for name, each in fields.items()}, "required": required}
        has_file = any(each.get("type") == "file" for each in fields.values())
        media_type = MULTIPART if has_file or (MULTIPART in types and FORM not in types) else FORM
        return {"required": bool(required), "content": {media_type: {"schema": schema, "encoding": fields}}}

    def response_schema(self) -> Any:
        """Return the schema of the JSON in its successful response, or None."""
        responses = self.data.get("responses") or {}
        response = self.document.resolve(responses.get("201") or responses.get("200"))
        return (response.get("content") or {}).get(JSON, response).get("schema")

    def response_types(self) -> list[str]:
        """Return the media types of its successful responses."""
        if self.document.is_swagger:
            return list(self.data.get("produces") or self.document.data.get("produces") or ())
        responses = [each for status, each in (self.data.get("responses") or {}).items() if status.startswith("2")]
        try:
            return [name for each in responses for name in self.document.resolve(each).get("content") or ()]
        except UnsupportedOperation:
            return []


def _name_from(text: str) -> str:
    words = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", text)
    return re.sub(r"[^a-z0-9]+", "_", words.lower()).strip("_")


def operations_of(document: OpenApiDocument) -> list[ApiOperation]:
    """Return the operations in the description's order. Raises UnsupportedOperation."""
    paths = document.resolve(document.data.get("paths"))
    items = {path: document.resolve(item) for path, item in paths.items() if path.startswith("/")}
    return [
        ApiOperation(document, method.upper(), path.partition("#")[0], item)
        for path, item in items.items()
        for method in _METHODS
        if isinstance(item.get(method), dict)
    ]


def reads_above(operation: ApiOperation) -> list[ApiOperation]:
    """Return the GET on the operation's path and those on the paths above it, the nearest first."""
    document = operation.document
    own = _shape(operation.path)
    paths = document.resolve(document.data.get("paths"))
    above = [path for path in paths if path.startswith("/") and own.startswith(_shape(path))]
    items = {path: document.resolve(paths[path]) for path in sorted(above, key=lambda path: -len(_shape(path)))}
    return [
        ApiOperation(document, "GET", path.partition("#")[0], item)
        for path, item in items.items()
        if isinstance(item.get("get"), dict)
    ]


@lru_cache(maxsize=_SHAPES_MAX)
def _shape(path: str) -> str:
    return PLACEHOLDER.sub("{}", path.partition("#")[0]).rstrip("/") + "/"


def _upgrade_swagger_parameter(parameter: dict[str, Any]) -> dict[str, Any]:
    """A Swagger 2 parameter is its own schema, and its lists are separated by commas by default."""
    if parameter.keys() & {"schema", "content"}:
        return parameter
    form = parameter.get("collectionFormat", "csv")
    return {**parameter, "schema": parameter, "style": _STYLES.get(form, "form"), "explode": form == "multi"}
