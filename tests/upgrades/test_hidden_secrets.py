"""Every secret that the latest release hides stays hidden, however its name is spelled."""

import pytest

from tests.upgrades.conftest import printed_json, run_with
from tests.upgrades.hidden_secrets import RANDOM, hidden

pytestmark = pytest.mark.xdist_group(__name__)


@pytest.mark.parametrize("release", ["5bc3106b", "339c33d7"], indirect=True)
def test_no_secret_becomes_visible(release):
    released = set(map(tuple, printed_json(run_with(release, "hidden_secrets"))))
    assert {("table values", "passwordreset", "id", RANDOM[2]), ("read back", "apikey", "tulip")} <= released
    assert sorted(released - set(hidden())) == []
