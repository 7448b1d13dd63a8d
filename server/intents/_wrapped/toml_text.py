"""Writes TOML values. A tool's version is the hash of this text, so it must not depend on a library's formatting."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any


def lines(table: Mapping[str, Any], *, sort: bool = False) -> list[str]:
    """Return one `key = value` line for each member."""
    return [f"{_key(name)} = {_value(table[name], sort)}" for name in (sorted(table) if sort else table)]


def _key(name: str) -> str:
    return name if re.fullmatch(r"[A-Za-z0-9_-]+", name) else _value(name, False)


def _value(value: Any, sort: bool) -> str:
    if isinstance(value, Mapping):
        return f"{{ {', '.join(lines(value, sort=sort))} }}" if value else "{}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(_value(each, sort) for each in value)}]"
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
