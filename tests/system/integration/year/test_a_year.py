"""One home lives through a year with default settings.

After each event Remit carries on, or names the cause and a step, which the event then takes. The agent stays connected
through the client of `remit connect`. The person sees desktop notifications, the console and the command line.
"""

from contextlib import aclosing

import pytest

from tests.support.availability import require_service
from tests.support.sampling import sampled
from tests.system.integration.year import outages, passing_time, system_changes
from tests.system.integration.year.clock import DAY
from tests.system.integration.year.life import RESTOCK, Life
from tests.system.integration.year.shop import Shop
from tests.testbeds.postgres_cluster import private_postgres, program

pytestmark = pytest.mark.services

BETWEEN_EVENTS_S = sampled(31, full=8) * DAY
EVENTS = (
    passing_time.the_laptop_sleeps_overnight,
    system_changes.a_deployment_adds_a_table,
    system_changes.the_server_gains_an_option_between_a_write_and_its_undo,
    outages.the_database_restarts,
    system_changes.a_deployment_adds_a_column,
    passing_time.the_machine_reboots_after_an_approval,
    outages.the_database_is_down_for_two_hours,
    system_changes.a_deployment_adds_a_secret,
    passing_time.nobody_decides_on_a_proposal,
    system_changes.the_server_is_updated_while_a_proposal_waits,
    outages.the_writers_password_is_reset,
    system_changes.a_deployment_adds_a_cascade,
    passing_time.remit_is_off_for_five_days_after_an_approval,
    outages.the_updated_server_crashes_before_it_answers,
    system_changes.the_database_is_restored_from_an_older_dump,
    system_changes.a_deployment_adds_an_audit_trigger,
    passing_time.an_undo_waits_past_the_thirtieth_day,
    outages.the_database_is_down_for_26_hours,
    system_changes.the_server_gains_structured_results,
    passing_time.nobody_renews_the_agents_access,
    system_changes.a_deployment_renames_a_column_and_drops_a_table,
    outages.the_readers_password_is_rotated,
    system_changes.the_database_moves_while_a_write_is_approved,
    passing_time.the_agent_asks_again_for_what_was_rejected,
    system_changes.a_deployment_rebuilds_a_table,
    outages.a_cleanup_deletes_the_servers_folder,
    passing_time.remit_is_off_for_eight_days_after_an_approval,
    system_changes.the_server_changes_a_default,
    outages.the_writers_login_is_locked,
    system_changes.a_deployment_adds_a_schema,
    passing_time.the_signing_key_is_rotated,
    system_changes.a_migration_tool_drops_the_marker_table,
    passing_time.a_call_is_retried_after_it_was_archived,
)


@pytest.fixture
async def life(tmp_path, monkeypatch):
    require_service("PostgreSQL", program("postgres"))
    monkeypatch.chdir(tmp_path)
    with private_postgres() as server:
        async with aclosing(Life(tmp_path, Shop(server), monkeypatch)) as life:
            await life.set_up()
            yield life


async def assert_all_is_well(life):
    """No problem is left on display, and every approved change has succeeded or was announced as failed."""
    await life.inbox_shows("(shop|flags) (is|has|does) ", is_shown=False)
    stock = life.shop.value("SELECT stock FROM product")
    if sampled(False, full=True):  # most events make a change of their own
        await life.write(life.change(RESTOCK))
        stock += 1
    assert await life.until(lambda: life.rows("SELECT stock FROM product")) == [[str(stock)]]
    assert life.approved == life.succeeded | life.announced_failures


async def test_remit_keeps_working_for_a_year(life):
    for event in sampled(EVENTS[:11], full=EVENTS):
        await life.live(BETWEEN_EVENTS_S)
        print(f"Day {life.clock.skipped_s // DAY}: {event.__name__}")
        await event(life)
        await assert_all_is_well(life)
    await life.live(BETWEEN_EVENTS_S)
    assert life.clock.skipped_s > 365 * DAY
    await life.run("verify")
