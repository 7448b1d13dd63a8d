"""Wrapping a Kubernetes or database server points to the connector, and pins the Kubernetes context."""

import json
import sys
from pathlib import Path

import pytest

from server.setup.wrapping.known_servers import recognize
from tests.adapters.kubernetes.kubeconfigs import own_kubeconfig
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.testbeds import kubernetes_mcp
from tests.testbeds.kubernetes import kubeconfig

SERVER = (sys.executable, kubernetes_mcp.__file__)
URL = "postgresql://app:can@ry/canary@db.example.com:5432/shop?password=canary"


def use_context(name, namespace):
    config = kubeconfig({"server": "https://cluster.invalid"}, {"token": "canary"}, namespace, name)
    config["contexts"].append({"name": "spare", "context": {"cluster": name, "user": name}})
    own_kubeconfig().write_text(json.dumps(config))


@pytest.mark.slow
async def test_a_change_of_context_does_not_redirect_an_approved_call(tmp_path):
    desk = WrapDesk(tmp_path / "home")
    use_context("prod", "shop")
    await desk.wrapped("k8s", command=[*SERVER, "--kubeconfig", own_kubeconfig()])
    assert "canary" not in (desk.home / "intents/k8s.toml").read_text() + desk.settings.read_text()
    async with connected(desk) as agent:
        first = await agent.propose("k8s_delete", {"name": "prices"})
        second = await agent.propose("k8s_delete", {"name": "stock"})
        assert "prices (context prod, default namespace shop)" in await agent.page(first)
        use_context("staging", "billing")
        assert "used namespace shop of 1 context" in str(await agent.approve(first))

    await desk.wrapped("k8s", command=SERVER)
    async with connected(desk) as agent:
        assert "used namespace shop" in str(await agent.approve(second))
        assert "used namespace billing" in str(await agent.run("k8s_delete", {"name": "carts"}))
    assert "k8s" in (await desk.asks("doctor")).stdout
    assert (await desk.asks("unwrap", "k8s", "--yes")).code == 0
    assert list(desk.home.glob("secrets/k8s.*")) == []


@pytest.mark.slow
def test_the_copy_of_an_earlier_context_is_deleted_if_no_write_can_need_it(tmp_path):
    desk = WrapDesk(tmp_path / "home")
    for name in ("prod", "staging"):
        use_context(name, "shop")
        desk.modes("k8s", "--read", "delete", command=SERVER)
    (copy,) = desk.home.glob("secrets/k8s.*")
    assert json.loads(copy.read_text())["current-context"] == "staging"


@pytest.mark.slow
def test_moving_a_client_names_the_connectors_without_a_password(tmp_path):
    use_context("prod", "shop")
    database = tmp_path / "postgres-mcp.py"
    database.write_text(Path(kubernetes_mcp.__file__).read_text())
    servers = {
        "cluster-tools": {"command": SERVER[0], "args": [SERVER[1]], "env": {"KUBECONFIG": str(own_kubeconfig())}},
        "orders": {"command": sys.executable, "args": [str(database), "postgresql://app:canary@db.invalid/shop"]},
    }
    client = tmp_path / "user/.mcp.json"
    client.write_text(json.dumps({"mcpServers": servers}))
    desk = WrapDesk(tmp_path / "home")
    done = desk.remit("wrap", "--from", str(client), "--yes", "--all-projects", as_json=False)
    shown = " ".join((done.stdout + done.stderr).split())
    assert (done.code, "canary" in shown) == (0, False), shown
    assert "--kubernetes --context prod --namespace shop --home" in shown
    assert "--database postgresql://app@db.invalid/shop --home" in shown
    assert "values of Secrets" in shown


def test_a_command_with_a_password_is_refused_with_the_connectors_command(tmp_path):
    done = WrapDesk(tmp_path / "home").wrap(
        "orders", command=[sys.executable, "-m", "postgres_mcp", "postgresql://app:canary@db.invalid/shop"]
    )
    assert "--database postgresql://app@db.invalid/shop" in done.document["error"]["fix"]
    assert "canary" not in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("command", "variables", "expected"),
    [
        ("npx -y kubernetes-mcp-server@latest", {}, "own copy of the context prod"),
        ("npx mcp-server-kubernetes", {"K8S_CONTEXT": "spare"}, "own copy of the context spare"),
        ("node /opt/mcp-server-kubernetes/dist/index.js", {}, "own copy"),
        ("mcp-k8s-go --kubeconfig=/nonexistent", {}, "no kubeconfig at /nonexistent"),
        ("docker run -i --rm mcp/kubernetes", {}, "cannot give this command its own copy"),
        (f"npx -y @modelcontextprotocol/server-postgres {URL}", {}, "postgresql://app@db.example.com:5432/shop`"),
        ("uvx postgres-mcp", {"DATABASE_URI": URL}, "postgresql://app@db.example.com:5432/shop`"),
        ("uvx postgres-mcp", {"DATABASE_URI": "postgresql://db/shop?password=canary@canary"}, "--database"),
        ("uvx postgres-mcp", {"DATABASE_URI": "postgresql://db:5432/shop?password=x@canary"}, "--database"),
        ("docker run -i -e DATABASE_URI crystaldba/postgres-mcp", {}, "--database URL"),
        ("uvx mcp-server-sqlite --db-path shop.db", {}, "/shop.db`"),
        ("npx @bytebase/dbhub --dsn=sqlite:///shop.db", {}, "/shop.db`"),
        ("npx @bytebase/dbhub --dsn mysql://app:canary@db/shop", {}, None),
        ("npx @modelcontextprotocol/server-filesystem /srv/k8s-mcp shop.db", {}, None),
        ("uvx mcp-server-git --repository /srv/kubernetes", {}, None),
    ],
)
def test_servers_are_recognized_by_their_package(tmp_path, monkeypatch, command, variables, expected):
    use_context("prod", "shop")
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop.db").touch()
    notes = " ".join(recognize(command.split(), variables).notes)
    assert expected in notes if expected else notes == ""
    assert "canary" not in notes
