"""From `remit wrap` to an undo, with real processes, a real MCP client and default settings."""

import asyncio
import json
import subprocess
from pathlib import Path

from mcp import Client, StdioServerParameters

from tests.adapters.kubernetes.kubeconfigs import Plugin, save_kubeconfig, switch_context
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.empty_account import PERSONAL_HOME
from tests.support.services import wait_until
from tests.system.e2e.world import REMIT, environment
from tests.testbeds.third_party.servers import running

START_S = 120
PRICES = {"metadata": {"name": "prices"}, "data": {"tea": "3"}}


async def test_an_approved_deletion_hits_the_pinned_namespace_and_can_be_undone(
    cluster, namespace, limited_token, tmp_path
):
    def prices(where):
        return cluster.admin.get(f"/api/v1/namespaces/{where}/configmaps/prices").json().get("data")

    other = cluster.new_namespace()
    for each in (namespace, other):
        cluster.create(f"/api/v1/namespaces/{each}/configmaps", PRICES)
    plugin = Plugin(tmp_path)
    plugin.issues(token=limited_token)
    save_kubeconfig(cluster, plugin.user(), namespace)
    desk = WrapDesk(Path.home() / PERSONAL_HOME)
    shell = {"cwd": tmp_path, "env": environment()}
    wrap = [*REMIT, "wrap", "prod", "--kubernetes", "--namespace", namespace]
    await asyncio.to_thread(subprocess.run, wrap, input=b"\n", check=True, **shell)

    out = tmp_path / "out"
    up = [*REMIT, "up", "--for", "cursor", "--install", "--json"]
    with out.open("w") as stdout, running(up, stdout=stdout, stderr=stdout, **shell):
        await asyncio.to_thread(wait_until, lambda: "\n}\n" in out.read_text(), timeout_s=START_S)
        entry = json.loads((Path.home() / ".cursor/mcp.json").read_text())["mcpServers"]["remit"]
        async with Client(StdioServerParameters(**entry, cwd=Path(__file__).parents[3])) as client:

            async def send(name, given):
                line, *own = (await client.call_tool(name, given)).content
                return json.loads(line.text) | {"text": "".join(block.text for block in own)}

            agent = ConnectorAgent(desk, send, {})
            assert "tea" in str(await agent.read("prod_get", kind="cm", name="prices"))
            assert "tea" not in str(await agent.read("prod_get", kind="cm", name="prices", namespace=other))
            proposed = await agent.propose("prod_delete", {"kind": "ConfigMap", "name": "prices"})
            page = await agent.page(proposed)
            assert [text in page for text in (cluster.server, "ConfigMap", f"{namespace}/prices")] == [True] * 3
            switch_context(cluster, other)
            assert prices(namespace) == PRICES["data"]

            deleted = await agent.approve(proposed)
            assert (deleted["state"], prices(namespace), prices(other)) == ("SUCCESS", None, PRICES["data"])
            assert ((await agent.undo(deleted))["state"], prices(namespace)) == ("SUCCESS", PRICES["data"])
    written = [out, *(file for file in desk.home.rglob("*") if file.is_file())]
    assert [file for file in written if limited_token.encode() in file.read_bytes()] == []
