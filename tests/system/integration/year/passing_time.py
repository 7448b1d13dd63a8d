"""The machine sleeps or is off, and proposals, approvals, undos and access grow old."""

from tests.system.integration.year.clock import DAY, HOUR
from tests.system.integration.year.life import CREDIT, RESTOCK, WARNED_S


async def the_laptop_sleeps_overnight(life):
    with life.shop.credited(1):
        status = await life.propose(life.change(CREDIT))
        await life.idle()
        life.clock.suspend(9 * HOUR)
        first_result = await life.status(status)
        assert first_result.get("state") == "AWAITING_APPROVAL", first_result
        await life.finish(status)


async def approved_before_a_shutdown(life, off_s):
    status = await life.propose(life.change(CREDIT))
    await life.remit.stop()
    await life.approve(status)
    life.remit.notifications[:] = [each for each in life.remit.notifications if status["command_id"] not in each]
    life.clock.suspend(off_s)
    await life.remit.start()
    return await life.status(status)


async def the_machine_reboots_after_an_approval(life):
    with life.shop.credited(1):
        await life.reaches(await approved_before_a_shutdown(life, HOUR), "SUCCESS")


async def is_off_after_an_approval(life, days):
    if life.access_ends_s < life.clock.skipped_s + (days + 1) * DAY:
        await life.live_until_reminded()
        await life.renew_access()
    with life.shop.credited(0):
        status = await approved_before_a_shutdown(life, days * DAY)
        await life.notified(f"waiting for your approval.*{status['command_id']}")
        await life.write(life.change(RESTOCK))
    with life.shop.credited(1):
        assert not (await life.finish(status)).get("human_review_required")


async def remit_is_off_for_five_days_after_an_approval(life):
    await is_off_after_an_approval(life, 5)


async def remit_is_off_for_eight_days_after_an_approval(life):
    await is_off_after_an_approval(life, 8)


async def nobody_decides_on_a_proposal(life):
    call = life.change(CREDIT)
    with life.shop.credited(1):
        status = await life.propose(call)
        await life.live(4 * DAY)
        await life.notified(f"proposal has expired.*{status['command_id']}")
        assert (await life.write(call))["command_id"] != status["command_id"]


async def the_agent_asks_again_for_what_was_rejected(life):
    call = life.change(CREDIT)
    with life.shop.credited(0):
        status = await life.propose(call)
        await life.run("reject", status["command_id"], "--because", "other", "--reason", "Not now.")
        await life.reaches(status, "FAILED")
        await life.live(4 * DAY)
        assert (await life.send(call))["command_id"] == status["command_id"]


async def an_undo_waits_past_the_thirtieth_day(life):
    with life.shop.credited(0):
        status = await life.write(life.change(CREDIT))
        await life.live(29 * DAY)
        undo = await life.propose_undo(status)
        await life.live(2 * DAY)
        await life.write(life.change(RESTOCK))
        await life.finish(undo)


async def nobody_renews_the_agents_access(life):
    await life.live_until_reminded()
    await life.skip(WARNED_S + DAY)
    await life.inbox_shows("access of agent writer")
    await life.notified("access of agent writer")
    await life.reads_fail_with("--new-access")
    await life.renew_access()
    await life.until(lambda: life.rows("SELECT id FROM product"))


async def a_call_is_retried_after_it_was_archived(life):
    call = life.change(CREDIT)
    with life.shop.credited(1):
        status = await life.write(call)
        await life.live(40 * DAY)
        await life.write(life.change(RESTOCK))
        archived = await life.run("archive", "--older-than", "35d")
        assert archived["commands"] >= len(life.succeeded) - 1, archived
        retry = await life.send(call)
        assert (retry["command_id"], retry["state"]) == (status["command_id"], "SUCCESS"), retry


async def the_signing_key_is_rotated(life):
    await life.run("keys", "rotate")
    await life.skip(HOUR)
    await life.until(lambda: life.rows("SELECT id FROM product"))
