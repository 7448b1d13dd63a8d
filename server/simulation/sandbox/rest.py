"""Request parsing and response building shared by the sandbox's REST endpoints."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.accounts import RestError
from server.simulation.sandbox.wire import Request, Response

API: Final = "/wp-json/wp/v2"
TRASHED: Final = "__trashed"


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestFaults:
    """The faults applied to one request.

    These are a stale read, a slug suffix, a success response without the write, or a crash right after the row is
    written.
    """

    stale_s: float = 0.0
    rename: bool = False
    ignore: bool = False
    dies: bool = False

    def as_of(self, now: float) -> float | None:
        """The time whose state a read returns, or None for the current state."""
        return now - self.stale_s if self.stale_s else None


def no_route_error() -> RestError:
    """There is no such endpoint."""
    return RestError(404, "rest_no_route", "No route was found matching the URL and request method.")


def invalid_id_error() -> RestError:
    """There is no such object."""
    return RestError(404, "rest_post_invalid_id", "Invalid post ID.")


def invalid_parameter_error(name: str) -> RestError:
    """Build the error for an invalid parameter."""
    return RestError(400, "rest_invalid_param", f"Invalid parameter(s): {name}")


def crashed_response() -> Response:
    """Return an empty 200, as a PHP process that exits early does."""
    return Response(status=200, body=b"", headers={"Content-Type": "text/html; charset=UTF-8"})


def page_of[T](rows: Sequence[T], request: Request) -> Sequence[T]:
    """Return one page of rows."""
    size = int(request.query.get("per_page", "10"))
    start = int(request.query.get("offset", "0")) + size * (int(request.query.get("page", "1")) - 1)
    return rows[start : start + size]


def parse_body_fields(request: Request) -> dict[str, JsonValue]:
    """The JSON object of a body."""
    if not request.body:
        return {}
    try:
        fields = json.loads(request.body)
    except ValueError:
        raise RestError(400, "rest_invalid_json", "Invalid JSON body passed.") from None
    return fields if isinstance(fields, dict) else {}


def parse_text_field(fields: Mapping[str, JsonValue], name: str, before: str) -> str:
    """A text, plain or as {raw}."""
    value = fields.get(name, before)
    value = value.get("raw") if isinstance(value, dict) else value
    if not isinstance(value, str):
        raise invalid_parameter_error(name)
    return value


def parse_date_field(fields: Mapping[str, JsonValue], before: int | None) -> int | None:
    """Unix seconds. As in WordPress, null resets the date."""
    given = fields.get("date_gmt", fields.get("date", False))
    if not isinstance(given, str):
        return None if given is None else before
    try:
        return int(datetime.fromisoformat(given).replace(tzinfo=UTC).timestamp())
    except ValueError:
        raise invalid_parameter_error("date") from None


def format_date(seconds: int) -> str:
    """Format a time as WordPress does."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S")


def json_response(status: int, value: JsonValue, headers: Mapping[str, str] | None = None) -> Response:
    """Build a JSON response."""
    return Response(status=status, body=json.dumps(value).encode(), headers=headers or {})
