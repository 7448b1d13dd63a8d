"""No model's API refuses a tool that Remit publishes, whether it gets the schema as it is or from a real client."""

import asyncio
import faulthandler
import json
import sqlite3
from contextlib import closing

import pytest
from jsonschema import Draft202012Validator

from server.configuration.loader import load_config
from server.intents.shipped import setups
from server.setup.wrapping.install import install_connector
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.connected import HttpGateway
from tests.support.administration import issue
from tests.support.availability import require_services
from tests.support.intents import shipped
from tests.support.services import smtp_server
from tests.support.transport.odd_schemas import ODD_SCHEMAS, arguments_schema
from tests.support.transport.vendor_schemas import (
    TOOL_NAME,
    anthropic_faults,
    google_faults,
    google_json_faults,
    openai_faults,
)
from tests.system.e2e.world import Home
from tests.testbeds.agents.conversion import CONVERTERS
from tests.testbeds.agents.isolation import missing_tools, start_isolated
from tests.testbeds.clients import missing_clients
from tests.testbeds.tools_mcp import Upstream
from tests.testbeds.vendors.base import Vendor
from tests.testbeds.vendors.cloudflare import Cloudflare
from tests.testbeds.vendors.google import Google
from tests.testbeds.vendors.indexnow import IndexNow
from tests.testbeds.vendors.wechat import WeChat

pytestmark = pytest.mark.xdist_group("tool-schemas")
TOOL_LISTS = ROOT.parent / "shared/vectors/tool-lists"
CONVERSION_MAX_S = 900


class WritableRepository(Vendor):
    def respond(self, request):
        branch = {"ref": "refs/heads/main", "object": {"type": "commit", "sha": "a" * 40}}
        return 200, {"permissions": {"push": True}, **branch}


def enable_shipped_systems(desk):
    for mock, enable in (
        (Cloudflare, shipped.enable_cloudflare),
        (Google, shipped.enable_google),
        (IndexNow, shipped.enable_indexnow),
        (WeChat, shipped.enable_wechat),
    ):
        with mock() as running:
            enable(desk, running)
    with WritableRepository() as mock, smtp_server() as smtp:
        shipped.enable(desk, "github", {"url": mock.url, "repository": "acme/site"}, token="a-token-0123")
        shipped.enable(desk, "webhook", {"url": mock.url})
        relay = {"host": smtp.host, "port": smtp.port, "tls": "none", "sender": "remit@example.net"}
        shipped.enable(desk, "mail", relay | {"recipients": "ann@example.com"})
    for file in setups.FOLDER.glob("*.setup.toml"):
        assert f"[intent.{file.name.partition('.')[0]}" in desk.settings.read_text(), f"enable {file.name} here"


def enable_connectors(desk):
    database = desk.home.parent / "shop.db"
    with closing(sqlite3.connect(database)) as connection:
        connection.execute("CREATE TABLE customers (id INTEGER PRIMARY KEY)")
    assert desk.remit("wrap", "shop", "--database", str(database), "--yes").code == 0
    cluster = {"server": "https://cluster.invalid", "namespaces": ["web"]}
    install_connector(desk.home, "prod", "kubernetes", cluster, {"credential": "a-token-0123"})


def wrap_tools(desk, name, tools):
    """Offer every tool, including those that setup would switch off."""
    server = Upstream(desk.home.parent / name, *tools)
    for tool, mode in desk.modes(name, command=server.command).items():
        if mode == "off":
            desk.edit(name, tool, mode="ask")


def published(desk, *intents):
    """Return the complete and the brief list, as `remit connect` passes them on."""

    async def list_tools():
        await issue(desk, "--intent", ",".join([*intents, *load_config(desk.home).settings.intent]))
        async with HttpGateway(desk.home).running() as gateway:
            for brief in (False, True):
                async with gateway.client(brief=brief) as client:
                    tools = (await client.list_tools()).tools
                lists.append([tool.model_dump(by_alias=True, exclude_none=True) for tool in tools])

    lists = []
    asyncio.run(list_tools())
    return lists


@pytest.fixture(scope="module")
def own_tools(tmp_path_factory):
    """The built-in tools, the shipped systems, the connectors, and a server with odd schemas."""
    desk = WrapDesk(Home.made(tmp_path_factory.mktemp("own") / "home").path)
    enable_shipped_systems(desk)
    enable_connectors(desk)
    wrap_tools(desk, "odd", [{"name": name, "inputSchema": arguments_schema(name)} for name in ODD_SCHEMAS])
    complete, brief = published(desk, "publish")
    shortened = [tool for tool in brief if tool["name"] in ("propose_plan", "propose_undo")]
    return [*complete, *(tool | {"name": f"{tool['name']}_brief"} for tool in shortened)], brief


@pytest.fixture(scope="module")
def public_tools(tmp_path_factory):
    """The tools of four widely used servers."""
    if not TOOL_LISTS.is_dir():
        pytest.skip(f"{TOOL_LISTS} is absent")
    desk = WrapDesk(tmp_path_factory.mktemp("public") / "home")
    count = 0
    for file in sorted(TOOL_LISTS.glob("*.json")):
        tools = json.loads(file.read_text())
        wrap_tools(desk, file.stem, tools)
        count += len(tools)
    complete, brief = published(desk)
    assert len(complete) > count > 0
    return complete, brief


@pytest.fixture(params=["own_tools", "public_tools"])
def lists(request):
    return request.getfixturevalue(request.param)


def test_the_published_schemas_suit_every_vendor(lists):
    complete, brief = lists
    faults = [
        f"{tool['name']}{fault}"
        for tool in (*complete, *brief)
        for rules in (anthropic_faults, openai_faults, google_json_faults)
        for fault in rules(tool["inputSchema"])
    ]
    assert faults == []
    assert [tool["name"] for tool in brief if not TOOL_NAME.fullmatch(f"mcp__remit__{tool['name']}")] == []


def test_every_optional_argument_without_a_default_still_takes_null(own_tools):
    complete, _ = own_tools
    schemas = {tool["name"]: tool["inputSchema"] for tool in complete}
    optional = {
        f"{tool}.{name}": Draft202012Validator(each).is_valid(None)
        for tool, schema in schemas.items()
        for name, each in schema["properties"].items()
        if name not in schema.get("required", ()) and each.get("default") is None
    }
    assert optional["propose_publish.tags"]
    assert all(optional.values())


def sent_schemas(value):
    """Yield the name, the field and the schema of each tool in a request to any of the APIs."""
    if isinstance(value, dict):
        for field in value.keys() & {"input_schema", "parameters", "parametersJsonSchema"}:
            yield value["name"], field, value[field]
        value = [value[key] for key in ("tools", "input", "function", "functionDeclarations") if key in value]
    if isinstance(value, list):
        for each in value:
            yield from sent_schemas(each)


@pytest.mark.services
@pytest.mark.parametrize("program", CONVERTERS)
def test_a_real_client_converts_every_schema_to_one_that_its_vendor_accepts(program, lists, tmp_path):
    require_services(missing=[*missing_clients(), *missing_tools()])
    faulthandler.cancel_dump_traceback_later()  # on a busy machine, this may take longer than other tests are given
    tools, _ = lists
    (tmp_path / "tools.json").write_text(json.dumps(tools))
    arguments = (program, tmp_path, tmp_path / "tools.json")
    child = start_isolated("tests.testbeds.agents.conversion", *arguments, log=tmp_path / "log")
    try:
        assert child.wait(CONVERSION_MAX_S) == 0, child.log.read_text()
    finally:
        child.stop()
    rules = {
        "input_schema": anthropic_faults,
        "parameters": google_faults if "gemini" in program else openai_faults,
        "parametersJsonSchema": google_json_faults,
    }
    request = json.loads((tmp_path / "request.json").read_text())
    sent = [each for each in sent_schemas(request) if "propose_" in each[0] or "query_" in each[0]]
    assert [f"{name}{fault}" for name, field, schema in sent for fault in rules[field](schema)] == []
    assert len(sent) == len(tools)
