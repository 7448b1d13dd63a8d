"""Recognizes the failures that GraphQL APIs report with HTTP 200."""

from typing import Any, Final

import jmespath

_ERROR_CODES: Final = jmespath.compile("errors[].not_null(extensions.code, type, 'other')")


def has_user_errors(body: object) -> bool:
    """Whether a mutation's payload lists errors, as in `data.refundCreate.userErrors`."""
    return any(_error_field_names(payload) for payload in _mutation_payloads(body))


def is_refusal(body: Any) -> bool:
    """Whether every mutation has errors and returned no object. With an object, it may have been applied in part."""

    def is_payload_refused(payload: Any) -> bool:
        errors = _error_field_names(payload)
        others = payload.keys() - errors - {"__typename", "clientMutationId"} if errors else ()
        return bool(others) and all(payload[name] is None for name in others)

    return has_user_errors(body) and not body.get("errors") and all(map(is_payload_refused, _mutation_payloads(body)))


def is_throttled(body: object) -> bool:
    """Whether a rate limit stopped the request. A response has `data`, even a null one, once execution has begun."""
    codes = _ERROR_CODES.search(body) if isinstance(body, dict) and "data" not in body else None
    return all(code in ("THROTTLED", "RATE_LIMITED") for code in codes) if codes else False


def _mutation_payloads(body: object) -> list[object]:
    is_graphql = isinstance(body, dict) and body.keys() <= {"data", "errors", "extensions"}
    data = body.get("data") if is_graphql and isinstance(body, dict) else None
    return list(data.values()) if isinstance(data, dict) else []


def _error_field_names(payload: object) -> set[str]:
    fields = payload.items() if isinstance(payload, dict) else ()
    return {name for name, value in fields if name.lower().endswith("errors") and isinstance(value, list) and value}
