"""Narrows a client's permissions to those it requests (RFC 9396 §5). A request can never add any."""

from dataclasses import replace
from typing import Final

from capabilities.access_limits import AccessLimits
from capabilities.details import AuthorizationDetail, Details, GrantAction
from capabilities.errors import IssueCode, IssueError
from capabilities.issuer import Permission, TokenRequest
from capabilities.resources import covers, parse_query_scope

_FIELD: Final = "authorization_details"


def narrow_request(widest: TokenRequest, asked: Details) -> TokenRequest:
    """Narrow the request to what `asked` names. Raises IssueError(outside_decision, invalid_request).

    A client that asks only to propose can still query the agent's own commands, within `widest`, so that it can
    follow its proposals. The issuer checks the query scopes, as for every token.
    """
    writes = [detail for detail in asked if detail.intent is not GrantAction.QUERY]
    queries = next((detail for detail in asked if detail.intent is GrantAction.QUERY), None)
    request = replace(widest, permissions=tuple(_narrowed_permission(widest, detail) for detail in writes))
    if writes:
        request = _apply_limits(request, writes)
    if queries is None:
        return request
    if queries.limits.max_uses > widest.query_uses:
        raise IssueError(IssueCode.OUTSIDE_DECISION, field=_FIELD)
    scopes = tuple(scope for scope in map(parse_query_scope, queries.resources) if scope is not None)
    return replace(request, queries=scopes, query_uses=queries.limits.max_uses)


def _narrowed_permission(widest: TokenRequest, detail: AuthorizationDetail) -> Permission:
    allowed = [have for item in widest.permissions if item.intent == detail.intent for have in item.resources]
    if not all(any(covers(have, wanted) for have in allowed) for wanted in detail.resources):
        raise IssueError(IssueCode.OUTSIDE_DECISION, field=_FIELD)
    return Permission(intent=detail.intent, resources=detail.resources)


def _apply_limits(request: TokenRequest, writes: list[AuthorizationDetail]) -> TokenRequest:
    """Apply one set of limits to all intents in the token."""
    first = next((detail for detail in writes if detail.intent is GrantAction.PUBLISH), writes[0])
    limits, constraints = first.limits, first.constraints
    shared = replace(constraints, schedule_not_after_s=None, unpublish=False, tables=None)
    others = ((each.limits, replace(each.constraints, tables=None)) for each in writes if each is not first)
    if any(each != (limits, shared) for each in others):
        raise IssueError(IssueCode.INVALID_REQUEST, field=_FIELD)
    assert limits.max_bytes is not None, "a detail that proposes names it"
    assert limits.max_open_commands is not None, "a detail that proposes names it"
    until = constraints.effect_not_after_s
    latest = constraints.schedule_not_after_s
    within = (
        limits.max_uses <= request.uses
        and limits.max_bytes <= request.content_bytes_max
        and limits.max_open_commands <= request.open_commands_max
        and constraints.approvals >= request.approvals
        and constraints.repeat <= request.repeat
        and constraints.allow_rules <= request.allow_rules
        and constraints.allow_short_rules <= (request.allow_rules or request.allow_short_rules)
        and constraints.unpublish <= request.unpublish
        and (request.effect_not_after_s is None or (latest or 0) <= (request.schedule_not_after_s or 0))
        and (request.effect_not_after_s is None or (until is not None and until <= request.effect_not_after_s))
    )
    if not within:
        raise IssueError(IssueCode.OUTSIDE_DECISION, field=_FIELD)
    return replace(
        request,
        uses=limits.max_uses,
        content_bytes_max=limits.max_bytes,
        open_commands_max=limits.max_open_commands,
        approvals=constraints.approvals,
        effect_not_after_s=until,
        schedule_not_after_s=latest,
        unpublish=constraints.unpublish,
        repeat=constraints.repeat,
        allow_rules=constraints.allow_rules,
        allow_short_rules=constraints.allow_short_rules,
        limits=request.limits.narrowed(AccessLimits.of_details(tuple(writes))),
    )
