"""The read operations of a WordPress site."""

from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from execution.articles.ports.site_parts import TERM_KINDS
from execution.articles.ports.sites import site_browsers
from execution.core.calls.tools import GET_POST, LIST
from execution.core.outcomes import require_value
from execution.core.read_scope import reusing_reads
from execution.ports import Ports
from execution.ports.reads import PARTS_SCOPE, UNPUBLISHED_SCOPE, ReadOperation, ReadRequest

READ_S: Final = 55.0
"""A read takes several requests. Many MCP clients give up after a minute."""


def site_reads(secrets: Callable[[str], Collection[str]]) -> tuple[ReadOperation, ...]:
    """Return the operations. `secrets` gives a site's credentials, and is called only in workers."""
    return tuple(
        ReadOperation(
            name=name,
            system="wordpress",
            run=run,
            optional_scopes=(UNPUBLISHED_SCOPE, PARTS_SCOPE),
            secrets=secrets,
            timeout_s=READ_S,
        )
        for name, run in ((GET_POST, _get_post), (LIST, _list_site_content))
    )


async def _get_post(ports: Ports, request: ReadRequest) -> Mapping[str, Any]:
    site, given = require_value(site_browsers(ports).get(request.place), "unknown_site"), request.arguments
    unpublished, parts = UNPUBLISHED_SCOPE in request.scopes, PARTS_SCOPE in request.scopes
    with reusing_reads():
        return await site.post(
            given["post"], unpublished=unpublished, own_draft=given.get("own_draft", ""), parts=parts
        )


async def _list_site_content(ports: Ports, request: ReadRequest) -> Mapping[str, Any]:
    with reusing_reads():
        return await _list_or_read_match(ports, request)


async def _list_or_read_match(ports: Ports, request: ReadRequest) -> Mapping[str, Any]:
    """A search that matches exactly one post or part returns it, which saves the agent a call."""
    site, given = require_value(site_browsers(ports).get(request.place), "unknown_site"), request.arguments
    search, page, unpublished = given.get("search", ""), given.get("page", 1), UNPUBLISHED_SCOPE in request.scopes
    parts = PARTS_SCOPE in request.scopes
    if terms := {kind: given[kind] for kind in TERM_KINDS if kind in given}:
        return await site.posts_with_terms(terms, search, page, unpublished=unpublished)
    found = await site.listing(given["kind"], search, page, unpublished=unpublished, parts=parts)
    matches = [*found.get("posts", ()), *found.get("parts", ())]
    if search and page == 1 and len(matches) == 1:
        limits = {name: found[name] for name in ("not_searched",) if name in found}
        return {**await site.post(matches[0]["post_id"], unpublished=unpublished, parts=parts), **limits}
    return found
