"""Asks a running Remit for its tools and its routes."""

import asyncio
import tomllib

import httpx
import tomlkit

from tests.support.ports import free_port
from tests.system.e2e.http_world import http_agent

LISTENERS = ("http", "token_endpoint", "console", "metrics")
NO_ROUTE = "/no-such-route"


def enable_listeners(home):
    file = home.path / "remit.toml"
    settings = tomlkit.parse(file.read_text())
    for name in LISTENERS:
        settings.setdefault(name, {})
        settings[name].update(enabled=True, port=free_port())
    file.write_text(tomlkit.dumps(settings))


def served_paths(home, paths):
    """Return the paths that a listener does not answer like an unknown one. No route takes the method that is sent."""
    settings = tomllib.loads((home.path / "remit.toml").read_text())
    served = set()
    for name in LISTENERS:
        port = settings[name]["port"]
        host = {"Host": f"remit.localhost:{port}"} if name == "console" else {}
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", headers=host, timeout=60, trust_env=False) as client:
            unknown = client.options(NO_ROUTE).status_code
            served |= {path for path in paths if client.options(path).status_code != unknown}
    return served


def fields_of(schema, root=None, prefix="", is_required=True):
    """Yield the dotted path of each field, and whether every value has it."""
    root = root or schema
    if "$ref" in schema:
        schema = root["$defs"][schema["$ref"].rpartition("/")[2]]
    for name, field in schema.get("properties", {}).items():
        is_needed = is_required and name in schema.get("required", ())
        yield prefix + name, is_needed
        yield from fields_of(field, root, f"{prefix}{name}.", is_needed)
    for variant in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
        yield from fields_of(variant, root, prefix, False)
    if "items" in schema:
        yield from fields_of(schema["items"], root, prefix, is_required)


def served_tools(home, url):
    """Return the arguments of each tool, and under `result` the fields of the results, which the tools share."""

    async def list_tools():
        async with http_agent(url, home.token.read_text().strip()) as agent:
            return (await agent.client.list_tools()).tools

    found = {"result": {}}
    for tool in asyncio.run(list_tools()):
        arguments = fields_of(tool.input_schema)
        found[tool.name] = {path: {"position": None, "required": is_required} for path, is_required in arguments}
        for path, _ in fields_of(tool.output_schema or {}):
            found["result"][path] = {"position": None, "required": False}
    return found
