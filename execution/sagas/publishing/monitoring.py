"""Having the published page watched: one check for each article, which a later version takes over."""

from __future__ import annotations

from typing import Final

from execution.core.command import Context
from execution.core.definition import Action, LookupContract, OnRefused, Step
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import Sighting, needed
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, Repeat
from execution.ports import Check, Monitoring, Ports
from execution.sagas.publishing.params import PublishParams, resource
from execution.sagas.publishing.purge_urls import live_address
from execution.sagas.publishing.wordpress import PUBLISH, publication_of

SYSTEM: Final = "monitoring"
REGISTER: Final = "REGISTER_MONITORING"
EVERY_VERSION: Final = 0

BY_KEY: Final = LookupContract(
    strength="strong",
    covers="every check with our key, whoever made it; several are counted",
    authority="the same credential that writes; without it the answer is an error and no empty list",
    cache_bypass="a read of its own on the system that is written to",
)


def monitoring_of(ports: Ports) -> Monitoring:
    return needed(ports.monitoring, "monitoring_not_configured")


def check_key(context: Context, site: str, article_id: str) -> str:
    """One per article: no version and no generation is in it."""
    key = BusinessKey(
        tenant=context.tenant,
        system=SYSTEM,
        operation="check",
        site=site,
        object_id=article_id,
        version=EVERY_VERSION,
    )
    return f"remit-{marker(context.installation, key)}"


def check_of(context: Context) -> Check:
    """What is to be watched. Raises Unprepared before the publication and when nobody knows the address."""
    params = PublishParams.of(context.params)
    live = publication_of(context)
    url = needed(live_address(live.reference, params.url) or None, "address_unknown")
    return Check(
        key=check_key(context, params.site, params.article_id),
        name=params.title,
        url=url,
        tags=("remit", f"site:{params.site}", *params.monitoring_tags),
        site=params.site,
        article_id=params.article_id,
        version=params.version,
    )


async def _register(ports: Ports, context: Context) -> Prepared:
    return monitoring_of(ports).register(check_of(context))


async def _find(ports: Ports, context: Context) -> Sighting:
    return await monitoring_of(ports).observe(check_of(context))


REGISTER_MONITORING: Final[Step[Ports]] = Step(
    name=REGISTER,
    effect=EffectClass.RETRYABLE,
    action=Action(
        system=SYSTEM,
        operation="register",
        forward=_register,
        observe=_find,
        repeat=Repeat.BY_KEY,
        retry=RetryPolicy(attempts_max=10, base_s=2.0),
        lookup=BY_KEY,
        shared=True,
    ),
    resource=resource,
    requires=(PUBLISH,),
    when=lambda params: bool(params["monitoring"]),
    on_refused=OnRefused.REVIEW,
    on_exhausted=OnRefused.REVIEW,
    finish_only=True,
    receipt_columns=("slug",),
    summary="have the published page watched",
    manual="look for the check by its key remit-… among the checks of the project; make it by hand when it is missing",
)
