"""Writes TOML values. A tool's version is the hash of this text, so it must not depend on a library's formatting."""

import json
import re
from collections.abc import Mapping
from typing import Any


def toml_lines(table: Mapping[str, Any], *, sort: bool = False) -> list[str]:
    """Return one `key = value` line for each member."""
    return [f"{_toml_key(name)} = {_toml_value(table[name], sort)}" for name in (sorted(table) if sort else table)]


def _toml_key(name: str) -> str:
    return name if re.fullmatch(r"[A-Za-z0-9_-]+", name) else _toml_value(name, False)


def _toml_value(value: Any, sort: bool) -> str:
    if isinstance(value, Mapping):
        return f"{{ {', '.join(toml_lines(value, sort=sort))} }}" if value else "{}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(_toml_value(each, sort) for each in value)}]"
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
