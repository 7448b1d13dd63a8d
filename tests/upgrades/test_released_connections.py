"""A release's database on another machine gets a checked connection, and keeps its policy hash."""

from pathlib import Path

import pytest

from tests.support.availability import require_service
from tests.testbeds.own_network import failures_in_own_network
from tests.testbeds.postgres_cluster import program


@pytest.mark.services
def test_a_url_without_a_mode_gains_protection_by_itself(tmp_path):
    require_service("PostgreSQL", program("initdb"))
    assert failures_in_own_network(Path(__file__).with_name("remote_database.py"), tmp_path) == ""
