"""Counts the characters that an agent sends and reads for the jobs of `character_jobs`, through Remit and DBHub.

Both have their default settings and their own copy of a PostgreSQL database. A call counts as the tool's name, its
arguments as compact JSON, and the text of its result. Some clients, such as Claude Code, give the model
`structuredContent` instead of the text where a result has both, so the second column counts that. The third is for an
entry without `--brief`. A tool list counts as the names, descriptions and input schemas, and the server's instructions.

Through Remit, the agent counts the rows that it does not know before it changes them, proposes, and waits once for the
approval. Through DBHub, it writes at once. It also asks for the schema and the export as aggregated text, which is
shorter than DBHub's own JSON. It has no shell, so it reads or writes a file once. What it says to its user is not
counted. BENCH_TRANSCRIPT=1 prints each call.
"""

import asyncio
import json
import os
from collections import Counter
from functools import partial

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.adapters.database.laptop import Laptop
from tests.benchmarks.baselines import Unavailable, npm_program, print_ratio
from tests.benchmarks.character_jobs import FILE_JOBS, JOBS, PRICES, SCHEMA
from tests.testbeds.postgres_cluster import private_postgres, program

PEER = "@bytebase/dbhub@2.1.0"
_COLUMNS_AND_KEYS = (
    "SELECT table_name, string_agg(column_name || ' ' || data_type, ', ' ORDER BY ordinal_position) AS columns, "
    "(SELECT string_agg(pg_get_constraintdef(oid), ', ') FROM pg_constraint WHERE conrelid = table_name::regclass) "
    "AS keys FROM information_schema.columns WHERE table_schema = 'public' GROUP BY 1"
)
_UPDATE_PRICES = "UPDATE product SET price = f.price FROM {source} WHERE f.sku = product.sku"


def compact(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


class Agent:
    """Calls tools, and counts the characters of each way to pass a result to a model."""

    def __init__(self, client):
        self.client = client
        self.chars = Counter()

    async def call(self, tool, **arguments):
        """Return the JSON of the result's last block."""
        result = await self.client.call_tool(tool, arguments)
        sent = tool + compact(arguments)
        text = "".join(block.text for block in result.content)
        assert not result.is_error, text
        structured = text if result.structured_content is None else compact(result.structured_content)
        self.chars.update(text=len(sent + text), structured=len(sent + structured))
        if os.environ.get("BENCH_TRANSCRIPT"):
            print(f"> {sent[:2000]}\n< {text[:2000]}")
        return json.loads(result.content[-1].text)

    def handle_file(self, content):
        self.chars.update(text=len(content), structured=len(content))

    async def tool_list_chars(self):
        tools = (await self.client.list_tools()).tools
        listed = [{"name": each.name, "description": each.description, "schema": each.input_schema} for each in tools]
        if os.environ.get("BENCH_TRANSCRIPT"):
            print(*map(compact, listed), self.client.instructions, sep="\n")
        return len(compact(listed)) + len(self.client.instructions or "")


class DbhubAgent(Agent):
    async def read(self, sql):
        [statement] = (await self.call("execute_sql", sql=sql))["data"]["statements"]
        return [{name: str(value) for name, value in row.items()} for row in statement["rows"]]

    async def describe_tables(self):
        return compact(await self.read(_COLUMNS_AND_KEYS))

    async def count_before_write(self, source):
        """DBHub needs no count."""

    async def write(self, title, sql, rows):
        await self.read(sql)

    async def insert(self, title, sql, rows):
        return [row["id"] for row in await self.read(f"{sql} RETURNING id")]

    async def load_prices(self, content):
        self.handle_file(content)
        values = ",".join(f"('{sku}',{price})" for sku, price in PRICES.items())
        await self.read(_UPDATE_PRICES.format(source=f"(VALUES {values}) f(sku, price)"))

    async def export(self, columns, source):
        [row] = await self.read(f"SELECT string_agg(concat_ws(',', {', '.join(columns)}), E'\\n') AS csv FROM {source}")
        content = f"{','.join(columns)}\n{row['csv']}\n"
        self.handle_file(content)
        return content


class RemitAgent(Agent):
    """`laptop` and `at` are for the user's part: approving, and handing over or downloading a file."""

    def __init__(self, client, laptop, at):
        super().__init__(client)
        self.laptop = laptop
        self.at = at

    async def query(self, tool="query_shop_sql", **arguments):
        return await self.call(tool, arguments=arguments)

    async def read(self, sql):
        found = own_result(await self.query(sql=sql))
        return [dict(zip(found["columns"], row, strict=True)) for row in found["rows"]]

    async def describe_tables(self):
        return compact(await self.query("query_shop_schema"))

    async def count_before_write(self, source):
        [row] = await self.read(f"SELECT count(*) FROM {source}")
        return int(row["count"])

    async def write(self, title, sql, rows, **options):
        arguments = {"title": title, "statements": [{"sql": sql, "rows": rows}], **options}
        status = await self.call("propose_shop_sql", arguments=arguments)
        wait = partial(self.call, "query_command_status", command_id=status["command_id"], until="done")
        attempt = 1
        if "console_url" not in status:
            await wait(attempt=attempt)
            attempt += 1
        key = load_operator_key(self.laptop.operator_key)
        shown = await approvals.load_pending_approval(self.at, status["command_id"])
        signature = approvals.sign_with_local_key(shown, key)
        await approvals.approve(self.at, shown, shown.approval.content_hash, key.name, signature)
        return await wait(attempt=attempt)

    async def insert(self, title, sql, rows):
        status = await self.write(title, sql, rows)
        return [str(row["values"]["id"]) for row in status["untrusted"]["results"]["call"]["output"]["first_rows"]]

    async def load_prices(self, content):
        path = self.laptop.folder / "prices.csv"
        path.write_text(content)
        self.laptop.remit("give", path, "--operator-key", self.laptop.operator_key)
        listed = own_result(await self.query(sql="SHOW FILES"))["files"][0]
        files = [{"name": "f", "ref": listed["ref"], "columns": {"sku": "text", "price": "number"}}]
        matches = await self.query(sql="SELECT count(*) FROM product JOIN f USING (sku)", files=files)
        [[rows]] = own_result(matches)["rows"]
        await self.write("Load the new prices", _UPDATE_PRICES.format(source="f"), int(rows), files=files)

    async def export(self, columns, source):
        result = await self.query(sql=f"SELECT {', '.join(columns)} FROM {source}", export=True)
        path = self.laptop.folder / "orders.csv"
        self.laptop.remit("download", result["console_url"].split("/")[-1], "--out", path)
        return path.read_text("utf-8-sig")


def own_result(document):
    """Return the database's part of a read, whether it is brief or not."""
    return document.get("untrusted", document)


async def count_jobs(agent, shop):
    counts = {}
    for name, job in (JOBS | FILE_JOBS).items():
        await job(agent, shop)
        counts[name] = agent.chars
        agent.chars = Counter()
    return counts, await agent.tool_list_chars()


def count_remit(server, folder, *, brief):
    """Return each job's characters, and those of the tool list."""
    database = folder.name
    url = server.create_database(database)
    server.sql(SCHEMA, database)
    folder.mkdir()
    laptop = Laptop(folder)
    laptop.remit("wrap", "shop", "--database", url, "--yes")

    async def count():
        command = [word for word in laptop.installed_command if brief or word != "--brief"]
        async with laptop.client(command) as client, open_installation(load_config(laptop.home)) as at:
            return await count_jobs(RemitAgent(client, laptop, at), partial(server.sql, database=database))

    with laptop.up():
        return asyncio.run(count())


async def count_dbhub(server, folder):
    url = server.create_database("dbhub")
    server.sql(SCHEMA, "dbhub")
    async with Laptop(folder).client([npm_program(PEER, "dbhub"), "--dsn", url]) as client:
        return await count_jobs(DbhubAgent(client), partial(server.sql, database="dbhub"))


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with private_postgres(timezone="UTC") as server:
        peer, peer_list = asyncio.run(count_dbhub(server, folder))
        brief, brief_list = count_remit(server, folder / "brief", brief=True)
        complete, complete_list = count_remit(server, folder / "complete", brief=False)
    columns = ((brief, "text"), (brief, "structured"), (complete, "text"), (peer, "text"))

    def totals(names):
        return [sum(counts[name][way] for name in names) for counts, way in columns]

    def print_line(name, figures):
        print(f"  {name:34}", *(f"{figure:11,}" for figure in figures), f"{figures[0] / figures[-1]:7.2f}")

    print(f"characters that an agent sends and reads, beside {PEER}")
    print(f"  {'':34}", *(f"{name:>11}" for name in ("Remit", "structured", "not brief", "DBHub")), "  ratio")
    for name in peer:
        print_line(name, totals([name]))
    print_line("the eight jobs without a file", totals(JOBS))
    print_line("all ten jobs", totals(peer))
    print_line("tool list and instructions", [brief_list, brief_list, complete_list, peer_list])
    ours, *_, theirs = totals(peer)
    print_ratio("DBHub", ours / theirs, at_most=0.5)
