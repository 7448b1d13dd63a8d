"""A status says what the read has shown, and does not guess why."""

import itertools

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.one_resource import CURRENT, PAIR, Zone, edit, merged, page_of, wrap_zone

pytestmark = pytest.mark.slow
DELETE = "dns_edit", {"id": 1}


@pytest.mark.parametrize(
    ("keys", "left", "said"),
    [
        ({"part": True}, None, "no longer shows"),
        ({"action": "delete"}, {"text": "The next paragraph"}, "shows other content"),
        ({"action": "delete"}, {"text": "A paragraph"}, "still showed"),
    ],
)
async def test_a_deletion_reports_what_is_now_at_its_address(desk, api, keys, left, said):
    Zone(api, {"text": "A paragraph"}, delete=lambda _: left)
    await wrap_zone(desk, api, "DELETE", pair=PAIR | keys)
    async with serving(desk) as agent:
        done = await agent.run(*DELETE)
        refused = await undo(agent, done)
    assert (said in done["say_to_user"], "renamed" in str([done, refused])) == (True, False), (done, refused)


async def test_a_field_that_a_change_of_state_erases_is_lost(desk, api):
    task = {"id": 1, "status": "pending"}
    Zone(api, task | {"reviewer": "bernadette"}, update=lambda stored, sent: task | sent)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(status="done"))
    assert (done.get("error_code"), done["verified"], "bernadette" in str(done)) == ("values_lost", False, True)


@pytest.mark.parametrize("keys", [{}, {"part": True}, {"action": "parent"}])
async def test_an_id_is_the_same_as_a_number_and_as_a_text(desk, api, keys):
    spellings = itertools.cycle([str, int])

    def respell(stored, sent):
        spell = next(spellings)
        return stored | sent | {"id": spell(1), "needs": [spell(7)]}

    zone = Zone(api, {"id": 1, "title": "Login", "size": 1, "status": "open", "needs": [7]}, update=respell)
    await wrap_zone(desk, api, pair=PAIR | keys)
    async with serving(desk) as agent:
        done = await plan(agent, "Finish", [edit(size=2), edit(status="done")])
        assert (done["state"], "`needs`" in done["say_to_user"]) == ("SUCCESS", False), done

        for size, change, state in ((3, {}, "SUCCESS"), (4, {"number": "2"}, "FAILED")):
            waiting = await agent.propose(*edit(size=size))
            zone.stored = respell(zone.stored, change)
            assert (await approved(agent, waiting))["state"] == state


@pytest.mark.parametrize(
    ("stored", "keys"), [(None, {}), (None, {"pair": PAIR}), ({"id": 1}, {"pair": PAIR | {"action": "parent"}})]
)
async def test_a_call_that_may_only_create_is_not_said_to_overwrite(desk, api, stored, keys):
    Zone(api, stored)
    await wrap_zone(desk, api, "POST", **keys)
    async with serving(desk) as agent:
        page, _ = await page_of(desk, await agent.propose(*edit(name="new")))
    assert ("overwritten" in page, "does not check for other people's edits" in page) == (False, True), page


@pytest.mark.parametrize(
    ("habits", "said"), [({"update": merged}, "kept the members"), ({"stale_reads": 100}, "did not confirm")]
)
async def test_the_history_does_not_present_a_guess_as_what_was_written(desk, api, monkeypatch, habits, said):
    monkeypatch.setattr("execution.intents.objects.watched_calls.ACCEPTED_PAUSES_S", ())
    Zone(api, {"id": 1, "words": ["a"]}, **habits)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        await agent.run(*edit(words=["the"]))
        audited = await desk.asks("audit")
        history = await desk.asks("history", "--csv", as_json=False)
    assert (audited.code, said in history.stdout) == (0, True), (audited, history)


@pytest.mark.parametrize("field", ["name", "comment"])
async def test_a_lone_surrogate_does_not_hinder_a_write_of_another_field(desk, api, field):
    earlier = {"id": 1, "name": "Zone", "ttl": 60} | {field: "Cut in an emoji \ud83d"}
    zone = Zone(api, earlier)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=70))
        assert done["state"] == "SUCCESS"
        assert done["verified"]
        await undo(agent, done)
    assert zone.stored == earlier


@pytest.mark.parametrize("keys", [{"pair": PAIR}, {"current": CURRENT}], ids=["pair", "current"])
async def test_a_text_with_a_lone_surrogate_can_be_corrected(desk, api, keys):
    zone = Zone(api, {"id": 1, "name": "Cut in an emoji \ud83d"})
    await wrap_zone(desk, api, **keys)
    async with serving(desk) as agent:
        assert (await agent.run(*edit(name="Whole")))["state"] == "SUCCESS"
    assert zone.stored["name"] == "Whole"
