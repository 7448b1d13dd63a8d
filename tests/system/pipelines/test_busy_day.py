"""Many tickets credit few customers under a rule, from pipelines that are killed and start again."""

import asyncio
import sys
from collections import Counter
from pathlib import Path

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from tests.support.sampling import sampled
from tests.system.pipelines.shop import WAIT_MAX_S, commands_of, new_shop, until

TICKETS = sampled(24, full=500)
CUSTOMERS = sampled(3, full=20)
KILLS = sampled(1, full=4)
JOB = Path(__file__).with_name("credit_job.py")


@pytest.fixture
def shop(tmp_path, journal_database):
    with new_shop(tmp_path) as shop:
        rule = shop.desk.remit("rule", "add", "credits", "--system", "shop.sql", "--count", str(TICKETS))
        assert rule.code == 0, rule.stdout
        shop.server.start()
        shop.bots = [shop.add_bot(name, "--allow-rules") for name in ("day", "night")]
        yield shop


async def work_through(bot, tickets):
    """Return the command of each ticket."""
    commands = {}
    for run in range(KILLS + 1):
        wanted = len(tickets) * (run + 1) // (KILLS + 1)
        job = bot.start(f"job-{run}", sys.executable, JOB, tickets.start, tickets.stop, tickets.step, CUSTOMERS)
        await until(lambda job=job, wanted=wanted: len(commands_of(job)) >= wanted or job.poll() is not None)
        job.stop()
        assert len(commands_of(job)) >= wanted, job.log.read_text()
        assert commands.items() <= commands_of(job).items()
        commands = commands_of(job)
    return commands


async def ended(at, command_id):
    while not (view := await at.status.view(command_id)).done:
        assert view.approval.state != "PENDING", view.approval.why_manual
        await asyncio.sleep(0.2)
    return view


@pytest.mark.parametrize(
    "journal_database", ["sqlite", pytest.param("postgresql", marks=pytest.mark.services)], indirect=True
)
async def test_every_balance_is_exact_and_no_ticket_fails(shop):
    bots = shop.bots
    work = (work_through(bot, range(first, TICKETS, len(bots))) for first, bot in enumerate(bots))
    commands = [each for proposed in await asyncio.gather(*work) for each in proposed.values()]
    async with open_installation(load_config(shop.desk.home)) as at, asyncio.timeout(WAIT_MAX_S):
        views = [await ended(at, each) for each in commands]

    assert Counter((each.state, each.error_code, each.approval.rule) for each in views) == {
        ("SUCCESS", None, "credits"): TICKETS
    }
    owed = Counter()
    for number in range(TICKETS):
        owed[number // 2 % CUSTOMERS] += number + 1
    assert dict(shop.sql("SELECT id, credit FROM customer WHERE credit <> 0")) == owed
    assert (await shop.desk.asks("verify")).code == 0
