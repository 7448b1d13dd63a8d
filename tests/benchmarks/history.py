"""Times everyday operations on two journals, one of which has a hundred times the history of the other.

The history has both kinds: other commands, and repeats or versions of the object in question. It consists of copies of
real commands. `tests/system/integration/test_history_cost.py` counts the database's work for the same operations.

A second part compares searches without matches and a worker's start after 2,000 and 20,000 database changes.

Each of those copies has its own IDs, saved values and texts in English, German or Chinese. The copies are in the index
of texts, but not in that of changed objects. The check of checkpoints grows because it hashes every event.
A period's summary of the larger journal is compared with the statuses of the smaller one's commands, times ten.
"""

import asyncio
import json
import shutil
import statistics
import subprocess
import sys
import time
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from unittest.mock import patch

import sqlalchemy as sa

from execution.articles.publishing.site.take_over import check_take_over
from execution.core.identity import generation_suffix
from execution.core.plans.undo_projection import UndoProjection
from execution.intents.undo.guard import _was_replaced
from execution.store import schema
from execution.store.approvals import rule_totals
from execution.store.commands import registry
from execution.store.maintenance.diagnostics import used_bytes
from execution.store.objects import name_index, routine
from server.console.app import console_app
from server.endpoints.monitoring.metrics import Metrics
from server.gateway.queries.earlier_edits import earlier_edits
from server.gateway.queries.site_queries import _own_draft_id, _owning_article
from server.gateway.tools import IncomingToolCall
from server.jobs.journal.name_index import index_next_batch
from server.operations.history.names import resolve_id
from server.operations.rules.rules import list_rules
from server.simulation.sandbox.running import Sandbox
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.repo.tree import ROOT
from tests.server.console.visitor import Visitor
from tests.support.desk import furnish
from tests.support.intents.wallet import SECTIONS, Shop
from tests.support.large_journal import large_journal_at
from tests.testbeds.postgres_cluster import private_postgres, program

SMALL, LARGE = 80, 8_000
"""The number of other calls, and of repeats. There are a quarter as many other articles, and versions."""
ROUNDS = 7
RATIO_MAX = 1.5
CHANGES = (2_000, 20_000)
CHANGES_RATIO_MAX = 2
SUMMARY_RATIO_MAX = 0.1
BATCH = 2_000
AGE_MS = 3_600_000
COPIES = sa.Table(
    "copies",
    sa.MetaData(),
    sa.Column("n", sa.BigInteger),
    *(sa.Column(name, sa.Text) for name in ("digits", "previous", "suffix")),
    prefixes=["TEMPORARY"],
)
IDS = ("command_id", "root_id", "parent_id")


def copy_id(original, number):
    return f"cmd_{number:08}{original[12:]}" if number else original


def copy_commands(root_id, kind, numbers, conn):
    """Add later copies of a saga: each about another object, a repeat of the one before, or the next version."""
    COPIES.create(conn)
    previous = [copy_id(root_id, number - 1) for number in numbers]
    rows = [
        {"n": number, "digits": f"{number:08}", "previous": each, "suffix": generation_suffix(each)}
        for number, each in zip(numbers, previous, strict=True)
    ]
    conn.execute(COPIES.insert(), rows)
    name = registry.find(conn, root_id).object_id
    for table in (schema.COMMANDS, schema.APPROVALS, schema.GRANTS, schema.SEARCH_TEXTS):
        values = [copied_value(column, kind, name) for column in table.c]
        source = sa.select(*values).select_from(COPIES.join(table, table.c.root_id == root_id))
        conn.execute(table.insert().from_select(list(table.c), source))
    COPIES.drop(conn)


def copied_value(column, kind, name):
    copy, is_root = COPIES.c, schema.COMMANDS.c.parent_id.is_(None)
    if column.name == "approval_id":  # its beginning names the rule
        return column + copy.digits
    if column.name in IDS:
        return "cmd_" + copy.digits + sa.func.substr(column, 13, type_=sa.Text)
    if kind == "other" and column.name in ("object_name", "text"):
        return sa.func.replace(column, name, name + copy.digits)
    if column.table is not schema.COMMANDS:
        return column
    if column.name in ("created_at_ms", "completed_at_ms"):
        return column + copy.n * 10
    if kind == "other" and column.name in ("object_id", "params", "receipt"):
        return sa.func.replace(column, name, name + copy.digits)
    if kind == "other" and column.name in ("workflow_id", "external_resource_id"):
        return column + "x" + copy.digits
    if column.name == "idempotency_key":
        return column + copy.suffix
    changed = {
        "repeat": {"generation": copy.suffix, "repeat_of": sa.case((is_root, copy.previous))},
        "version": {"object_version": copy.n + 1},
    }
    return changed.get(kind, {}).get(column.name, column)


def index_rows(tenant, root_id, numbers, conn):
    """Index each copy as the change of another row of one table."""
    for number in numbers:
        write = name_index.Write(number, copy_id(root_id, number))
        name_index.add(conn, tenant, write, ["customer", f"customer {number}"], None)


def backdate(conn):
    """Leave room for the copies before the present, and give the refunds a target, as a wrapped call has."""
    c = schema.COMMANDS.c
    earlier = {name: c[name] - AGE_MS for name in ("created_at_ms", "completed_at_ms")}
    conn.execute(schema.COMMANDS.update().values(earlier))
    conn.execute(
        schema.COMMANDS.update().where(registry.ROOTS, c.site == "eu").values(external_resource_id=c.workflow_id)
    )


class History(Shop):
    """A home with a rule, two refunds, two articles and a proposal that waits. Its worker runs only when asked."""

    async def begin(self):
        await self.remit("migrate")
        await self.token("--intent publish --intent refund --allow-rules --repeat --uses 200 --no-reads")
        await self.remit("rule add small --intent refund --repeats --amount amount --each 1 --count 100000")
        await self.start()
        self.originals = {}
        for kind, order in (("other", "parcel"), ("repeat", "crate")):
            self.originals[(await self.refund(order, "0.5")).command_id] = kind, 1
        for kind, name in (("other", "leeks"), ("version", "beans")):
            self.originals[await self.publish(name)] = kind, 4
        _, self.repeated, _, self.revised = self.originals
        await self.at.store.transact(backdate)
        self.waiting, self.size, self.calls = await self.refund("large", "2"), 0, 0

    async def call(self, tool, **given):
        call = IncomingToolCall(name=tool, arguments=given, caller=self.at.token_file(), envelope=given)
        return (await self.tools.call(call)).result

    async def publish(self, name):
        article = {"site": "blog", "article_id": name, "version": 1, "title": name, "slug": name, "content": "Sow."}
        command_id = (await self.call("propose_publish", **article, wait_seconds=0)).command_id
        assert (await self.run(command_id)).state == "AWAITING_APPROVAL"
        view = await self.approve(command_id)
        async with asyncio.timeout(120):
            while not view.done:
                await asyncio.sleep(0.05)
                view = await self.run(command_id)
        assert view.state == "SUCCESS"
        return command_id

    async def grow(self, size):
        store = self.at.store
        (view,) = await list_rules(self.at)
        for first in range(self.size, size, BATCH):
            for root_id, (kind, share) in self.originals.items():
                numbers = range(first // share + 1, min(first + BATCH, size) // share + 1)
                await store.transact(partial(copy_commands, root_id, kind, numbers))
            numbers = range(first + 1, min(first + BATCH, size) + 1)
            await store.transact(partial(index_rows, self.at.tenant, next(iter(self.originals)), numbers))
            with patch.object(rule_totals, "STORED_APPROVALS_MAX", 3 * BATCH):  # real calls keep the totals current
                await store.transact(partial(view.rule.is_within_budget, now_ms=self.at.clock.now_ms()))
        while await index_next_batch(self.at):
            pass
        self.size, self.last_repeat = size, copy_id(self.repeated, size)

    async def reads(self):
        """Return a function for each operation that changes nothing. Each one checks its result."""
        at, visitor = self.at, Visitor(console_app(self.at))
        await visitor.logs_in()
        metrics = Metrics(at.store, at.clock, at.tenant, lambda: 0)
        await metrics.begin()
        newest_version, commands = copy_id(self.revised, self.size // 4), 4 + 2 * self.size + self.size // 2
        article = await at.store.read(lambda conn: registry.find(conn, newest_version))
        post_id = (await at.status.saga(newest_version)).members
        post_id = next(row.external_resource_id for row in post_id if row.effect_class == "PIVOT")
        newest_repeat, capability = self.last_repeat, at.token_file()()

        async def page(path, wanted):
            assert wanted in (await visitor.get(path)).text

        async def scrape():
            assert f'remit_commands{{state="SUCCESS"}} {commands + self.calls}.0' in (await metrics.text()).decode()

        async def rules():
            (view,) = await list_rules(at)
            assert view.usage.amount * 2 == view.usage.count == 2 + 2 * self.size + self.calls

        def find_post(conn):
            known = _owning_article(at.tenant, "blog", post_id, conn)
            assert (known.article_id, known.next_version) == ("beans", article.object_version + 1)
            assert earlier_edits(conn, article.workflow_id, capability) == []
            check_take_over(conn, at.tenant, {"edit": True, "site": "blog", "post_id": post_id, "article_id": "beans"})

        def find_slug(conn):
            assert registry.workflows_with_slug(conn, at.tenant, "blog", "beans") == (article.workflow_id,)
            assert _own_draft_id(at.tenant, "agent:writer", "blog", "beans", conn) is None

        async def next_version():
            found = await self.call("query_command_status", article_id="beans", for_edit=True)
            assert (found.command_id, found.edit.arguments["version"]) == (newest_version, article.object_version + 1)

        def check_undo(conn):
            roots = [registry.find(conn, each) for each in (newest_version, self.revised, self.repeated)]
            assert [_was_replaced(root, UndoProjection(), conn) for root in roots] == [0, 1, 1]

        async def status():
            assert (await at.status.view(newest_repeat)).state == (await at.status.view(self.repeated)).state

        async def name():
            assert await resolve_id(at, "cmd", "beans") == newest_version

        async def own_changes():
            assert (await self.call("query_command_status")).commands

        return {
            "search by exact name": partial(page, "/commands?q=crate", newest_repeat),
            "search, many matches": partial(page, "/commands?q=parcel0", "parcel0"),
            "search by row": partial(page, "/history?q=customer+41", copy_id(next(iter(self.originals)), 41)),
            "search by table": partial(page, "/history?q=customer", copy_id(next(iter(self.originals)), self.size)),
            "an object's name as ID": name,
            "/metrics": scrape,
            "remit rule ls": rules,
            "edit lookup by post": lambda: at.store.read(find_post),
            "edit lookup by slug": lambda: at.store.read(find_slug),
            "edit lookup by article": next_version,
            "status of a repeat": status,
            "an agent's own changes": own_changes,
            "check before an undo": lambda: at.store.read(check_undo),
            "history": partial(page, "/history", "Times are in"),
            "inbox": partial(page, "/", self.waiting.command_id),
        }

    async def operations(self):
        """Add the calls."""

        async def refund(order, **more):
            view = await self.refund(order, "0.5", **more)
            assert view.state == "SUCCESS"
            self.calls += 1
            return view.command_id

        async def repeat():
            self.last_repeat = await refund("crate", repeat_of=self.last_repeat)

        return await self.reads() | {
            "a repeat of one key": repeat,
            "a call with a new key": lambda: refund(f"new{self.calls}"),
        }


@asynccontextmanager
async def history_at(home, database_url=None):
    home.mkdir(exist_ok=True)
    sandbox = Sandbox(home / "sandbox.db", time.time)
    await sandbox.start()
    async with AsyncExitStack() as stack:
        stack.push_async_callback(sandbox.stop)
        desk = furnish(home, installation="test", url=sandbox.url, smtp_port=1)
        database = f'[database]\nurl = "{database_url}"\n' if database_url else ""
        desk.settings.write_text(desk.settings.read_text().partition("[site.shop]")[0] + SECTIONS + database)
        shutil.copy(ROOT / "tests/testbeds/wallet_intent.py", home)
        (home / "ledger").touch()
        made = History(desk)
        async with AsyncExitStack() as made.stack:
            await made.begin()
            yield made


def report(folder):
    asyncio.run(compare("SQLite", folder))
    asyncio.run(compare_changes("SQLite", folder))
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with private_postgres(max_wal_size="4GB") as server:
        asyncio.run(compare("PostgreSQL", folder, server))
        asyncio.run(compare_changes("PostgreSQL", folder, server))


async def compare(database, folder, server=None):
    small, large = (2 * size + size // 2 for size in (SMALL, LARGE))
    print(f"median milliseconds after {small:,} and {large:,} commands, and their ratio (target: at most {RATIO_MAX})")
    async with AsyncExitStack() as stack:
        both = []
        for size in (SMALL, LARGE):
            url = server and server.create_database(f"history{size}")
            history = await stack.enter_async_context(history_at(folder / f"{database}{size}", url))
            await history.grow(size)
            if server:
                server.sql("VACUUM ANALYZE", f"history{size}")
            both.append(await history.operations())
        for name in both[0]:
            rounds = [[await _ms(each[name]) for each in both] for _ in range(ROUNDS)]
            small, large = map(statistics.median, zip(*rounds, strict=True))
            verdict = "met" if large <= RATIO_MAX * small else "MISSED"
            print(f"  {database:12}{name:24}{small:7.1f}{large:8.1f}{large / small:7.2f}  {verdict}")


async def compare_changes(database, folder, server=None):
    """The CPU time is this process's, so only the elapsed time includes the work of PostgreSQL."""
    print(f"milliseconds after {CHANGES[0]:,} and {CHANGES[1]:,} changes (target: at most {CHANGES_RATIO_MAX} times)")
    print(f"  {'':40}{'median CPU':>22}{'shortest elapsed':>22}")
    async with AsyncExitStack() as stack:
        both = []
        checks = []
        journals = []
        sizes = []
        for count in CHANGES:
            url = server and server.create_database(f"changes{count}")
            journal = await stack.enter_async_context(large_journal_at(folder / f"{database}-changes{count}", url))
            await journal.grow(count)
            if server:
                server.sql("VACUUM ANALYZE", f"changes{count}")
            sizes.append(await journal.at.store.read(used_bytes))
            both.append(journal.searches() | {"a worker's start": journal.start_worker})
            checks.append(journal.check_checkpoints)
            journals.append(journal)
        for name in both[0]:
            print(f"  {database:12}{name:28}{await _comparison([each[name] for each in both], ROUNDS)}")
        print(f"  {database:12}{'its background check':28}{await _comparison(checks, rounds=1)}")
        await compare_summaries(database, *journals)
    bytes_per_change = (sizes[1] - sizes[0]) / (CHANGES[1] - CHANGES[0])
    print(f"  {database:12}each change takes {bytes_per_change / 1000:.1f} KB")


async def compare_summaries(database, small, large):
    """Time `remit history --since` as a process, against building every command's status in this one."""
    words = ("history", "--since", "30d")
    with patch.object(routine, "_is_completed_call", return_value=False):
        statuses_s = await _ms(partial(small.desk.asks, *words)) / 1000 * large.size / small.size
    command = [sys.executable, "-m", "remit", *words, "--home", large.desk.home]
    for name, options in (("printed", []), ("as JSON", ["--json"])):
        began = time.perf_counter()
        output = await asyncio.to_thread(subprocess.check_output, [*command, *options], text=True)
        summary_s = time.perf_counter() - began
        assert len(json.loads(output)["changed"]) == large.size if options else f"{large.size:,} changes" in output
        print(f"  {database:12}a summary of {large.size:,}, {name}: {summary_s:.1f} s, statuses {statuses_s:.0f} s")
        print_ratio("the statuses", summary_s / statuses_s, at_most=SUMMARY_RATIO_MAX)


async def _comparison(operations, rounds):
    cpu_ms = ([], [])
    elapsed_ms = ([], [])
    for _ in range(rounds):
        for side, operation in enumerate(operations):
            began = time.process_time()
            elapsed_ms[side].append(await _ms(operation))
            cpu_ms[side].append((time.process_time() - began) * 1000)
    pairs = [list(map(statistics.median, cpu_ms)), list(map(min, elapsed_ms))]
    is_met = all(large <= CHANGES_RATIO_MAX * small for small, large in pairs)
    figures = "".join(f"{small:7.1f}{large:8.1f}{large / small:7.2f}" for small, large in pairs)
    return f"{figures}  {'met' if is_met else 'MISSED'}"


async def _ms(operation):
    began = time.perf_counter()
    await operation()
    return (time.perf_counter() - began) * 1000
