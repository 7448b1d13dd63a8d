"""Doing what an error of the command line advises solves the problem."""

import re
import shlex
import sqlite3
from contextlib import closing

import pytest

from tests.adapters.database.wrapping import change
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.support.releases import running_up
from tests.system.e2e.world import Home


@pytest.fixture
def database(tmp_path):
    with closing(sqlite3.connect(tmp_path / "shop.db")) as made:
        made.executescript("CREATE TABLE customer (id INTEGER PRIMARY KEY); INSERT INTO customer VALUES (1), (2)")
    return tmp_path / "shop.db"


def advised_words(refused):
    """Return the first command of the advice, without the --home that the desk adds."""
    command = re.search(r"`remit ([^`]+)`", refused.document["error"]["fix"])[1]
    return shlex.split(command.partition(" --home")[0])


async def test_a_title_lists_its_commands_and_approves_none(database, tmp_path):
    desk = WrapDesk(tmp_path / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(database), "--yes")).code == 0
    async with connected(desk) as agent:
        waiting = [
            await agent.propose("shop_sql", change(f"DELETE FROM customer WHERE id = {key}") | {"title": title})
            for key, title in ((1, 'Remove "Ben"'), (2, "Remove Ann"))
        ]
        for verb, typed in (("approve", "Remove 'Ben'"), ("approve", "\"Remove 'Ben'\""), ("reject", 'remove "ben"')):
            refused = await desk.asks(verb, typed)
            listed = re.findall(r"cmd_\w{26}", refused.document["error"]["fix"])
            assert (refused.error, listed) == ("unknown_command", [waiting[0]["command_id"]])
        assert {each["state"] for each in (await desk.asks("ls")).document["commands"]} == {"AWAITING_APPROVAL"}
        assert len(re.findall(r"cmd_\w{26}", (await desk.asks("approve", "Remove")).stdout)) == 2
        content_hash = (await desk.asks("approve", listed[0], "--show")).document["content_hash"]
        signed = ("--hash", content_hash, "--operator-key", str(next(desk.home.glob("operators/*.pem"))))
        assert (await desk.asks("approve", listed[0], *signed)).code == 0
        assert (await agent.settled(waiting[0]))["state"] == "SUCCESS"


def test_a_wrap_without_a_name_is_shown_with_its_own_kind_of_system(desk, database):
    words = advised_words(desk.remit("wrap", "--database", str(database), "--yes"))
    assert words[:3] == ["wrap", "NAME", "--database"]
    assert desk.remit("wrap", "shop", words[2], str(database), "--yes").code == 0
    for given in (["--kubernetes"], ["--url", "http://127.0.0.1:9/mcp"], ["--openapi", "api.json"]):
        assert advised_words(desk.remit("wrap", *given))[:3] == ["wrap", "NAME", given[0]]


@pytest.mark.slow
def test_a_login_without_remit_advises_starting_all_of_it(desk):
    assert advised_words(desk.remit("login")) == ["up"]
    with running_up(Home(desk.home)):
        assert "/login#" in desk.remit("login").document["url"]
