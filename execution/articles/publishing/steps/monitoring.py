"""The step that registers a published page for monitoring. All versions of an article use the same check."""

from typing import Final

from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.finishing import finishing_step, keyed_write
from execution.articles.publishing.steps.wordpress import publication_receipt
from execution.articles.purge_urls import live_url
from execution.core.command import StepContext
from execution.core.definition import LookupContract, StepDefinition
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import LookupResult, require_value
from execution.core.request import Prepared
from execution.ports import Monitoring, MonitoringCheck, Ports
from execution.ports.monitoring import SHARED

SYSTEM: Final = "monitoring"
REGISTER: Final = "REGISTER_MONITORING"
EVERY_VERSION: Final = 0

BY_KEY: Final = LookupContract(
    strength="strong",
    covers="all checks with this key, including duplicates",
    authority="uses the write credential; an invalid one gives an error, not an empty list",
    cache_bypass="reads directly from the monitoring system",
)


def monitoring_of(ports: Ports) -> Monitoring:
    return require_value(ports.monitoring, "monitoring_not_configured")


def check_key(context: StepContext, site: str, article_id: str) -> str:
    """Return the article's check key in this command's installation."""
    return article_check_key(context.installation, context.tenant, site, article_id)


def article_check_key(installation: str, tenant: str, site: str, article_id: str) -> str:
    """Return the key of an article's check, which is the same for all versions and generations."""
    key = BusinessKey(
        tenant=tenant, system=SYSTEM, operation="check", site=site, object_id=article_id, version=EVERY_VERSION
    )
    return f"remit-{marker(installation, key)}"


def uses_shared_check(context: StepContext) -> bool:
    """Return whether this command's monitoring step has settled on the shared check."""
    return any(receipt.data.get(SHARED) for receipt in context.receipts.values())


def monitoring_check(context: StepContext) -> MonitoringCheck:
    """Return the check to register. Raises Unprepared before publication or if the URL is unknown."""
    params = PublishParams.of(context.params)
    live = publication_receipt(context)
    url = require_value(live_url(live.reference, params.url) or None, "address_unknown")
    return MonitoringCheck(
        key=check_key(context, params.site, params.article_id),
        name=params.title,
        url=url,
        tags=("remit", f"site:{params.site}", *params.monitoring_tags),
        site=params.site,
        article_id=params.article_id,
        version=params.version,
        shared=uses_shared_check(context),
    )


async def _prepare_registration(ports: Ports, context: StepContext) -> Prepared:
    return monitoring_of(ports).register(monitoring_check(context))


async def _find_check(ports: Ports, context: StepContext) -> LookupResult:
    return await monitoring_of(ports).observe(monitoring_check(context))


REGISTER_MONITORING: Final[StepDefinition[Ports]] = finishing_step(
    name=REGISTER,
    action=keyed_write(SYSTEM, "register", _prepare_registration, _find_check, BY_KEY, shared=True),
    requires=(PUBLISH,),
    when=lambda params: bool(params["monitoring"]),
    receipt_columns=("slug",),
    summary="register the published page for monitoring",
    manual="find the check by its key (remit-…) in the monitoring system, and create it if it is missing",
)
