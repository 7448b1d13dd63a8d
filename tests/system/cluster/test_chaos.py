"""One round of the chaos run, under a lighter load. `make chaos` repeats it for ten minutes."""

import faulthandler

import pytest

from tests.support.sampling import sampled
from tests.system.cluster import chaos


@pytest.mark.services
def test_every_effect_happens_once_despite_every_fault(cluster_packages, tmp_path):
    # Default leases can exceed pytest's time limit on a busy machine. Each wait in the run has its own limit.
    faulthandler.cancel_dump_traceback_later()
    assert chaos.run(tmp_path, every_s=sampled(8, full=4))
