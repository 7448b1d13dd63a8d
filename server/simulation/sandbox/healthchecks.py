"""A fake Healthchecks server: creating and listing checks (management API version 3), channels and pings.

`unique` updates the check with the same values; without it every request creates one. Unknown parameters are ignored
and those of the wrong type are rejected.
"""

import json
import uuid
from typing import Final

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.state import SandboxState
from server.simulation.sandbox.wire import Request, Response

PREFIX: Final = "/healthchecks/"
PATH: Final = "/healthchecks/api/v3/checks/"
CHANNELS_PATH: Final = "/healthchecks/api/v3/channels/"
PING_PATH: Final = "/healthchecks/ping/"
CHANNEL: Final = "on-call"
API_KEY: Final = "sandbox-healthchecks"
CHECKS_MAX: Final = 1000
NAME_CHARS_MAX: Final = 100
_TEXTS: Final = ("name", "slug", "tags", "desc")
_UNIQUE: Final = frozenset({"name", "slug", "tags"})

Fields = dict[str, JsonValue]


class FakeHealthchecksApi:
    """One project's checks."""

    def __init__(self, state: SandboxState) -> None:
        self._state = state

    def answer(self, request: Request, at: RequestFaults) -> Response:
        """Handle one request."""
        if request.path.startswith(PING_PATH):
            return self._handle_ping(request)
        if request.path not in (PATH, CHANNELS_PATH):
            return Response(status=404, body=b"")
        if request.headers.get("x-api-key") != API_KEY:
            return _json_response(401, {"error": "wrong api key"})
        if request.path == CHANNELS_PATH:
            return _json_response(200, {"channels": [{"id": CHANNEL, "name": CHANNEL, "kind": "email"}]})
        if request.method == "GET":
            wanted = request.query.get("slug")
            rows = [row for row in self._state.monitors() if wanted is None or row["slug"] == wanted]
            return _json_response(200, {"checks": [_check_json(row, request) for row in rows]})
        if request.method != "POST":
            return Response(status=405, body=b"")
        fields = _parse_check_fields(request.body)
        if isinstance(fields, str):
            return _json_response(400, {"error": fields})
        return self._upsert_check(fields, request)

    def _handle_ping(self, request: Request) -> Response:
        code, _, action = request.path.removeprefix(PING_PATH).partition("/")
        row = next((row for row in self._state.monitors() if row["uuid"] == code), None)
        if row is None:
            return Response(status=404, body=b"not found")
        status, body = "down" if action == "fail" else "up", request.body.decode(errors="replace")
        with self._state.transaction():
            self._state.put_monitor(code, {**row, "status": status, "last_ping_body": body})
        return Response(status=200, body=b"OK")

    def _upsert_check(self, fields: Fields, request: Request) -> Response:
        unique = fields.get("unique")
        names = [name for name in unique if isinstance(name, str)] if isinstance(unique, list) else []
        before = (
            next((row for row in self._state.monitors() if _has_same_fields(row, fields, names)), None)
            if names
            else None
        )
        if before is None and len(self._state.monitors()) >= CHECKS_MAX:
            return Response(status=403, body=b"")
        blank: Fields = {"uuid": str(uuid.uuid4()), "status": "new", "name": "", "slug": "", "tags": "", "desc": ""}
        given: Fields = {name: fields[name] for name in (*_TEXTS, "timeout", "grace") if name in fields}
        if "channels" in fields:
            given["channels"] = CHANNEL if fields["channels"] else ""
        stored: Fields = {**(before or blank), **given}
        with self._state.transaction():
            self._state.put_monitor(str(stored["uuid"]), stored)
        return _json_response(201 if before is None else 200, _check_json(stored, request))


def _check_json(row: Fields, request: Request) -> Fields:
    return {**row, "ping_url": f"http://{request.headers.get('host')}{PING_PATH}{row['uuid']}"}


def _has_same_fields(row: Fields, fields: Fields, names: list[str]) -> bool:
    return all(row.get(name) == fields.get(name) for name in names)


def _parse_check_fields(body: bytes) -> Fields | str:
    """Return the request's fields, or the service's validation error."""
    try:
        fields = json.loads(body)
    except ValueError:
        return "could not parse request body"
    if not isinstance(fields, dict):
        return "json validation error: value is not an object"
    for name in _TEXTS:
        if name in fields and not isinstance(fields[name], str):
            return f"json validation error: {name} is not a string"
    if len(str(fields.get("name", ""))) > NAME_CHARS_MAX:
        return "json validation error: name is too long"
    if fields.get("channels", "") not in ("", "*", CHANNEL):
        return "invalid channel identifier"
    unique = fields.get("unique", [])
    if not isinstance(unique, list) or not set(map(str, unique)) <= _UNIQUE:
        return "json validation error: unique has an unexpected value"
    return fields


def _json_response(status: int, value: Fields) -> Response:
    return Response(status=status, body=json.dumps(value).encode())
