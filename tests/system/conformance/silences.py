"""The ways an HTTP write can go unanswered, and the outcome expected for each."""

import json
from typing import Any, Final

from server.simulation.sandbox.faults import parse_fault
from server.simulation.sandbox.running import Sandbox

SILENCES: Final[tuple[tuple[dict[str, Any], str, int], ...]] = (
    ({"kind": "drop_before"}, "connection_lost", 0),
    ({"kind": "reset_before"}, "connection_lost", 0),
    ({"kind": "hang"}, "no_answer_in_time", 0),
    ({"kind": "drop_after"}, "connection_lost", 1),
    ({"kind": "reset_after"}, "connection_lost", 1),
    ({"kind": "hang_after"}, "no_answer_in_time", 1),
    ({"kind": "stall"}, "no_answer_in_time", 1),
    ({"kind": "truncate"}, "connection_lost", 1),
    ({"kind": "endless"}, "answer_too_large", 1),
)
"""The fault, the code it is told with, and how many effects there are afterwards."""


def arm(sandbox: Sandbox, match: str, **fault: Any) -> None:
    """The next request that matches meets this fault."""
    sandbox.faults.arm(parse_fault(json.dumps({"match": match, **fault}).encode()))
