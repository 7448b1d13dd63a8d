"""Sends input beyond each limit, and the largest that is allowed, while another agent keeps reading.

The gateway and its worker share one process with 1 GB of memory. All times are that process's CPU time, so the other
agent's wait is what the process did between its request and the response. Only Linux has that clock.
"""

import asyncio
import json
import re
import sys
import time
from contextlib import asynccontextmanager
from pathlib import Path

import httpx2

from server.configuration.loader import load_config
from tests.adapters.database.beds import SqliteBed
from tests.adapters.database.wrapping import change
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.governed import is_listening
from tests.benchmarks.growth import inputs
from tests.support.console.busy_home import busy_home
from tests.support.services import free_port
from tests.testbeds.child import Child
from tests.testbeds.tools_mcp import Upstream, tool

MEMORY_KIB = 1_000_000
MB = 1_000_000
COLUMNS = [f"field_{number}" for number in range(130)]
HEADERS = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}


def report(folder):
    if sys.platform != "linux":
        raise Unavailable("another process's CPU time can be read only on Linux")
    print("CPU seconds until the response, and the longest wait of another agent's read meanwhile")
    asyncio.run(_report(folder))


def _article(**fields):
    return "propose_publish", {"site": "blog", "article_id": "a", "version": 1, "title": "A", "content": "B", **fields}


def _write(sql, rows=1):
    return "propose_shop_sql", {"arguments": change(sql, rows), "wait_seconds": 20}


def _query(sql):
    return "query_shop_sql", {"arguments": {"sql": sql}}


def _export(sql):
    return "query_shop_sql", {"arguments": {"sql": sql, "export": True}}


def _beyond_limits(upstream):
    """Yield each input's name, and its tool and arguments."""
    yield "request of 34 MB", _article(excerpt="word " * (34 * MB // 5))
    yield "excerpt of 29 MB", _article(excerpt="word " * (29 * MB // 5))
    yield "excerpt of 8 MB, like tokens", _article(excerpt=f"{'a' * 39}." * (8 * MB // 40))
    yield "excerpt of 2 million accents", _article(excerpt="\u0301\u0316" * MB)
    yield "content of 8 MB", _article(content="word " * (8 * MB // 5))
    yield "5 million values", _article(custom_fields={"a": [0] * 5 * MB})
    yield "2 million values as text", ("propose_files_write_file", {"arguments": json.dumps({"a": [[]] * 2 * MB})})
    yield "arguments 60 deep", ("propose_files_write_file", {"arguments": inputs.nested(60, 1)})
    yield "query of 5 MB", _query(f"SELECT {'1, ' * (5 * MB // 3)}1")
    yield "statement of 1.9 MB", _write(f"DELETE FROM customer WHERE id IN ({'1,' * 950_000}1)")
    yield "query 49,000 deep", _query(f"SELECT {'(' * 49_000}1{')' * 49_000}")
    yield "statement 125,000 deep", _write(f"DELETE FROM customer WHERE {'(' * 125_000}id = 1{')' * 125_000}")
    yield "export of 400 million rows", _export("SELECT one.id, one.a FROM long one, long other")
    yield "export of 10 million wide rows", _export("SELECT wide.* FROM wide, long")
    yield "export of 10 GB", _export("SELECT printf('%.500000c', 'x') FROM long")
    responses = {
        "response of 9 MB": {"content": [{"type": "text", "text": "word " * (9 * MB // 5)}]},
        "response of 2.5 million values": {"content": [], "structuredContent": {"a": [0] * 2_500_000}},
        "result of 2 MB in 490,000 values": {"content": [], "structuredContent": {"a": [1000] * 490_000}},
        "text of 2 million values": {"content": [{"type": "text", "text": json.dumps([[]] * 2 * MB)}]},
    }
    for name, result in responses.items():
        (upstream.folder / "result.json").write_text(json.dumps(result))
        yield name, ("query_big_find", {"arguments": {}})


def _within_limits():
    assignments = ", ".join(f"{name} = trim({name})" for name in COLUMNS)
    yield "130 computed columns, 500 rows", _write(f"UPDATE wide SET {assignments} WHERE id <= 500", 500)
    yield "3 computed columns, 20,000 rows", _write("UPDATE long SET a = a + 1, b = b + 1, c = c + 1", 20_000)
    values = ", ".join(f"({number}, 1, 2, 3)" for number in range(30_000, 42_000))
    yield "INSERT of 12,000 rows", _write(f"INSERT INTO long VALUES {values}", 12_000)
    yield "export of 2 million values", _export("SELECT wide.* FROM wide, long LIMIT 15000")
    yield "article of 250 KB", _article(content="\n\n".join(inputs.paragraphs(850))[:250_000], wait_seconds=20)


async def _report(folder):
    upstream = Upstream(folder / "big", tool("find", read_only=True))
    async with _server(folder, upstream) as (process_id, send):
        await send("first", "query_big_find", {"arguments": {}})  # these load the code and start the other server
        await send("first", *_write("UPDATE customer SET credit = 1 WHERE id = 1"))
        refused = [await _measure(process_id, send, name, *call) for name, call in _beyond_limits(upstream)]
        allowed = [await _measure(process_id, send, name, *call) for name, call in _within_limits()]
        status = await asyncio.to_thread(Path(f"/proc/{process_id}/status").read_text)
    peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", status)[0])
    print(f"  peak memory: {peak_kib // 1024} MiB")
    print("the slowest refusal, and the other agent's longest wait")
    print_ratio("1 second", max(seconds for seconds, _ in refused), at_most=1)
    print_ratio("1 second", max(wait_s for _, wait_s in refused + allowed), at_most=1)


async def _measure(process_id, send, name, tool_name, arguments):
    def cpu_s():
        return time.clock_gettime((~process_id << 3) | 2)  # as clock_getcpuclockid computes it

    async def read_as_other():
        began_s = cpu_s()
        assert "Ann" in await send("other", *_query("SELECT name FROM customer WHERE id = 1"))
        return cpu_s() - began_s

    read_s = await read_as_other()
    began_s = cpu_s()
    calling = asyncio.create_task(send("first", tool_name, arguments))
    waits_s = []
    while not calling.done():
        waits_s.append(await read_as_other())
        await asyncio.wait([calling], timeout=0.1)
    seconds = max(cpu_s() - began_s - read_s * len(waits_s), 0)
    outcome = re.findall(r'"(?:error_code|code|state)": ?"(\w+)"', await calling)
    print(f"  {name:34}{seconds:5.2f} {max(waits_s):5.2f}  {' '.join(dict.fromkeys(outcome))}")
    return seconds, max(waits_s)


@asynccontextmanager
async def _server(folder, upstream):
    async with busy_home(folder) as home:
        desk = home.desk
        _create_tables(SqliteBed(folder))
        await desk.wrapped("big", command=upstream.command)
        desk.settings.write_text(f"{desk.settings.read_text()}\n[http]\nport = {free_port()}\n")
        port = load_config(desk.home).settings.http.port
        desk.rewrite("https://gateway.example", f"http://127.0.0.1:{port}/mcp")
        tokens = {agent: await _token(desk, agent) for agent in ("first", "other")}
        capped = ["/bin/sh", "-c", f'ulimit -d {MEMORY_KIB}; exec "$@"', "sh", sys.executable, "-m", "remit"]
        server = Child([*capped, "serve", "--http", "--home", desk.home], folder / "server.log")
        try:
            await asyncio.to_thread(server.wait_for, lambda: is_listening(port))
            async with httpx2.AsyncClient(headers=HEADERS, timeout=120, trust_env=False) as http:

                async def send(agent, name, arguments):
                    params = {"name": name, "arguments": arguments}
                    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
                    headers = {"Authorization": f"Bearer {tokens[agent]}"}
                    try:
                        return (await http.post(f"http://127.0.0.1:{port}/mcp", content=body, headers=headers)).text
                    except httpx2.ReadError, httpx2.WriteError:  # it was refused before all of it was sent
                        return '"code": "closed"'

                yield server.pid, send
        finally:
            server.stop()


async def _token(desk, agent):
    file = desk.home / "tokens" / agent
    options = ("--agent", agent, "--intent", "shop,files,big,publish", "--uses", "100", "--open", "20")
    issued = await desk.asks("token", "issue", *options, "--operator", "olivia", "--out", str(file))
    assert issued.code == 0, issued.stdout
    return file.read_text().strip()


def _create_tables(database):
    numbers = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 20000)"
    cells = ", ' text ' || n" * len(COLUMNS)
    database.sql(
        f"CREATE TABLE wide (id integer PRIMARY KEY, {' text, '.join(COLUMNS)} text);"
        "CREATE TABLE long (id integer PRIMARY KEY, a integer, b integer, c integer);"
        f"{numbers} INSERT INTO wide SELECT n{cells} FROM numbers LIMIT 500;"
        f"{numbers} INSERT INTO long SELECT n, n, n, n FROM numbers"
    )
