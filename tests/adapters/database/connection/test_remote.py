"""No server on another machine gets a password before it has shown who it is."""

from pathlib import Path

import pytest

from adapters.database.mysql.setup.url import parse_owner_url
from adapters.database.setup.plan import SetupError
from server.configuration.loader import load_config
from server.setup.pending_defaults import pending_defaults
from tests.support.availability import require_service
from tests.testbeds import mysql_server, pgbouncer
from tests.testbeds.own_network import failures_in_own_network


@pytest.mark.services
def test_postgresql_and_pgbouncer(tmp_path):
    require_service("PgBouncer", pgbouncer.PROGRAM)
    assert failures_in_own_network(Path(__file__).with_name("remote_postgresql.py"), tmp_path) == ""


@pytest.mark.services
def test_mysql_and_mariadb(tmp_path):
    require_service("MySQL", mysql_server.program("mysql") and mysql_server.program("mariadb"))
    assert failures_in_own_network(Path(__file__).with_name("remote_mysql.py"), tmp_path) == ""


@pytest.mark.parametrize(
    ("address", "count"), [("db.invalid/remit", 1), ("db.invalid/remit?sslmode=require", 0), ("localhost/remit", 0)]
)
def test_a_remote_journal_without_a_mode_gets_an_inbox_item(desk, monkeypatch, address, count):
    monkeypatch.setenv("REMIT_DATABASE_URL", f"postgresql://remit:hunter2@{address}")
    items = pending_defaults(load_config(desk.home))
    assert sum("journal" in item.headline for item in items) == count
    assert "hunter2" not in str(items)


@pytest.mark.parametrize("query", ["ssl-pin=abc", f"ssl-pin={'a' * 64}&ssl-mode=REQUIRED"])
def test_a_pin_that_would_check_nothing_is_refused(query):
    with pytest.raises(SetupError, match="ssl-pin"):
        parse_owner_url(f"mysql://owner@db.invalid/shop?{query}")
