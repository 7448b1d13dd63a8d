"""The names of fields that people set although they look like bookkeeping, and an API whose items have them."""

import itertools
import json

SETTABLE = (
    "image_tag",
    "imageTag",
    "conversion_goal",
    "interviews",
    "engine_version",
    "version",
    "revision",
    "replica_count",
    "views",
    "last_seen",
    "modified",
)
_NUMBER = {"type": "integer"}
_TEXT = {"type": "string"}
_MAP = {"type": "object", "additionalProperties": _TEXT}
_BOOKKEEPING = {"updated_at": _TEXT, "etag": _TEXT, "page_views": _NUMBER, "lock_version": _NUMBER}


def _json(schema):
    return {"content": {"application/json": {"schema": schema}}}


def describe_items(file, update=None):
    """Only the update, which need not be wrapped, can set the fields. `update` replaces the schema of its body."""
    settable = dict.fromkeys(SETTABLE, _NUMBER) | {"labels": _MAP}
    others = {"id": _NUMBER, "name": _TEXT, "last_accessed": _NUMBER, "created_ago": _TEXT}
    item = _json({"type": "object", "properties": others | settable | _BOOKKEEPING})
    creation = _json({"type": "object", "properties": {"name": _TEXT, "views": _NUMBER}})
    comment = _json({"type": "object", "properties": {"updated_at": _TEXT}})
    paths = {
        "/items": {"post": {"operationId": "create_item", "requestBody": creation, "responses": {"201": item}}},
        "/items/{id}": {
            "get": {"operationId": "get_item", "responses": {"200": item}},
            "patch": {"operationId": "edit_item", "requestBody": _json(update or {"properties": settable})},
            "delete": {"operationId": "delete_item"},
        },
        "/items/{id}/touch": {"post": {"parameters": [{"in": "query", "name": "lastAccessed", "schema": _NUMBER}]}},
        "/items/{id}/comments": {"post": {"requestBody": comment}},
        "/items/{id}/comments/{comment}": {"patch": {"requestBody": comment}},
    }
    file.write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    return file


class Items:
    """Serves the creation, the read and the deletion."""

    def __init__(self, api):
        self._api = api
        self._ids = itertools.count(1)
        self._stored = {}
        api.routes["POST /items"] = self._create

    def named(self, name):
        return next((each for each in self._stored.values() if each["name"] == name), None)

    def _create(self, request):
        number = next(self._ids)
        defaults = dict.fromkeys([*SETTABLE, "last_accessed", "page_views", "lock_version"], 1)
        defaults |= {"labels": {"etag": "1"}, "updated_at": "2020-01-01T00:00:00Z", "etag": "a"}
        item = self._stored[number] = {"id": number, **defaults, **json.loads(request.body)}
        self._api.routes[f"GET /items/{number}"] = lambda _: (200, item) if number in self._stored else (404, {})
        self._api.routes[f"DELETE /items/{number}"] = lambda _: (204, self._stored.pop(number) and "")
        return 201, item
