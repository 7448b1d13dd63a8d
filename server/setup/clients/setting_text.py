"""Inserts one setting into the text of a client's file, in such a way that removing it gives back the same text.

These functions only propose a text. `ClientFile` parses it, and compares it with the intended result.
"""

import json
import re
import tomllib
from contextlib import suppress
from typing import Any, Final

import tomlkit

from server.setup.clients.documents import Table
from server.setup.clients.files import _member_spans, _to_strict_json
from server.setup.clients.servers import TOML_HEADER, comma_after, indent_unit, object_members, with_last

_EMPTY_OBJECT: Final = "{}\n"


def has_json_object(text: str) -> bool:
    """Whether the text has more than spaces and comments."""
    return bool(_to_strict_json(text).strip())


def with_empty_object(text: str) -> str:
    return f"{text}\n{_EMPTY_OBJECT}" if text else _EMPTY_OBJECT


def without_empty_object(text: str) -> str:
    return text.removesuffix(_EMPTY_OBJECT).removesuffix("\n") if text.endswith(_EMPTY_OBJECT) else text


def with_member(text: str, table: Table, name: str, value: Any) -> str:
    """Add the last member of a JSON object. In opencode, the last matching rule wins."""
    brace, members = object_members(text, table)
    unit = indent_unit(text)
    closing_line = "\n" + unit * len(table)
    separator = closing_line + unit
    written = json.dumps(value, indent=unit, ensure_ascii=False).replace("\n", separator)
    if not members:
        return f"{text[: brace + 1]}{separator}{json.dumps(name)}: {written}{closing_line}{text[brace + 1 :]}"
    _, start, end = members[-1]
    if "\n" not in text[brace:start]:
        separator = " "
        written = json.dumps(value, ensure_ascii=False)
    addition = f"{separator}{json.dumps(name)}: {written}"
    if (comma := comma_after(text, end)) is not None:
        return f"{text[: comma + 1]}{addition},{text[comma + 1 :]}"
    comment = re.match(r"[ \t]*//[^\r\n]*", text[end:])
    if comment and separator != " ":
        return f"{text[:end]},{comment[0]}{addition}{text[end + comment.end() :]}"
    return f"{text[:end]},{addition}{text[end:]}"


def without_member(text: str, table: Table, name: str) -> str:
    """Remove a member of a JSON object, with the space and the comma that `with_member` adds."""
    members = object_members(text, table)[1]
    index = max(position for position, member in enumerate(members) if member[0] == name)
    _, start, end = members[index]
    head = re.sub(r"(\n[ \t]*| )\Z", "", text[:start])
    if (comma := comma_after(text, end)) is not None:
        return head + text[end:comma] + text[comma + 1 :]
    if index == 0:
        indent = text[len(head) + 1 : start]
        unit_length = len(indent) // (len(table) + 1)
        return head + text[end:].removeprefix("\n" + indent[unit_length:])
    earlier = _to_strict_json(text).index(",", members[index - 1][2])
    return head[:earlier] + head[earlier + 1 :] + text[end:]


def with_item(text: str, keys: Table, item: str) -> str:
    """Add the first item of a JSON list, where no neighbor needs a comma."""
    bracket, items = _items(text, keys)
    addition = json.dumps(item, ensure_ascii=False)
    if items:
        line = re.match(r"\n[ \t]*", text[bracket + 1 :])
        addition = f"{line[0]}{addition}," if line else f"{addition}, "
    return text[: bracket + 1] + addition + text[bracket + 1 :]


def with_last_item(text: str, keys: Table, item: Any) -> str:
    """Add an item to a JSON list that is not empty."""
    _, start, end = _items(text, keys)[1][-1]
    line = re.search(r"\n[ \t]*\Z", text[:start])
    addition = (line[0] if line else " ") + json.dumps(item, ensure_ascii=False)
    if line is None:
        return f"{text[:end]},{addition}{text[end:]}"
    return with_last(text, end, addition)


def without_item(text: str, keys: Table, item: Any) -> str:
    """Remove an item of a JSON list. It is found by its value, because a client may have escaped it differently."""
    items = _items(text, keys)[1]
    index = [value for value, _, _ in items].index(item)
    _, start, end = items[index]
    head = re.sub(r"\n[ \t]*\Z", "", text[:start])
    if (comma := comma_after(text, end)) is not None:
        is_last = 0 < index == len(items) - 1
        head = head.rstrip(" ") if is_last and head == text[:start] else head
        return head + text[end:comma] + (text[comma + 1 :] if is_last else text[comma + 1 :].removeprefix(" "))
    if index > 0:
        earlier = _to_strict_json(text).index(",", items[index - 1][2])
        head = head[:earlier] + head[earlier + 1 :].rstrip(" ")
    return head + text[end:]


def _items(text: str, keys: Table) -> tuple[int, list[tuple[Any, int, int]]]:
    """Return where a JSON list opens, and each item's value, start and end."""
    strict = _to_strict_json(text)
    bracket = _member_spans(strict, object_members(text, keys[:-1])[0])[keys[-1]][0]
    items = []
    end = bracket + 1
    before_item = re.compile(r"[\s,]*+(?!\])")
    while found := before_item.match(strict, end):
        value, end = json.JSONDecoder().raw_decode(strict, found.end())
        items.append((value, found.end(), end))
    return bracket, items


def with_top_level_key(text: str, name: str, value: Any) -> str:
    """A TOML key must precede every table. Editors look for the schema's comment in the first line."""
    schema = re.match(r"#:schema.*\n", text)
    start = schema.end() if schema else 0
    return text[:start] + tomlkit.dumps({name: value}) + text[start:]


def with_table(text: str, keys: Table, value: Any) -> str:
    """Append a TOML table that has only the last of the keys."""
    return f"{text}\n{tomlkit.dumps(nested(keys, value))}"


def without_header(text: str, keys: Table) -> str:
    """Remove the header of an empty TOML table. Comments below it stay."""
    for found in TOML_HEADER.finditer(text):
        with suppress(ValueError):  # a line of an array
            if tomllib.loads(found[0].strip()) == nested(keys, {}):
                return text[: found.start()].removesuffix("\n") + text[found.end() :].removeprefix("\n")
    return text


def nested(keys: Table, value: Any) -> Any:
    """Return the tables in which these keys lead to the value."""
    for key in reversed(keys):
        value = {key: value}
    return value
