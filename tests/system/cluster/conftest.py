import pytest

from tests.support.availability import require_services
from tests.system.cluster.chaos import missing_packages


@pytest.fixture(scope="session")
def cluster_packages():
    require_services(missing=missing_packages())
