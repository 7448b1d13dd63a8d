"""What a wrapped server gets without any rules or options."""

import pytest

from execution.store.approvals import dropped_writes
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from tests.testbeds.tools_mcp import Upstream, tool


@pytest.fixture
def upstream(desk, tmp_path):
    desk.modes("notes", command=Upstream(tmp_path / "server", tool("save")).command)


async def test_error_reported_only_in_result_json_is_a_tool_error(desk, upstream):
    async with desk.serving() as agent:
        for ok, state in ((False, "TOOL_ERROR"), (True, "SUCCESS")):
            status = await agent.run("notes_save", {"ok": ok})
            assert (status["state"], "returned an error" in status["say_to_user"]) == (state, not ok)


async def test_a_tool_error_counts_as_a_dropped_write(desk, upstream):
    async with desk.serving() as agent:
        failed, _ = [await agent.run("notes_save", {"ok": ok}) for ok in (False, True)]
        at = agent.installation
        dropped = await at.store.read(lambda conn: dropped_writes.dropped_writes(conn, at.tenant, 0))
    assert [(each.command_id, each.ending) for each in dropped] == [(failed["command_id"], "failed")]


async def test_remit_up_gives_wrapped_servers_a_larger_call_budget(desk, upstream):
    async with open_installation(load_config(desk.home)) as at:
        renewal = TokenRenewal(who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900)
        await renewal.choose_decision(None, new=False, days=365)
        await renewal.check()
        claims = at.verifier().verify(renewal.file.read_text().strip(), at.clock.now_ms() // 1000).claims
    assert (claims.details[0].limits.max_uses, renewal.decision.budget.uses) == (600, 365_000)
