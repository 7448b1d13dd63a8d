"""Authorization details (RFC 9396): what a token allows its bearer to propose.

A token has at most one detail per intent. An unknown member, action or limit makes the whole token invalid, because
Remit could not enforce it.
"""

import hashlib
from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NoReturn

from capabilities import strict_json
from capabilities.errors import CredentialCode, CredentialError
from capabilities.grouped_details import expand_detail
from capabilities.place_lists import PLACES_MAX
from capabilities.resources import is_pattern, parse_query_scope
from capabilities.strict_json import JsonValue

DETAILS_MAX: Final = 8
"""The maximum number of entries in a token. A group of intents is one entry."""
RESOURCES_MAX: Final = 16
TABLES_MAX: Final = 50
TABLE_CHARS_MAX: Final = 200
LIMIT_MAX: Final = 1_000_000_000
SCHEDULE_S_MAX: Final = 366 * 86_400
APPROVERS_MAX: Final = 3
"""The maximum number of approvers that a proposal can require."""
RULE_OR_HUMAN: Final = "rule_or_human"
"""The `approval` constraint that lets an approval rule take the place of one person."""
SHORT_RULE_OR_HUMAN: Final = "short_rule_or_human"
"""Like `RULE_OR_HUMAN`, but only for a rule that names the agent and lasts at most an hour."""

_MEMBERS: Final = frozenset({"type", "locations", "actions", "resources", "limits", "constraints"})
_WRITE_LIMITS: Final = frozenset({"max_uses", "max_bytes", "max_open_commands"})
_QUERY_LIMITS: Final = frozenset({"max_uses"})
_CONSTRAINTS: Final = frozenset({"approval", "effect_not_after", "repeat"})
_PUBLISH_CONSTRAINTS: Final = _CONSTRAINTS | {"schedule_not_after", "unpublish"}
_CUSTOM_CONSTRAINTS: Final = _CONSTRAINTS | {"tables"}


class GrantAction(StrEnum):
    """The built-in intents. The value is the short name used by people and configuration."""

    PUBLISH = "publish"
    QUERY = "query"
    PROVISION = "provision"
    ORDER = "order"

    @property
    def urn(self) -> str:
        """The `type` of its authorization detail."""
        return f"urn:remit:intent:{self.value}:1"

    @property
    def action(self) -> str:
        """The one tool that carries this intent."""
        return _ACTIONS[self]


_ACTIONS: Final = {
    GrantAction.PUBLISH: "propose_publish",
    GrantAction.QUERY: "query_command_status",
    GrantAction.PROVISION: "propose_provisioning",
    GrantAction.ORDER: "propose_order",
}
_BY_RULE: Final = {RULE_OR_HUMAN: 1, SHORT_RULE_OR_HUMAN: 1}
_APPROVALS: Final = {f"human:{count}": count for count in range(1, APPROVERS_MAX + 1)} | _BY_RULE


class CustomGrantAction(str):
    """The name of an intent that an installation has added. It has the attributes of an `GrantAction`."""

    __slots__ = ()

    @property
    def value(self) -> str:
        """The short name."""
        return str(self)

    @property
    def urn(self) -> str:
        """The `type` of its authorization detail."""
        return f"urn:remit:intent:{self}:1"

    @property
    def action(self) -> str:
        """The tool that proposes it."""
        return f"propose_{self}"


IntentName = GrantAction | CustomGrantAction


def grant_action_named(name: str) -> IntentName:
    """Return the built-in or custom intent with this short name."""
    return GrantAction(name) if name in _ACTIONS else CustomGrantAction(name)


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenLimits:
    """`max_uses` proposals per token (for queries: a rate), `max_bytes` of content each, commands open at once.

    `max_bytes` and `max_open_commands` are None for queries and always set for intents with effects.
    """

    max_uses: int
    max_bytes: int | None = None
    max_open_commands: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenConstraints:
    """`approvals`: how many people must approve; `effect_not_after_s`: epoch seconds; `repeat`: may open generations.

    0 approvals means that the token demands none; policy may still demand some.
    `allow_rules`: an approval rule may approve instead. It requires `approvals` to be 1.
    `allow_short_rules`: the same, but only a rule that names the agent and lasts at most an hour.
    Two apply only to publishing. `schedule_not_after_s` is the latest `publish_at`, for which the approval carries the
    authority past `effect_not_after_s`. `unpublish` allows proposals to take a post down.
    `tables` are the only tables that a write may change, and apply only to an installation's own intents.
    """

    approvals: int = 0
    effect_not_after_s: int | None = None
    repeat: bool = False
    allow_rules: bool = False
    schedule_not_after_s: int | None = None
    unpublish: bool = False
    allow_short_rules: bool = False
    tables: tuple[str, ...] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthorizationDetail:
    """One intent on some resources within limits, at one gateway (`location`)."""

    intent: IntentName
    location: str
    resources: tuple[str, ...]
    limits: TokenLimits
    constraints: TokenConstraints

    def to_json(self) -> dict[str, JsonValue]:
        """The wire form; `parse_details` reads it back to an equal value."""
        return {
            "type": self.intent.urn,
            "locations": [self.location],
            "actions": [self.intent.action],
            "resources": list(self.resources),
            "limits": _limits_json(self.limits),
            "constraints": _constraints_json(self.constraints),
        }


Details = tuple[AuthorizationDetail, ...]


def encode_details(details: Details) -> bytes:
    """The snapshot a grant keeps: canonical JSON (RFC 8785 for these values)."""
    return strict_json.canonical([detail.to_json() for detail in details])


def hash_details(details: Details) -> str:
    """`sha256:` and the hex digest of the snapshot."""
    return "sha256:" + hashlib.sha256(encode_details(details)).hexdigest()


def parse_details(value: JsonValue, *, location: str, custom: Collection[str] = ()) -> Details:
    """Read the claim `authorization_details`; every detail must be for `location` alone.

    `custom` names the installation's own intents. Any other unknown type is invalid.

    Raises CredentialError: invalid_details, unknown_detail_member, or wrong_audience for another location.
    """
    if not isinstance(value, list) or not 0 < len(value) <= DETAILS_MAX:
        _raise_invalid_details("authorization_details")
    details = tuple(_parse_detail(each, location, custom) for item in value for each in expand_detail(item))
    if len({detail.intent for detail in details}) != len(details):
        _raise_invalid_details("type")
    return details


def _parse_detail(value: JsonValue, location: str, custom: Collection[str]) -> AuthorizationDetail:
    members = _require_known_members(value, required=_MEMBERS, allowed=_MEMBERS, field="authorization_details")
    intent = grant_action_named(str(members["type"]).removeprefix("urn:remit:intent:").removesuffix(":1"))
    if intent.urn != members["type"] or not (isinstance(intent, GrantAction) or intent in custom):
        _raise_invalid_details("type")
    if members["actions"] != [intent.action]:
        _raise_invalid_details("actions")
    if members["locations"] != [location]:
        raise CredentialError(CredentialCode.WRONG_AUDIENCE, field="locations")
    return AuthorizationDetail(
        intent=intent,
        location=location,
        resources=_parse_resources(members["resources"], intent),
        limits=_parse_limits(members["limits"], intent),
        constraints=_parse_constraints(members["constraints"], intent),
    )


def _parse_resources(value: JsonValue, intent: IntentName) -> tuple[str, ...]:
    if not isinstance(value, list) or not 0 < len(value) <= PLACES_MAX:
        _raise_invalid_details("resources")
    resources = tuple(item for item in value if isinstance(item, str) and _is_grantable(item, intent))
    if len(resources) != len(value) or len(set(resources)) != len(resources):
        _raise_invalid_details("resources")
    whole_places = sum(each.count("/") == 2 and each.endswith("/*") for each in resources)
    if len(resources) - whole_places > RESOURCES_MAX:
        _raise_invalid_details("resources")
    return resources


def _is_grantable(resource: str, intent: IntentName) -> bool:
    return parse_query_scope(resource) is not None if intent is GrantAction.QUERY else is_pattern(resource)


def _parse_limits(value: JsonValue, intent: IntentName) -> TokenLimits:
    names = _QUERY_LIMITS if intent is GrantAction.QUERY else _WRITE_LIMITS
    members = _require_known_members(value, required=names, allowed=names, field="limits")
    return TokenLimits(**{name: _bounded_integer(members[name], 1, LIMIT_MAX, name) for name in sorted(names)})


def _parse_constraints(value: JsonValue, intent: IntentName) -> TokenConstraints:
    others = _CONSTRAINTS if isinstance(intent, GrantAction) else _CUSTOM_CONSTRAINTS
    writes = _PUBLISH_CONSTRAINTS if intent is GrantAction.PUBLISH else others
    allowed = frozenset[str]() if intent is GrantAction.QUERY else writes
    members = _require_known_members(value, required=frozenset(), allowed=allowed, field="constraints")
    return TokenConstraints(
        approvals=_parse_approval(members["approval"]) if "approval" in members else 0,
        effect_not_after_s=_optional_time(members, "effect_not_after"),
        schedule_not_after_s=_optional_time(members, "schedule_not_after"),
        repeat=_boolean_member(members, "repeat"),
        unpublish=_boolean_member(members, "unpublish"),
        allow_rules=members.get("approval") == RULE_OR_HUMAN,
        allow_short_rules=members.get("approval") == SHORT_RULE_OR_HUMAN,
        tables=_parse_tables(members["tables"]) if "tables" in members else None,
    )


def is_table_name(name: str) -> bool:
    """Whether a token can name this table."""
    return 0 < len(name) <= TABLE_CHARS_MAX and name.isprintable() and name == name.strip()


def _parse_tables(value: JsonValue) -> tuple[str, ...]:
    if not isinstance(value, list) or not 0 < len(value) <= TABLES_MAX:
        _raise_invalid_details("tables")
    tables = tuple(item for item in value if isinstance(item, str) and is_table_name(item) and item != "*")
    if len(set(tables)) != len(value):
        _raise_invalid_details("tables")
    return tables


def _optional_time(members: dict[str, JsonValue], name: str) -> int | None:
    return _bounded_integer(members[name], 1, strict_json.INTEGER_MAX, name) if name in members else None


def _boolean_member(members: dict[str, JsonValue], name: str) -> bool:
    value = members.get(name, False)
    if type(value) is not bool:
        _raise_invalid_details(name)
    return value


def _parse_approval(value: JsonValue) -> int:
    approvals = _APPROVALS.get(value) if isinstance(value, str) else None
    if approvals is None:
        _raise_invalid_details("approval")
    return approvals


def _require_known_members(
    value: JsonValue, *, required: frozenset[str], allowed: frozenset[str], field: str
) -> dict[str, JsonValue]:
    if not isinstance(value, dict) or not required <= value.keys():
        _raise_invalid_details(field)
    if not value.keys() <= allowed:
        raise CredentialError(CredentialCode.UNKNOWN_DETAIL_MEMBER, field=field)
    return value


def _bounded_integer(value: JsonValue, low: int, high: int, field: str) -> int:
    if type(value) is not int or not low <= value <= high:
        _raise_invalid_details(field)
    return value


def _limits_json(limits: TokenLimits) -> dict[str, JsonValue]:
    pairs = (
        ("max_uses", limits.max_uses),
        ("max_bytes", limits.max_bytes),
        ("max_open_commands", limits.max_open_commands),
    )
    return {name: value for name, value in pairs if value is not None}


def _constraints_json(constraints: TokenConstraints) -> dict[str, JsonValue]:
    members: dict[str, JsonValue] = {}
    if constraints.allow_rules and constraints.approvals == 1:
        members["approval"] = RULE_OR_HUMAN
    elif constraints.allow_short_rules and constraints.approvals == 1:
        members["approval"] = SHORT_RULE_OR_HUMAN
    elif constraints.approvals:
        members["approval"] = f"human:{constraints.approvals}"
    if constraints.effect_not_after_s is not None:
        members["effect_not_after"] = constraints.effect_not_after_s
    if constraints.repeat:
        members["repeat"] = True
    if constraints.schedule_not_after_s is not None:
        members["schedule_not_after"] = constraints.schedule_not_after_s
    if constraints.unpublish:
        members["unpublish"] = True
    if constraints.tables is not None:
        members["tables"] = list(constraints.tables)
    return members


def _raise_invalid_details(field: str) -> NoReturn:
    raise CredentialError(CredentialCode.INVALID_DETAILS, field=field)
