"""The engine works out a command's lane only where it matters."""

from unittest.mock import patch

from execution.engine import leased_saga
from tests.support.intents.wallet import shop as shop


async def test_a_decision_needs_no_lane_while_no_queue_is_full(shop):
    saga = await shop.at.status.saga(await shop.propose("parcel", 5))
    definition = shop.at.catalog.intents["propose_refund"].definition
    with patch.object(leased_saga, "lane_of", wraps=leased_saga.lane_of) as lane_of:
        context = shop.env.decision_context(saga, definition)
    assert (context.full, context.crowded, lane_of.call_count) == ({}, {}, 0)
