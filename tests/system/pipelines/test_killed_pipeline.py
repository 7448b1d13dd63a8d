"""Each ticket has one effect and its outcome is heard, although the pipeline, Remit and the receiver are killed."""

import asyncio
import sys

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from tests.server.setup.wrapping.conftest import QuickApprover
from tests.support.sampling import sampled
from tests.system.pipelines import ticket_job
from tests.system.pipelines.shop import WAIT_MAX_S, commands_of, new_shop, until

TICKETS = sampled(20, full=500)
KILLS = sampled(1, full=4)


@pytest.fixture
def shop(tmp_path):
    with new_shop(tmp_path) as shop:
        shop.server.start()
        shop.bot = shop.add_bot("nightly")
        yield shop


def is_unwanted(number):
    return number % 9 == 4


async def run_job(bot, run, tickets):
    """Kill the job once it has proposed that many tickets, and return their commands."""
    job = bot.start(f"job-{run}", sys.executable, "-P", ticket_job.__file__, TICKETS, run)
    await until(lambda: len(commands_of(job)) >= tickets or job.poll() is not None)
    job.stop()
    assert len(commands_of(job)) >= tickets, job.log.read_text()
    return commands_of(job)


async def awaiting_approval(at, command_id):
    async with asyncio.timeout(WAIT_MAX_S):
        while (view := await at.status.view(command_id)).state != "AWAITING_APPROVAL":
            assert not view.done, view.say_to_user
            await asyncio.sleep(0.1)
    return {"command_id": command_id, "state": view.state}


async def test_each_approved_ticket_has_one_effect_and_the_receiver_hears_of_all(shop):
    receiver = shop.bot.start_receiver()
    commands = {}
    async with open_installation(load_config(shop.desk.home)) as at:
        approver = QuickApprover(shop.desk, at)
        for run in range(KILLS + 1):
            proposed = await run_job(shop.bot, run, tickets=TICKETS * (run + 1) // (KILLS + 1))
            assert commands.items() <= proposed.items()
            for number in sorted(proposed.keys() - commands.keys()):
                if not is_unwanted(number):
                    await approver.approve(await awaiting_approval(at, proposed[number]))
            commands = proposed
            if run < KILLS:  # the latest approvals are now being written and reported
                receiver.stop()
                shop.kill_and_restart()
                receiver = shop.bot.start_receiver()
        for number in filter(is_unwanted, commands):
            await awaiting_approval(at, commands[number])
            assert (await shop.desk.asks("reject", commands[number], "--reason", "Not owed")).code == 0

    await until(lambda: len(shop.bot.outcomes()) >= TICKETS)
    expected = [(f"T-{number:04}", "rejected" if is_unwanted(number) else "succeeded") for number in range(TICKETS)]
    assert shop.bot.outcomes() == expected
    approved = [number for number in range(TICKETS) if not is_unwanted(number)]
    credits = [(number, 5) for number in approved if not ticket_job.is_voucher(number)]
    assert shop.sql("SELECT id, credit FROM customer WHERE credit <> 0 ORDER BY id") == credits
    assert len(shop.sql("SELECT id FROM voucher")) == len(approved) - len(credits)
    assert (await shop.desk.asks("verify")).code == 0
