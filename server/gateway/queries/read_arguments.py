"""Lets a read take the tool's own values with or without the object `arguments` around them."""

from collections.abc import Mapping
from typing import Any

from server.gateway.wrapped import WrappedQueryTool, normalize_options


def normalize_read(query: WrappedQueryTool, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the call in its nested form. `place` is Remit's option, unless only the tool has one of that name."""
    if "arguments" in given:
        return normalize_options(given)
    properties = query.text.input_schema["properties"]
    is_place_own = "place" not in properties and "place" in properties["arguments"].get("properties", {})
    options = {name: value for name, value in given.items() if name == "place" and not is_place_own}
    own = {name: value for name, value in given.items() if name not in options}
    return normalize_options(options | {"arguments": own})
