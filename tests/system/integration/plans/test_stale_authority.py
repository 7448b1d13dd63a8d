"""An approval that has expired starts no further call, and an undo does not reverse a later command."""

from server.machine import SystemClock
from tests.server.setup.wrapping.profiled import serving, undo
from tests.support.wrapping.undo import FLAG, enable, run
from tests.system.integration.plans.conftest import items, planning

HOUR_MS = 3_600_000


async def test_an_undo_without_readings_is_refused_after_a_later_command(desk, tmp_path):
    log = tmp_path / "log"
    source = FLAG.replace("LOG", str(log)).replace("name: str", "name: str\n    colour: str")
    source = source.replace('key="name"', 'key=("name", "colour"), target="name"').replace(", erasable=True", "")
    enable(desk, "flag", "flag.py", source)
    async with serving(desk) as agent:
        first = await run(agent, "flag", name="mast", colour="red")
        second = await run(agent, "flag", name="mast", colour="blue")
        refused = await undo(agent, first)
        assert log.read_text().splitlines() == ["raise mast", "raise mast"]
        assert refused["error_code"] == "changed_since"
        assert (await undo(agent, second))["state"] == "SUCCESS"
    assert log.read_text().splitlines() == ["raise mast", "raise mast", "clear mast f1"]


async def test_a_call_asks_for_its_own_approval_once_the_plans_has_expired(shelf, monkeypatch):
    now_ms = SystemClock.now_ms
    async with planning(shelf.desk) as agent:
        status = await agent.plan(*items("ab"))
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + 48 * HOUR_MS)
    async with planning(shelf.desk) as agent:
        held = shelf.fault("hold-add-a")
        await shelf.desk.approve(status)
        await shelf.until(lambda: "add a" in shelf.effects())
        await shelf.operator("freeze", "on", "--reason", "the approval expires meanwhile")
        held.unlink()
        assert (await agent.settled(status))["state"] == "HELD"
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + 80 * HOUR_MS)
    await shelf.operator("freeze", "off")
    async with planning(shelf.desk) as agent:
        ended = await agent.ended(status, or_state="AWAITING_APPROVAL")
    assert (ended["state"], shelf.effects()) == ("AWAITING_APPROVAL", ["add a"])
