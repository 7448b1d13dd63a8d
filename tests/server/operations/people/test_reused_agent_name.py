"""An agent that gets the name of a removed person's agent learns nothing of that agent's commands."""

import contextlib
import json
import sqlite3

import pytest

from tests.server.operations.people.conftest import editing, rename


@pytest.mark.parametrize("tie", ["alias", "signature"])
async def test_the_new_agent_sees_only_its_own_commands(team, tie):
    name, decision_id = "helper", None
    if tie == "signature":
        name = "scribe"
        with editing(team.desk) as settings:
            settings["operator"]["dan"]["roles"] = ["issue"]
        opened = await team.run("access", "open", "--agent", name, "--operator", "dan", "--intent", "shop,crm")
        decision_id = opened.document["decision_id"]
    request = {"arguments": rename("Salary"), "request_id": "ticket-1", "wait_seconds": 20}
    first = await team.agent(name, decision_id=decision_id)
    status = await first.settled(await first.send("propose_shop_sql", request))
    assert await team.approve("ben", status) is None
    await first.ended(status)
    known = {"command_id": status["command_id"]}
    await team.run("people", "remove", "dan")
    if tie == "alias":  # as with another issuer, whose decisions the journal does not know
        with contextlib.closing(sqlite3.connect(team.at.config.database)) as journal, journal:
            journal.execute("DELETE FROM removed_identities WHERE kind = 'decision'")
    with editing(team.desk) as settings:
        settings["operator"]["ben"]["aliases"] = [name]

    second = await team.agent(name)
    for tool, arguments, code in (
        ("query_command_status", known, "command_not_found"),
        ("query_command_status", {"request_id": "ticket-1"}, "command_not_found"),
        ("propose_undo", known, "command_not_found"),
        ("propose_shop_sql", request, "already_proposed"),
        ("query_command_status", {}, None),
        ("query_command_status", {"search": "Salary"}, None),
    ):
        found = await second.send(tool, arguments)
        assert found.get("code") == code, (tool, arguments)
        assert status["command_id"] not in json.dumps(found)
    own = await second.propose("shop_sql", rename("Jam", 2))
    assert (await second.propose("shop_sql", rename("Jam", 2)))["command_id"] == own["command_id"]
    assert own["command_id"] in json.dumps(await second.send("query_command_status", {}))
