"""Adding bots, and reminding their owners."""

from dataclasses import replace
from types import SimpleNamespace

from server.jobs._bot_reminders import bot_alerts

DAY_MS = 86_400_000
SCOPE = ("--system", "shop", "--operator", "olivia")


async def test_the_owner_is_reminded_once_a_day_in_the_last_week(team):
    await team.run("bot", "add", "sync", "--owner", "dan", "--until", "60d", *SCOPE)

    async def alerts_after(days):
        now_ms = team.at.clock.now_ms() + int(days * DAY_MS)
        return await bot_alerts(replace(team.at, clock=SimpleNamespace(now_ms=lambda: now_ms)), now_ms)

    found = [await alerts_after(days) for days in (50, 54, 54.5, 55.1, 61)]
    assert list(map(len, found)) == [0, 1, 0, 1, 0]
    assert found[1][0].summary.startswith("dan")
    assert "remit bot renew sync" in found[1][0].lines[0]


async def test_the_owner_sees_the_reminder_and_removing_them_ends_the_bot(team, monkeypatch):
    await team.run("bot", "add", "sync", "--owner", "dan", "--until", "60d", *SCOPE)
    monkeypatch.setattr("server.jobs._bot_status.renewal_reminder", lambda *_: "ends soon")
    pages = [(await (await team.console(name)).get("/")).text for name in ("dan", "carla")]
    assert ["remit bot renew sync" in page for page in pages] == [True, False]
    assert (await team.run("people", "remove", "dan")).document["ended"]["agents"] == ["dan.bot.sync"]
    assert (await team.run("bot", "ls")).document["bots"][0]["status"] == "has ended"


async def test_a_bot_that_cannot_be_added_changes_nothing(team):
    before = team.desk.settings.read_text()
    for error, name, owner, until, *more in (
        ("unknown_operator", "sync", "nobody", "7d"),
        ("usage", "../sync", "dan", "7d"),
        ("usage", "ben", "dan", "7d"),
        ("usage", "sync", "dan", "400d"),
        ("usage", "sync", "dan", "never"),
        ("unknown_system", "sync", "dan", "7d", "--system", "nope"),
    ):
        added = await team.desk.asks("bot", "add", name, "--owner", owner, "--until", until, *SCOPE, *more)
        assert added.error == error, name
    assert team.desk.settings.read_text() == before
