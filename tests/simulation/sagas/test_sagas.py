"""A fixed sample of the generated sagas. `python -m tests.simulation.sagas` runs many more."""

from tests.simulation.sagas.run import run_seed
from tests.support.sampling import sampled

MUST_REACH = {
    "SUCCESS",
    "FAILED",
    "COMPENSATED",
    "undo SUCCESS",
    "cancelled",
    "skipped",
    "It happened",
    "It did not happen: send it again",
    "It did not happen: roll back",
    "Give it up without rolling back",
    "Retry",
    "Abandon",
    "Abandon the rollback",
    "Give it up and roll back",
    "Stop here",
    "PARTLY_DONE",
    "late pivot",
    "left unknown",
    "gone step",
    "half undo",
    "nested failure",
    "loop of steps",
    "waited for its target",
}


async def test_generated_sagas_tell_the_truth():
    reports = [await run_seed(seed) for seed in sampled(range(1, 121), full=range(1, 2_001))]
    assert [str(report) for report in reports if report.violation] == []
    assert MUST_REACH - set().union(*(report.seen for report in reports)) == set()
