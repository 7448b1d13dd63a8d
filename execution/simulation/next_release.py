"""An invented next version of the publishing saga, for simulating rolling upgrades.

It inserts a step that reserves the article's URL, and the following step depends on it. Continuing a command with the
wrong version's definition therefore has a visible effect.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from execution.catalog import Catalog, Intent
from execution.core.command import Context
from execution.core.definition import Action, SagaDefinition, Step
from execution.core.outcomes import FailureClass, Sighting, Unprepared
from execution.core.request import Prepared
from execution.core.states import EffectClass, Repeat
from execution.ports import Ports
from execution.sagas.publishing.params import resource, step_marker
from execution.sagas.publishing.records import BY_ROW, STAGE_PUBLICATION_RECORD, SYSTEM, row_of, table_of

RESERVE: Final = "RESERVE_ADDRESS"
UNRESERVED: Final = "address_not_reserved"
"""The error when a step of the new definition runs in a command of the old one."""


def _key(context: Context) -> str:
    return step_marker(context, SYSTEM, "reserve")


async def _reserve(ports: Ports, context: Context) -> Prepared:
    return table_of(ports).stage(replace(row_of(context), key=_key(context), command_id=""))


async def _free(ports: Ports, context: Context) -> Prepared:
    return table_of(ports).cancel(key=_key(context))


async def _find_reserved(ports: Ports, context: Context) -> Sighting:
    return await table_of(ports).observe(key=_key(context), status="staged")


async def _find_free(ports: Ports, context: Context) -> Sighting:
    return await table_of(ports).observe(key=_key(context), status="cancelled")


async def _stage(ports: Ports, context: Context) -> Prepared:
    if RESERVE not in context.receipts:
        raise Unprepared(FailureClass.PERMANENT, UNRESERVED)
    return await STAGE_PUBLICATION_RECORD.action.forward(ports, context)


RESERVE_ADDRESS: Final[Step[Ports]] = Step(
    name=RESERVE,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="reserve",
        forward=_reserve,
        observe=_find_reserved,
        repeat=Repeat.BY_KEY,
        lookup=BY_ROW,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="free",
        forward=_free,
        observe=_find_free,
        repeat=Repeat.BY_KEY,
        lookup=BY_ROW,
    ),
    compensation_type="FREE_ADDRESS",
    compensable_while="the address is still reserved",
    resource=resource,
    receipt_columns=("status",),
    summary="reserve the article's address in the customer's table",
    manual="set the row to cancelled",
)
_STAGE_RESERVED: Final = replace(
    STAGE_PUBLICATION_RECORD, action=replace(STAGE_PUBLICATION_RECORD.action, forward=_stage)
)


def changed(definition: SagaDefinition[Ports]) -> SagaDefinition[Ports]:
    """Return the next version of the definition."""
    at = definition.parts.index(STAGE_PUBLICATION_RECORD)
    parts = (*definition.parts[:at], RESERVE_ADDRESS, _STAGE_RESERVED, *definition.parts[at + 1 :])
    return replace(definition, version=definition.version + 1, parts=parts)


def next_release(intent: Intent) -> Catalog:
    """A release that offers the next version, and finishes what began on the one before."""
    return Catalog([replace(intent, definition=changed(intent.definition), older=(intent.definition,))])
