"""Before an erasure, a search finds every command with a value. Afterwards, the copies that remain are named."""

import io

from server.configuration.upgrade_copies import new_copy_path
from server.operations.repair import stored_text
from tests.adapters.database.wrapping import change, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected

PEOPLE = "CREATE TABLE person (id integer PRIMARY KEY, city text); INSERT INTO person VALUES (1, 'Köln'), (2, 'Bonn')"


async def test_commands_that_failed_or_only_showed_a_value_are_found_and_erased(lite, tmp_path, monkeypatch):
    monkeypatch.setattr(stored_text, "_PAGE_ROOTS", 2)
    lite.sql(PEOPLE)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    async with connected(desk) as agent:
        showed = await agent.run("shop_sql", change("UPDATE person SET city = 'Ulm' WHERE id = 1"))
        other = await agent.run("shop_sql", change("UPDATE person SET city = 'Jena' WHERE id = 2"))
        failed = await agent.propose("shop_sql", change("INSERT INTO person VALUES (2, 'Köln')"))
    assert failed["state"] == "FAILED"

    async def found():
        return (await desk.asks("artifact", "search", "KÖLN")).document["commands"]

    assert await found() == [showed["command_id"], failed["command_id"]]
    copy = new_copy_path(desk.home, "0024", "earlier")
    copy.parent.mkdir(exist_ok=True)
    copy.touch()
    for each in await found():
        assert (await desk.asks("artifact", "erase", each, "--yes")).document["upgrade_copies"] == [str(copy)]
    assert (await found(), copy.exists()) == ([], True)

    monkeypatch.setattr("server.cli.journal.artifact.on_terminal", lambda: True)
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{other['command_id'][:8]}\ny\n"))
    assert (await desk.asks("artifact", "erase", other["command_id"], as_json=False)).code == 0
    assert not copy.exists()
