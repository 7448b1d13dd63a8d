"""The read tools: one object, a list, or a container's log."""

from __future__ import annotations

import json
from typing import Any, Final

from pydantic import Field

from adapters._kubernetes._arguments import KIND_HELP, NAMESPACE_HELP, Arguments
from adapters._kubernetes._content import LAST_APPLIED
from adapters._kubernetes._drafts import KubeCall
from adapters._kubernetes._fields import Object, dig
from adapters._kubernetes._kinds import NAMESPACE, Kind
from adapters._kubernetes._proposals import not_found
from adapters._kubernetes._refusals import refusal
from adapters._kubernetes._rollouts import rollout_state
from adapters._kubernetes._secrets import without_values
from adapters._kubernetes._yaml import CUT_MARK
from adapters._kubernetes.settings import ALL_NAMESPACES
from execution.api.model import Rejected

RESULT_BYTES_MAX: Final = 48_000
TEXT_CHARS_KEPT: Final = 1_000
_TABLE: Final = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"
_POD: Final = Kind(api_version="v1", name="Pod", plural="pods", is_namespaced=True)


class GetArguments(Arguments):
    kind: str = Field(min_length=1, max_length=320, description=KIND_HELP)
    name: str = Field("", max_length=253, description="Omit it to list.")
    namespace: str = Field("", max_length=253, description=NAMESPACE_HELP)
    selector: str = Field("", max_length=2_000, description="For a list: labels, such as app=web,tier!=db.")
    field_selector: str = Field("", max_length=2_000, description="For a list, such as involvedObject.name=web.")
    limit: int = Field(100, ge=1, le=500, description="The most objects in a list.")
    page: str = Field("", max_length=4_000, description="The next_page of the previous list.")


class LogsArguments(Arguments):
    name: str = Field(min_length=1, max_length=253, description="The pod's name.")
    namespace: str = Field("", max_length=253, description="Omit it for the default namespace.")
    container: str = Field("", max_length=253, description="Needed if the pod has several.")
    lines: int = Field(200, ge=1, le=2_000, description="How many of the last lines to return.")
    since_seconds: int | None = Field(None, ge=1, le=2**31)
    previous: bool = Field(False, description="Read the container's previous run, as after a crash.")


async def get(call: KubeCall) -> Object:
    args: GetArguments = call.args
    kind = await call.client.kind_called(args.kind)
    if ("get" if args.name else "list") not in kind.verbs:
        raise Rejected("unsupported_kind", f"The cluster cannot {'get' if args.name else 'list'} {kind.label}.")
    if not args.name:
        return await _list(call, kind)
    if args.selector or args.field_selector:
        raise Rejected("invalid", "Give a name or a selector, not both.")
    address = call.client.address(kind, args.namespace, args.name)
    stored = await call.client.read(address.path)
    if stored is None:
        raise not_found(address)
    stored["metadata"].pop("managedFields", None)
    (stored["metadata"].get("annotations") or {}).pop(LAST_APPLIED, None)
    result: Object = {"object": without_values(stored) if kind.is_secret else stored}
    if _size(result) > RESULT_BYTES_MAX:
        result = _shortened(result) | {"note": "The object is large, so long texts are cut. Do not write them back."}
    if rollout := rollout_state(kind, stored):
        result["rollout"] = rollout
    return result


async def logs(call: KubeCall) -> Object:
    args: LogsArguments = call.args
    address = call.client.address(_POD, args.namespace, args.name)
    options = {"container": args.container, "sinceSeconds": args.since_seconds, "previous": args.previous and "true"}
    query = {"tailLines": str(args.lines + 1)} | {key: str(value) for key, value in options.items() if value}
    response = await call.client.http.request("GET", f"{address.path}/log", query=query, accept="*/*")
    if response.status == 204:
        return {"log": "", "is_complete": True, "note": "The pod is not on a node yet, so it has no log."}
    if response.status != 200:
        error = refusal(response)
        # A node that cannot be reached is no outage of the cluster.
        raise Rejected("no_log", error.message) if response.status >= 500 else error
    lines = response.body.splitlines(keepends=True)
    kept = b"".join(lines[-args.lines :])[-RESULT_BYTES_MAX:]
    while _size(log := kept.decode(errors="replace")) > RESULT_BYTES_MAX:
        kept = kept[len(kept) // 4 :]
    if len(kept) == len(response.body):
        return {"log": log, "is_complete": True}
    return {"log": log, "is_complete": False, "note": "This is only the end of the log."}


async def _list(call: KubeCall, kind: Kind) -> Object:
    """Return the columns that `kubectl get -o wide` prints, and each object's labels."""
    args: GetArguments = call.args
    api = call.client
    is_everywhere = kind.is_namespaced and args.namespace == ALL_NAMESPACES
    if is_everywhere and not api.allows(ALL_NAMESPACES):
        raise Rejected("namespace_not_allowed", f"List one of these namespaces: {', '.join(api.settings.namespaces)}.")
    namespace = "" if is_everywhere else api.namespace_for(kind, args.namespace)
    options = {"labelSelector": args.selector, "fieldSelector": args.field_selector, "continue": args.page}
    limit = args.limit
    while True:
        query = {"limit": str(limit)} | {key: value for key, value in options.items() if value}
        table = await api.read(kind.path(namespace), query, _TABLE)
        if table is None:
            raise Rejected("unknown_kind", f"The cluster no longer has the kind {kind.label}.")
        rows = _rows(table, with_namespace=is_everywhere)
        if limit == 1 or _size(rows[:limit]) <= RESULT_BYTES_MAX:
            break
        limit //= 2
    token = dig(table, "metadata", "continue")
    items = [row for row in rows[:limit] if kind.label != NAMESPACE or api.allows(row["name"])]
    result = {"kind": kind.label, "namespace": namespace, "items": items}
    if not token and len(rows) <= limit:
        return result | {"is_complete": True}
    more = {"next_page": token} if token else {}
    return result | more | {"is_complete": False, "note": "More objects match. Pass next_page as page, or a selector."}


def _rows(table: Object, *, with_namespace: bool) -> list[Object]:
    columns = [column["name"].lower() for column in table.get("columnDefinitions") or ()]
    rows = []
    for row in table.get("rows") or [{"cells": (), "object": item} for item in table.get("items") or ()]:
        metadata = dig(row, "object", "metadata") or {}
        named = ("name", "labels", "namespace") if with_namespace else ("name", "labels")
        cells = {name: cell for name, cell in zip(columns, row["cells"], strict=False) if cell not in ("", "<none>")}
        rows.append(cells | {key: metadata[key] for key in named if key in metadata})
    return rows


def _size(value: Any) -> int:
    return len(json.dumps(value, ensure_ascii=False).encode(errors="replace"))


def _shortened(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _shortened(child) for key, child in value.items()}
    if isinstance(value, list):
        return [_shortened(child) for child in value]
    if isinstance(value, str) and len(value) > TEXT_CHARS_KEPT:
        return f"{value[:TEXT_CHARS_KEPT]}{CUT_MARK} {len(value) - TEXT_CHARS_KEPT:,} more characters]"
    return value
