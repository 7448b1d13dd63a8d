"""The transcripts of the README and the tutorials print what they show, and have the effects that they describe."""

import json
import sqlite3
import tomllib
from contextlib import closing
from itertools import groupby

import httpx
import pytest

from tests.support.desk import Desk
from tests.system.e2e.transcripts import DATABASE_TUTORIAL, GETTING_STARTED, README, Replay, steps
from tests.system.e2e.world import Home


@pytest.mark.behaviour("readme.transcript")
def test_the_readme_transcript_publishes_only_the_article_of_its_token(terminal):
    replay, home = Replay(terminal), Home(terminal.folder / "remit-home")
    init, up, *session = steps(README)
    replay.run(*init)
    replay.run(*up)
    site = tomllib.loads((home.path / "remit.toml").read_text())["site"]["blog"]["url"]
    for command, shown in session:
        if "propose_publish" in command:
            replay.run(command.replace('"hello"', '"other"'), ["code: resource_not_granted"])
        if command.startswith("remit approve"):
            assert httpx.get(f"{site}/hello/", trust_env=False).status_code == 404
        if command.startswith("remit status"):
            Desk(home.path).remit("watch", "hello", as_json=False)
        replay.run(command, shown)
    assert "Welcome!" in httpx.get(f"{site}/hello/", trust_env=False).text
    listing = ("call", "--token-file", str(terminal.folder / "agent.token"))
    assert "propose_publish" in Desk(home.path).remit(*listing, as_json=False).stdout
    command_id = Desk(home.path).remit("status", "hello").document["command_id"]
    replay.ids[command_id] = command_id
    replay.run("remit token issue --agent ann --query-only --any --out ann.token")
    query = json.dumps({"command_id": command_id, "until": "done"})
    replay.run(f"remit call query_command_status --token-file ann.token '{query}'", ["state: SUCCESS"])
    replay.server.stop()
    assert Desk(home.path).remit(*listing).code == 1
    stopped = Desk(home.path).remit("call", "query_command_status", "--token-file", str(terminal.folder / "ann.token"))
    assert (stopped.code, stopped.document["code"]) == (1, "gateway_unreachable")


def test_getting_started_publishes_an_article_in_the_sandbox(terminal):
    replay = Replay(terminal)
    for command, shown in steps(GETTING_STARTED):
        replay.run(command, shown)
    site = tomllib.loads((terminal.folder / "remit-home/remit.toml").read_text())["site"]["blog"]["url"]
    assert "Welcome!" in httpx.get(f"{site}/first/", trust_env=False).text
    replay.server.stop()


def test_the_database_tutorial_changes_one_row_once_and_restores_it(terminal):
    replay, desk, credits = Replay(terminal), Desk(terminal.folder / "remit-home"), []
    for command, shown in steps(DATABASE_TUTORIAL):
        replay.run(command, shown)
        if command.startswith(("remit approve", "remit undo")):  # a reader is slower than the worker
            desk.remit("watch", list(replay.ids.values())[-1], as_json=False)
        with closing(sqlite3.connect(terminal.folder / "shop.db")) as shop:
            credits.append((command.split()[1], [row[0] for row in shop.execute("SELECT credit FROM customer")]))
    replay.server.stop()
    _, *changes = (next(same) for _, same in groupby(credits, key=lambda step: step[1]))
    assert changes == [("approve", [25, 10, 0]), ("approve", [0, 10, 0])]


@pytest.mark.parametrize(
    ("arguments", "cause"), [("{sql: 1}", "not valid JSON"), ("[]", "not a JSON object"), ("{}", "token file")]
)
def test_a_call_that_cannot_be_sent_names_the_cause(tmp_path, arguments, cause):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init").code == 0
    refused = desk.remit("call", "query_command_status", arguments)
    assert refused.code == 2
    assert cause in refused.document["error"]["message"]
