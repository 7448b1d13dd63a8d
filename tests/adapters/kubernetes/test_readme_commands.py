"""Runs the README's commands as printed, on a terminal and in one home. It is here because it needs the cluster.

The home also wraps each other kind of system. Only the examples' hosts are replaced, and `npx`. The demos and the
publishing commands are run in tests/system/e2e, and an agent's undo in tests/system/integration/agent_undo.
"""

import contextlib
import json
import os
import re
import sqlite3
from typing import get_args, get_type_hints

import pytest

from server.cli.setup.demo import demo
from tests.adapters.database.beds import OWNER_PASSWORD, MysqlBed, PostgresqlBed
from tests.adapters.database.conftest import mysql_servers
from tests.adapters.kubernetes.kubeconfigs import save_kubeconfig
from tests.repo.tree import text
from tests.support.manual import LOGIN_LINK, blocks, installed_client, printed
from tests.system.e2e.terminal import Terminal
from tests.testbeds.third_party.servers import installed

__all__ = ["mysql_servers"]

CRM = {
    "openapi": "3.0.3",
    "info": {"title": "CRM", "version": "1"},
    "servers": [{"url": "http://127.0.0.1:9"}],
    "paths": {"/contacts": {"get": {"operationId": "list_contacts", "responses": {"200": {"description": "OK"}}}}},
}
FIRST_COMMANDS = ["make demo", ".venv/bin/remit demo database", "make test", "pipx install ."]
WRAP_MYSQL = "remit wrap store --database mysql://owner@db.example.org/store"
OTHER_WRAPS = (
    "remit wrap app --database app.db",
    "remit wrap prod --kubernetes --namespace shop",
    "remit wrap files -- npx -y @modelcontextprotocol/server-filesystem notes",
    "remit wrap crm --openapi crm.json",
)


@pytest.mark.behaviour("readme.commands")
async def test_every_way_in_gives_the_client_its_tools(cluster, postgres, mysql_servers, tmp_path):
    shown = (block.splitlines() for language, block in blocks("README.md") if language == "sh")
    first, (wrap_postgresql, up), *publishing, (wrap_client, plain_up), undoing = shown
    assert [line.partition("#")[0].strip() for line in first] == FIRST_COMMANDS
    assert re.findall(r"`remit demo (\w+)`", text("README.md")) == ["database"]
    assert "database" in get_args(get_type_hints(demo)["name"])
    connecting, starting, *_ = printed("daily-articles.md")
    assert publishing == [connecting, [line.partition(" --webhook")[0] for line in starting]]
    assert plain_up == starting[-1]
    guide = "\n".join(block for _, block in blocks("docs/guides/bad-night.md"))
    assert all(line.replace("nightly", "night") in guide for line in undoing)

    cluster.admin.post("/api/v1/namespaces", json={"metadata": {"name": "shop"}})
    save_kubeconfig(cluster, {"token": cluster.limited_token("shop")}, "shop")
    (folder := tmp_path / "laptop").joinpath("notes").mkdir(parents=True)
    (folder / "crm.json").write_text(json.dumps(CRM))
    with contextlib.closing(sqlite3.connect(folder / "app.db")) as app:
        app.execute("CREATE TABLE note (id INTEGER PRIMARY KEY)")
    memory = {"command": str(installed("mcp-servers", "mcp-server-memory"))}
    client_file = folder / ".claude.json"
    client_file.write_text(json.dumps({"mcpServers": {"memory": memory}}))

    with contextlib.ExitStack() as cleanup:
        database = PostgresqlBed(postgres)
        cleanup.callback(database.drop)
        database.sql("CREATE TABLE customer (id integer PRIMARY KEY)")
        store = MysqlBed(mysql_servers("mysql"))
        cleanup.callback(store.drop)
        store.sql("CREATE TABLE product (id integer PRIMARY KEY)")
        terminal = Terminal(folder, cleanup)
        terminal.variables["KUBECONFIG"] = os.environ["KUBECONFIG"]
        terminal.provide("npx", f'shift 2 && exec {installed("mcp-servers", "mcp-server-filesystem")} "$@"')
        url = f"{database.url}&user={database.owner}"
        terminal.run(wrap_postgresql.replace("postgresql://owner@db.example.org/shop", url), ["anna", OWNER_PASSWORD])
        url = store.url.replace("://", f"://{store.owner}@")
        terminal.run(WRAP_MYSQL.replace("mysql://owner@db.example.org/store", url), [OWNER_PASSWORD])
        for line in (wrap_client, *OTHER_WRAPS):
            terminal.run(line)
        running = terminal.start(up, LOGIN_LINK)
        async with installed_client(client_file) as client:
            names = {tool.name for tool in (await client.list_tools()).tools}
        running.stop()
    writes = ("shop_sql", "store_sql", "app_sql", "prod_apply", "memory_create_entities", "files_write_file")
    assert {"query_crm_list_contacts", *(f"propose_{name}" for name in writes)} <= names
