"""Records the diff between the readings before and after a paired write, for people to look at.

It decides nothing, because a read can hide a change, or include someone else's.
"""

from dataclasses import replace

from execution.core.outcomes import Receipt
from execution.intents.previews.compare import observed_diff
from server.intents.declared.operations import DeclaredContext
from server.intents.pairs.guard import in_compared_order
from server.intents.pairs.read_back import ReadBack
from server.intents.pairs.state import OBJECT


def with_observation(receipt: Receipt, read_back: ReadBack | None, ctx: DeclaredContext) -> Receipt:
    """Add the masked diff to the receipt, if both readings have the whole object."""
    if read_back is None or read_back.earlier is None or read_back.now is None:
        return receipt
    if OBJECT not in read_back.before or read_back.before[OBJECT].missing:
        return receipt
    terms = read_back.earlier.call.terms
    items = (read_back.earlier.item, read_back.now.item)
    diff = observed_diff(ctx, *(in_compared_order(each, terms) for each in items))
    pair = read_back.call.pair
    # A read that has the written fields is the right one, also if the call sent the values that they had.
    is_unproven = read_back.earlier.is_part and not pair.confirmed
    return replace(receipt, observed={"read": pair.read, "diff": diff, "is_read_unproven": is_unproven})
