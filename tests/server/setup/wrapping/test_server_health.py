"""Operators learn of a broken or changed server before an agent calls it."""

import asyncio
import sys
from types import SimpleNamespace

import pytest

from server.cli.run.up_notices import ServerNotices
from server.jobs.server_checks import ServerWatch
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.support.wrapping.health import LEAK, LOOK, set_command, watching, wrap_troubled_servers
from tests.system.e2e.world import REMIT
from tests.system.integration.plans import conftest as plans
from tests.testbeds.child import Child
from tests.testbeds.tools_mcp import Upstream, tool

notes = plans.notes


def announced(caplog):
    return [record.message for record in caplog.records if record.name == "remit.up"]


async def test_broken_and_changed_servers_are_shown_without_a_call(desk, tmp_path, caplog):
    servers = await wrap_troubled_servers(desk, tmp_path)
    async with operating(desk) as operator, watching(operator.at) as (watch, _):
        assert "wiki not checked" in text(await operator.get("/systems"))
        notices = ServerNotices(operator.at, None)
        await watch.check()
        listings = len(servers["wiki"].received("tools/list"))
        await watch.check()
        assert len(servers["wiki"].received("tools/list")) == listings

        systems, inbox = text(await operator.get("/systems")), text(await operator.get("/"))
        assert "chat does not start. Its program exits at once." in systems
        assert "crm has changed. It has changed or removed send, get_page," in systems
        assert "wiki works" in systems
        assert "remit wrap wiki --ask TOOL" in systems
        assert ("chat does not start" in inbox, "crm has changed" in inbox, "wiki" in inbox) == (True, True, False)
        await notices.announce()
        await notices.announce()
        chat, crm = announced(caplog)
        assert ("intents/chat.toml" in chat, "`remit wrap crm`" in crm) == (True, True)
        assert LEAK not in systems + inbox + chat
    assert [server.received() for server in servers.values()] == [[], [], []]


async def test_what_a_call_sees_updates_the_condition(desk, tmp_path, caplog):
    server = Upstream(tmp_path / "wiki", LOOK)
    await desk.wrapped("wiki", command=server.command)
    server.offer(tool("other"))
    async with operating(desk) as operator, watching(operator.at) as (watch, ports):
        notices = ServerNotices(operator.at, None)
        await watch.check()
        await notices.announce()
        assert "wiki has changed" in text(await operator.get("/"))
        server.offer(LOOK)
        starts = len(server.received("initialize"))
        request = SimpleNamespace(place="default", arguments={"text": "a"})
        await operator.at.catalog.reads["wiki", "get_page"].run(ports, request)
        assert len(server.received("initialize")) == starts + 1, "the check left no process running"
        await watch.check()
        with caplog.at_level("INFO", logger="remit.up"):
            await notices.announce()
        assert ("wiki" in text(await operator.get("/")), announced(caplog)[-1]) == (False, "wiki works again.")

        await ServerWatch(operator.at, ports).check()
        await operator.at.catalog.reads["wiki", "get_page"].run(ports, request)
        assert len(server.received("initialize")) == starts + 1, "a process that agents use keeps running"


@pytest.mark.parametrize("choice", [(), ("--read", "get_page")])
@pytest.mark.parametrize("mark", [{"ui": {"visibility": ["app"]}}, {"openai/visibility": "private"}])
async def test_the_doctor_names_a_tool_of_an_mcp_app_until_setup_has_seen_its_mark(desk, tmp_path, mark, choice):
    async def diagnosis():
        async with operating(desk) as operator, watching(operator.at) as (watch, _):
            await watch.check()
        return (await desk.asks("doctor")).stdout

    server = Upstream(tmp_path / "wiki", LOOK, tool("send"))
    await desk.wrapped("wiki", command=server.command)
    assert "MCP App" not in await diagnosis()

    server.offer(LOOK | {"_meta": mark}, tool("send"))
    found = await diagnosis()
    assert "get_page for its MCP App" in found
    assert "`remit wrap wiki`" in found

    await desk.wrapped("wiki", *choice)
    assert "MCP App" not in await diagnosis()


@pytest.mark.parametrize("is_frozen", [False, True])
async def test_a_missing_program_is_named_unless_the_server_is_frozen(desk, tmp_path, is_frozen):
    await desk.wrapped("wiki", command=Upstream(tmp_path / "wiki", LOOK).command)
    set_command(desk, "wiki", str(tmp_path / "missing"))
    async with operating(desk) as operator, watching(operator.at) as (watch, _):
        if is_frozen:
            assert (await desk.asks("freeze", "on", "--scope", "system:wiki", "--reason", "incident")).code == 0
        await watch.check()
        expected = "wiki not checked" if is_frozen else "Its program is missing"
        assert expected in text(await operator.get("/systems"))


async def test_tools_are_listed_with_their_mode_diff_and_undo(desk, notes):
    await desk.wrapped("files", "--off", "search_files", command=notes.server)
    async with operating(desk) as operator, watching(operator.at) as (watch, _):
        await watch.check()
        page = text(await operator.get("/systems"))
    rows = ("write_file ask yes yes", "move_file ask yes yes", "read_text_file read", "search_files off")
    assert [row for row in ("files works", *rows) if row not in page] == []


async def test_remit_up_reports_a_broken_server_and_renews_tokens_in_its_own_name(desk, tmp_path):
    await desk.wrapped("wiki", command=Upstream(tmp_path / "wiki", LOOK).command)
    set_command(desk, "wiki", sys.executable, "-S", "-c", "raise SystemExit(3)")
    up = Child([*REMIT, "up", "--home", desk.home], tmp_path / "log", stop_signal="TERM")
    try:
        await asyncio.to_thread(up.wait_for, lambda: "wiki does not start." in up.log.read_text())
    finally:
        up.stop()
    async with operating(desk) as operator:
        activity = text(await operator.get("/acts"))
    assert "1 automatic token renewal Remit: token renewal" in activity
    assert "token issue" not in activity
