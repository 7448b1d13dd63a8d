"""Clients that enforce the published schemas: the TypeScript SDK 1.x and the OpenAI Agents SDK in strict mode."""

import json
import os
import re
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import jsonschema
import pytest

from tests.support.empty_account import PERSONAL_HOME
from tests.support.installing import WAIT_S
from tests.support.services import wait_until
from tests.support.transport.older_clients import OlderAgent
from tests.support.transport.older_clients import clients as clients
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.e2e.world import ARTICLE, Home, agent, answer
from tests.testbeds.clients import LOCKS, cache


@contextmanager
def typescript_agent(entry):
    modules = cache() / "node/node_modules"
    assert json.loads((modules / "@modelcontextprotocol/sdk/package.json").read_text())["version"].startswith("1.")
    command = ["node", LOCKS / "typescript.cjs", entry["command"], *entry["args"]]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=os.environ | {"NODE_PATH": str(modules)}, **pipes) as process:
        yield OlderAgent(process)


def test_a_typescript_client_is_refused_follows_the_fix_and_publishes(tmp_path, wordpress):
    editor, title, home = wordpress.users["editor"], fresh_name(), Home(tmp_path / PERSONAL_HOME)
    remit, out = Path(sys.executable).with_name("remit"), tmp_path / "out"
    shell = {"cwd": tmp_path, "env": {"HOME": str(tmp_path), "PATH": os.defpath}, "text": True}
    account = ["--wordpress", wordpress.url, "--user", editor.login, "--password-file", "-", "--operator", "olivia"]
    subprocess.run([remit, "init", *account], input=editor.application_password, check=True, **shell)
    with out.open("w") as stdout:
        up = subprocess.Popen([remit, "up", "--for", "gemini", "--install", "--json"], stdout=stdout, **shell)
    article = {"article_id": title, "version": 1, "title": title, "content": "Use fresh water."}
    try:
        wait_until(lambda: out.read_text().endswith("\n}\n") or up.poll() is not None, timeout_s=WAIT_S)
        entry = json.loads((tmp_path / ".gemini/settings.json").read_text())["mcpServers"]["remit"]
        with typescript_agent(entry) as client:
            refused = client.call("propose_publish", site="nope", **article)
            assert (refused["error"], refused["answer"]["field"]) == (True, "site")
            suggested = re.findall(r"\w+", refused["answer"]["fix"])[-1]
            command_id = client.call("propose_publish", site=suggested, **article)["answer"]["command_id"]
            assert client.settled(command_id)["state"] == "AWAITING_APPROVAL"
            assert home.approve(command_id).code == 0
            assert client.settled(command_id)["live"]
            up.terminate()
            up.wait()
            assert client.call("query_command_status")["answer"]["code"] == "gateway_unreachable"
    finally:
        up.kill()
        up.wait()
    assert [row.status for row in rows_of(wordpress, title)] == ["publish"]


async def test_optional_arguments_can_be_omitted_after_strict_conversion(home):
    home.issue()
    async with agent(home, "--no-worker") as client:
        tools = [tool.model_dump(by_alias=True, exclude_none=True) for tool in (await client.client.list_tools()).tools]
        converted = strict_tools(tools)
        assert converted["query_command_status"]["strict"]
        assert converted["propose_publish"]["strict"]

        async def call(tool, **wanted):
            schema = converted[tool]["schema"]
            arguments = {name: value.get("default") for name, value in schema["properties"].items()} | wanted
            jsonschema.validate(arguments, schema)
            return answer(await client.call(tool, **arguments))

        data = {"@context": "https://schema.org", "@type": "Article", "headline": "Coffee"}
        as_text = {"_json": json.dumps(data)}
        command_id = (await call("propose_publish", **ARTICLE, structured_data=as_text, wait_seconds=0))["command_id"]
        assert (await client.propose(structured_data=data, wait_seconds=0))["command_id"] == command_id
        refused = await client.refused("propose_publish", **ARTICLE, structured_data={"_json": "{broken"})
        assert refused["field"] == "structured_data"
        assert (await call("query_command_status", command_id=command_id))["command_id"] == command_id
        assert len((await call("query_command_status"))["commands"]) == 1


def strict_tools(tools):
    command = [cache() / "frameworks/bin/python", LOCKS / "openai_strict.py"]
    return json.loads(subprocess.check_output(command, input=json.dumps(tools), text=True))


@pytest.mark.parametrize("intent", ["ticket", "publish"])
async def test_the_tool_list_has_only_what_the_token_allows(home, intent):
    for name in ("ticket", "payroll"):
        assert home.remit("intent", "new", name, "--url", "http://127.0.0.1", "--enable").code == 0
    home.issue("--intent", intent)
    async with agent(home, "--no-worker") as client:
        names = [tool.name for tool in (await client.client.list_tools()).tools]
        general = [] if intent == "publish" else ["propose_plan", "propose_undo"]
        assert names == [f"propose_{intent}", *general, "query_command_status"]
        assert "payroll" not in client.client.instructions
        assert ("propose_plan" in client.client.instructions) == bool(general)
