"""Compares a call of a wrapped server with a direct connection and with FastMCP's proxy, which keeps no journal.

One stdio client writes and reads a note on the npm filesystem server in all three ways, taking turns. Remit runs as the
README sets it up: `remit wrap`, `remit up` and the client entry that it writes. A rule approves the write.
"""

import asyncio
import json
import os
import statistics
import sys
import time
from collections import defaultdict
from contextlib import AsyncExitStack

from mcp import Client
from mcp.client.stdio import StdioServerParameters, stdio_client

from tests.benchmarks.baselines import Unavailable, output_of, peers_python, print_ratio
from tests.testbeds.child import Child
from tests.testbeds.clients import cache

WARM_UP = 10
SAMPLE = 100
PROXY = """import sys
from fastmcp.client.transports import StdioTransport
from fastmcp.server import create_proxy
proxy = create_proxy(StdioTransport(sys.argv[1], sys.argv[2:], keep_alive=True), mode="legacy")
proxy.run(show_banner=False, log_level="ERROR")
"""


def report(folder):
    print("median wait of a stdio client of the filesystem server")
    server, notes, home = cache().parent / "mcp-servers/bin/mcp-server-filesystem", folder / "notes", folder / "home"
    if not server.exists():
        raise Unavailable("the filesystem server is not installed; run `make services`")
    notes.mkdir()
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "REMIT_HOME": str(home), "FASTMCP_CHECK_FOR_UPDATES": "off"}
    remit, peer, entries = [sys.executable, "-m", "remit"], peers_python(), folder / ".cursor/mcp.json"
    output_of(*remit, "wrap", "files", "--yes", "--", server, notes, env=env, input=b"")
    rule = ("--intent", "files.write_file", "--count", str(WARM_UP + SAMPLE))
    output_of(*remit, "rule", "add", "all", *rule, "--operator-key", next(home.glob("operators/*.pem")), env=env)
    up = Child([*remit, "up", "--allow-rules", "--for", "cursor", "--install", "--json"], folder / "log", env=env)
    try:
        up.wait_for(lambda: "\n}\n" in up.log.read_text())
        entry = json.loads(entries.read_text())["mcpServers"]["remit"]
        commands = {
            "direct": [server, notes],
            "FastMCP": [peer, "-c", PROXY, server, notes],
            "Remit": [entry["command"], *entry["args"]],
        }
        times = asyncio.run(measure(commands, notes, env))
    finally:
        up.stop()
    for kind, target in (("read", 3), ("write", None)):
        ms = {way: statistics.median(times[kind, way][WARM_UP:]) * 1000 for way in commands}
        print(f"  {kind:8}" + ", ".join(f"{way} {taken:.1f} ms" for way, taken in ms.items()))
        print_ratio("FastMCP", ms["Remit"] / ms["FastMCP"], at_most=target)


async def measure(commands, notes, env):
    times, clients = defaultdict(list), {}
    async with AsyncExitStack() as stack:
        log = stack.enter_context((notes.parent / "clients.log").open("w"))
        for way, (program, *arguments) in commands.items():
            started = StdioServerParameters(command=str(program), args=list(map(str, arguments)), env=env)
            clients[way] = await stack.enter_async_context(Client(stdio_client(started, errlog=log)))
            await clients[way].list_tools()
        for number in range(WARM_UP + SAMPLE):
            for way, client in clients.items():
                path, text = notes / f"{way}-{number}.md", f"note {number}"
                write = timed(client, way, "propose", "write_file", {"path": str(path), "content": text})
                times["write", way].append((await write)[0])
                assert path.read_text() == text
                seconds, result = await timed(client, way, "query", "read_text_file", {"path": str(path)})
                times["read", way].append(seconds)
                assert text in result.model_dump_json()
    return times


async def timed(client, way, prefix, tool, arguments):
    call = (f"{prefix}_files_{tool}", {"arguments": arguments}) if way == "Remit" else (tool, arguments)
    began = time.perf_counter()
    result = await client.call_tool(*call)
    return time.perf_counter() - began, result
