"""The read tool for one object or a list."""

import asyncio
import json
import re
from typing import Any, Final

from pydantic import Field

from adapters.kubernetes.drafting.arguments import KIND_HELP, NAMESPACE_HELP, Arguments
from adapters.kubernetes.drafting.drafts import KubeCall
from adapters.kubernetes.drafting.proposals import not_found
from adapters.kubernetes.objects.content import LAST_APPLIED
from adapters.kubernetes.objects.cut_texts import CUT_MARK
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import NAMESPACE, Kind
from adapters.kubernetes.objects.passwords import mask_rows, mask_value
from adapters.kubernetes.objects.secrets import without_values
from adapters.kubernetes.objects.tables import AS_TABLE, table_rows
from adapters.kubernetes.reads.events import newest_events
from adapters.kubernetes.settings import ALL_NAMESPACES
from adapters.kubernetes.workloads.revisions import revision_history
from adapters.kubernetes.workloads.rollouts import explained_rollout
from remit import ErrorCode, Rejected

RESULT_BYTES_MAX: Final = 48_000
TEXT_CHARS_KEPT: Final = 1_000


class GetArguments(Arguments):
    kind: str = Field(min_length=1, max_length=320, description=KIND_HELP)
    name: str = Field("", max_length=253, description="Omit it to list.")
    namespace: str = Field("", max_length=253, description=NAMESPACE_HELP)
    selector: str = Field("", max_length=2_000, description="For a list: labels, such as app=web,tier!=db.")
    field_selector: str = Field("", max_length=2_000, description="For a list, such as involvedObject.name=web.")
    limit: int = Field(100, ge=1, le=500, description="The most objects in a list.")
    page: str = Field("", max_length=4_000, description="The next_page of the previous list.")


async def get(call: KubeCall) -> Object:
    args: GetArguments = call.args
    kind = await call.client.kind_called(args.kind)
    if ("get" if args.name else "list") not in kind.verbs:
        raise Rejected("unsupported_kind", f"The cluster cannot {'get' if args.name else 'list'} {kind.label}.")
    if not args.name:
        return await _list(call, kind)
    if args.selector or args.field_selector:
        raise Rejected(ErrorCode.INVALID, "Give a name or a selector, not both.")
    address = call.client.address(kind, args.namespace, args.name)
    stored = await call.client.read(address.path)
    if stored is None:
        raise not_found(address)
    stored["metadata"].pop("managedFields", None)
    (stored["metadata"].get("annotations") or {}).pop(LAST_APPLIED, None)
    result: Object = {"object": without_values(stored) if kind.is_secret else stored}
    if history := await revision_history(call.client, address, stored):
        result["revisions"] = history
    result = await _masked(call, result)
    if _size(result) > RESULT_BYTES_MAX:
        result = {**_shortened(result), "note": "The object is large, so long texts are cut. Do not write them back."}
    if rollout := await explained_rollout(call.client, address, stored):
        result["rollout"] = await _masked(call, rollout)
    return result


async def _list(call: KubeCall, kind: Kind) -> Object:
    """Return the columns that `kubectl get -o wide` prints, and each object's labels."""
    args: GetArguments = call.args
    api = call.client
    is_everywhere = kind.is_namespaced and args.namespace == ALL_NAMESPACES
    if is_everywhere and not api.allows(ALL_NAMESPACES):
        raise Rejected("namespace_not_allowed", f"List one of these namespaces: {', '.join(api.settings.namespaces)}.")
    namespace = "" if is_everywhere else api.namespace_for(kind, args.namespace)
    options = {"labelSelector": args.selector, "fieldSelector": args.field_selector}
    if kind.label == "Event":
        return await _list_events(call, kind, namespace, {key: value for key, value in options.items() if value})
    options["continue"] = args.page
    limit = args.limit
    while True:
        query = {"limit": str(limit)} | {key: value for key, value in options.items() if value}
        table = await api.read(kind.path(namespace), query, AS_TABLE)
        if table is None:
            raise Rejected("unknown_kind", f"The cluster no longer has the kind {kind.label}.")
        rows = table_rows(table, with_namespace=is_everywhere)
        if limit == 1 or _size(rows[:limit]) <= RESULT_BYTES_MAX:
            break
        limit //= 2
    token = dig(table, "metadata", "continue")
    items = [row for row in rows[:limit] if kind.label != NAMESPACE or api.allows(row["name"])]
    if call.settings.mask_credentials:
        items = await asyncio.to_thread(mask_rows, items)
    result: Object = {"kind": kind.label, "namespace": namespace, "items": items}
    if not token and len(rows) <= limit:
        return result | {"is_complete": True}
    more = {"next_page": token} if token else {}
    return result | more | {"is_complete": False, "note": "More objects match. Pass next_page as page, or a selector."}


async def _list_events(call: KubeCall, kind: Kind, namespace: str, selectors: dict[str, str]) -> Object:
    args: GetArguments = call.args
    if not re.fullmatch(r"[0-9]{0,9}", args.page):
        raise Rejected(ErrorCode.INVALID, "page must be the next_page of the previous list of events.")
    start = int(args.page or 0)
    table, has_all = await newest_events(call.client, kind.path(namespace), selectors, AS_TABLE)
    rows = table_rows(table, with_namespace=not namespace)
    items = await _masked(call, rows[start : start + args.limit])
    while len(items) > 1 and _size(items) > RESULT_BYTES_MAX:
        items = items[: len(items) // 2]
    end = start + len(items)
    result = {"kind": kind.label, "namespace": namespace, "items": items, "is_complete": has_all and end >= len(rows)}
    result["note"] = "The newest events come first."
    if not has_all:
        result["note"] = f"Only {len(rows):,} events were sorted, so newer ones may be missing. Pass a field_selector."
    if end < len(rows):
        result["next_page"] = str(end)
    return result


async def _masked(call: KubeCall, value: Any) -> Any:
    return await asyncio.to_thread(mask_value, value) if call.settings.mask_credentials else value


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
