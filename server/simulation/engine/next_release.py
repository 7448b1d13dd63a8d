"""An invented next version of the publishing saga, for simulating rolling upgrades.

It inserts a step that reserves the article's URL, and the following step depends on it. Continuing a command with the
wrong version's definition therefore has a visible effect.
"""

from dataclasses import replace
from typing import Final

from execution.articles.publishing.params import article_resource, step_marker
from execution.articles.publishing.steps.records import (
    BY_ROW,
    STAGE_PUBLICATION_RECORD,
    SYSTEM,
    publication_record,
    publications_table,
)
from execution.catalog import Catalog, CatalogEntry
from execution.core.command import StepContext
from execution.core.definition import Action, SagaDefinition, StepDefinition
from execution.core.outcomes import FailureClass, LookupResult, Unprepared
from execution.core.request import Prepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports

RESERVE: Final = "RESERVE_ADDRESS"
UNRESERVED: Final = "address_not_reserved"
"""The error when a step of the new definition runs in a command of the old one."""


def _reservation_key(context: StepContext) -> str:
    return step_marker(context, SYSTEM, "reserve")


async def _prepare_reservation(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).stage(
        replace(publication_record(context), key=_reservation_key(context), command_id="")
    )


async def _prepare_release(ports: Ports, context: StepContext) -> Prepared:
    return publications_table(ports).cancel(key=_reservation_key(context))


async def _find_reserved(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe(key=_reservation_key(context), status="staged")


async def _find_free(ports: Ports, context: StepContext) -> LookupResult:
    return await publications_table(ports).observe(key=_reservation_key(context), status="cancelled")


async def _prepare_staging(ports: Ports, context: StepContext) -> Prepared:
    if RESERVE not in context.receipts:
        raise Unprepared(FailureClass.PERMANENT, UNRESERVED)
    return await STAGE_PUBLICATION_RECORD.action.forward(ports, context)


RESERVE_ADDRESS: Final[StepDefinition[Ports]] = StepDefinition(
    name=RESERVE,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="reserve",
        forward=_prepare_reservation,
        observe=_find_reserved,
        repeat=ResendPolicy.BY_KEY,
        lookup=BY_ROW,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="free",
        forward=_prepare_release,
        observe=_find_free,
        repeat=ResendPolicy.BY_KEY,
        lookup=BY_ROW,
    ),
    compensation_type="FREE_ADDRESS",
    compensable_while="the address is still reserved",
    resource=article_resource,
    receipt_columns=("status",),
    summary="reserve the article's address in the customer's table",
    manual="set the row to cancelled",
)
_STAGE_RESERVED: Final = replace(
    STAGE_PUBLICATION_RECORD, action=replace(STAGE_PUBLICATION_RECORD.action, forward=_prepare_staging)
)


def next_definition(definition: SagaDefinition[Ports]) -> SagaDefinition[Ports]:
    """Return the next version of the definition."""
    at = definition.parts.index(STAGE_PUBLICATION_RECORD)
    parts = (*definition.parts[:at], RESERVE_ADDRESS, _STAGE_RESERVED, *definition.parts[at + 1 :])
    return replace(definition, version=definition.version + 1, parts=parts)


def next_release(intent: CatalogEntry) -> Catalog:
    """A release that offers the next version, and finishes what began on the one before."""
    return Catalog([replace(intent, definition=next_definition(intent.definition), older=(intent.definition,))])
