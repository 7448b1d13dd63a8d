"""Measures what a person waits for and pays all day: the start, memory, idle CPU, `remit ls` and `remit connect`.

The npm filesystem and memory servers are put behind `remit up`, and the first of them behind FastMCP's proxy.

A call passes through `remit connect`, the gateway and a worker. A read takes three durable commits. A write takes nine,
and also reads the file three times. Most of the start and of `remit ls` is spent importing.
"""

import asyncio
import os
import statistics
import subprocess
import sys
import time
import tomllib
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path

import httpx
from mcp import Client
from mcp.client.stdio import StdioServerParameters, stdio_client

from tests.benchmarks import wrapped_call
from tests.benchmarks.baselines import Unavailable, output_of, peers_python, print_ratio
from tests.testbeds.clients import cache

STARTS = 3
ROUNDS = 7
START_MAX_S = 120
SETTLE_S = 10
IDLE_S = 60
LIBRARIES_OF_LS = "import pydantic, sqlalchemy, typer"
EMPTY_SERVER = "from mcp.server.mcpserver import MCPServer; MCPServer('empty').run()"


class Laptop:
    """A home with two wrapped servers, and the commands that are compared."""

    def __init__(self, folder):
        servers = cache().parent / "mcp-servers/bin"
        if sys.platform != "linux" or not servers.exists():
            raise Unavailable("this needs Linux and the MCP servers of `make services`")
        home = folder / "home"
        self.note = folder / "notes/a.md"
        self.note.parent.mkdir()
        self.note.write_text("hello")
        self.env = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder / "user"),
            "REMIT_HOME": str(home),
            "FASTMCP_CHECK_FOR_UPDATES": "off",
            "MEMORY_FILE_PATH": str(folder / "memory.jsonl"),
        }
        self.remit = [sys.executable, "-m", "remit"]
        files = [servers / "mcp-server-filesystem", self.note.parent]
        self.run(*self.remit, "wrap", "files", "--yes", "--", *files)
        self.run(
            *self.remit, "wrap", "memory", "--yes", "--env", "MEMORY_FILE_PATH", "--", servers / "mcp-server-memory"
        )
        port = tomllib.loads((home / "remit.toml").read_text())["http"]["port"]
        self.url = f"http://127.0.0.1:{port}"
        self.token = home / "tokens/writer"
        self.connect = [*self.remit, "connect", f"{self.url}/mcp", "--token-file", self.token, "--brief"]
        self.proxy = [peers_python(), "-c", wrapped_call.PROXY, *files]

    def run(self, *command):
        """Run a command, and return the seconds that it took."""
        began = time.perf_counter()
        output_of(*command, env=self.env, input=b"")
        return time.perf_counter() - began

    @asynccontextmanager
    async def client(self, command):
        """A stdio client that has listed the tools."""
        program, *arguments = map(str, command)
        server = StdioServerParameters(command=program, args=arguments, env=self.env)
        async with Client(stdio_client(server, errlog=subprocess.DEVNULL)) as client:
            await client.list_tools()
            yield client

    async def read_through_fastmcp(self, stack):
        client = await stack.enter_async_context(self.client(self.proxy))
        assert "hello" in str((await client.call_tool("read_text_file", {"path": str(self.note)})).content)

    async def read_through_remit(self, stack, probe):
        self.token.unlink(missing_ok=True)
        quiet = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        up = await asyncio.create_subprocess_exec(*self.remit, "up", env=self.env, **quiet)
        stack.push_async_callback(stop, up)
        async with asyncio.timeout(START_MAX_S):
            while not (self.token.exists() and await self._is_ready(probe)):
                assert up.returncode is None, "remit up did not start"
                await asyncio.sleep(0.05)
        client = await stack.enter_async_context(self.client(self.connect))
        result = await client.call_tool("query_files_read_text_file", {"arguments": {"path": str(self.note)}})
        assert "hello" in str(result.content)

    async def _is_ready(self, probe):
        with suppress(httpx.TransportError):
            return (await probe.get(f"{self.url}/readyz")).status_code == 200
        return False

    async def first_list_s(self, command):
        began = time.perf_counter()
        async with self.client(command):
            return time.perf_counter() - began


def report(folder):
    laptop = Laptop(folder)
    asyncio.run(report_running(laptop))
    pairs = [
        (laptop.run(*laptop.remit, "ls"), laptop.run(sys.executable, "-c", LIBRARIES_OF_LS)) for _ in range(ROUNDS)
    ]
    print_medians("remit ls", "libraries", pairs)
    (folder / "calls").mkdir()
    wrapped_call.report(folder / "calls")


async def report_running(laptop):
    starts = []
    async with httpx.AsyncClient(trust_env=False) as probe:
        for number in range(1, STARTS + 1):
            async with AsyncExitStack() as stack:
                fastmcp_s = await seconds(laptop.read_through_fastmcp(stack))
                fastmcp = python_descendants()
                starts.append((await seconds(laptop.read_through_remit(stack, probe)), fastmcp_s))
                if number == STARTS:
                    print_medians("start until the first read", "FastMCP", starts)
                    await report_idle(python_descendants() - fastmcp, fastmcp)
                    await report_connect(laptop)


async def report_idle(remit, fastmcp):
    await asyncio.sleep(SETTLE_S)
    before = cpu_s(remit)
    await asyncio.sleep(IDLE_S)
    percent = (cpu_s(remit) - before) / IDLE_S * 100
    print(f"idle CPU: {percent:.2f}% of a core")
    print(f"memory: {megabytes(remit):.0f} MB in {len(remit)} processes, FastMCP {megabytes(fastmcp):.0f} MB")
    print_ratio("FastMCP", megabytes(remit) / megabytes(fastmcp))


async def report_connect(laptop):
    empty = [sys.executable, "-c", EMPTY_SERVER]
    pairs = [(await laptop.first_list_s(laptop.connect), await laptop.first_list_s(empty)) for _ in range(ROUNDS)]
    print_medians("remit connect until its first tool list", "empty server", pairs, at_most=1.3)


def print_medians(measure, baseline, pairs, *, at_most=None):
    ours, theirs = map(statistics.median, zip(*pairs, strict=True))
    print(f"{measure}: {ours:.2f} s, {baseline} {theirs:.2f} s")
    print_ratio(baseline, ours / theirs, at_most=at_most)


async def seconds(work):
    began = time.perf_counter()
    await work
    return time.perf_counter() - began


async def stop(process):
    with suppress(ProcessLookupError):
        process.terminate()
    await process.wait()


def descendants(pid):
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        for child in map(int, file.read_text().split()):
            yield child
            yield from descendants(child)


def python_descendants():
    """The wrapped servers run on Node.js, so this leaves them out."""
    return {pid for pid in descendants(os.getpid()) if "python" in os.readlink(f"/proc/{pid}/exe")}


def megabytes(pids):
    """The proportional set size, which divides each shared page among the processes that use it."""
    lines = (line for pid in pids for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def cpu_s(pids):
    fields = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
    return sum(int(each[11]) + int(each[12]) for each in fields) / os.sysconf("SC_CLK_TCK")  # proc(5): utime, stime
