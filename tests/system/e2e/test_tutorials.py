"""Runs the `sh` blocks of the tutorials as printed, on a terminal. `test_readme.py` runs the `console` blocks.

Only the example's site and folder are replaced, and the programs that would reach beyond the test.
"""

import json
import re
import tomllib

import pytest

from tests.repo.tree import ROOT, text
from tests.support.empty_account import PERSONAL_HOME
from tests.support.manual import LOGIN_LINK, claude_code, connector_block, percents, printed
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent
from tests.system.e2e.real import fresh_name, statuses_of
from tests.system.e2e.world import Agent, Home, answer
from tests.testbeds.third_party.servers import installed

PAGES = (
    "connector.md",
    "daily-articles.md",
    "database.md",
    "getting-started.md",
    "python-intents.md",
    "refresh-articles.md",
    "wordpress.md",
    "wrapping.md",
)
"""`test_transcripts.py` follows database.md and getting-started.md. The two on articles have their own test files."""
WAIT_S = 120


def approve(terminal, command_id, content_hash):
    (key,) = (key for home in ("remit-home", PERSONAL_HOME) for key in terminal.folder.glob(f"{home}/operators/*.pem"))
    terminal.run(f"remit approve {command_id} --hash {content_hash} --operator-key {key}")


def test_every_tutorial_is_followed_here():
    assert tuple(sorted(page.name for page in (ROOT / "docs/tutorials").glob("*.md"))) == PAGES


async def test_wordpress_publishes_on_a_real_site_and_installs_a_service(terminal, wordpress):
    (init,), (up,), service = printed("wordpress.md", "https://blog.example.org", wordpress.url)
    editor, name, home = wordpress.users["editor"], fresh_name(), Home(terminal.folder / PERSONAL_HOME)
    terminal.run(init, [editor.login, editor.application_password])
    running = terminal.start(up, LOGIN_LINK)
    async with claude_code(terminal) as client:
        article = {"article_id": name, "version": 1, "site": "blog", "title": name, "content": "Hello."}
        command_id = answer(await client.call_tool("propose_publish", article))["command_id"]
        assert (await Agent(client).settled(command_id))["state"] == "AWAITING_APPROVAL"
        approve(terminal, command_id, home.remit("approve", command_id, "--show").document["content_hash"])
        assert (await Agent(client).settled(command_id))["state"] == "SUCCESS"
    assert statuses_of(wordpress, name) == ["publish"]
    running.stop()

    terminal.provide("systemctl", 'echo "$@" >>systemctl.calls; echo running')
    for line in service:
        terminal.run(line)
    calls = (terminal.folder / "systemctl.calls").read_text()
    assert all(f"--user {verb}" in calls for verb in ("enable", "restart", "disable"))
    assert list(terminal.folder.rglob("*.service")) == []


@pytest.mark.services
async def test_wrapping_puts_a_server_behind_approvals_and_then_a_rule(terminal):
    (notes := terminal.folder / "notes").joinpath("drafts").mkdir(parents=True)
    (wrap, up), (rule, up_with_rules) = printed("wrapping.md", "/srv/notes", str(notes))
    server = installed("mcp-servers", "mcp-server-filesystem")
    package = "-y @modelcontextprotocol/server-filesystem"
    terminal.provide("npx", f'[ "$1 $2" = "{package}" ] && shift 2 && exec {server} "$@"')
    home = Home(terminal.folder / PERSONAL_HOME)

    async def write(file):
        async with claude_code(terminal) as client:
            call = {"arguments": {"path": str(file), "content": "Buy coffee\n"}}
            return json.loads((await client.call_tool("propose_files_write_file", call)).content[0].text)["command_id"]

    def reaches(command_id, state):
        wait_until(lambda: home.remit("status", command_id).document["state"] == state, timeout_s=WAIT_S)

    terminal.run(wrap)
    running = terminal.start(up, LOGIN_LINK)
    reaches(asked := await write(notes / "todo.md"), "AWAITING_APPROVAL")
    assert not (notes / "todo.md").exists()
    approve(terminal, asked, home.remit("approve", asked, "--show").document["content_hash"])
    reaches(asked, "SUCCESS")
    running.stop()

    terminal.run(rule, ["y"])
    running = terminal.start(up_with_rules, LOGIN_LINK)
    reaches(await write(notes / "drafts/idea.md"), "SUCCESS")
    running.stop()
    assert [file.read_text() for file in notes.rglob("*.md")] == ["Buy coffee\n"] * 2


async def test_python_intents_installs_the_package_and_refunds_an_order(terminal):
    (install, start_shop, *prepare), (issue, serve) = printed("python-intents.md")
    (settings,) = re.findall(r"(?ms)^```toml\n(\[intent\.refund\].*?)^```", text("docs/tutorials/python-intents.md"))
    home, site = terminal.folder / "remit-home", terminal.folder / "site"
    (terminal.folder / "examples").symlink_to(ROOT / "examples")
    offline = "--no-index --no-deps --no-build-isolation"
    terminal.provide("pip", f'exec python -m pip "$@" {offline} --target {site}')
    terminal.variables |= {"PYTHONPATH": f"{ROOT}:{site}", "PATH": f"{site / 'bin'}:{terminal.variables['PATH']}"}

    terminal.run(install)
    shop = terminal.start(start_shop, "")
    for line in prepare:
        terminal.run(line)
    with (home / "remit.toml").open("a") as file:
        file.write(f"\n{settings}")
    terminal.run(issue)
    server = terminal.start(serve, "listening at")
    url = f"http://127.0.0.1:{tomllib.loads((home / 'remit.toml').read_text())['http']['port']}/mcp"
    async with http_agent(url, (home / "tokens/support").read_text().strip()) as agent:
        command_id = answer(await agent.call("propose_refund", order_id="o-1", cents=500))["command_id"]
        assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
        detailed = answer(await agent.call("query_command_status", command_id=command_id, detail="detailed"))
        approve(terminal, command_id, detailed["approval"]["content_hash"])
        assert (await agent.settled(command_id))["state"] == "SUCCESS"
    server.stop()
    shop.read_until("POST /emails")
    assert re.findall(r"POST (/\w+)", shop.output) == ["/holds", "/refunds", "/emails"]


async def test_the_connector_follows_its_rule_then_asks_and_undoes(terminal):
    prepare, (check, rule, up), (run_tests,) = printed("connector.md")
    home = Home(terminal.folder / "remit-home")
    flags = home.path / "flags"
    for line in prepare:
        terminal.run(line)
    (home.path / "flags.py").write_text(connector_block("python"))
    with (home.path / "remit.toml").open("a") as file:
        file.write("\n" + connector_block("toml"))
    terminal.run(check)
    terminal.run(rule)
    running = terminal.start(up, LOGIN_LINK)
    async with claude_code(terminal) as client:

        async def settled(command_id):
            call = {"command_id": command_id, "wait_seconds": 20, "detail": "detailed"}
            while (status := answer(await client.call_tool("query_command_status", call)))["next_action"] == "wait":
                pass
            return status

        async def propose(tool, **call):
            return await settled(json.loads((await client.call_tool(tool, call)).content[0].text)["command_id"])

        async def approved(status):
            assert status["state"] == "AWAITING_APPROVAL"
            approve(terminal, status["command_id"], status["approval"]["content_hash"])
            return await settled(status["command_id"])

        assert (await propose("propose_flags_set", arguments={"flag": "checkout", "percent": 5}))["state"] == "SUCCESS"
        raised = await propose("propose_flags_set", arguments={"flag": "checkout", "percent": 50})
        assert percents(flags) == [5]
        assert (await approved(raised))["state"] == "SUCCESS"
        assert (await approved(await propose("propose_undo", command_id=raised["command_id"])))["state"] == "SUCCESS"
        read = await client.call_tool("query_flags_get", {"arguments": {"flag": "checkout"}})
        assert re.search(r"percent\W+5\b", read.content[0].text)
    running.stop()
    assert percents(flags) == [5, 50, 5]

    (home.path / "test_flags.py").write_text(connector_block('python title="test_flags.py"'))
    terminal.run(run_tests)
