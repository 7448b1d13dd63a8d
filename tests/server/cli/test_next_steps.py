"""Setup ends with the next step of the way in which the home is used, and says what its words mean."""

import sqlite3
from contextlib import closing

import pytest

from server.cli.next_steps import after_start
from server.configuration.loader import load_config
from server.setup.clients.installed import record_installation
from server.setup.clients.profiles import CLIENTS, McpHost
from tests.support.desk import Desk


@pytest.fixture
def new_home(tmp_path):
    desk = Desk(tmp_path / "new")
    assert desk.remit("init").code == 0
    return desk


def steps_after_start(desk):
    return " ".join(after_start(load_config(desk.home), "remit up"))


def test_a_site_without_an_agent_is_offered_both_ways(new_home):
    steps = steps_after_start(new_home)
    assert "`remit bot add nightly --system blog " in steps
    assert "`remit up --for claude-code --install`" in steps


def test_the_example_and_its_hint_name_every_client_once(new_home):
    steps = steps_after_start(new_home)
    assert {client: steps.count(client) for client in CLIENTS} == dict.fromkeys(CLIENTS, 1)


def test_a_home_with_a_bot_is_not_sent_to_a_chat_client(new_home):
    assert new_home.remit("bot", "add", "daily", "--system", "blog", "--secret").code == 0
    steps = steps_after_start(new_home)
    assert steps.startswith("Next, run your pipeline.")
    assert ("daily" in steps, "--for" in steps) == (True, False)


def test_a_connected_client_is_named_instead_of_being_connected_again(new_home, tmp_path):
    record_installation(new_home.home, McpHost.CURSOR, tmp_path / "mcp.json")
    steps = steps_after_start(new_home)
    assert steps.startswith("Next, restart cursor,")
    assert "--for" not in steps


def test_intent_check_explains_the_effects_that_it_names(tmp_path):
    with closing(sqlite3.connect(tmp_path / "app.db")) as database:
        database.execute("CREATE TABLE note (id INTEGER PRIMARY KEY)")
    desk = Desk(tmp_path / "new")
    assert desk.remit("wrap", "app", "--database", str(tmp_path / "app.db"), "--yes").code == 0
    shown = desk.remit("intent", "check", as_json=False).stdout
    assert "\npivot: The point of no return." in shown
    assert "compensable" not in shown
