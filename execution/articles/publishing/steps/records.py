"""Steps that write the publications table: a row is staged before the pivot and marked published after it.

All of them use one row, under a key that is unique to the installation and tenant.
"""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.publishing.params import article_resource
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.draft_revision import approved_params
from execution.articles.publishing.steps.finishing import finishing_step, keyed_write
from execution.articles.publishing.steps.wordpress import draft_marker, draft_receipt, publication_receipt
from execution.core.command import StepContext
from execution.core.definition import Action, LookupContract, StepDefinition
from execution.core.outcomes import Foreign, LookupResult, Present, require_value
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports, PublicationRecord, Publications

SYSTEM: Final = "publications"
STAGE: Final = "STAGE_PUBLICATION_RECORD"
CANCEL: Final = "CANCEL_PUBLICATION_RECORD"
RECORD: Final = "RECORD_PUBLICATION"

BY_ROW: Final = LookupContract(
    strength="strong",
    covers="all rows with the command's key",
    authority="without read permission the query fails instead of returning no rows",
    cache_bypass="a separate query on the primary database",
)


def publications_table(ports: Ports) -> Publications:
    return require_value(ports.publications, "publications_not_configured")


def record_key(context: StepContext) -> str:
    """The row's key: the marker of this version's draft, the same from every step."""
    return draft_marker(context)


def publication_record(context: StepContext, post_id: str = "", url: str = "") -> PublicationRecord:
    params = approved_params(context)
    return PublicationRecord(
        key=record_key(context),
        site=params.site,
        article_id=params.article_id,
        version=params.version,
        title=params.title,
        content_hash=params.content_sha256,
        post_id=post_id,
        url=url,
        command_id=context.root_id,
    )


async def _prepare_staging(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).stage(publication_record(context, draft_receipt(context).resource_id))


async def _prepare_cancellation(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).cancel(key=record_key(context))


async def _prepare_record(ports: Ports, context: StepContext) -> Prepared:
    live = publication_receipt(context)
    return publications_table(ports).record(publication_record(context, live.resource_id, live.reference))


async def _find_staged(ports: Ports, context: StepContext) -> LookupResult:
    """Look up the row, accepting a later status set by the same saga as progress, not drift.

    A restored journal may not know of that later step, but the row has our key.
    """
    if RECORD in context.receipts:
        return await _find_published(ports, context)
    seen = await publications_table(ports).observe(key=record_key(context), status="staged")
    if isinstance(seen, Foreign) and seen.code == ErrorCode.ALREADY_PUBLISHED and seen.receipt is not None:
        return Present(receipt=seen.receipt)
    return seen


async def _find_cancelled(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe(key=record_key(context), status="cancelled")


async def _find_published(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe(key=record_key(context), status="published")


STAGE_PUBLICATION_RECORD: Final[StepDefinition[Ports]] = StepDefinition(
    name=STAGE,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="stage",
        forward=_prepare_staging,
        observe=_find_staged,
        repeat=ResendPolicy.BY_KEY,
        lookup=BY_ROW,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="cancel",
        forward=_prepare_cancellation,
        observe=_find_cancelled,
        repeat=ResendPolicy.BY_KEY,
        retry=RetryPolicy(attempts_max=5, base_s=2.0),
        lookup=BY_ROW,
    ),
    compensation_type=CANCEL,
    compensable_while="the row is still staged",
    resource=article_resource,
    when=lambda params: bool(params["publications"]),
    receipt_columns=("status",),
    summary="add a staged row to the publications table",
    manual="look up the row by its key; set its status to cancelled when nothing was published",
)

RECORD_PUBLICATION: Final[StepDefinition[Ports]] = finishing_step(
    name=RECORD,
    action=keyed_write(SYSTEM, "record", _prepare_record, _find_published, BY_ROW),
    requires=(PUBLISH,),
    when=lambda params: bool(params["publications"]),
    receipt_columns=("status",),
    summary="record the post id and URL in the publications table",
    manual="set the row to published, with the post id and URL from `remit status`",
)
