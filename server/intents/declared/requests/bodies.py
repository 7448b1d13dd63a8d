"""Encodes raw and multipart request bodies. The same values always give the same bytes, so a resend is identical."""

import base64
import hashlib
import mimetypes
from collections.abc import Iterator, Mapping
from typing import Any, Final

from server.intents.declared.exact_json import encode_exactly
from server.intents.declared.expressions import BadValue, Scope, as_text, render_templates, root_names
from server.intents.declared.schema import FILE_KEYS, CallTable

OPTIONAL_JSON: Final = "${not_null(args.body, `{}`)}"
"""The template of a JSON body that an agent may leave out."""
ASCII_JSON: Final = "$ascii_json"
"""With this key in a scope, JSON escapes other characters, as it did up to 0.8.0."""
_BINARY: Final = "application/octet-stream"
_Part = tuple[str | None, bytes, str | None]
"""A part's file name, content and content type."""


def json_body(call: CallTable, scope: Scope) -> Any:
    """Return the value to send as JSON. An expression cannot tell a body that is null from one that was left out."""
    if call.json_body == OPTIONAL_JSON:
        return scope["args"].get("body", {})
    return render_templates(call.json_body, scope)


def encode_json(value: Any, scope: Scope) -> bytes:
    """Return UTF-8, because some systems store an escape as it is. A lone surrogate can only be sent escaped."""
    text = encode_exactly(value, ensure_ascii=ASCII_JSON in scope)
    return text.encode(errors="backslashreplace")


def encode_body(call: CallTable, scope: Scope) -> tuple[str, bytes] | None:
    """Return the default content type and the body, or None if the call has no such body. Raises BadValue."""
    if call.multipart is not None or call.files is not None:
        fields = [(name, _field_part(name, value, scope)) for name, value in _rendered_values(call.multipart, scope)]
        return _encode_multipart(
            fields + [(name, _file_part(name, value)) for name, value in _rendered_values(call.files, scope)]
        )
    if (text := render_templates(call.body, scope)) is not None:
        return "text/plain; charset=utf-8", as_text(text, "body").encode()
    if (encoded := render_templates(call.body_base64, scope)) is not None:
        return _BINARY, _decode_base64(encoded, "body_base64")
    return None


def check_body(call: CallTable, scope: Scope) -> None:
    """Raise BadValue if the arguments alone make a file or binary body invalid, so that nobody approves it."""
    if root_names(call.body_base64) == {"args"}:
        encode_body(call, scope)
    known = {name: template for name, template in (call.files or {}).items() if root_names(template) == {"args"}}
    for name, value in _rendered_values(known, scope):
        _file_part(name, value)


def _rendered_values(templates: Mapping[str, Any] | None, scope: Scope) -> Iterator[tuple[str, Any]]:
    for name, value in render_templates(dict(templates or {}), scope).items():
        yield from ((name, each) for each in (value if isinstance(value, list) else [value]))


def _field_part(name: str, value: object, scope: Scope) -> _Part:
    if isinstance(value, dict | list):
        return None, encode_json(value, scope), "application/json"
    return None, b"" if value is None else as_text(value, f"multipart.{name}").encode(), None


def _file_part(name: str, value: object) -> _Part:
    key = f"files.{name}"
    given = {field: each for field, each in value.items() if each is not None} if isinstance(value, dict) else {}
    if not given.keys() <= FILE_KEYS or ("text" in given) == ("base64" in given):
        raise BadValue("value_missing", f"{key} needs either text or base64, and optionally filename and content_type")
    filename = as_text(given.get("filename") or name, key)
    content_type = as_text(given.get("content_type") or _content_type(filename), key)
    if not (content_type.isascii() and content_type.isprintable()):
        raise BadValue("unsafe_value", f"{key}.content_type must be one line of ASCII text")
    content = (
        as_text(given["text"], key).encode() if "text" in given else _decode_base64(given["base64"], f"{key}.base64")
    )
    return filename, content, content_type


def _content_type(filename: str) -> str:
    """Use only Python's built-in table, because the system's table differs between workers."""
    content_type, compression = mimetypes.MimeTypes().guess_type(f"/{filename}")
    return content_type if content_type and not compression else _BINARY


def _decode_base64(value: object, key: str) -> bytes:
    try:
        return base64.b64decode("".join(as_text(value, key).split()), validate=True)
    except ValueError:
        raise BadValue("invalid_base64", f"the value of {key} is not base64") from None


def _encode_multipart(parts: list[tuple[str, _Part]]) -> tuple[str, bytes]:
    """The boundary is a hash of the parts, so no part can contain it."""
    import httpx

    boundary = hashlib.sha256(repr(parts).encode()).hexdigest()[:48]
    content_type = f"multipart/form-data; boundary={boundary}"
    body = httpx.Request("POST", "/", files=parts, headers={"content-type": content_type}).read()
    return content_type, body or f"--{boundary}--\r\n".encode()
