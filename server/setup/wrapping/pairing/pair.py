"""A guessed pair, and its form in a server's file."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

Action = Literal["update", "delete", "parent"]


@dataclass(frozen=True, kw_only=True)
class Pair:
    """A read for the calls of a write that meet all `conditions`. The other fields are keys of `pair`."""

    read: str
    action: Action
    noun: str
    arguments: Mapping[str, Any]
    conditions: Sequence[str] = ()
    ignore: Sequence[str] = ()
    part: bool = False
    item: str = ""
    find: Mapping[str, str] = field(default_factory=dict)
    condition: Mapping[str, str] = field(default_factory=dict)
    guard: Mapping[str, str] = field(default_factory=dict)

    def table(self) -> dict[str, Any]:
        keys = {
            "when": " && ".join(self.conditions),
            "read": self.read,
            "action": self.action,
            "part": self.part,
            "noun": self.noun,
            "arguments": dict(self.arguments),
            "item": self.item,
            "find": dict(self.find),
            "ignore": list(self.ignore) if self.action != "parent" and not self.part else [],
            "condition": dict(self.condition),
            "guard": dict(self.guard),
        }
        return {key: value for key, value in keys.items() if value}
