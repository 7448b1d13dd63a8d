import pytest

from tests.cluster.chaos import missing_packages
from tests.support.availability import unavailable


@pytest.fixture(scope="session")
def cluster_packages():
    if missing := missing_packages():
        unavailable(f"not installed: {', '.join(missing)}; run `make services` once (root)")
