"""Lets a check reproduce the masks of a preview that was signed before nested secrets were masked.

A check runs again before the write, and stops it unless the result is the signed one.
"""

from collections.abc import Callable
from typing import Any

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.core.outcomes import Receipt
from execution.core.plans.same_finding import is_same_result
from execution.intents.model import Context, Result
from execution.intents.redaction import redact, secrets_of
from execution.secrets.credentials import without_nesting


def with_signed_masks(ctx: Context[Any, Any], describe: Callable[[], Result]) -> Result:
    """Return the result of `describe`, with the earlier masks only if they give the signed diff."""
    result = describe()
    signed = ctx.results.get(ctx.step)
    if signed is None:
        return result
    signed_diff = PreviewData.of(signed.data).diff
    diff = PreviewData.of(result.data).diff or ""
    if diff == signed_diff or CREDENTIAL_MASK not in diff:
        return result
    with without_nesting():
        former = describe()
        stored = redact(former.receipt(), secrets_of(ctx.settings), ctx.step)
    return former if PreviewData.of(stored.data).diff == signed_diff else result


def redacted_as_signed(ctx: Context[Any, Any], receipt: Receipt, name: str) -> Receipt:
    """Remove the secrets from the result of the check `name`, with the earlier masks only if that was signed."""
    secrets = secrets_of(ctx.settings)
    redacted = redact(receipt, secrets, name)
    signed = ctx.results.get(name)
    if signed is None or redacted == receipt:
        return redacted
    with without_nesting():
        former = redact(receipt, secrets, name)
    is_signed = is_same_result(Receipt(resource_id=former.resource_id, data=dict(signed.data)), former)
    return former if is_signed else redacted
