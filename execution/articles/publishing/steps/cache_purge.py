"""Purge an article from the site's cache after the pivot, in one or more requests.

Each request is its own command, so a failed one is retried alone. A failed purge never affects the publication.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.finishing import finishing_step
from execution.articles.publishing.steps.wordpress import publication_receipt
from execution.articles.purge_urls import BATCHES_MAX, fill_url_templates, live_url, urls_in_batch
from execution.core.command import StepContext
from execution.core.definition import Action, LookupContract, StepDefinition
from execution.core.outcomes import Absent, LookupResult, Receipt, require_value
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import ResendPolicy
from execution.ports import PageCache, Ports

SYSTEM: Final = "cloudflare"
PURGE: Final = "PURGE_CLOUDFLARE_CACHE"
LAG_S: Final = 30.0

_LOOKUP: Final = LookupContract(
    strength="eventual",
    covers="the first URLs of the request, as served by the cache nearest to this worker",
    authority="none, the pages are public; a purge without a response counts as not done",
    cache_bypass="a copy that may be stale is compared with an uncached response",
    lag_s=LAG_S,
)


def _site_cache(ports: Ports, context: StepContext) -> PageCache:
    return require_value(ports.caches.get(context.site), "cloudflare_not_configured")


def urls_to_purge(context: StepContext, number: int) -> tuple[str, ...]:
    """Return the URLs of one purge request. Raises Unprepared before publication or if there are none."""
    params = PublishParams.of(context.params)
    live = publication_receipt(context)
    named = urls_in_batch(params.purge, number, params.purge_batch)
    return require_value(fill_url_templates(named, live_url(live.reference, params.url)) or None, "address_unknown")


def _has_batch(params: Mapping[str, Any], number: int) -> bool:
    return bool(urls_in_batch(params["purge"], number, params["purge_batch"]))


Named = Callable[[StepContext, int], tuple[str, ...]]
"""Returns the URLs of the numbered purge request. Raises Unprepared."""


def purge_step(number: int, *, after: str, operation: str, addresses: Named) -> StepDefinition[Ports]:
    """Build a step that sends one purge request once the step `after` has succeeded. `operation` is part of its key."""
    suffix = "" if number == 1 else f"_{number}"
    name = PURGE + suffix

    async def prepare_purge(ports: Ports, context: StepContext) -> Prepared:
        return _site_cache(ports, context).purge(addresses(context, number))

    async def look_up_purge(ports: Ports, context: StepContext) -> LookupResult:
        purged = context.receipts.get(name)
        return Absent() if purged is None else await verify_purged(ports, context, purged)

    async def verify_purged(ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
        return await _site_cache(ports, context).observe(addresses(context, number), receipt)

    return finishing_step(
        name=name,
        action=Action(
            system=SYSTEM,
            operation=operation + suffix,
            forward=prepare_purge,
            observe=look_up_purge,
            verify=verify_purged,
            looks_first=False,
            repeat=ResendPolicy.NATURAL,
            retry=RetryPolicy(attempts_max=10, base_s=2.0),
            lookup=_LOOKUP,
        ),
        requires=(after,),
        when=lambda params: _has_batch(params, number),
        receipt_columns=("addresses", "cache"),
        summary="purge the article and the pages that list it from the cache",
        manual="open the article in a private window; if it is stale, purge its URL in the cache's dashboard",
    )


PURGE_STEPS: Final[tuple[StepDefinition[Ports], ...]] = tuple(
    purge_step(number, after=PUBLISH, operation="purge", addresses=urls_to_purge)
    for number in range(1, BATCHES_MAX + 1)
)
"""The first step runs whenever a cache is configured; the others only if there are enough URLs."""
