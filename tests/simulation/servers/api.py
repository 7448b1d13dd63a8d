"""Serves a generated server's tools as an HTTP API, on connections that exist only in memory."""

import asyncio
import json
import re
from http import HTTPStatus
from urllib.parse import parse_qsl, urlsplit

import httpcore

from adapters.http.connection import HttpConnection
from tests.simulation.servers.habits import Habit
from tests.simulation.servers.server import CALL_S, READS, Disconnected, ToolError

_WITH_BODY = ("PATCH", "POST", "PUT")
_HEAD = {"type": "object", "properties": {"ref": {"type": "string"}, "sha": {"type": "string"}}}
_WITH_HEAD = {"type": "object", "properties": {"id": {}, "head": _HEAD}}


class Api:
    def __init__(self, server):
        self.server = server
        self.tools = {server.action_of(tool["name"]): tool for tool in server.tools()}

    @property
    def describes_head(self):
        """Whether the description says where a merge's condition is found. It has no other schemas of responses."""
        return self.server.can_merge and self.server.habits.isdisjoint(
            {Habit.ENVELOPE, Habit.CURRENT_LIST, Habit.LIST_ONLY}
        )

    def _route(self, action):
        names = self.server.names
        scope = f"/spaces/{{{names.scope}}}" if self.server.has(Habit.SCOPED) else ""
        collection = f"{scope}/{names.noun}s"
        item = f"{collection}/{{{names.key}}}"
        routes = {
            "list": ("GET", collection),
            "get": ("GET", item),
            "update": ("PUT" if self.server.has(Habit.PUTS) else "PATCH", item),
            "delete": ("DELETE", item),
            "section": ("POST", f"{item}/section"),
            "add_tag": ("POST", f"{item}/tags"),
            "remove_tag": ("DELETE", f"{item}/tags/{{tag}}"),
            "delete_line": ("DELETE", f"{item}/lines/{{{names.fields['line']}}}"),
            "get_map": ("GET", f"{item}/{names.fields['map']}"),
            "set_map": ("PATCH", f"{item}/{names.fields['map']}"),
            "merge": ("POST", f"{item}/merge"),
            "transition": ("POST", f"{item}/transitions"),
            "search": ("GET", f"{collection}/search"),
            "bulk": ("DELETE" if self.server.selection.deletes else "POST", f"{collection}/search"),
        }
        return routes[action]

    def _place(self, action, argument):
        method, path = self._route(action)
        if f"{{{argument}}}" in path:
            return "path"
        return "body" if method in _WITH_BODY else "query"

    def description(self):
        paths = {}
        for action in self.tools:
            method, path = self._route(action)
            paths.setdefault(path, {})[method.lower()] = self._operation(action)
        info = {"title": "Generated", "version": "1"}
        return {"openapi": "3.0.3", "info": info, "servers": [{"url": "http://localhost"}], "paths": paths}

    def _operation(self, action):
        tool = self.tools[action]
        parameters = []
        members = {}
        for name, schema in tool["inputSchema"]["properties"].items():
            place = self._place(action, name)
            if place == "body":
                members[name] = schema
            else:
                is_required = name in tool["inputSchema"]["required"]
                parameters.append({"name": name, "in": place, "required": is_required, "schema": schema})
        status = self._status(action)
        operation = {
            "operationId": tool["name"],
            "summary": tool["description"].rstrip("."),
            "parameters": parameters,
            "responses": {str(status.value): {"description": status.phrase}},
        }
        if action == "get" and self.describes_head:
            operation["responses"]["200"]["content"] = {"application/json": {"schema": _WITH_HEAD}}
        if members:
            body = {"type": "object"} if action == "set_map" else {"type": "object", "properties": members}
            operation["requestBody"] = {"content": {"application/json": {"schema": body}}}
        return operation

    def _status(self, action):
        is_late = action not in READS and self.server.has(Habit.WRITES_LATE)
        return HTTPStatus.ACCEPTED if is_late else HTTPStatus.OK

    def proposed(self, action, arguments):
        """Return a tool's arguments as an agent gives them to the wrapped operation. A map is the whole body."""
        body = {name: value for name, value in arguments.items() if self._place(action, name) == "body"}
        others = {name: value for name, value in arguments.items() if name not in body}
        if action == "set_map":
            body = body[self.server.names.fields["map"]]
        return others | {"body": body} if body else others

    def respond(self, method, target, body):
        """Return the status and the JSON value of the response. Raises Disconnected."""
        url = urlsplit(target)
        for action in sorted(self.tools, key=lambda each: each not in ("search", "bulk")):  # `search` is no ID
            own_method, path = self._route(action)
            found = re.fullmatch(re.sub(r"{(\w+)}", r"(?P<\1>[^/]+)", path), url.path)
            if found and method == own_method:
                arguments = self._arguments(action, [*found.groupdict().items(), *parse_qsl(url.query)], body)
                return self._perform(action, arguments)
        return HTTPStatus.NOT_FOUND, {"message": "No such route"}

    def _arguments(self, action, texts, body):
        schemas = self.tools[action]["inputSchema"]["properties"]
        arguments = json.loads(body or "{}")
        if action == "set_map":
            arguments = {self.server.names.fields["map"]: arguments}
        for name, text in texts:
            if schemas[name]["type"] == "array":
                arguments.setdefault(name, []).append(_parsed(text, schemas[name]["items"]))
            else:
                arguments[name] = _parsed(text, schemas[name])
        return arguments

    def _perform(self, action, arguments):
        try:
            return self._status(action), self.server.perform(action, arguments)
        except ToolError as error:
            return HTTPStatus(error.status), {"message": str(error)}


def _parsed(text, schema):
    return text if schema["type"] == "string" else json.loads(text)


class ApiStream(httpcore.AsyncNetworkStream):
    """Remit writes a whole request before it reads, so the first read makes the response."""

    def __init__(self, api):
        self.api = api
        self.request = b""

    async def write(self, buffer, _timeout=None):
        self.request += buffer

    async def read(self, _max_bytes, _timeout=None):
        head, _, body = self.request.decode().partition("\r\n\r\n")
        self.request = b""
        method, target, _ = head.split(" ", 2)
        await asyncio.sleep(CALL_S)
        try:
            status, value = self.api.respond(method, target, body)
        except Disconnected:
            return b""
        content = "" if method == "HEAD" else json.dumps(value)
        headers = f"Content-Type: application/json\r\nContent-Length: {len(content)}"
        return f"HTTP/1.1 {status.value} {status.phrase}\r\n{headers}\r\n\r\n{content}".encode()

    async def aclose(self):
        self.request = b""


class ConnectionWithoutSocket(HttpConnection):
    closed_by_peer = False
    idle = True

    def _set_linger(self, how):
        """No bytes wait in a kernel's buffer."""
