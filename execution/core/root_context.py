"""The context for code that acts for a whole command instead of one of its steps, such as a preview or an undo."""

from collections.abc import Mapping
from typing import Any

from execution.core.command import Command, StepContext
from execution.core.outcomes import Receipt


def root_context(
    root: Command, installation: str, params: Mapping[str, Any], receipts: Mapping[str, Receipt]
) -> StepContext:
    """Return the root's context. It has no marker, because a root sends nothing."""
    return StepContext(
        installation=installation,
        tenant=root.tenant,
        site=root.site,
        key=root.idempotency_key,
        marker="",
        command_id=root.command_id,
        root_id=root.command_id,
        correlation_id=root.correlation_id,
        params=params,
        accepted_at_ms=root.created_at_ms,
        receipts=dict(receipts),
        generation=root.generation,
    )
