"""Builds an HTTP request from templates. Each value is encoded for its position, and refused if it could leave it."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final
from urllib.parse import quote, unquote, urlencode

from adapters.upstream.calls import DeclaredRequest
from server.intents.declared.expressions import (
    BadValue,
    Expression,
    Scope,
    as_text,
    decode_slashes,
    nested_strings,
    render_templates,
    root_names,
    split_template,
    template_references,
)
from server.intents.declared.requests.bodies import encode_body, encode_json, json_body
from server.intents.declared.schema import ArgumentTable, CallTable, SystemTable

TARGET_CHARS_MAX: Final = 64_000
"""Leaves room for the base URL within the HTTP client's limit of 65,536."""
_URL_START: Final = re.compile(r"https?://[^/\s]", re.IGNORECASE)


def build_request(call: CallTable, system: SystemTable, scope: Scope) -> DeclaredRequest:
    """Raises BadValue."""
    method, _, template = (call.request or "").partition(" ")
    target, headers, body = _render_target(template, system, scope, call), {}, b""
    if query := _urlencode(render_templates(call.query, scope)):
        target += ("&" if "?" in target else "?") + query
    if len(target) > TARGET_CHARS_MAX:
        raise BadValue("url_too_long", f'the URL of "{call.request}" exceeds {TARGET_CHARS_MAX} characters')
    if call.form is not None:
        headers["content-type"] = "application/x-www-form-urlencoded"
        body = _urlencode(render_templates(call.form, scope)).encode()
    elif call.json_body is not None:
        headers["content-type"] = "application/json"
        body = encode_json(json_body(call, scope), scope)
    elif encoded := encode_body(call, scope):
        headers["content-type"], body = encoded
    return DeclaredRequest(method, target, headers | render_headers(call.headers, scope), body)


def render_url(template: str, scope: Scope) -> str:
    """Fill in a system's URL. Only a secret in its query is encoded, because other values can be parts of the URL."""
    url = ""
    for part in split_template(template):
        if isinstance(part, str):
            url += part
            continue
        text = as_text(part.value(scope), part.source)
        is_parameter = "?" in url and url.endswith("=")
        is_secret = any(root == "secrets" for root, *_ in part.references())
        url += quote(text, safe="%") if is_parameter and is_secret else text
    return url


def check_url_length(call: CallTable, scope: Scope) -> None:
    """Raise BadValue, naming the longest argument, if the arguments alone make the URL too long."""
    sizes = Counter[str]()
    for key, template in nested_strings({"": call.request, **call.query}):
        for part in split_template(template):
            if isinstance(part, str):
                sizes[""] += len(part)
            elif {root for root, *_ in part.references()} == {"args"}:
                sizes[part.source] += len(_urlencode({key: part.value(scope)}))
    if sizes.total() > TARGET_CHARS_MAX:
        limit = f"which is limited to {TARGET_CHARS_MAX} characters after encoding"
        raise BadValue("url_too_long", f"{sizes.most_common(1)[0][0]} is too long for a URL, {limit}")


def render_headers(templates: Mapping[str, str], scope: Scope) -> dict[str, str]:
    """Return headers by lower-case name. Raises BadValue."""
    headers = {}
    for name, value in render_templates(dict(templates), scope).items():
        text = as_text(value, templates[name])
        if not (text.isascii() and text.isprintable()):
            raise BadValue("unsafe_value", f"the value of the header {name} must be one line of ASCII text")
        headers[name.lower()] = text.strip()
    return headers


def path_segment(text: str, source: str, system: SystemTable) -> str:
    """Encode a value for a path. Many servers decode `%2F` before routing, and some ignore what follows a `;`."""
    expression = Expression(source)
    if expression.function == "encode_url" and _URL_START.match(text):
        return _url_as_segment(text, source)
    if expression.function == "encode_slashes" and {root for root, *_ in expression.references()} == {"args"}:
        text = decode_slashes(text)
    pieces = [piece.partition(";")[0] for piece in re.split(r"[/\\]", text)]
    slashes = system.encoded_slashes or expression.allows_slashes
    if {"", ".", ".."}.intersection(pieces) or (len(pieces) > 1 and not slashes):
        name = re.sub(r"^(with_slashes|encode_slashes|encode_url)\(([^,]*).*\)$", r"\2", source)
        reason = f'{name} is part of a URL path, so it cannot be empty, "." or ".."'
        reason += ", or have such a segment" if slashes else ", or contain a slash"
        if _URL_START.match(text):
            reason += ". To allow a URL there, the intent's file must use encode_url()"
        raise BadValue("unsafe_value", reason)
    return quote(text, safe="")


def _url_as_segment(url: str, source: str) -> str:
    """A URL has empty segments. It must still not be able to climb out of its place if a server decodes it."""
    pieces = {piece.partition(";")[0] for piece in re.split(r"[/\\?#]", unquote(unquote(url)))}
    if not pieces.isdisjoint({".", ".."}):
        raise BadValue("unsafe_value", f'{source} is part of a URL path, so it cannot have a segment "." or ".."')
    return quote(url, safe="")


def names_top_folder(call: CallTable, part: Expression, text: str) -> bool:
    """Whether this is the empty file path at the end of a read's URL, which lists the top folder."""
    method, _, template = (call.request or "").partition(" ")
    if text or method not in ("GET", "HEAD") or part.function != "with_slashes":
        return False
    parts = split_template(template)
    after = parts[parts.index(part) + 1 :] if part in parts else ("/",)
    return not after or (isinstance(after[0], str) and after[0].startswith("?"))


def check_nothing_vanishes(call: CallTable, arguments: Mapping[str, ArgumentTable], scope: Scope) -> None:
    """Raise BadValue if a write would leave out an empty list or object, which a query or form cannot express.

    A missing filter can widen a deletion, and a missing field keeps the value that was meant to be cleared. An agent
    cannot omit an argument that has a default, or a required one, so a form may leave those out.
    """
    defaults = {name for name, each in arguments.items() if each.default is not None}
    required = {name for name, each in arguments.items() if not each.type.endswith("?")}
    for kind, templates, exempt in (
        ("query", call.query, defaults),
        ("form", call.form or {}, defaults | required),
        ("multipart", call.multipart or {}, defaults | required),
    ):
        for name, template in templates.items():
            used = template_references(template)
            if not used or any(each[0] != "args" or exempt.intersection(each[1:2]) for each in used):
                continue
            value = render_templates(template, scope)
            if value == [] or (kind != "multipart" and _has_empty_member(value)):
                problem = f'"{name}" has an empty list or object, which a {"URL" if kind == "query" else "form"}'
                fix = 'Omit it if that is what you mean, or pass "" to clear it where the schema allows that'
                raise BadValue("value_missing", f"{problem} cannot express, so it would not be sent. {fix}")


def _has_empty_member(value: object) -> bool:
    if not isinstance(value, list | dict):
        return False
    return not value or any(map(_has_empty_member, value.values() if isinstance(value, dict) else value))


def _render_target(template: str, system: SystemTable, scope: Scope, call: CallTable) -> str:
    target = ""
    for part in split_template(template):
        if isinstance(part, str):
            target += quote(part, safe="/?&=%:@!$'()*+,;[]")
        else:
            text = as_text(part.value(scope), part.source)
            is_free = "?" in target or names_top_folder(call, part, text)
            target += quote(text, safe="") if is_free else path_segment(text, part.source, system)
    _require_own_path(target, call)
    return target


def check_own_path(call: CallTable, system: SystemTable, scope: Scope) -> None:
    """Raise BadValue if the arguments alone make the request spell one of its `other_paths`."""
    template = (call.request or "").partition(" ")[2]
    if call.other_paths and root_names(template) == {"args"}:
        _render_target(template, system, scope, call)


def _require_own_path(target: str, call: CallTable) -> None:
    """Some routers ignore case, and some ignore what follows a `;`."""
    segments = [unquote(each).partition(";")[0] for each in target.partition("?")[0].rstrip("/").split("/")]
    for other in call.other_paths:
        pattern = "[^/]+".join(map(re.escape, other.rstrip("/").split("*")))
        if re.fullmatch(pattern, "/".join(segments), re.IGNORECASE):
            raise BadValue("unsafe_value", f"the values would spell {other}, which is another operation of the API")


def _urlencode(fields: Mapping[str, Any]) -> str:
    return urlencode([pair for name, value in fields.items() for pair in _form_pairs(name, value)], quote_via=quote)


def _form_pairs(name: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for key, member in value.items():
            if not re.fullmatch(r"[^\[\]]+(\[\])?", key):
                raise BadValue("unsafe_value", "the name of a nested form field cannot be empty or contain brackets")
            yield from _form_pairs(f"{name}[{key[:-2]}][]" if key.endswith("[]") else f"{name}[{key}]", member)
    elif isinstance(value, list):
        for index, member in enumerate(value):
            yield from _form_pairs(f"{name}[{index}]" if isinstance(member, dict | list) else name, member)
    else:
        yield name, "" if value is None else as_text(value, name)
