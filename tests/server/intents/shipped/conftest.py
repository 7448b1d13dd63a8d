import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.testbeds.vendors.cloudflare import Cloudflare
from tests.testbeds.vendors.indexnow import IndexNow


@pytest.fixture
def zone():
    with Cloudflare() as mock:
        yield mock


@pytest.fixture
def engines():
    with IndexNow() as mock:
        yield mock
