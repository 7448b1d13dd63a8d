"""Test an intent in process, on the real engine, with injected faults and without waiting.

Example::

    async with Harness(intent, client=FakeShop()) as harness:
        harness.lose_response("pay")
        outcome = await harness.run(order_id="o-1", cents=500)
    assert outcome.state == "SUCCESS"

Your functions really run, so give the harness a fake client or the settings of a test system.
"""

from execution.admin.operations import OperationRefused
from execution.core.request import WrappedRequest
from execution.intents.calls import Hooks
from execution.proposal import IntakeRefused
from server.setup.authoring.harness import Harness, Outcome

__all__ = ["Harness", "Hooks", "IntakeRefused", "OperationRefused", "Outcome", "WrappedRequest"]
