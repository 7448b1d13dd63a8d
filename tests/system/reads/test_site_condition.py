"""A failed read gives its WordPress site a condition, although no command waits for the site."""

from functools import partial

import pytest

from server.jobs.server_checks import ServerWatch
from server.runtime.conditions.current import current_conditions


@pytest.mark.parametrize("is_read_again", [True, False])
async def test_a_revoked_password_is_named_until_the_site_works_again(room, monkeypatch, is_read_again):
    async def conditions():
        await watch.check()
        return await room.at.store.read(partial(current_conditions, room.at.catalog, room.at.clock.now_ms()))

    monkeypatch.setattr("server.jobs.server_checks.PROMPTED_EVERY_S", 0)
    if not is_read_again:
        monkeypatch.setattr("server.jobs.server_checks.RETRY_MAX_S", 0)
    watch = ServerWatch(room.at, room.worker.env.performer.ports)
    room.worker.env.pace.on_result = watch.notice_result
    secret = room.desk.home / "secrets/blog.password"
    password = secret.read_text()
    secret.write_text("a revoked application password")
    refused = await room.query(read="posts")
    assert refused.get("code") == "not_authorised", refused
    [condition] = await conditions()
    assert (condition.name, condition.state) == ("wordpress/blog", "login_refused")
    assert condition.summary in (await room.query(read="posts"))["fix"]
    assert "untrusted" in await room.query(read="tags"), "tags are public"
    assert await conditions() == [condition]

    secret.write_text(password)
    if is_read_again:
        assert "untrusted" in await room.query(read="posts")
    assert await conditions() == []
