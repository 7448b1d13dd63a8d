"""A system is down, refuses its login, or does not answer."""

import shutil

from tests.system.integration.year.clock import HOUR
from tests.system.integration.year.life import CREDIT


async def the_database_restarts(life):
    life.shop.server.restart()
    await life.until(lambda: life.rows("SELECT id FROM product"))


async def approved_during_an_outage(life, call):
    status = await life.propose(call)
    life.shop.server.crash()
    await life.approve(status)
    await life.agent_hears(status, "accepts no connection")
    await life.inbox_shows("shop is unreachable")
    return status


async def the_database_is_down_for_two_hours(life):
    with life.shop.credited(1):
        status = await approved_during_an_outage(life, life.change(CREDIT))
        await life.skip(2 * HOUR)
        life.shop.server.start()
        await life.reaches(status, "SUCCESS")


async def the_database_is_down_for_26_hours(life):
    call = life.change(CREDIT)
    with life.shop.credited(1):
        status = await approved_during_an_outage(life, call)
        await life.skip(26 * HOUR)
        await life.notified(f"{status['command_id']}.*unreachable.*proposed again")
        life.announced_failures.add(status["command_id"])
        assert (await life.reaches(status, "FAILED"))["next_action"] == "tell_user"
        life.shop.server.start()
        await life.write(call)


async def the_writers_password_is_reset(life):
    with life.shop.credited(1):
        status = await life.propose(life.change(CREDIT))
        life.shop.alter_login("writer", "PASSWORD 'reset-by-an-administrator'")
        await life.approve(status)
        await life.agent_hears(status, "password")
        await life.inbox_shows("password")
        assert "writer_password" in (await life.desk.asks("doctor")).stdout
        await life.take_step(await life.notified("writer_password"))
        await life.resumes_after_setup(status)


async def the_readers_password_is_rotated(life):
    life.shop.alter_login("reader", "PASSWORD 'rotated-by-a-policy'")
    await life.reads_fail_with("password")
    await life.notified("Correct the secret reader_password")
    (life.desk.home / "secrets/shop.reader_password").write_text("rotated-by-a-policy\n")
    await life.until(lambda: life.rows("SELECT id FROM product"))


async def the_writers_login_is_locked(life):
    with life.shop.credited(1):
        status = await life.propose(life.change(CREDIT))
        life.shop.alter_login("writer", "NOLOGIN")
        await life.approve(status)
        await life.notified("is locked.*administrator")
        life.shop.alter_login("writer", "LOGIN")
        await life.reaches(status, "SUCCESS")


async def the_updated_server_crashes_before_it_answers(life):
    before = len(life.flags.writes())
    life.flags.lose_next_response()
    await life.write(life.flag())
    assert len(life.flags.writes()) == before + 1


async def a_cleanup_deletes_the_servers_folder(life):
    status = await life.propose(life.flag())
    folder = life.folder / "home-servers/flags"
    await life.remit.stop()
    shutil.rmtree(folder)
    await life.remit.start()
    await life.approve(status)
    await life.notified("flags does not start.*Create the folder")
    folder.mkdir()
    await life.reaches(status, "SUCCESS")
