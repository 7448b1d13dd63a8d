"""Runs the `readiness` function of a connector's finished write, or of its undo."""

import logging
from dataclasses import replace
from functools import partial
from typing import Final

from execution.catalog import CatalogEntry
from execution.core.command import StepContext
from execution.core.outcomes import CannotTell
from execution.core.plans.readiness import Readiness, ReadinessState
from execution.intents.connectors.calls import ConnectorBinding, saved_value
from execution.intents.excerpts import excerpt
from execution.intents.objects.watched_calls import saved_values
from execution.intents.redaction import secrets_of
from execution.intents.user_code import UserCodeError
from execution.ports import Ports

_LOG: Final = logging.getLogger("remit.intents")
_REASON_CHARS_MAX: Final = 160


def with_readiness(entry: CatalogEntry, binding: ConnectorBinding) -> CatalogEntry:
    """Return the entry with the function that workers use to check on its commands, if the connector has one."""
    if binding.operation.readiness is None:
        return entry
    return replace(entry, readiness=partial(_read_readiness, binding))


async def _read_readiness(binding: ConnectorBinding, ports: Ports, context: StepContext) -> Readiness | CannotTell:
    """Raises Unprepared."""
    function = binding.operation.readiness
    assert function is not None
    call = await binding.context(binding.intent.all_steps[0].name, ports, context)
    if call.step not in call.results:
        return CannotTell(code="no_result")
    call = replace(call, saved=saved_value((await saved_values(ports, context.root_id)).before))
    try:
        found = await binding._call_user_code("readiness", function, call)
    except UserCodeError:
        return CannotTell(code="readiness_raised")
    if not (isinstance(found, Readiness) and found.state in tuple(ReadinessState)):
        _LOG.warning("the readiness of %s.%s is no valid remit.Readiness", binding.intent.name, binding.write.name)
        return CannotTell(code="readiness_invalid")
    secrets = secrets_of(call.settings)
    return replace(
        found,
        state=ReadinessState(found.state),
        reason=excerpt(found.reason, secrets)[:_REASON_CHARS_MAX],
        detail=excerpt(found.detail, secrets),
    )
