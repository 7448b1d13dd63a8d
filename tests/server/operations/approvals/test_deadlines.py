"""The approval deadline shown is the real one, and `approve` reports what still blocks a command."""

from dataclasses import replace

import pytest

from execution.text.timestamps import format_timestamp
from tests.server.console.visitor import text
from tests.system.integration.world import PROPOSER, proposal

HOUR_S = 3600


async def issued(desk):
    """Issue a default token and return it as the gateway reads it, with the end of its authorization."""
    file = str(desk.home / "tokens" / "writer")
    assert (await desk.asks("token", "issue", "--agent", "writer", "--out", file)).code == 0
    token = (await desk.asks("token", "inspect", file)).document
    return token, token["details"][0]["constraints"]["effect_not_after"]


async def approve(desk, command_id):
    shown = (await desk.asks("approve", command_id, "--show")).document
    key = str(desk.home / "operators" / "olivia.pem")
    return (await desk.asks("approve", command_id, "--hash", shown["content_hash"], "--operator-key", key)).document


@pytest.mark.parametrize(("new_token", "hours"), [(True, 72), (False, 24)])
async def test_an_approval_just_before_the_deadline_shown_publishes(world, office, new_token, hours):
    until_s = (await issued(office))[1] if new_token else None
    command_id = await world.until_approval(proposal(notify=["team"]), replace(PROPOSER, grant_until_s=until_s))
    deadline_ms = (await world.view(command_id)).approval.expires_at_ms
    assert (await office.asks("approve", command_id, "--show")).document["expires_at"] == format_timestamp(deadline_ms)
    left_s = (deadline_ms - world.clock.now_ms()) / 1000
    assert round(left_s / HOUR_S) == hours
    world.clock.move_on(left_s - 120)
    assert (await approve(office, command_id))["blocked_by"] == []
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert len(world.reality().live) == 1


@pytest.mark.parametrize(("approval_h", "authorized_h"), [(1, 25), (120, 144), (400, 168)])
async def test_token_defaults_follow_the_configuration(office, approval_h, authorized_h):
    office.rewrite("[issuer]", f"[engine]\napproval_ttl_s = {approval_h * HOUR_S}\n[issuer]\ntoken_ttl_s = 300")
    token, until_s = await issued(office)
    assert until_s - (token["expires"] - 300) == authorized_h * HOUR_S


async def expired(world):
    short = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 60)
    command_id = await world.until_approval(proposer=short)
    world.clock.move_on(120)
    return command_id


async def test_a_late_approval_names_the_command_that_unblocks_it(world, office, olivia):
    command_id = await expired(world)
    place, fix = f"/approvals/{command_id}", f"remit reauthorize {command_id}"
    page = await olivia.get(place)
    assert fix in text(page)
    await olivia.submit(page, place, slug="how-to-brew-coffee")
    assert f"until you run <code>{fix}</code>" in (await olivia.get("/")).text
    await world.turn(command_id)
    assert world.reality().live == []
    assert (await office.asks(*fix.split()[1:])).code == 0
    assert (await world.settle(command_id)).live


async def test_reauthorizing_extends_the_deadline_shown(world, office, olivia):
    command_id = await expired(world)
    until_ms = (await office.asks("reauthorize", command_id, "--for", "2h")).document["until_ms"]
    assert (await world.view(command_id)).approval.expires_at_ms == until_ms
    assert "remit reauthorize" not in text(await olivia.get(f"/approvals/{command_id}"))


async def test_approve_reports_every_blocker(world, office):
    command_id = await world.until_approval()
    await office.asks("freeze", "on", "--scope", "site:blog")
    await office.asks("revoke", "tenant", "acme")
    assert "remit reauthorize" in (await office.asks("approve", command_id, "--show", as_json=False)).stdout
    frozen, revoked = (await approve(office, command_id))["blocked_by"]
    assert "`remit freeze off --scope site:blog`" in frozen
    assert "revoked" in revoked
