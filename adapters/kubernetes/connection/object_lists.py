"""Lists a kind's objects page by page, by default only their metadata."""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final

from adapters.kubernetes.connection.client import KubeClient, Response
from adapters.kubernetes.connection.refusals import document_if_possible
from adapters.kubernetes.connection.response_cache import ResponseCache
from adapters.kubernetes.objects.fields import Object

PAGE_SIZE: Final = 500
CONTENT_PAGE_SIZE: Final = 100
OBJECTS_MAX: Final = 5_000
_THROTTLED_RETRIES_MAX: Final = 3
_THROTTLED_PAUSE_S_MAX: Final = 5.0
_METADATA_ONLY: Final = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json"


@dataclass(frozen=True, slots=True)
class ObjectList:
    """`items` omits objects that are being deleted. A list that RBAC forbids is incomplete, but has not failed."""

    items: list[Object]
    is_complete: bool = False
    has_failed: bool = False


async def list_objects(
    http: KubeClient, path: str, cache: ResponseCache | None = None, *, with_content: bool = False
) -> ObjectList:
    cache = cache or ResponseCache()
    accept = "application/json" if with_content else _METADATA_ONLY
    page_size = CONTENT_PAGE_SIZE if with_content else PAGE_SIZE
    found: list[Object] = []
    query = {"limit": str(page_size)}
    for _ in range(OBJECTS_MAX // page_size):
        response = await cache.get((path, accept, *query.items()), partial(_read_page, http, path, query, accept))
        page = document_if_possible(response)
        if page is None:
            return ObjectList(found, has_failed=response.status != 403)
        found += [item for item in page.get("items") or () if not item["metadata"].get("deletionTimestamp")]
        if not (token := page["metadata"].get("continue")):
            return ObjectList(found, is_complete=True)
        query["continue"] = token
    return ObjectList(found)


async def _read_page(http: KubeClient, path: str, query: dict[str, str], accept: str) -> Response:
    """One throttled list among a hundred should not make the preview start again."""
    for _ in range(_THROTTLED_RETRIES_MAX):
        response = await http.request("GET", path, query=query, accept=accept)
        pause_s = response.retry_after_s
        if response.status != 429 or pause_s is None or pause_s > _THROTTLED_PAUSE_S_MAX:
            return response
        await asyncio.sleep(pause_s)
    return await http.request("GET", path, query=query, accept=accept)
