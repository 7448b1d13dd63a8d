"""Pure functions that decide whether a token's scope permits a proposal or a query.

When a command is accepted, its permissions are stored as its grant. The store checks the grant at every fence.
"""

from typing import Final

from capabilities import strict_json
from capabilities.details import AuthorizationDetail, Details, GrantAction, IntentName
from capabilities.errors import ScopeCode, ScopeError
from capabilities.resources import QueryScope, is_resource, matches, parse_query_scope
from capabilities.strict_json import JsonValue

WITHDRAW_ACTION: Final = "withdraw_article"
"""The action of a withdrawal. The `unpublish` constraint adds it to the detail for publishing."""


def permits(
    details: Details, intent: IntentName, resource: str, *, content_bytes: int = 0, repeat: bool = False
) -> AuthorizationDetail:
    """The detail that lets `intent` act on this one `resource` with so much content, possibly as a repetition.

    Raises ScopeError: malformed_resource, intent_not_granted, resource_not_granted, limit_exceeded (bytes),
    repeat_not_granted. How often and how many at once (`limits.max_uses`, `limits.max_open_commands`) is counted in
    the store, against the limits of the detail returned.
    """
    if not is_resource(resource):
        raise ScopeError(ScopeCode.MALFORMED_RESOURCE)
    detail = find_detail(details, intent)
    if detail is None:
        raise ScopeError(ScopeCode.INTENT_NOT_GRANTED)
    if not any(matches(pattern, resource) for pattern in detail.resources):
        raise ScopeError(ScopeCode.RESOURCE_NOT_GRANTED)
    bytes_max = detail.limits.max_bytes or 0
    if content_bytes > bytes_max:
        raise ScopeError(ScopeCode.LIMIT_EXCEEDED, field="max_bytes", limit=bytes_max, actual=content_bytes)
    if repeat and not detail.constraints.repeat:
        raise ScopeError(ScopeCode.REPEAT_NOT_GRANTED)
    return detail


def still_permits(snapshot: str, action: str, resources: tuple[str, ...]) -> bool:
    """Whether a grant's stored details allow `action` on all these resources.

    This is checked before every send, because requests are built from the stored command, not the original call.
    False if the snapshot is invalid.
    """
    try:
        details = strict_json.loads(snapshot.encode())
    except strict_json.StrictJsonError:
        return False
    granted = [
        pattern
        for detail in _json_objects(details)
        if _has_action(detail, action)
        for pattern in _string_members(detail)
    ]
    return bool(resources) and all(any(matches(pattern, each) for pattern in granted) for each in resources)


def _has_action(detail: dict[str, JsonValue], action: str) -> bool:
    if action != WITHDRAW_ACTION:
        return detail.get("actions") == [action]
    constraints = detail.get("constraints")
    granted = isinstance(constraints, dict) and constraints.get("unpublish") is True
    return granted and _has_action(detail, GrantAction.PUBLISH.action)


def _json_objects(value: JsonValue) -> list[dict[str, JsonValue]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def _string_members(detail: dict[str, JsonValue]) -> list[str]:
    found = detail.get("resources")
    return [item for item in found if isinstance(item, str)] if isinstance(found, list) else []


def find_detail(details: Details, intent: IntentName) -> AuthorizationDetail | None:
    """The one detail for this intent, or None."""
    return next((detail for detail in details if detail.intent == intent), None)


def query_scopes(details: Details) -> tuple[QueryScope, ...]:
    """Return the scopes the bearer may query. The store uses them as a filter; no scope means no rows."""
    detail = find_detail(details, GrantAction.QUERY)
    parsed = map(parse_query_scope, detail.resources if detail else ())
    return tuple(scope for scope in parsed if scope is not None)


def may_query(details: Details, *, token_tenant: str, tenant: str, dec: str, agent: str) -> bool:
    """Whether the bearer may see a command of this tenant, decision and agent (full subject).

    No reason is returned, so that a hidden command is indistinguishable from a missing one.
    """
    return tenant == token_tenant and any(scope.includes(dec=dec, agent=agent) for scope in query_scopes(details))
