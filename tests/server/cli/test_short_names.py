"""A short name costs no second opening of the home, and does not change which commands can open it."""

import pytest

from server import app
from tests.system.integration.world import proposal

WITH_A_COMMAND = [
    ["status"],
    ["why"],
    ["journal"],
    ["watch", "--timeout", "0s"],
    ["approve", "--show"],
    ["reject"],
    ["cancel"],
    ["hold"],
    ["preview", "show"],
]


@pytest.fixture
def journals(monkeypatch):
    """Record each opening and closing of a journal."""
    events = []
    open_journal = app.open_journal

    async def open_and_record(config):
        store = await open_journal(config)
        close = store.close

        async def close_and_record():
            await close()
            events.append("closed")

        monkeypatch.setattr(store, "close", close_and_record)
        events.append("opened")
        return store

    monkeypatch.setattr(app, "open_journal", open_and_record)
    return events


@pytest.mark.parametrize("words", WITH_A_COMMAND, ids=" ".join)
async def test_the_home_is_opened_once(world, office, journals, words):
    command_id = await world.until_approval(proposal(article="hello"))
    answer = await office.asks(*words, "hello")
    assert command_id in answer.stdout
    assert journals == ["opened", "closed"]


async def test_the_home_is_closed_if_the_command_never_uses_it(world, office, journals):
    await world.until_approval(proposal(article="hello"))
    assert (await office.asks("approve", "hello", "--many")).error == "usage"
    assert journals == ["opened", "closed"]
    assert (await office.asks("ls")).code == 0


async def test_only_urgent_commands_get_past_a_broken_intent_file(world, office):
    command_id = await world.until_approval(proposal(article="hello"))
    (office.home / "broken.toml").write_text("not = [toml")
    office.settings.write_text(office.settings.read_text() + '\n[intent.broken]\nfile = "broken.toml"\n')
    refused = await office.asks("status", "hello")
    assert refused.code != 0
    assert "broken.toml" in refused.stdout
    assert (await office.asks("cancel", "hello")).document["command_id"] == command_id
