"""Keeps the order of the members of JSON objects, which matters to some systems, as in a sort specification.

The journal stores and hashes JSON with sorted members, and business keys depend on that. A frozen plan therefore has
the order beside its arguments, where the approver signs it. It consists of positions, so it holds nothing to erase.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

MEMBER_ORDER: Final = "member_order"
"""The key, in a frozen plan and an approval's subject, of `describe_order` for each argument that needs it."""


def ordered_json(value: Any) -> str:
    """Like `canonical`, but with members in their present order."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def describe_order(value: Any) -> str:
    """Return the positions of each object's sorted members: `1,0;0,1` for `{"b": 1, "a": {"x": 1, "y": 1}}`."""
    return ";".join(_positions(value))


def _positions(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from _positions(item)
    elif isinstance(value, dict):
        position_of = {name: position for position, name in enumerate(value)}
        names = sorted(value)
        yield ",".join(str(position_of[name]) for name in names)
        for name in names:
            yield from _positions(value[name])


def ordered_arguments(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a frozen plan or an approval's subject, with their members as they were proposed."""
    arguments = dict(plan.get("arguments", {}))
    for name, order in plan.get(MEMBER_ORDER, {}).items():
        if name in arguments:  # they may have been erased
            arguments[name] = _reordered(arguments[name], iter(order.split(";")))
    return arguments


def _reordered(value: Any, orders: Iterator[str]) -> Any:
    if isinstance(value, list):
        return [_reordered(item, orders) for item in value]
    if not isinstance(value, dict):
        return value
    positions = [int(each) for each in next(orders, "").split(",") if each]
    members = {name: _reordered(value[name], orders) for name in sorted(value)}
    if len(positions) != len(members):  # an operator repeats a command whose model has gained a field since
        return members
    return {name: members[name] for _, name in sorted(zip(positions, members, strict=True))}
