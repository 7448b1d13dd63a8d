"""The time that a write in batches has left comes from its speed while it was running."""

import json
from dataclasses import replace

import pytest

from execution.core.calls.batches import BATCH, Progress, with_progress
from execution.core.command import receipt_json
from execution.core.outcomes import Receipt
from execution.core.states import AttemptSettlement, Phase, State
from execution.views.results.batches import with_batch_status
from execution.views.status import build_status
from tests.execution.engine.sagas import attempt, saga

TOTAL = 10_000
SIZE = 100
CRASH_MS = 30_000


def seconds_left(*batches):
    """Each batch is the wait before it and its own time, in milliseconds. A first one precedes them."""
    attempts = []
    now_ms = 0
    for number, (gap_ms, batch_ms) in enumerate([(0, 0), *batches], start=1):
        progress = Progress(batches=number, done=number * SIZE, total=TOTAL, unit="rows")
        landed = replace(
            attempt("cmd_3", AttemptSettlement.LANDED),
            attempt_id=f"att_{number}",
            number=number,
            code=BATCH,
            receipt=json.dumps(receipt_json(with_progress(Receipt(resource_id="job"), progress))),
            fenced_at_ms=now_ms + gap_ms,
            settled_at_ms=now_ms + gap_ms + batch_ms,
        )
        attempts.append(landed)
        now_ms = landed.settled_at_ms
    running = saga(State.SUCCESS, State.SUCCESS, State.RUNNING, phase=Phase.POST_PIVOT)
    running = replace(running, attempts=tuple(attempts))
    return with_batch_status(build_status(running, now_ms=now_ms), running, now_ms).progress.seconds_left


def test_the_estimate_includes_the_waits_between_batches():
    assert seconds_left((100, 900), (100, 900)) == 97


@pytest.mark.parametrize("crash", [(100, CRASH_MS), (CRASH_MS, 100)], ids=["after a commit", "before a commit"])
def test_a_crash_does_not_count_as_slow_work(crash):
    assert seconds_left(crash) is None
    assert seconds_left(crash, (100, 900)) == 97
