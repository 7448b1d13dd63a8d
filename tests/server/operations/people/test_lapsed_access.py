"""A waiting proposal shows what has become of its agent's and its approvers' access."""

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import editing, rename
from tests.support.access.people import ended


async def test_the_page_says_that_a_change_to_a_lost_system_will_fail(team):
    status = await (await team.agent("helper")).propose("shop_sql", rename("x"))
    ben = await team.console("ben")
    assert "Remit makes the change now" in text(await ben.proposal(status))
    await team.run("people", "set", "dan", "--read-only")

    page = text(await ben.proposal(status))
    assert "no longer allows changes to shop, so this change will fail" in page
    assert "Remit makes the change now" not in page
    await team.run("people", "set", "dan", "--no-read-only")
    assert "error" not in await ben.approves(status)
    await ended(team, status)
    assert team.names()[0] == "x"


@pytest.mark.parametrize("change", [{"systems": ["crm"]}, {"roles": ["audit"]}, {"until": "2020-01-01T00:00:00Z"}])
async def test_an_approval_by_someone_who_has_lost_the_system_is_not_counted(team, change):
    with editing(team.desk) as settings:
        settings["team"]["two_approvers"] = {"shop": {"rows": 0}}
    status = await (await team.agent("helper")).propose("shop_sql", rename("x"))
    assert await team.approve("ann", status) is None
    ben = await team.console("ben")

    async def is_counted():
        pages = [text(await ben.proposal(status)), text(await ben.get("/")), text(await ben.command(status))]
        shown = await team.desk.asks("status", status["command_id"], as_json=False)
        return any("1 of 2" in each for each in (*pages, shown.stdout))

    assert await is_counted()
    with editing(team.desk) as settings:
        settings["operator"]["ann"].update(change)
    assert not await is_counted()
